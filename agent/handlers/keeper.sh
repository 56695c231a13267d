# The keeper. It has four files:
#
#   DEPLOY_LOCK          holder    the member that had the lock last
#                        last      the ticket or run number with which it took the lock
#                        state     "held" or "free"
#   DEPLOY_LOCK.rollout  target    the newest version
#                        round     counts the accepted events
#                        since     when the newest was accepted
#                        ltime     its Lamport time
#                        tied      ",VERSION,...": the versions that were seen with this Lamport time
#                        clock     a value that the agent's event clock had reached by then
#                        ticket    the number of the next grant, so that a late or repeated query changes nothing
#                        attempts  how often the holder has started in this round
#                        failed    the version that failed on the holder, or "-"
#                        dirty     ",MEMBER:ROUND,...": whose last run failed in that round; round 0 if it has no result,
#                                  and "manualROUND" if it ran under the plain lock
#   DEPLOY_LOCK.members  a line per member that lacks the target: its name, the time of its next reminder, the number
#                        of reminders, whether it has asked for the lock, and its tag
#   DEPLOY_LOCK.before   the members at the time of the newest event; the status becomes "done" when one has deployed it

load() {
  lock "${DEPLOY_LOCK%/*}"
  now=$(date +%s)
  holder=- last=0 state=free
  target=- round=0 since=0 ltime=0 tied=, clock=0 ticket=1 attempts=0 failed=- dirty=,
  [ ! -e "$DEPLOY_LOCK" ] || read -r holder last state < "$DEPLOY_LOCK" || die "$DEPLOY_LOCK cannot be read"
  [ ! -e "$DEPLOY_LOCK.rollout" ] ||
    read -r target round since ltime tied clock ticket attempts failed dirty < "$DEPLOY_LOCK.rollout" ||
    die "$DEPLOY_LOCK.rollout cannot be read: remove it, and send the deploy event again"
  # Somebody else has changed the lock: the operator, or the script of an earlier release.
  [ "$state $last" = "held $((ticket - 1))" ] || failed=- attempts=0
  behind=$(cat "$DEPLOY_LOCK.members" 2> /dev/null)
}

store() {
  [ "$(cat "$1" 2> /dev/null)" = "$2" ] && return
  printf '%s\n' "$2" > "$1.new" || die "cannot write $1"
  # A power failure could leave an empty file, which is harmless only for the reminders. Not every `sync` takes a file.
  [ "$1" = "$DEPLOY_LOCK.members" ] || sync "$1.new" 2> /dev/null || sync
  mv "$1.new" "$1" || die "cannot write $1"
}

save() {
  [ "$target" = - ] ||
    store "$DEPLOY_LOCK.rollout" "$target $round $since $ltime $tied $clock $ticket $attempts $failed $dirty"
  store "$DEPLOY_LOCK" "$holder $last $state"
  store "$DEPLOY_LOCK.members" "$behind"
}

contains() { case $1 in *"$2"*) ;; *) return 1 ;; esac; }

