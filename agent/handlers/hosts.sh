#!/bin/sh
# /etc/hosts: the members by name, in a marked block.
#
# Handler: member-join,member-leave,member-failed,member-update,member-reap=hosts.sh
#
# All members are there until they leave: those that failed still have their address. The rest of the file is yours and
# wins: no member gets a name that stands outside the block. Whoever can join the cluster chooses a name, so encrypt it.
# With HOSTS_DOMAIN=example.com the member `db1` is `db1.example.com` too, and members may have such names themselves.
# Left out are members with other dots in their names, or with characters that no host name has.
# A file that is mounted by itself, as in containers, cannot be replaced: let HOSTS_FILE be one that dnsmasq reads.
#
# Settings, here or in the agent's environment:
: "${HOSTS_FILE:=/etc/hosts}"
: "${HOSTS_DOMAIN:=}"
set -u

# shellcheck source=common.sh
. "${0%/*}/common.sh"

# The lines of the members.
lines() {
  printf '%s\n' "$known" | awk -v domain="$HOSTS_DOMAIN" '
    function offer(name) { if (!(name in taken)) { taken[name] = 1; names = names " " name } }
    !members {
      if ($0 ~ /^# BEGIN serf hosts/) inside = 1
      if ($0 ~ /^# END serf hosts/) inside = 0
      sub(/#.*|\r$/, "")
      if (!inside) for (i = 2; i <= NF; i++) taken[tolower($i)] = 1
      next
    }
    $3 == "left" { next }
    {
      name = tolower($1); names = ""; rest = length(name) - length(domain)
      if (domain != "" && rest > 1 && substr(name, rest) == "." domain) name = substr(name, 1, rest - 1)
      if (name !~ /^[a-z0-9_]+(-+[a-z0-9_]+)*$/) { print "left out: " $1 | "cat >&2"; next }
      if (domain != "") offer(name "." domain)
      offer(name)
      gsub(/[][]/, "", $2)
      if (names != "") print $2 names
    }' "$file" members=1 FS='\t' -
}

[ -z "$HOSTS_DOMAIN" ] || plain "$HOSTS_DOMAIN" || die "HOSTS_DOMAIN is no domain: $HOSTS_DOMAIN"
change "$HOSTS_FILE"
[ -e "$file" ] || : > "$file"
if grep -q '^# BEGIN serf hosts' "$file"; then
  lines | between hosts > "$new" || die "$file needs the lines '# BEGIN serf hosts' and '# END serf hosts', once each"
else
  {
    cat "$file"
    [ -z "$(tail -c 1 "$file")" ] || echo
    echo "# BEGIN serf hosts"
    lines
    echo "# END serf hosts"
  } > "$new" || die "cannot write $new"
fi
replace : :
