#!/usr/bin/env bash
# With `grpc.keepalive_time_ms`, grpc-js sends a ping at that interval even on a busy connection.
# Incoming messages do not postpone the next ping. With thousands of clients that send their own
# heartbeats, these pings are a large part of what a server must respond to.
#
# seen: on 2026-12-26 with @grpc/grpc-js 1.14.7, keepalive every 200 ms, while the server sends a
# message every 20 ms:
#   pinged again and again while messages arrive: true
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm install --silent --ignore-scripts --prefix . @grpc/grpc-js@1.14.7

cat >client.js <<'JS'
const grpc = require('@grpc/grpc-js');
const EMPTY_MESSAGE = Buffer.alloc(5);
let pings = 0;
let messages = 0;
const server = require('node:http2').createServer();
server.on('session', (session) => session.on('ping', () => pings++));
server.on('stream', (stream) => {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' });
  setInterval(() => stream.write(EMPTY_MESSAGE), 20);
});
server.listen(0, '127.0.0.1', () => {
  const target = `127.0.0.1:${server.address().port}`;
  const options = { 'grpc.keepalive_time_ms': 200 };
  const client = new grpc.Client(target, grpc.credentials.createInsecure(), options);
  const same = (bytes) => bytes;
  client.makeServerStreamRequest('/a.B/C', same, same, Buffer.alloc(0)).on('data', () => {
    if (++messages < 100) return;
    console.log(`pinged again and again while messages arrive: ${pings >= 5}`);
    process.exit();
  });
});
JS

node client.js | tee seen
diff seen - <<'SEEN'
pinged again and again while messages arrive: true
SEEN