# Replaces the entry of `who` in `dirty` by one for the round $1, or by none.
mark() {
  if contains "$dirty" ",$who:"; then
    rest=${dirty#*",$who:"}
    dirty=${dirty%%",$who:"*},${rest#*,}
  fi
  dirty=${1:+,$who:$1}$dirty
}

# Sets `agent_clock`. If it went back, the whole cluster has restarted without snapshots, and any event is newer than the
# target. The clock of an agent that has not joined yet proves nothing.
check_clock() {
  info=$("$SERF" info 2> /dev/null)
  agent_clock=$(printf '%s\n' "$info" | sed -n 's/^[[:space:]]*event_time = //p')
  number "$agent_clock" || { agent_clock=0; return; }
  if [ "$agent_clock" -lt "$clock" ] && ! printf '%s\n' "$info" | grep -q '^[[:space:]]*members = 1$'; then
    ltime=0 tied=, clock=0
  fi
}

# Makes the version $2 the target, if its event with the Lamport time $1 is the newest.
offer() {
  { number "$1" && plain "$2"; } || return
  if [ "$1" = "$ltime" ] && contains "$tied" ",$2,"; then return; fi
  check_clock
  [ "$1" -ge "$ltime" ] || return
  [ "$1" = "$ltime" ] || tied=,
  target=$2 round=$((round + 1)) since=$now ltime=$1 tied=$tied$2, attempts=0 behind=
  clock=$((agent_clock > ltime ? ltime + 1 : agent_clock))
  (look; versions) > "$DEPLOY_LOCK.before" 2> /dev/null || :
}

# Whether the holder's failure counts as that of its host, and not of the version. All of these must hold:
#
#   - The holder came after the event.
#   - It has left without a version, or is no longer listed. A keeper that lists only itself may just have started.
#   - A live member has the target, and none has another version.
is_retired_newcomer() {
  awk -v holder="$holder" '$1 == holder "" && $2 == "alive" { old = 1 } END { exit old || !NR }' "$DEPLOY_LOCK.before" || return
  versions | awk -v holder="$holder" -v target="$target" '
    $1 == holder "" { stays = $2 != "left" || $3 != "-" }
    $2 == "alive" && $3 != "-" { count[$3 == target ""]++ }
    END { exit stays || NR < 2 || !count[1] || count[0] }'
}

# Records that `who` has the target. If its name asks for the target again, a newcomer has replaced the host.
record_success() {
  mark ""
  [ ! -s "$DEPLOY_LOCK.before" ] ||
    store "$DEPLOY_LOCK.before" "$(awk -v who="$who" '$1 == who "" { $2 = "done" } 1' "$DEPLOY_LOCK.before")"
}

# Ends the run of a holder that the event `member-reap` on standard input names. The run counts as a failure if it was for
# the newest event, because the version may have destroyed the host.
#
# Nothing less shows that the command has ended: the command may make the agent leave, and a restarted keeper does not
# list a member that is cut off.
end_reaped_run() {
  [ "$state $failed" = "held -" ] || return
  cut -f 1 | grep -Fx "$holder" > /dev/null || return
  # The event may be older than the member's return.
  look
  ! is_listed "$holder" || return
  who=$holder
  if [ "$attempts" = 0 ]; then state=free; else record_failure "$target"; fi
  save
}

# A member whose command failed keeps the lock until another version is sent. If the same version is sent again, that
# member goes first, unless it is gone.
release_failed() {
  [ "$failed" != - ] || return
  if [ "$failed" = "$target" ] && ! (look; is_retired_newcomer) 2> /dev/null; then
    ! contains "$dirty" ",$holder:$round," || return
    [ "$({ look; is_alive "$holder" || echo gone; } 2> /dev/null)" = gone ] || return
  fi
  state=free failed=-
}

# Records that the version $1 failed on the holder.
record_failure() {
  failed=$1
  [ "$failed" != "$target" ] || mark "$round"
}

# Sets `verdict` for `who`, which has the tag $1 and the receipt $2. The receipt "new" says that the command has never run
# on this host, so a failure under its name was that of a former host.
decide() {
  release_failed
  if [ "$target" = - ] || contains "$dirty" ",$who:manual$round,"; then
    verdict="stop 0"
  elif [ "$2" = "$target:$round" ]; then
    # Its report may have been lost.
    [ "$holder" != "$who" ] || state=free
    record_success
    verdict="current 0"
  elif contains "$dirty" ",$who:$round," && [ "$1 $2" != "- new" ]; then
    verdict="stop 0"
  elif [ "$1" = "$target" ] && [ "$holder $state" != "$who held" ] && ! contains "$dirty" ",$who:"; then
    verdict="current 0"
  elif [ "$state" = free ] || [ "$holder" = "$who" ]; then
    verdict="ready $ticket"
  else
    # The more members wait, the longer each pauses: together they send about two queries a second.
    pause=$(random $(($(printf '%s\n' "$behind" | awk '$4' | wc -l) + 1)))
    expect $((pause + 5)) "$1"
    verdict="wait $((pause + 1))"
  fi
}

# Postpones the reminder of `who`, which has the tag $2, by $1 seconds.
expect() {
  behind=$(printf '%s\n' "$behind" | awk -v who="$who" 'NF && $1 != who ""'; echo "$who $((now + $1)) 0 1 $2")
}

# Gives the lock to `who`. A holder that starts again was interrupted. The second time counts as a failure, because the
# command may be the cause.
grant() {
  [ "$state" = held ] || attempts=0
  if [ "$attempts" -ge 2 ]; then
    record_failure "$target"
    verdict="stop 0"
    return
  fi
  holder=$who last=$ticket state=held ticket=$((ticket + 1)) attempts=$((attempts + 1)) failed=-
  mark 0
  expect 20 "$tag"
  verdict="run $last"
}

# Exempts `who`, which deploys `version` under the plain lock, from this round, unless it has installed the target.
record_manual() {
  case "$word $holder $last $state" in
    "take $who $run held") contains "$dirty" ",$who:$round," || mark "manual$round" ;;
    "free $who $run free") [ "$version" != "$target" ] || mark "" ;;
  esac
}

