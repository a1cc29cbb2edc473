/**
 * Runs the blocks of the guides that route traffic on the cluster of the production guide, and
 * checks which servers the requests reach.
 */
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { tryInstall } from '../../support/consul/programs.js';
import { findBlock, findInlineCommand, findShellBlock } from '../../support/docs/blocks.js';
import {
  CALL_WEB,
  configureMembers,
  MEMBERS,
  startProduction,
  WORKSTATION,
} from '../../support/docs/production.js';
import type { Site } from '../../support/docs/site.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { installEnvoy, installPythonClient } from '../../support/xds/programs.js';

const ACCESS = 'docs/operations/access-control.md';
const AS_WEB = findShellBlock(ACCESS, 'unset ');
/** Version 8 of `web`. It fails while the file `broken` exists. */
const HTTP_SERVER = `#!/usr/bin/env node
require('http').createServer((request, response) => {
  response.statusCode = require('fs').existsSync('broken') ? 500 : 200;
  response.end('new\\n');
}).listen(process.env.PORT ?? 8080);`;
/** Responds with its port, or with UNAVAILABLE to every first attempt while `flaky` exists. */
const GRPC_SERVER = `#!/usr/bin/env node
const { Server, ServerCredentials } = require('${createRequire(import.meta.url).resolve('@grpc/grpc-js')}');
const server = new Server();
const getId = ({ metadata }, respond) =>
  !require('fs').existsSync('flaky') ? respond(null, process.env.PORT)
  : metadata.get('grpc-previous-rpc-attempts').length > 0 ? respond(null, 'retried')
  : respond({ code: 14, details: 'first attempt' });
server.register('/test.Backend/GetId', getId, Buffer.from, Buffer.from, 'unary');
server.bindAsync('127.0.0.1:' + process.env.PORT, ServerCredentials.createInsecure(), () => {});`;

/** Waits until 20 consecutive calls from host1 get a response that matches `pattern`. */
function untilAllReach(site: Site, pattern: string, call = CALL_WEB): Promise<void> {
  return site.untilOutput(
    'host1',
    `for i in $(seq 20); do ${call}; done | grep -c '${pattern}'`,
    '20',
  );
}

const untilGone = (site: Site) =>
  site.untilOutput(WORKSTATION, 'rollcall instances web | grep -c 10.0.0.100', '0');

async function renderTemplates(site: Site): Promise<void> {
  const page = 'docs/guides/templates.md';
  await site.run(
    WORKSTATION,
    'ssh root@host1 mkdir certs; scp certs/ca.crt root@host1:certs; scp -r cluster web.token root@host1:',
  );
  await site.run(
    'host1',
    `echo '${findBlock(page, 'proxy_pass', 'nginx')}' > /etc/nginx/conf.d/shop.conf
    echo '${findBlock(page, 'frontend', 'haproxy')}' >> /etc/haproxy/haproxy.cfg
    echo '${findInlineCommand(page, 'EXTRAOPTS')}' >> /etc/default/haproxy
    systemd-tmpfiles --create haproxy.conf; touch /dev/log`,
  );
  for (const [proxy, block] of [
    ['nginx', findShellBlock(page, 'nginx.mustache')],
    ['haproxy', findShellBlock(page, 'haproxy.mustache')],
  ] as const) {
    const [prepare, watch] = block.split(/^(?=.*--exec)/m);
    await site.runWithJournal('host1', `${AS_WEB}${prepare}systemctl start ${proxy}`);
    const renderer = site.start('host1', `${AS_WEB}${watch}`);
    const call = 'curl -s 127.0.0.1:8080';
    await site.untilOutput('host1', call, 'host3');
    await site.run(WORKSTATION, 'rollcall drain web/host3-8000 --reason test');
    await untilAllReach(site, 'host[12]', call);
    await site.run(WORKSTATION, 'rollcall undrain web/host3-8000');
    await site.untilOutput('host1', call, 'host3');
    await renderer.stop();
    await site.run('host1', `systemctl stop ${proxy}`);
  }
}

