# What the handlers share. `serf handlers` puts this text into each of them, so that a handler is one file.

# Standard error goes to the agent's log: at level ERR if the script fails, at DEBUG otherwise.
say() { printf '%s\n' "$*" >&2; }
die() { say "$*"; exit 1; }

# The Debian package has the program only as `agent`. The agent names its own in UWASA_PROGRAM.
if [ -z "${SERF:-}" ]; then
  SERF=${UWASA_PROGRAM:-}
  [ -x "$SERF" ] || SERF=$(command -v serf || command -v agent || echo serf)
fi

# Whether a word of others means nothing but itself, in every file and every command.
plain() { case $1 in '' | -* | *[!A-Za-z0-9._-]*) return 1 ;; esac; }

# Asks the agent to repeat this run if it fails, and with $1 also that many seconds after it succeeds. Fails if no repeat
# will come: by hand, or under HashiCorp's agent.
again() { [ -n "${UWASA_REPEAT:-}" ] && printf %s "${1:-}" > "$UWASA_REPEAT"; }

# Lets one run at a time work in a folder. The lock ends with this process, however it ends.
lock() {
  command -v flock > /dev/null || die "flock is missing; util-linux and BusyBox have it"
  [ -r "$1/" ] || die "there is no folder $1 that $(id -un) can read"
  exec 9< "$1/"
  flock 9
}

# Sets `known` to what the agent knows, a line for each member: name, address, status and all tags, separated by tabs.
# Names and tags ("role": "web") stay as JSON writes them: no tab, line break or quotation mark is in them without a
# backslash before it. Arguments are filters of `serf members`.
# shellcheck disable=SC2120
look() {
  members_json=$("$SERF" members -format=json "$@") || die "the agent does not tell its members: $members_json"
  known=$(printf '%s\n' "$members_json" | awk '
    function value() { sub(/^ *"[a-z]*": "/, ""); sub(/",?$/, ""); return $0 }
    /^      "name": "/ { name = value(); tags = "" }
    /^      "addr": "/ { address = value(); sub(/:[0-9]*$/, "", address) }
    /^        ".*": ".*",?$/ { sub(/^ */, ""); sub(/,$/, ""); tags = tags "\t" $0 }
    /^      "status": "/ { print name "\t" address "\t" value() tags }')
}

# Begins a change of a file: `known` is what it is made from, `new` the file to write. `replace` ends it. The command
# $2, if given, succeeds if the change should go on although the agent knows only itself.
change() {
  again ""
  file=$(readlink -f "$1") || die "there is no folder for $1"
  lock "${file%/*}"
  [ -w "${file%/*}/" ] || die "$(id -un) cannot write in ${file%/*}/"
  new=${file%/*}/.${file##*/}.new old=${file%/*}/.${file##*/}.old pending=${file%/*}/.${file##*/}.pending
  # The backup of a killed run may lack later edits, so it only counts as a marker.
  [ ! -e "$old" ] || mv -f "$old" "$pending"
  # shellcheck disable=SC2119
  look
  # It has just started, or is cut off: a list of one would throw away what was right.
  [ "$(printf '%s\n' "$known" | wc -l)" -gt 1 ] || "${2:-false}" ||
    { say "the agent knows nobody but itself: $file stays as it is"; exit 0; }
  trap 'rm -f "$new"' EXIT
  rm -f "$new"
  # Owner and mode stay.
  [ ! -e "$file" ] || cp -p "$file" "$new" || die "cannot prepare a change of $file"
}

# Puts the new file in the place of the old one, if they differ. The command $1 checks it, $2 makes it known. If this run
# is killed, or $2 fails, the marker `pending` makes the next run repeat both.
replace() {
  if [ ! -e "$pending" ] && cmp -s "$new" "$file"; then return; fi
  if [ -e "$file" ]; then cp -p "$file" "$old"; else : > "$old"; fi || die "cannot keep a copy of $file"
  mv -f "$new" "$file" || die "cannot replace $file"
  # What these commands leave in the background must not hold the lock.
  if ! said=$(sh -c "$1" 2>&1 9<&-); then
    cp -p "$file" "$new"
    mv -f "$old" "$file"
    [ -s "$file" ] || sh -c "$1" > /dev/null 2>&1 9<&-
    # 126 and 127: the check cannot run.
    case $? in 0 | 126 | 127) die "$file is as before; with its change: $said" ;; esac
    # The check may need this first version together with that of another handler.
    : > "$pending"
    mv -f "$new" "$file"
    die "$file is written, but the check fails with it and without it: $said"
  fi
  mv -f "$old" "$pending"
  sh -c "$2" 9<&- || die "$file has changed, but this failed, and is tried again at the next run: $2"
  rm -f "$pending"
}

# Writes `file` with standard input between its lines "# BEGIN serf $1" and "# END serf $1". Fails unless both are there.
between() {
  awk -v begin="# BEGIN serf $1" -v end="# END serf $1" '
    { mark = $0; gsub(/^[ \t]+|[ \t\r]+$/, "", mark) }
    mark == end { inside = 0; marks = marks "E" }
    !inside
    mark == begin { inside = 1; marks = marks "B"; while ((getline line < "/dev/stdin") > 0) print line }
    END { exit marks != "BE" }' "$file"
}
