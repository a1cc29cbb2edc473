#!/usr/bin/env bash
# Node.js 20.2.0 (libuv 1.44.2) accepts all waiting connections in one iteration of the event loop.
# Node.js 20.3.0 (libuv 1.45.0) accepts one per iteration. A busy server whose iterations take 5 ms
# therefore accepts 200 connections per second, however cheap they are, which matters when the
# clients of a failed server all reconnect at once.
#
# seen: on 2026-12-27, with 100 connections in the accept queue:
#   Node.js 20.2.0: 100 connections accepted in 1 iterations
#   Node.js 20.3.0: 100 connections accepted in 100 iterations
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -r "$directory"' EXIT
cd "$directory"
package="node-$(node -p 'process.platform + "-" + process.arch')"
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund \
  "old@npm:$package@20.2.0" "new@npm:$package@20.3.0"

cat >finding.mjs <<'JS'
import { execFileSync } from 'node:child_process';
import { createServer } from 'node:net';

const COUNT = 100;
const iterations = new Set();
let [iteration, accepted] = [0, 0];
const server = createServer((socket) => {
  socket.destroy();
  iterations.add(iteration);
  if (++accepted < COUNT) return;
  const { node } = process.versions;
  console.log(`Node.js ${node}: ${accepted} connections accepted in ${iterations.size} iterations`);
  process.exit();
});
server.listen(0, '127.0.0.1', () => {
  // The child fills the accept queue while this process is blocked.
  const connect = `for (let i = 0; i < ${COUNT}; i++)
    require('net').connect(${server.address().port}, '127.0.0.1', function () { this.destroy(); })`;
  execFileSync(process.execPath, ['-e', connect]);
  const countIteration = () => setImmediate(countIteration, iteration++);
  countIteration();
});
JS
seen=$(for version in old new; do "node_modules/$version/bin/node" finding.mjs; done)
echo "$seen"
expected='Node.js 20.2.0: 100 connections accepted in 1 iterations
Node.js 20.3.0: 100 connections accepted in 100 iterations'
[ "$seen" = "$expected" ] || { echo 'this has changed' >&2; exit 1; }
