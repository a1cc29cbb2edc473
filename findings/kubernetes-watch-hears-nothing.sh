#!/usr/bin/env bash
# A Kubernetes client resumes a watch from the last resourceVersion that it received. If the API
# server's etcd has been restored from a backup since then, that version is in the future. The API
# server rejects a version that is too old, but for a future version it responds with 200 and then
# sends no events. A client that watches must therefore list the resources again periodically.
# Requires micromamba, openssl and curl. Downloads the Kubernetes API server and etcd from
# conda-forge.
#
# seen: on 2026-12-24 with Kubernetes 1.34.3 and etcd 3.4.16:
#   from the present version: 200, 1 event
#   from a version to come: 200, 0 events
set -euo pipefail
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -r "$folder"' EXIT
cd "$folder"

micromamba create -y -q --no-deps -p "$folder/programs" -c conda-forge kubernetes-server=1.34.3 etcd=3.4.16 >/dev/null
port=$((20000 + RANDOM % 10000))
store=http://127.0.0.1:$((port + 1))
openssl genrsa -out accounts.key 2048 2>/dev/null
echo 'secret,admin,1,system:masters' >tokens
programs/bin/etcd --listen-client-urls "$store" --advertise-client-urls "$store" \
  --listen-peer-urls "http://127.0.0.1:$((port + 2))" >etcd.log 2>&1 &
programs/bin/kube-apiserver --etcd-servers="$store" --bind-address=127.0.0.1 --secure-port="$port" --cert-dir=certificates \
  --token-auth-file=tokens --authorization-mode=RBAC --service-cluster-ip-range=10.96.0.0/16 --advertise-address=10.0.0.9 \
  --endpoint-reconciler-type=none --service-account-issuer=https://here --service-account-key-file=accounts.key \
  --service-account-signing-key-file=accounts.key >api.log 2>&1 &

ask() { curl -sk -H 'authorization: Bearer secret' -H 'content-type: application/json' "https://127.0.0.1:$port/$1" "${@:2}"; }
for _ in {1..300}; do
  [ "$(ask readyz || true)" != ok ] || break
  sleep 0.3
done
[ "$(ask readyz)" = ok ] || { tail -n 5 api.log >&2; exit 1; }

maps=api/v1/namespaces/default/configmaps
now=$(ask "$maps?limit=1" | sed -n 's/.*"resourceVersion": "\([0-9]*\)".*/\1/p' | head -n 1)
watch() {
  ask "$maps?watch=1&timeoutSeconds=8&resourceVersion=$1" -w '%{http_code}\n' >"$2" &
}
watch "$now" present
present=$!
watch $((now + 100000)) future
future=$!
sleep 2
ask "$maps" -d '{"metadata": {"name": "new"}}' >/dev/null
wait "$present" "$future"

count() { grep -c '"name":"new"' "$1" || true; }
seen="from the present version: $(tail -n 1 present), $(count present) event
from a version to come: $(tail -n 1 future), $(count future) events"
expected='from the present version: 200, 1 event
from a version to come: 200, 0 events'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
