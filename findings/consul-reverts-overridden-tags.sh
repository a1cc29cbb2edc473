#!/usr/bin/env bash
# With `enable_tag_override`, a tag that a program writes with /v1/catalog/register is meant to
# outlast the agent's own. In Consul 1.7.3 it is lost if a check of the service changes before the
# agent's next full sync, because the agent then writes the service again with its own tags. A former primary that
# fails its check right after a switchover gets its old tag back. Needs micromamba, curl and Python.
#
# seen: on 2027-01-04 with Consul 1.7.3:
#   registered: primary
#   overridden: replica
#   after its check changed: primary
set -euo pipefail
folder=$(mktemp -d)
trap 'kill ${pid:-} 2>/dev/null; wait; rm -r "$folder"' EXIT
cd "$folder"
micromamba create -q -y -p "$folder/env" -c conda-forge consul=1.7.3 >/dev/null

read -r http server serf < <(python3 -c '
import socket
sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
print(*(s.getsockname()[1] for s in sockets))')
env/bin/consul agent -dev -node h1 -bind 127.0.0.1 -http-port "$http" -server-port "$server" \
  -serf-lan-port "$serf" -serf-wan-port -1 -dns-port -1 -grpc-port -1 >consul.log &
pid=$!
api=http://127.0.0.1:$http/v1
until curl -sf "$api/catalog/nodes" | grep -q h1; do sleep 0.2; done
# The first full sync follows within seconds, and the next after a minute or more.
sleep 8

put() { curl -sf -X PUT "$api/$1" -d "${2:-}" >/dev/null; }
show() {
  sleep 2
  echo "$1: $(curl -sf "$api/catalog/service/db" | python3 -c 'import json, sys; print(*json.load(sys.stdin)[0]["ServiceTags"])')"
}
seen=$(
  put agent/service/register \
    '{"Name": "db", "Port": 1, "Tags": ["primary"], "EnableTagOverride": true, "Check": {"TTL": "1h", "Status": "passing"}}'
  show registered
  put catalog/register '{"Node": "h1", "SkipNodeUpdate": true,
    "Service": {"ID": "db", "Service": "db", "Port": 1, "Tags": ["replica"], "EnableTagOverride": true}}'
  show overridden
  put agent/check/fail/service:db
  show 'after its check changed'
)
expected='registered: primary
overridden: replica
after its check changed: primary'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