/** Adds the flag that the quick starts name for a cluster with access control. */
const addCredentials = (block: string) => block.replace('xds bootstrap', '$& --with-credentials');

async function callThroughEnvoy(site: Site): Promise<void> {
  const block = addCredentials(findShellBlock('docs/guides/envoy.md', 'envoy -c'));
  const envoy = site.start(WORKSTATION, `${AS_WEB}${block}`);
  await envoy.untilOutput('hello from host');
  await envoy.stop();
}

async function checkHealth(site: Site): Promise<void> {
  const page = 'docs/guides/health-checks.md';
  const list = findShellBlock(page, 'rollcall instances').trim();
  const untilState = (state: string) =>
    site.untilOutput(WORKSTATION, `${list} | grep 10.0.0.100`, state);
  await site.run(WORKSTATION, 'ip address add 10.0.0.9/24 dev eth0; cp server.js server');
  const server = site.start(WORKSTATION, `${AS_WEB}${findShellBlock(page, '--check ')}`);
  await untilState('STARTING');
  const database = site.start(WORKSTATION, 'PORT=5432 node server.js');
  await untilState('UP');
  await database.stop();
  await untilState('tcp://10.0.0.9:5432 critical');
  await server.stop();

  const report = findShellBlock(page, 'curl ').replace('curl', '$& -K rollcall.curlrc');
  await site.run(WORKSTATION, `(${AS_WEB}${findShellBlock(ACCESS, 'rollcall.curlrc')})`);
  await site.untilOutput(WORKSTATION, `${report}${list}`, 'database critical: 503');
  await untilGone(site);
}

async function describeWeb(site: Site, fields: string): Promise<void> {
  for (const host of MEMBERS)
    await site.run(
      host,
      `echo '{ service: web, port: 8000, ${fields} }' > /etc/rollcall-agent/services/web.yaml
      systemctl reload rollcall-agent`,
    );
}

async function failOpen(site: Site): Promise<void> {
  for (const host of MEMBERS) await site.run(host, 'touch /srv/web/ready');
  await describeWeb(site, 'checks: [/ready], tags: { version: "7" }');
  await site.run(WORKSTATION, 'rollcall wait web --min 3 --tag version=7');
  for (const host of MEMBERS) await site.run(host, 'rm /srv/web/ready');
  await site.untilOutput('host1', `${CALL_WEB} -w '%{http_code}'`, '503');
  await site.run(WORKSTATION, findShellBlock('docs/guides/health-checks.md', '--fail-open'));
  await untilAllReach(site, 'hello');
  for (const host of MEMBERS) await site.run(host, 'touch /srv/web/ready');
  await site.run(WORKSTATION, 'rollcall wait web --min 3');
}

async function rollOut(site: Site): Promise<void> {
  const page = 'docs/guides/rollouts.md';
  const first = site.start(WORKSTATION, findShellBlock(page, '--steps'));
  await first.untilOutput('receives 1 %');
  expect(await site.run(WORKSTATION, findShellBlock(page, 'rollout pause'))).toMatch(
    /paused.*rolled back/s,
  );
  await untilAllReach(site, 'hello');

  await site.run(
    WORKSTATION,
    `touch broken; echo 'curl -fsS $ROLLCALL_URLS' | install /dev/stdin smoke-test.sh`,
  );
  const verified = await site.runFailing(WORKSTATION, `(${findShellBlock(page, '--verify')})`);
  expect(verified).toMatch(/error: 500.*rolled back/s);

  const load = site.start('host1', `while :; do ${CALL_WEB}?[1-100] > /dev/null || true; done`);
  const failed = await site.runFailing(
    WORKSTATION,
    `(${findShellBlock(page, '$ rollcall rollout')})`,
  );
  expect(failed).toContain('was rolled back: it fails more often');
  await load.stop();
  await first.stop();
  await site.run(WORKSTATION, 'rm broken');
  await untilGone(site);
}

