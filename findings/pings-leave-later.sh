#!/usr/bin/env bash
# In Node.js, `session.ping()` of node:http2 does not send immediately: the ping is sent at the end
# of the current event-loop iteration. `socket.write()` does send immediately. If a client pings,
# starts a timer for the response, and then computes for longer than the timeout, the timer is due
# before the peer has received the ping. A keepalive that is implemented this way reports healthy
# servers as failed.
#
# seen: on 2026-12-23 with Node.js 20.20.2 and 24.16.0, for a client that computes for 500 ms after
# sending:
#   20.20.2: a write arrives during the work, a ping after it
#   24.16.0: a write arrives during the work, a ping after it
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"

cat >client.js <<'JS'
const http2 = require('node:http2');
const net = require('node:net');
const { Worker, isMainThread, parentPort } = require('node:worker_threads');

if (isMainThread) {
  const server = new Worker(__filename);
  const arrived = {};
  const work = () => {
    const until = Date.now() + 500;
    while (Date.now() < until);
    return until;
  };
  server.on('message', ({ ports, what, atMs }) => {
    if (ports === undefined) arrived[what] = atMs;
    else ask(ports);
    if (arrived.write === undefined || arrived.ping === undefined) return;
    const when = (name) => (arrived[name] < done[name] ? 'during the work' : 'after it');
    console.log(`a write arrives ${when('write')}, a ping ${when('ping')}`);
    process.exit();
  });
  const done = {};
  const ask = ([plain, http]) => {
    const socket = net.connect(plain, '127.0.0.1', () => {
      socket.write('x');
      done.write = work();
      const session = http2.connect(`http://127.0.0.1:${http}`);
      session.once('remoteSettings', () => {
        session.ping(() => {});
        done.ping = work();
      });
    });
  };
} else {
  const tell = (what) => parentPort.postMessage({ what, atMs: Date.now() });
  const plain = net.createServer((socket) => socket.once('data', () => tell('write')));
  const http = http2.createServer().on('session', (session) => session.once('ping', () => tell('ping')));
  plain.listen(0, '127.0.0.1', () =>
    http.listen(0, '127.0.0.1', () =>
      parentPort.postMessage({ ports: [plain.address().port, http.address().port] }),
    ),
  );
}
JS

for version in 20.20.2 24.16.0; do
  micromamba create -y -q -p "$folder/$version" --override-channels -c conda-forge "nodejs=$version" >/dev/null
  echo "$version: $("$version/bin/node" client.js)"
done | tee seen

diff seen - <<'SEEN'
20.20.2: a write arrives during the work, a ping after it
24.16.0: a write arrives during the work, a ping after it
SEEN
