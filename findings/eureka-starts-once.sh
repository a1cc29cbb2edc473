#!/usr/bin/env bash
# eureka-js-client 4.5.0 recovers from an outage of the Eureka server, unless it starts during the
# outage. In that case it tries to register four times within 3 s, and never again. It does not
# fetch the registry either, although that requires no registration. The program keeps running, but
# can neither discover other instances nor be discovered, unless it calls `start` again when `start`
# passes an error to its callback.
#
# seen: on 2026-12-24 with eureka-js-client 4.5.0 and Node.js 20.20.2, with two clients that send
# requests every 200 ms, and a server that responds with 503 for 4 s:
#   started before the outage: attempts to register 1, heard of after it: yes
#   started during the outage: attempts to register 4, heard of after it: no
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"
npm init -y >/dev/null
npm install --silent --ignore-scripts --no-audit --no-fund eureka-js-client@4.5.0

cat >finding.cjs <<'JS'
const { createServer } = require('node:http');
const { setTimeout: sleep } = require('node:timers/promises');
const { Eureka } = require('eureka-js-client');

const silent = { debug() {}, info() {}, warn() {}, error() {}, level() {} };
let out = false;
let requests = [];

const server = createServer((request, response) => {
  requests.push(`${request.method} ${request.url}`);
  request.resume();
  if (out) response.writeHead(503).end();
  else if (request.method === 'POST') response.writeHead(204).end();
  else response.end('{"applications":{"application":[]}}');
});

function start(name) {
  const instance = {
    app: name,
    vipAddress: name,
    hostName: '127.0.0.1',
    ipAddr: '127.0.0.1',
    port: { $: 8080, '@enabled': 'true' },
    dataCenterInfo: { '@class': 'com.netflix.appinfo.MyDataCenterInfo', name: 'MyOwn' },
  };
  const eureka = {
    host: '127.0.0.1',
    port: server.address().port,
    servicePath: `/${name}/apps/`,
    heartbeatInterval: 200,
    registryFetchInterval: 200,
  };
  new Eureka({ instance, eureka, logger: silent }).start();
}

server.listen(0, '127.0.0.1', async () => {
  start('before');
  await sleep(1000);
  out = true;
  start('during');
  await sleep(4000);
  const attempts = (name) => requests.filter((line) => line.startsWith(`POST /${name}/`)).length;
  const tried = { before: attempts('before'), during: attempts('during') };
  out = false;
  requests = [];
  await sleep(5000);
  for (const [name, count] of Object.entries(tried)) {
    const heard = requests.some((line) => line.includes(` /${name}/`)) ? 'yes' : 'no';
    console.log(`started ${name} the outage: attempts to register ${count}, heard of after it: ${heard}`);
  }
  process.exit();
});
JS

seen=$(node finding.cjs)
expected='started before the outage: attempts to register 1, heard of after it: yes
started during the outage: attempts to register 4, heard of after it: no'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
