#!/bin/sh
# Chat: a message when members fail, and when they are back.
#
# Handler: member-join,member-leave,member-failed,member-update,member-reap=webhook.sh
# Required: set WEBHOOK_URL in the agent's environment.
#
# Posts {"text": "lb1: web1 (10.0.0.5) failed"} to WEBHOOK_URL, which Slack, Mattermost and Rocket.Chat understand;
# Discord wants WEBHOOK_FIELD=content. You need `curl`.
# What was told is kept in a file. A message that could not be posted, or a failure that happened while this agent was
# down, is told at the next run. Every host with this handler speaks for itself: take one, and a second one for the
# day on which the first one fails.
#
# Settings, here or in the agent's environment:
: "${WEBHOOK_URL:=}"
: "${WEBHOOK_FIELD:=text}"
# Under a systemd unit that cannot write /var/lib/serf, files go to its StateDirectory.
files=/var/lib/serf
[ -w $files ] || files=${STATE_DIRECTORY:-$files}
: "${WEBHOOK_STATE:=${files%%:*}/webhook.told}"
set -u

# shellcheck source=common.sh
. "${0%/*}/common.sh"

case $WEBHOOK_URL in
  *[\"\\[:space:][:cntrl:]]*) die "WEBHOOK_URL has characters that no URL has" ;;
  http://* | https://*) ;;
  *) die "WEBHOOK_URL must be the address that your chat gave you for messages, beginning with https://" ;;
esac
plain "$WEBHOOK_FIELD" || die "WEBHOOK_FIELD is no name: $WEBHOOK_FIELD"
change "$WEBHOOK_STATE"
[ -e "$file" ] || : > "$file"

# Names are as others chose them: nothing in them may call the whole channel.
text=$(printf '%s\n' "$known" | awk '
  function add(list, count) {
    gsub(/[^A-Za-z0-9._-]/, "_", $1)
    if (count > 20) return list
    return list (list == "" ? "" : ", ") $1 " (" $2 ")"
  }
  function tell(list, count, what) {
    if (count > 20) list = list " and " (count - 20) " others"
    if (count > 0) text = text (text == "" ? "" : "; ") list " " what
  }
  !members { told[$0] = 1; next }
  $3 == "failed" && !($1 in told) { failed = add(failed, ++fails) }
  $3 == "alive" && $1 in told { back = add(back, ++backs) }
  END { tell(failed, fails, "failed"); tell(back, backs, backs > 1 ? "are back" : "is back"); print text }
  ' "$file" members=1 FS='\t' -)
printf '%s\n' "$known" | awk -F '\t' '$3 == "failed" { print $1 }' > "$new" || die "cannot write $new"
if [ -n "$text" ]; then
  [ "${SERF_MASS_FAILURE:-}" != 1 ] || text="$text (mass failure: this agent may be the one that is cut off)"
  self=$(printf '%s' "${SERF_SELF_NAME:-$(uname -n)}" | tr -c 'A-Za-z0-9._-' _)
  # The address is a secret: it is not on the command line, where everybody on this host could read it.
  printf 'url = "%s"\n' "$WEBHOOK_URL" |
    curl --config - --silent --show-error --fail --max-time 10 --output /dev/null \
      --header 'Content-Type: application/json' --data "{\"$WEBHOOK_FIELD\": \"$self: $text\"}" ||
    die "not told, tried again at the next run: $text"
fi
replace : :
