#!/usr/bin/env bash
# Registry clients find the address to advertise by connecting a UDP socket to a server and reading
# its local address. With Deno's node:dgram, the connected socket still reports the wildcard address,
# so such a client would register 0.0.0.0. Needs Node.js, on Linux x86-64 with glibc.
#
# seen: on 2027-01-01 with Deno 2.9.6:
#   node 127.0.0.1
#   deno 0.0.0.0
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund @deno/linux-x64-glibc@2.9.6
deno=node_modules/@deno/linux-x64-glibc/deno
chmod +x $deno

cat >finding.mjs <<'JS'
import { createSocket } from 'node:dgram';

const socket = createSocket('udp4');
socket.connect(8500, '127.0.0.1', () => {
  console.log(socket.address().address);
  socket.close();
});
JS

seen="node $(node finding.mjs)
deno $(DENO_DIR=cache DENO_NO_UPDATE_CHECK=1 $deno run --allow-net finding.mjs)"
expected='node 127.0.0.1
deno 0.0.0.0'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
