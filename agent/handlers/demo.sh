#!/bin/sh
# The demo: web servers come, go and die behind HAProxy, and the page goes on answering.
#
# `serf handlers demo` runs it. Every host is an agent and a HAProxy with ports of their own: that of `lb`
# balances the load, those of the others answer with their host's name. Only the handler for HAProxy tells `lb` who is
# there: it makes no checks of its own.
set -u

SERF=${SERF:-serf}
for program in "$SERF" haproxy curl flock; do
  command -v "$program" > /dev/null || { echo "The demo needs $program."; exit 1; }
done
folder=$(mktemp -d) || exit 1
# Ports that another demo has hardly got. Each host adds its number to them.
web=$((20000 + $$ % 100 * 100))
gossip=$((web + 20))
rpc=$((web + 40))
page=http://127.0.0.1:$((web + 1))/
start=$(date +%s)
tell() { printf '%3d s  %s\n' $(($(date +%s) - start)) "$*"; }

# Ends what this script has started, and nothing else.
clean() {
  touch "$folder/enough"
  for file in "$folder"/*.pid; do
    kill "$(cat "$file")" 2> /dev/null
  done
  wait 2> /dev/null
  rm -r "$folder"
}
trap 'exit 130' INT TERM
trap clean EXIT

# agent NAME HOST FLAGS...
agent() {
  name=$1 host=$2
  shift 2
  "$SERF" agent -node="$name" -bind="127.0.0.1:$((gossip + host))" -rpc-addr="127.0.0.1:$((rpc + host))" \
    -profile=local "$@" > "$folder/$name.log" 2>&1 &
  echo $! > "$folder/$name.agent.pid"
}

# comes NAME HOST: a web server and its agent.
comes() {
  cat > "$folder/$1.cfg" <<END
global
    maxconn 100
defaults
    mode http
    timeout client 10s
frontend $1
    bind 127.0.0.1:$((web + $2))
    http-request return status 200 content-type text/plain string "$1\n"
END
  haproxy -db -f "$folder/$1.cfg" 2> "$folder/$1.web.log" &
  echo $! > "$folder/$1.web.pid"
  agent "$1" "$2" -tag role=web -tag "port=$((web + $2))" -retry-join="127.0.0.1:$((gossip + 1))"
}

# ends SIGNAL NAME: what is left of a host.
ends() {
  for file in "$folder/$2".*.pid; do
    kill "-$1" "$(cat "$file")" 2> /dev/null
    rm "$file"
  done
}

# answered NAMES: waits until HAProxy has these servers, and they alone give the page.
answered() {
  end=$(($(date +%s) + 60))
  until
    servers=$(sed -n 's/^ *server \([^ ]*\) .*/\1/p' "$folder/lb.cfg" | tr '\n' ' ')
    answers=$(tail -n 12 "$folder/answers" | sort -u | tr '\n' ' ')
    [ "$servers" = "$1 " ] && [ "$answers" = "$1 " ]
  do
    if [ "$(date +%s)" -gt "$end" ]; then
      tell "The page should come from $1, but HAProxy has $servers, and the answers were $answers"
      tail -n 20 "$folder/lb.log"
      exit 1
    fi
    sleep 0.1
  done
  tell "  the page comes from $1"
}

cat > "$folder/lb.cfg" <<END
global
    maxconn 100
    stats socket $folder/lb.sock mode 600 expose-fd listeners
defaults
    mode http
    timeout connect 1s
    timeout client 10s
    timeout server 10s
    option redispatch 1
    retry-on all-retryable-errors
frontend page
    bind 127.0.0.1:$((web + 1))
    http-request return status 200 content-type text/plain lf-string "%[nbsrv(web)]" if { path /servers }
    default_backend web
backend web
    # BEGIN serf web
    # END serf web
END
haproxy -W -f "$folder/lb.cfg" 2> "$folder/lb.web.log" &
balancer=$!
echo $balancer > "$folder/lb.web.pid"
until curl -s -o "$folder/nobody" "$page"; do
  kill -0 $balancer 2> /dev/null || { cat "$folder/lb.web.log"; exit 1; }
  sleep 0.1
done
tell "$page is there, and nobody behind it: $(sed -n 's/.*<h1>\(.*\)<.h1>.*/\1/p' "$folder/nobody")"

"$SERF" handlers install haproxy "$folder" > "$folder/installed" || exit 1
# HAProxy ignores the signal during a reload, so it is repeated until the servers of the file are in use.
cat > "$folder/reload" <<END
while kill -USR2 $balancer; do
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    sleep 0.2
    [ "\$(curl -s --max-time 5 ${page}servers)" != "\$(grep -c '^ *server ' "$folder/lb.cfg")" ] || exit 0
  done
done
exit 1
END
export HAPROXY_CONFIG="$folder/lb.cfg" HAPROXY_RELOAD="sh '$folder/reload'" SERF
export SERF_RPC_ADDR="127.0.0.1:$((rpc + 1))"
agent lb 1 -event-handler="member-join,member-leave,member-failed,member-update,member-reap=$folder/haproxy.sh"

tell "web1 comes"
comes web1 11
until curl -sf "$page" > "$folder/answers"; do sleep 0.1; done
# Somebody who wants the page again and again.
while [ ! -e "$folder/enough" ]; do
  curl -sf --max-time 5 "$page" >> "$folder/answers" || echo nothing >> "$folder/answers"
  sleep 0.05
done &
visitor=$!
answered "web1"

tell "web2 and web3 come"
comes web2 12
comes web3 13
answered "web1 web2 web3"

tell "web2 leaves: its agent says goodbye, and its web server ends when nobody asks it any more"
"$SERF" leave -rpc-addr="127.0.0.1:$((rpc + 12))" > "$folder/left" || exit 1
answered "web1 web3"
ends TERM web2

tell "web3 dies, agent and web server at once"
ends KILL web3
answered "web1"

tell "web2 is back"
comes web2 12
answered "web1 web2"

touch "$folder/enough"
wait $visitor
lost=$(grep -c nothing "$folder/answers")
tell "The page was asked for $(wc -l < "$folder/answers") times. Requests without an answer: $lost"
[ "$lost" = 0 ]
