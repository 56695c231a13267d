#!/bin/sh
# HAProxy: the servers of a backend are the living members of a role.
#
# Handler: member-join,member-leave,member-failed,member-update,member-reap=haproxy.sh
#
# Write two lines into the backend of your configuration; the servers appear between them:
#
#     backend web
#         default-server check inter 1s
#         option redispatch
#         # BEGIN serf web
#         # END serf web
#
# A member's tag `port` wins over HAPROXY_PORT. If no member of the role is alive, the servers stay as they are: what is
# dead HAProxy's own checks tell. The agent's user must be allowed to write into the folder and to reload HAProxy.
# HAProxy ignores SIGUSR2 while it reloads, so HAPROXY_RELOAD should return only when the reload is complete.
#
# During a mass failure the agent may be the one that is cut off, so the failed members stay, with `check`. Those that
# accept no connection become `backup`.
#
# Settings, here or in the agent's environment:
: "${HAPROXY_ROLE:=web}"
: "${HAPROXY_PORT:=80}"
: "${HAPROXY_CONFIG:=/etc/haproxy/haproxy.cfg}"
: "${HAPROXY_CHECK:=haproxy -c -f $HAPROXY_CONFIG}"
: "${HAPROXY_RELOAD:=systemctl reload haproxy}"
set -u

# shellcheck source=common.sh
. "${0%/*}/common.sh"

# shellcheck source=balancer.sh
. "${0%/*}/balancer.sh"

change "$HAPROXY_CONFIG" mass_failure
current=$(awk -v role="$HAPROXY_ROLE" '
  { sub(/\r$/, "") }
  $1 == "#" && $3 == "serf" && $4 == role { inside = $2 == "BEGIN" }
  inside && $1 == "server" { print $3, $2 }' "$file")
servers=$(servers "$HAPROXY_ROLE" "$HAPROXY_PORT" "$current" " check") || exit 1
[ -n "$servers" ] || keep_servers "$HAPROXY_ROLE" "$HAPROXY_CHECK" "$HAPROXY_RELOAD"
printf '%s\n' "$servers" | sed 's/^/        server /' | between "$HAPROXY_ROLE" > "$new" ||
  die "the backend in $file needs the lines '# BEGIN serf $HAPROXY_ROLE' and '# END serf $HAPROXY_ROLE', once each"
replace "$HAPROXY_CHECK" "$HAPROXY_RELOAD"