/** Leaves `web` without instances. */
async function splitTraffic(site: Site): Promise<void> {
  const page = 'docs/guides/traffic-splitting.md';
  const blueGreen = findShellBlock(page, '--weight 100');
  const [hold, register, ...splits] = `${findShellBlock(page, 'new checkout')}${blueGreen}`
    .trim()
    .split('\n');
  await site.run(WORKSTATION, hold!);
  const server = site.start(WORKSTATION, register!);
  await site.run(WORKSTATION, 'rollcall wait web --tag version=8');
  for (const split of splits) {
    await site.run(WORKSTATION, split);
    if (split.includes('--weight 0')) await untilAllReach(site, 'hello');
    else if (split.includes('--weight 100')) await untilAllReach(site, 'new');
    else await site.untilOutput('host1', `${CALL_WEB}?[1-50]`, 'new\nhello');
  }
  await site.run(WORKSTATION, blueGreen.split('\n')[0]!);
  for (const host of MEMBERS) await site.run(host, 'systemctl stop rollcall-agent-leave');
  await site.run(WORKSTATION, findShellBlock(page, '--end'));
  expect(await site.run(WORKSTATION, 'rollcall split web')).toContain('no split');
  await server.stop();
  await untilGone(site);
}

async function callWithGrpc(site: Site, client: string): Promise<void> {
  const page = 'docs/guides/xds.md';
  const call = `${client} xds:///web`;
  await site.run(
    WORKSTATION,
    `cp grpc.js server; rollcall access token create --service checkout > checkout.token`,
  );
  const quickStart = site.start(
    WORKSTATION,
    `${AS_WEB}${addCredentials(findShellBlock(page, 'GRPC_XDS'))}${call}`,
  );
  for (const port of [50051, 50052, 50053]) await quickStart.untilOutput(`\n${port}\n`);

  const bootstrap = findShellBlock(page, '--token-file').replace('rollcall.example.com', '$R2');
  const caller = site.start(
    WORKSTATION,
    `unset ROLLCALL_CONTEXT\n${bootstrap}GRPC_XDS_BOOTSTRAP=xds.json ${call}`,
  );
  await caller.untilOutput('50051\n');
  expect(await site.run(WORKSTATION, 'cat xds.json')).not.toContain('admin');

  await site.run(WORKSTATION, 'touch flaky');
  expect(await caller.untilOutput('first attempt')).not.toContain('retried');
  await site.run(WORKSTATION, findShellBlock(page, 'retry=on'));
  await caller.untilOutput('retried');
}

test('the guides route requests as documented on the production cluster', async (context) => {
  const dir = temporaryDirectory();
  const [envoy, client] = await Promise.all([
    installEnvoy(join(dir, 'envoy')),
    tryInstall('python3', () => installPythonClient(dir)),
  ]);
  skipIfMissing(
    context,
    [envoy, client].find((command) => typeof command === 'string'),
  );
  writeFileSync(join(dir, 'server.js'), HTTP_SERVER, { mode: 0o755 });
  writeFileSync(join(dir, 'grpc.js'), GRPC_SERVER, { mode: 0o755 });
  const site = await startProduction(context, {
    units: ['nginx.service', 'haproxy.service'],
    tools: ['nginx', 'haproxy'],
  });
  await site.run(WORKSTATION, `cp ${dir}/*.js .; export PATH=$PATH:${dirname(envoy[0]!)}`);
  await site.run(WORKSTATION, findShellBlock(ACCESS, '> web.token'));
  await configureMembers(site, 'ROLLCALL_XDS=true');

  await renderTemplates(site);
  await callThroughEnvoy(site);
  await checkHealth(site);
  await failOpen(site);
  await rollOut(site);
  await splitTraffic(site);
  await callWithGrpc(site, [...client].join(' '));
}, 1_200_000);
