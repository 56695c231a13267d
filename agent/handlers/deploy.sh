#!/bin/sh
# Deployment: `serf event deploy VERSION` runs a command on one member after another.
#
# Handler: user:deploy,user:deploy-sync=deploy.sh
# Handler of the keeper: query:deploy-lock=deploy.sh lock and member-join,member-leave,member-failed,member-update,member-reap,user:deploy=deploy.sh watch
# Required: choose one member as the keeper, and set DEPLOY_KEEPER to its node name in the environment of every agent.
# Required: set DEPLOY_COMMAND there too, unless /usr/local/bin/deploy VERSION installs a version.
#
# A gossip cluster cannot agree on who is next: while it is split, both halves would choose. So one member, the keeper,
# stores the lock and the newest version, and the others ask it by a query. It sends the event `deploy-sync` to members
# that were down or are new. `serf handlers status VERSION` shows the rollout. Members that are done have the tag `deploy=VERSION`.
#
# A failed command stops the rollout. Send another version, or repair the member and send the same one again.
# The lock does not expire, so two members never deploy at once. In return nobody deploys without the keeper, and a member
# that dies while it deploys keeps the lock until it is back, pruned or reaped. So keep the keeper's `reconnect_timeout` and
# `tombstone_timeout` longer than the command runs. To go on without that member, or without one that failed:
#
#     serf query -node=KEEPER deploy-lock 'free MEMBER'
#
# Any member or RPC client can deploy any version. Set no `-handler-timeout`, or a long one.
#
# Settings, here or in the agent's environment. The command finds the version in $DEPLOY_VERSION:
: "${DEPLOY_KEEPER:=}"
: "${DEPLOY_COMMAND:=/usr/local/bin/deploy \"\$DEPLOY_VERSION\"}"
# So many seconds a member waits for the lock:
: "${DEPLOY_PATIENCE:=1800}"
# Under a systemd unit that cannot write /var/lib/serf, files go to its StateDirectory.
files=/var/lib/serf
[ -w $files ] && [ ! -e "${STATE_DIRECTORY:-$files}/deploy.lock" ] || files=${STATE_DIRECTORY:-$files}
# The keeper's file:
: "${DEPLOY_LOCK:=${files%%:*}/deploy.lock}"
# A member's receipt for its last deployment. It must last as long as what the command installs, and no longer:
: "${DEPLOY_STATE:=$DEPLOY_LOCK.${SERF_SELF_NAME:-}.receipt}"
set -u

# shellcheck source=common.sh
. "${0%/*}/common.sh"