# Answers a query "WORD MEMBER [NUMBER]". Its second line, which keepers of earlier releases ignore, is
# "LTIME VERSION TAG RECEIPT".
#
#   offer, want         report an event; `want` also asks what to do
#   start               takes the lock with a ticket
#   succeeded, failed   report the result for a ticket
#   status              asks for the target and `dirty`
#   take, free          the plain lock, which ignores the target; the runs of a member have growing numbers
keep() {
  read -r word who run || :
  read -r sent version tag receipt || :
  { plain "$who" && number "${run:=0}"; } || die "that is no member with the number of a run"
  plain "$tag" || tag=-
  # This query may go to all members.
  [ "$word" != status ] || { is_keeper && [ -e "$DEPLOY_LOCK.rollout" ]; } || return 0
  load
  verdict='' running=false
  [ "$holder $last $state $failed" != "$who $run held -" ] || running=true
  case $word:$state:$who in
    take:free:*) [ "$who $run" = "$holder $last" ] || holder=$who last=$run state=held ;;
    "take:held:$holder") [ "$run" -le "$last" ] || last=$run ;;
    "free:held:$holder") [ "$run" -ne "$last" ] && [ "$run" -ne 0 ] || state=free ;;
    offer:*) offer "$sent" "$version"; verdict="wait 2" ;;
    want:*)
      former=$round
      offer "$sent" "$version"
      decide "$tag" "$receipt"
      # The member may be catching up on events, with a newer one next in its queue.
      [ "$round" = "$former" ] || [ "$verdict" != "ready $ticket" ] || verdict="wait 2"
      ;;
    start:*)
      if $running; then verdict="run $run"; else decide "$tag" "$receipt"; fi
      [ "$verdict" != "ready $run" ] || grant
      ;;
    succeeded:*) if $running; then state=free; record_success; fi; verdict="noted 0" ;;
    failed:*) if $running && plain "$version"; then record_failure "$version"; fi; verdict="noted 0" ;;
    status:*)
      verdict="status $(printf %.600s "$dirty")"
      # Before its first deployment, only the receipt shows that the keeper deploys too.
      [ ! -e "$DEPLOY_STATE" ] || verdict="$verdict deploys"
      ;;
  esac
  [ -z "$version" ] || record_manual
  save
  echo "$holder $last $state${verdict:+ $target $round $verdict}"
}

# Updates `behind`, and sets `due` to the members that get a reminder now; "*" stands for those that do not fit into an
# event. A member that ignores three reminders has no deploy handler. The holder's reminders never end, because its host
# may be restarted or replaced before the keeper misses it.
find_due() {
  behind=$({ printf '%s\n' "$behind"; versions; } | awk -v target="$target" -v now="$now" -v dirty="$dirty" \
    -v failed="$failed" -v lock="$holder $state" -v self="$SERF_SELF_NAME" '
    NF == 5 { next_at[$1] = $2; count[$1] = $3; asked[$1] = $4; tag[$1] = $5 }
    NF != 3 || $2 != "alive" || $1 ~ /[?]/ { next }
    { is_dirty = index(dirty, "," $1 ":") }
    $3 == target "" && !is_dirty { next }
    tag[$1] != $3 "" { next_at[$1] = asked[$1] = 0; count[$1] = $1 == self ? 2 : 0 }
    next_at[$1] <= now && (lock == $1 " held" || count[$1] < 3 && !(asked[$1] && failed == target "")) {
      next_at[$1] = now + 10 * ++count[$1]
      if (length(target due $1) < (is_dirty ? 350 : 250)) due = due " " $1; else more = " *"
    }
    { print $1, next_at[$1], count[$1], asked[$1], $3 }
    END { print "=" due more }')
  due=${behind##*=}
  behind=$(printf %s "${behind%=*}")
}

# Records deploy events, and reminds the live members that lack the target and do not ask for it.
watch() {
  is_keeper || return 0
  again ""
  load
  [ "${SERF_EVENT:-}" != member-reap ] || end_reaped_run
  if [ "${SERF_EVENT:-}" = user ]; then
    read -r version || :
    offer "${SERF_USER_LTIME:-}" "$version"
    # Only a failure reaches the log at its default level. The repeat goes on with the reminders.
    if [ "${UWASA_REPEAT_ELAPSED:-0}" = 0 ] && plain "$version" && [ "$version" != "$target" ] &&
      [ "${SERF_USER_LTIME:-0}" -lt "$ltime" ]; then
      die "deploy $version is ignored: its Lamport time is lower than that of $target. To deploy it, send it again"
    fi
  fi
  [ "$target" != - ] || return 0
  check_clock
  save
  # Members that have received the event need no reminder.
  if [ "$now" -ge "$since" ] && [ "$now" -lt $((since + 3)) ] && again 3; then return; fi
  look
  release_failed
  find_due
  [ -z "$due" ] || "$SERF" event -coalesce=false deploy-sync "$SERF_SELF_NAME $target$due" || die "cannot send a reminder"
  save
  if [ "$state" = held ] || [ -n "$(printf '%s\n' "$behind" | awk 'NF && $3 < 3')" ]; then again 5 || :; fi
}
