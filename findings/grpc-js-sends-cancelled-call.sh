#!/usr/bin/env bash
# On a connected channel, @grpc/grpc-js sends a call that is cancelled in the turn in which it starts.
# The caller gets CANCELLED, but the server runs the call and sees no cancellation. One event-loop
# iteration later, the cancellation arrives. Needs Node.js.
#
# seen: on 2027-01-04 with @grpc/grpc-js 1.14.7:
#   cancelled at once: the caller gets CANCELLED; the server has 1 running call
#   cancelled after setImmediate: the caller gets CANCELLED; the server has 0 running calls
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund @grpc/grpc-js@1.14.7

cat >finding.mjs <<'JS'
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, credentials, Server, ServerCredentials, status } from '@grpc/grpc-js';

const PATH = '/example.Queries/Wait';
const schedules = { 'at once': (cancel) => cancel(), 'after setImmediate': setImmediate };
for (const [label, schedule] of Object.entries(schedules)) {
  const calls = [];
  const server = new Server();
  server.register(PATH, (call) => calls.push(call), Buffer.from, String, 'unary');
  const port = await new Promise((resolve) =>
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_, port) => resolve(port)),
  );
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  await new Promise((resolve) => client.waitForReady(Date.now() + 10_000, resolve));
  const { code } = await new Promise((resolve) => {
    const call = client.makeUnaryRequest(PATH, Buffer.from, String, 'key', resolve);
    schedule(() => call.cancel());
  });
  await sleep(1_000);
  const running = calls.filter(({ cancelled }) => !cancelled).length;
  const noun = running === 1 ? 'call' : 'calls';
  console.log(`cancelled ${label}: the caller gets ${status[code]}; the server has ${running} running ${noun}`);
  server.forceShutdown();
  client.close();
}
JS

seen=$(node finding.mjs)
expected='cancelled at once: the caller gets CANCELLED; the server has 1 running call
cancelled after setImmediate: the caller gets CANCELLED; the server has 0 running calls'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