number() { case $1 in '' | 0?* | *[!0-9]*) return 1 ;; esac; [ ${#1} -le 18 ]; }
# Prints a number below $1.
random() { echo $(($(od -An -N2 -tu2 /dev/urandom) % $1)); }
is_keeper() { [ -z "$DEPLOY_KEEPER" ] || [ "$DEPLOY_KEEPER" = "${SERF_SELF_NAME:-}" ]; }
is_listed() { versions | cut -d ' ' -f 1 | grep -Fx "$1" > /dev/null; }
is_alive() { versions | cut -d ' ' -f 1,2 | grep -Fx "$1 alive" > /dev/null; }

# Prints "NAME STATUS VERSION" for the members in `known`, with "?" for unsafe characters.
versions() {
  printf '%s\n' "$known" | awk -F '\t' '
    function safe(word) { gsub(/[^A-Za-z0-9._-]/, "?", word); return word == "" ? "-" : word }
    NF {
      version = ""
      for (i = 4; i <= NF; i++) if ($i ~ /^"deploy": "/) version = substr($i, 12, length($i) - 12)
      print safe($1), $3, safe(version)
    }'
}

# shellcheck source=keeper.sh
. "${0%/*}/keeper.sh"

# Sends the arguments as the lines of a query, and reads the fields of the keeper's answer. Fails if there is none.
ask() {
  # `serf query` always runs until its timeout, so it is left in the background.
  answer=$(
    exec 8<&-
    ("$SERF" query -no-ack -timeout=3s ${DEPLOY_KEEPER:+"-node=$DEPLOY_KEEPER"} deploy-lock "$(printf '%s\n' "$@")" 2>&1 &) |
      while read -r line; do
        case $line in "Response from '"*"': "*" "*" held"* | "Response from '"*"': "*" "*" free"*)
          printf '%s\n' "${line#*\'}"
          break
        esac
      done
  )
  read -r holder last state target round verdict value << END
${answer#*: }
END
  [ -n "$answer" ]
}

# Like `ask`, but tries for DEPLOY_PATIENCE seconds.
insist() {
  limit=$(($(date +%s) + DEPLOY_PATIENCE))
  until ask "$@"; do
    [ "$(date +%s)" -lt "$limit" ] || return
    sleep 1
  done
}

# Prints the rollout. The arguments are flags of `serf members`, and the version that the caller has sent.
status() {
  previous='' expected=''
  for word; do
    shift
    flag=$word
    case $previous in -rpc-addr | -rpc-auth | -name | -tag | -role | -status) flag=$previous=$flag ;; esac
    case $flag in --*) flag=${flag#-} ;; esac
    if [ -z "$expected" ] && plain "$flag"; then expected=$flag; continue; fi
    set -- "$@" "$word"
    case ${flag%%=*} in
      -rpc-addr | -rpc-auth | -name | -tag | -role | -status) ;;
      *) die "usage: serf handlers status [-name=REGEXP] [-tag KEY=REGEXP] [-rpc-addr=ADDRESS] [-rpc-auth=TOKEN] [VERSION]" ;;
    esac
    previous=$flag
    case $flag in
      -rpc-addr=*) export SERF_RPC_ADDR="${flag#*=}" ;;
      -rpc-auth=*) export SERF_RPC_AUTH="${flag#*=}" ;;
    esac
  done
  look "$@"
  [ -n "$known" ] || die "no member matches"
  ask "status all" || ask "status all"
  if [ "$verdict" != status ] || ! plain "$target$holder$round${answer%%\'*}"; then
    versions
    die "the newest version is unknown: none was sent, or the keeper does not answer"
  fi
  [ "${expected:-$target}" = "$target" ] || { echo "Newest version: $target, not $expected"; return 2; }
  [ "$state" = held ] || holder=
  echo "Newest version: $target${holder:+; $holder holds the lock}"
  # The caller's filters may hide the holder, so this looks at all members.
  [ -z "$holder" ] || (look; is_alive "$holder") ||
    say "Hint: $holder is not alive. If its command has ended, let the others go on with $target:" \
      "serf query -node=${answer%%\'*} deploy-lock 'free $holder'"
  versions | awk -v target="$target" -v round="$round" -v dirty="$value" -v holder="$holder" -v keeper="${answer%%\'*}" '
    BEGIN { row = "%-20s  %-7s  %-12s  %s\n"; printf row, "MEMBER", "STATUS", "VERSION", "ROLLOUT" }
    {
      if ($2 == "left" && $1 != holder "") next
      if (index(dirty, "," $1 ":" round ",")) result = "failed"
      else if ($1 == holder "") result = "deploying"
      else if ($3 == target "" && !index(dirty, "," $1 ":")) result = "done"
      else if ($1 == keeper "" && $3 == "-" && dirty !~ / deploys$/) next
      else result = "missing"
      printf row, $1, $2, $3, result
      count[result]++
    }
    END {
      printf "%d done, %d deploying, %d failed, %d missing\n", count["done"], count["deploying"], count["failed"], count["missing"]
      exit count["failed"] ? 3 : count["deploying"] + count["missing"] ? 2 : 0
    }'
}

run_command() { DEPLOY_VERSION=$1 UWASA_REPEAT='' sh -c "$DEPLOY_COMMAND" 8<&-; }
set_tag() { [ "$tag" = "$1" ] || { "$SERF" tags -set "deploy=$1" > /dev/null && tag=$1; }; }
is_patient() { [ "$(date +%s)" -lt $((start + DEPLOY_PATIENCE)) ]; }
no_repeat() { [ -z "${UWASA_REPEAT:-}" ] || rm -f "$UWASA_REPEAT"; }
stopped() { die "deploying $1 failed; no other member goes on until an event is sent again or the lock is given back"; }

