# The choice of backends, for HAProxy and nginx.

# Succeeds during a mass failure, and sets `lost` to its members in the form of `known`, with the status "lost" and the gossip address.
# It omits a member whose gossip address and port now belong to a live one.
mass_failure() {
  lost=$("$SERF" info -format=json) || die "cannot query the agent: $lost"
  lost=$(printf '%s\n' "$members_json" "$lost" | awk '
    /^      "addr": "/ { split($0, field, "\"") }
    /^      "status": "alive"/ { taken[field[4]] = 1 }
    /^  [^ ]/ { inside = $1 == "\"mass_failure\":"; next }
    inside && match($0, /": "[^"]*",?$/) {
      name = substr($0, 6, RSTART - 6); address = substr($0, RSTART + 4)
      sub(/",?$/, "", address)
      if (address in taken) next
      host = address; sub(/:[0-9]*$/, "", host)
      print name "\t" host "\tlost\t" address
    }')
  [ -n "$lost" ]
}

# Takes the hosts that refuse the gossip port out of `lost`: they are in reach, and have no agent. A firewall can refuse too, so
# that counts only while a live member on another host accepts.
drop_retired() {
  witnesses=$(printf '%s\n' "$members_json" | awk -F '"' -v self="${SERF_SELF_NAME:-}" '
    /^      "name": "/ { name = $4 }
    /^      "addr": "/ { address = host = $4; sub(/:[0-9]*$/, "", host); if (name == self "") own = host }
    /^      "status": "alive"/ { alive[address] = host }
    END { for (address in alive) if (own != "" && alive[address] != own && ++count <= 8) print address }')
  outcomes=$(printf '%s\n' "$lost" "$witnesses" | cut -f 4 | xargs "$SERF" handlers outcomes 2> /dev/null) || return 0
  lost=$(printf '%s\n' "$outcomes" "$lost" | awk -F '\t' '
    NF == 2 { outcome[$1] = $2; if ($2 == "accepted") reaches = 1 }
    NF > 2 && !(reaches && outcome[$4] == "refused")')
}

# Prints "NAME ADDRESS:PORT" for the live members of the role $1, and with a third word "kept" for its lost members.
# The address replaces a name that would need quotes. The tag `port` overrides the port $2. Reaped members have no tags,
# so they are looked up in $3, the current servers as lines of "ADDRESS:PORT [NAME]".
candidates() {
  printf '%s\n' "$lost" "$known" "$3" | awk -F '\t' -v role="\"role\": \"$1\"" -v port="$2" '
    function label(name, to) {
      # HAProxy takes no brackets in a name.
      gsub(/[][]/, "", to)
      return name ~ /^[A-Za-z0-9._-]+$/ ? name : to
    }
    function add(name, to, kept) {
      if (!(to in line)) order[++count] = to
      else if (kept || line[to] !~ / kept$/) return
      line[to] = label(name, to) " " to kept
    }
    $3 == "lost" { lost[$1] = $2; next }
    NF >= 3 {
      found = 0; to = port
      for (i = 4; i <= NF; i++) {
        if ($i == role) found = 1
        own = $i
        if (sub(/^"port": "/, "", own) && own ~ /^[0-9]+"$/ && own + 0 > 0 && own + 0 < 65536) to = own + 0
      }
      to = $2 ":" to
      if (found) listed[to] = 1
      if (found && $3 == "alive") add($1, to, "")
      if (found && $3 == "failed" && $1 in lost) add($1, to, " kept")
      delete lost[$1]
    }
    NF == 1 {
      named = split($0, server, " ") > 1; host = to = server[1]; sub(/:[0-9]*$/, "", host)
      if (to in listed) next
      for (name in lost) if (lost[name] == host && (!named || server[2] == label(name, to))) add(name, to, " kept")
    }
    END { for (i = 1; i <= count; i++) print line[order[i]] }'
}

# Prints the candidates for $1 to $3. Kept ones get the options $4, and "backup" if they accept no connection while
# another server can take the requests.
servers() {
  plain "$1" || die "a role may have letters, digits, dots, hyphens and underscores, unlike $1"
  mass_failure || { candidates "$@"; return; }
  # No event reports that a kept backend stops, or that the mass failure ends.
  again 10
  drop_retired
  list=$(candidates "$@")
  # HashiCorp's `serf` has no such command; all backends then count as reachable.
  down=$(printf '%s\n' "$list" | awk '$3 { print $2 }' | xargs "$SERF" handlers probe) || down=
  printf '%s\n' "$down" "$list" | awk -v options="$4" '
    NF == 1 { down[$1] = 1 }
    NF > 1 { line[++count] = $1 " " $2 ($3 ? options : ""); if ($2 in down) backup[count] = " backup"; else usable = 1 }
    END { for (i = 1; i <= count; i++) print line[i] (usable ? backup[i] : "") }'
}

# Ends a run that found no server for the role $1. It still completes an earlier change, with the commands $2 and $3.
keep_servers() {
  say "no member with role=$1 is alive: $file stays as it is"
  [ ! -e "$pending" ] || replace "$2" "$3"
  exit 0
}
