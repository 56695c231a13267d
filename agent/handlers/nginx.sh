#!/bin/sh
# nginx: a file with an upstream of the living members of a role.
#
# Handler: member-join,member-leave,member-failed,member-update,member-reap=nginx.sh
#
# The upstream has the name of the role:
#
#     location / { proxy_pass http://web; }
#
# A member's tag `port` wins over NGINX_PORT. If no member of the role is alive, the file stays as it is. The agent's
# user must be allowed to write into the folder and to reload nginx.
#
# During a mass failure the agent may be the one that is cut off, so the failed members stay. Those that
# accept no connection become comments: beside a `backup`, one failed request would suspend the last server.
#
# Settings, here or in the agent's environment:
: "${NGINX_ROLE:=web}"
: "${NGINX_PORT:=80}"
: "${NGINX_FILE:=/etc/nginx/conf.d/serf-$NGINX_ROLE.conf}"
: "${NGINX_CHECK:=nginx -t}"
: "${NGINX_RELOAD:=nginx -s reload}"
set -u

# shellcheck source=common.sh
. "${0%/*}/common.sh"

# shellcheck source=balancer.sh
. "${0%/*}/balancer.sh"

change "$NGINX_FILE" mass_failure
current=$([ ! -e "$file" ] || awk '$1 ~ /^(server|#unreachable)$/ && $3 != "down;" { sub(/;/, ""); print $2 }' "$file")
servers=$(servers "$NGINX_ROLE" "$NGINX_PORT" "$current" "") || exit 1
if [ -z "$servers" ]; then
  [ ! -e "$file" ] || keep_servers "$NGINX_ROLE" "$NGINX_CHECK" "$NGINX_RELOAD"
  # nginx wants an upstream to have a server, and does not start without the upstream.
  servers="nobody 127.0.0.1:$NGINX_PORT down"
fi
{
  echo "# Made by a handler of the Serf agent, which replaces it."
  echo "upstream $NGINX_ROLE {"
  printf '%s\n' "$servers" | sed 's/^[^ ]* \(.*\)/    server \1;/; s/server \(.*\) backup;/#unreachable \1/'
  echo "}"
} > "$new" || die "cannot write $new"
replace "$NGINX_CHECK" "$NGINX_RELOAD"