# Deploys `version` under the plain lock: by hand, for an event of another name, or with the keeper of an earlier release.
deploy_plainly() {
  no_repeat
  [ "$tag" != "$version" ] || { say "$version is here already"; return; }
  me="$SERF_SELF_NAME $(date +%s)"
  until ask "take $me" "- $version" && [ "$holder $last $state" = "$me held" ]; do
    if ! is_patient; then
      why=${answer#*: }
      # The lock may be here, and only the answer was lost.
      ask "free $me"
      die "$version is not deployed, for the lock is not free: ${why:-the keeper does not answer}"
    fi
    sleep 2
  done
  # The receipt is for the version that this run replaces. An empty file would make this host look new.
  [ ! -w "$DEPLOY_STATE" ] || echo - > "$DEPLOY_STATE"
  run_command "$version" || stopped "$version"
  set_tag "$version" || say "this member has no tag deploy=$version"
  insist "free $me" "- $version" || die "$version is deployed, but the keeper does not take the lock back"
}

# Opens DEPLOY_STATE as descriptor 8, whose lock excludes a run from before a restart of the agent. `host` tells this host
# from a former one of the same name on a shared file system.
open_receipt() {
  host=$(cat /etc/machine-id 2> /dev/null)@$(printf '%s\n' "$known" |
    awk -F '\t' -v self="$SERF_SELF_NAME" '$1 == self "" { print $2 }')
  if (mkdir -p "$(dirname "$DEPLOY_STATE")" && : >> "$DEPLOY_STATE") 2> /dev/null; then
    exec 8>> "$DEPLOY_STATE"
    return
  fi
  # Without a tag or a receipt, a command that restarts the agent would run forever.
  [ "$version$tag" != -- ] || die "this member cannot catch up: $(id -un) cannot write DEPLOY_STATE, $DEPLOY_STATE"
  DEPLOY_STATE=/dev/null
  exec 8< "$0"
}

read_receipt() { read -r receipt owner < "$DEPLOY_STATE" && [ "${owner:-$host}" = "$host" ]; }
write_receipt() { echo "$1 $host" > "$DEPLOY_STATE"; }

# Runs the command for the version $1 with the ticket $2, and reports the result.
deploy() {
  write_receipt -
  if ! run_command "$1"; then
    insist "failed $SERF_SELF_NAME $2" "- $1" && no_repeat
    stopped "$1"
  fi
  write_receipt "$1:$round"
  # The command may have restarted the agent, which loses the tag.
  tag=-
  # The report goes first: setting a tag takes a while, and a member that stops meanwhile would keep the lock.
  if ! ask "succeeded $SERF_SELF_NAME $2"; then
    set_tag "$1"
    insist "succeeded $SERF_SELF_NAME $2" || die "$1 is deployed, but the keeper does not take the lock back"
  fi
  set_tag "$1" || say "this member has no tag deploy=$1"
}

# Reports the event to the keeper, and takes the lock if this member needs it and it is free. Sets `verdict`.
negotiate() {
  is_alive "$DEPLOY_KEEPER" || return
  flock -n 8 || { ask "offer $SERF_SELF_NAME" "$SERF_USER_LTIME $version"; return; }
  # A host that cannot keep a receipt must not claim to be new, or it would repeat a failed command.
  read_receipt || { write_receipt new && read_receipt; } || receipt=-
  details="$SERF_USER_LTIME $version $tag $receipt"
  ask "want $SERF_SELF_NAME" "$details" || return
  while [ "$verdict" = ready ]; do insist "start $SERF_SELF_NAME $value" "$details" || return; done
  [ -z "$verdict" ] || [ "$verdict" = stop ] || { plain "$target" && number "$value"; }
}

# Waits $1 seconds. If the agent can repeat the run, it ends instead, so that newer events are not held up.
pause() {
  if again "$1"; then exit 0; fi
  flock -u 8
  sleep "$1"
  look
}

# Brings this member to the keeper's target, whichever version the event names.
converge() {
  command -v flock > /dev/null || die "flock is missing; util-linux and BusyBox have it"
  again ""
  look
  if ! is_listed "$DEPLOY_KEEPER" && again ""; then
    die "no member is named $DEPLOY_KEEPER: check DEPLOY_KEEPER"
  fi
  open_receipt
  # All members get the event at once. Spread their queries, to about ten a second.
  spread=$(($(printf '%s\n' "$known" | wc -l) / 10 + 1))
  delay=$(random "$spread")
  # After downtime, an old reminder may be queued before a newer version. Let that event go first.
  [ "$version" != - ] || delay=$((delay + 1))
  [ "${UWASA_REPEAT_ELAPSED:-0}" != 0 ] || [ "$delay" = 0 ] || pause "$delay"
  while :; do
    negotiate || verdict=absent
    case $verdict in
      '') [ "$version" = - ] || deploy_plainly; return ;;
      run) deploy "$target" "$value"; return ;;
      current) write_receipt "$target:$round"; set_tag "$target" || die "cannot set the tag deploy=$target"; return ;;
      stop) say "there is nothing to deploy until the next event"; return ;;
      wait)
        [ "$state" = free ] || is_patient ||
          { no_repeat; die "$target is not deployed, for the lock is not free: $holder $last $state"; }
        pause "$value"
        ;;
      *)
        is_patient || die "nothing is deployed, because the keeper does not answer"
        pause $((2 + $(random $((spread * 4)))))
        ;;
    esac
  done
}

case ${1:-} in
  lock) keep; exit ;;
  watch) watch; exit ;;
  status) shift; status "$@"; exit ;;
esac

tag=${SERF_TAG_DEPLOY:-}
plain "$tag" || tag=-
if [ "${SERF_USER_EVENT:-}" = deploy-sync ]; then
  read -r keeper target names || :
  [ "$keeper" = "$DEPLOY_KEEPER" ] || exit 0
  contains " $names " " ${SERF_SELF_NAME:-} " || { contains "$names" '*' && [ "$tag" != "$target" ]; } || exit 0
  version=-
else
  read -r version || :
  plain "$version" || die "a version has letters, digits, dots, hyphens and underscores, unlike '$version'"
fi
plain "$DEPLOY_KEEPER" || die "DEPLOY_KEEPER must name the member that has the lock"
plain "${SERF_SELF_NAME:-}" || die "the name of this member must be of letters, digits, dots, hyphens and underscores"
start=$(($(date +%s) - ${UWASA_REPEAT_ELAPSED:-0}))
# If the command restarts the agent, the output loses its reader. The result must still be reported.
trap : PIPE
case ${SERF_USER_EVENT:-} in
  deploy | deploy-sync) converge ;;
  *) deploy_plainly ;;
esac
