#!/usr/bin/env bash
# If the connection attempt of a @grpc/grpc-js 1.14.7 client is refused, and the client is closed
# within the next second, it still connects when its backoff expires. With
# `grpc.use_local_subchannel_pool`, that connection stays open as long as the server and the process
# run. A client that is closed while it is connected leaves no connection.
#
# seen: on 2026-12-23 with @grpc/grpc-js 1.14.7 and Node.js 20.20.2:
#   closed after it was refused: 1 connection, 12 s later
#   closed after it was served: 0 connections, 12 s later
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund @grpc/grpc-js@1.14.7

cat >finding.cjs <<'JS'
const { setTimeout: sleep } = require('node:timers/promises');
const { connect, createServer } = require('node:net');
const { once } = require('node:events');
const grpc = require('@grpc/grpc-js');

/** Creates a TCP proxy to a real gRPC server, and tracks its open connections. */
function relay(to) {
  const open = new Set();
  const server = createServer((socket) => {
    const onward = connect(to, '127.0.0.1');
    socket.pipe(onward).pipe(socket);
    open.add(socket);
    socket.on('error', () => {}).on('close', () => open.delete(socket));
    onward.on('error', () => {});
  });
  return { server, open };
}

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address();
  server.close();
  await once(server, 'close');
  return port;
}

async function leftAfter({ isThere }, backend) {
  const port = await freePort();
  const { server, open } = relay(backend);
  const listen = () => once(server.listen(port, '127.0.0.1'), 'listening');
  if (isThere) await listen();
  const options = { 'grpc.use_local_subchannel_pool': 1 };
  const client = new grpc.Client(`127.0.0.1:${port}`, grpc.credentials.createInsecure(), options);
  await new Promise((resolve) => client.waitForReady(Date.now() + 300, resolve));
  client.close();
  if (!isThere) await listen();
  await sleep(12_000);
  return `${open.size} connection${open.size === 1 ? '' : 's'}, 12 s later`;
}

(async () => {
  const server = new grpc.Server();
  const backend = await new Promise((resolve, reject) =>
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, port) =>
      error ? reject(error) : resolve(port),
    ),
  );
  const [refused, served] = await Promise.all([
    leftAfter({ isThere: false }, backend),
    leftAfter({ isThere: true }, backend),
  ]);
  console.log(`closed after it was refused: ${refused}`);
  console.log(`closed after it was served: ${served}`);
  process.exit();
})();
JS

seen=$(node finding.cjs)
expected='closed after it was refused: 1 connection, 12 s later
closed after it was served: 0 connections, 12 s later'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
