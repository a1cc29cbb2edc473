/**
 * Runs the short examples of the documents that have no test file of their own. Each runs with the
 * role that docs/operations/access-control.md names for it, which matters on a secured cluster.
 */
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import type { TestClusterOptions } from '../../support/clusters/processes.js';
import { findBlock, findShellBlock } from '../../support/docs/blocks.js';
import { isSecured } from '../../support/docs/cluster.js';
import { DocsShell } from '../../support/docs/shell.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand } from '../../support/system/languages.js';

const WEB = 'service:web';
const SERVER = "require('node:http').createServer((_, r) => r.end('hi')).listen(process.env.PORT);";
const TIMEOUT = { timeout: 180_000 };

const describeMissing = (command: string) =>
  hasCommand(command) ? undefined : `not installed: ${command}`;

/**
 * Runs each `rollcall register` in the background, where a reader would use another terminal, and
 * waits until the service has `upCount` instances that are UP.
 */
function registerInBackground(script: string, service: string, upCount = 1): string {
  const isUp = `rollcall instances ${service} | grep -cw UP | grep -qx ${upCount}`;
  return script.replace(
    /^(?:npx --no )?(rollcall register [^#&\n]*).*$/gm,
    `$1 >/dev/null &\nuntil ${isUp}; do kill -0 $!; sleep 0.2; done`,
  );
}

/** Starts a member with one instance of `web`, which runs version 7. */
async function startWithWeb(options?: TestClusterOptions) {
  const shell = await DocsShell.start(options);
  writeFileSync(join(shell.dir, 'server.js'), SERVER);
  const server = createServer((_, response) => response.end('hi')).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  const client = await shell.cluster.connectAs(WEB);
  const oldVersion = await client.register('web', server, { tags: { version: '7' } });
  return { shell, oldVersion };
}

function runModule(shell: DocsShell, role: string, source: string): Promise<string> {
  writeFileSync(join(shell.dir, 'example.mjs'), source);
  return shell.run(role, 'node example.mjs');
}

test("the README's programs register and call a service", TIMEOUT, async () => {
  const shell = await DocsShell.start();
  writeFileSync(join(shell.dir, 'server.mjs'), findBlock('README.md', 'register(', 'js'));
  await shell.run('service:hello', 'node server.mjs & rollcall wait hello');
  expect(await runModule(shell, 'caller', findBlock('README.md', 'discover(', 'js'))).toBe(
    'hi\n\n',
  );
  const [port] = await freePorts(1);
  const wrapped = findShellBlock('README.md', 'rollcall register').replaceAll('8000', `${port}`);
  await shell.run('service:hello', registerInBackground(wrapped, 'hello', 2));
});

test('the Consul guide filters instances, and writes and reads a key', TIMEOUT, async () => {
  const page = 'docs/compatibility/consul.md';
  const shell = await DocsShell.start({ consul: true });
  const { admin } = shell.cluster;
  await admin.register('web', { port: 1, tags: { env: 'prod' } });
  await admin.register('web', { port: 2, tags: { env: 'test' } });
  const filtered = await shell.run(WEB, findShellBlock(page, 'filter='));
  expect(JSON.parse(filtered)).toMatchObject([{ Service: { Port: 1 } }]);
  const role = await shell.cluster.createPathRole('/kv/config/app');
  expect(await shell.run(role, findShellBlock(page, '/v1/kv/'))).toMatch(
    /^true\s*https:\/\/example.com$/,
  );
});

test('the Eureka guide registers a server and lists it', TIMEOUT, async () => {
  const shell = await DocsShell.start({ eureka: true });
  const [port] = await freePorts(1);
  const script = findShellBlock('docs/compatibility/eureka.md', '/eureka/apps/WEB');
  const output = await shell.run(
    WEB,
    registerInBackground(script.replaceAll('8000', `${port}`), 'web'),
  );
  expect(JSON.parse(output)).toMatchObject({ application: { instance: [{ status: 'UP' }] } });
});

test('the DNS guide resolves addresses and SRV records', TIMEOUT, async (context) => {
  skipIfMissing(context, describeMissing('dig'));
  const { shell } = await startWithWeb({ dns: true });
  if (isSecured()) await shell.run('admin', 'rollcall access grant ip:127.0.0.0/8 caller');
  const output = await shell.run('caller', findShellBlock('docs/guides/dns.md', 'dig '));
  expect(output).toMatch(/^web\.rollcall\.internal\.\s+1\s+IN\s+A\s+127\.0\.0\.1$/m);
  expect(output).toMatch(/^_web\._tcp\.rollcall\.internal\.\s+1\s+IN\s+SRV\s/m);
});

test('the health check guide reports checks through the SDK and HTTP', TIMEOUT, async () => {
  const page = 'docs/guides/health-checks.md';
  const shell = await DocsShell.start();
  for (const marker of ['reportCheck(', 'probe:']) {
    const source = `import { connect } from 'rollcall';
      const client = connect();
      ${findBlock(page, marker, 'js')}
      // A probe reports its first result after the registration.
      for await (const event of client.watchInstances('web')) {
        const text = JSON.stringify(event);
        console.log(text);
        if (text.includes('"database"')) break;
      }
      await client.close();`;
    expect(await runModule(shell, WEB, source)).toContain('"database"');
  }
  await shell.run(WEB, findShellBlock(page, 'curl '));
  const instances = await shell.run('caller', findShellBlock(page, 'rollcall instances'));
  expect(instances).toMatch(/^b .* DOWN +database critical: 503/m);
});

test('the traffic splitting guide starts, uses and ends a split', TIMEOUT, async () => {
  const page = 'docs/guides/traffic-splitting.md';
  const { shell, oldVersion } = await startWithWeb();
  const canary = findShellBlock(page, 'new checkout');
  await shell.run('operator', registerInBackground(canary, 'web', 2));
  await runModule(shell, WEB, findBlock(page, 'user-4711', 'js'));
  await shell.run('operator', findShellBlock(page, '--weight 100'));
  await shell.run('operator', 'rollcall split web version=8 --weight 100');
  await oldVersion.close();
  await shell.run('operator', findShellBlock(page, '--end'));
});

test('the rollout guide starts, pauses, resumes and undoes a rollout', TIMEOUT, async () => {
  const page = 'docs/guides/rollouts.md';
  const { shell } = await startWithWeb();
  const start = registerInBackground(findShellBlock(page, '--steps'), 'web', 2);
  // `rollout start` keeps running until the rollout ends.
  const untilPrinted =
    '>progress 2>&1 &\nuntil grep -q "of the traffic" progress; do kill -0 $!; sleep 0.1; done';
  await shell.run('operator', `${start.trimEnd()} ${untilPrinted}`);
  await shell.run('operator', findShellBlock(page, 'rollout pause'));
  expect(await shell.run('operator', 'rollcall rollout show web 2>&1 || true')).toContain(
    'rolled back',
  );
});

test('the template guide renders the files for nginx and HAProxy', TIMEOUT, async () => {
  const { shell } = await startWithWeb();
  const templates = fileURLToPath(new URL('../../../cluster/render', import.meta.url));
  await shell.run('caller', 'mkdir -p etc/nginx/conf.d etc/haproxy');
  for (const proxy of ['nginx', 'haproxy']) {
    // test/compat/proxies covers the line with `--exec`, which needs the proxy.
    const script = findShellBlock('docs/guides/templates.md', `${proxy}.mustache`)
      .replace(/^.*--exec.*\n/m, '')
      .replace('cluster/render', templates)
      .replaceAll('/etc/', 'etc/');
    await shell.run('caller', script);
  }
  const files = await shell.run(
    'caller',
    'grep -lF 127.0.0.1: etc/nginx/conf.d/web.conf etc/haproxy/web.cfg',
  );
  expect(files).toBe('etc/nginx/conf.d/web.conf\netc/haproxy/web.cfg\n');
});

test('the agent guide registers a server and calls it through the proxy', TIMEOUT, async () => {
  const page = 'docs/guides/agent.md';
  const shell = await DocsShell.start();
  const [port, proxyPort] = await freePorts(2);
  const ports = `--proxy-port ${proxyPort} --http-port auto --consul-port auto --dns-port auto --xds-port auto`;
  const file = findBlock(page, 'services/web.yaml', 'yaml');
  const script =
    `mkdir services; cat > services/web.yaml <<END\n${file}END\n${findShellBlock(page, 'rollcall agent')}`
      .replace('rollcall agent', `rollcall agent ${ports}`)
      .replace('curl ', 'curl --fail --retry 30 --retry-delay 1 ')
      .replaceAll(/\b(8000|8658)\b/g, (found) => `${found === '8000' ? port : proxyPort}`);
  expect(await shell.run('service', script)).toContain('Directory listing');
});

test('the backup guide saves, verifies and restores a backup', TIMEOUT, async (context) => {
  skipIfMissing(context, describeMissing('zstd'));
  const page = 'docs/operations/backup.md';
  const shell = await DocsShell.start();
  const { admin } = shell.cluster;
  await admin.put('/config/web/limits', 'max=5');
  for (const [i, marker] of ['backup check', 'zstd', 'tree export'].entries())
    await shell.run(
      'admin',
      findShellBlock(page, marker).replace('/var/lib/rollcall2', `data${i}`),
    );
  expect(String((await admin.get('/config2/web/limits'))?.data)).toBe('max=5');
});

test('the operations guides show the status, events, diagnosis and metrics', TIMEOUT, async () => {
  const { shell } = await startWithWeb();
  for (const [page, marker] of [
    ['runbook', 'rollcall status'],
    ['runbook', '--bundle'],
    ['operating', 'rollcall status'],
  ] as const) {
    // The findings of `doctor` depend on this machine, so only its summary is required.
    const script = findShellBlock(`docs/operations/${page}.md`, marker).replace(
      /^rollcall doctor[^#\n]*/m,
      '{ $& || true; } | tee /dev/stderr | grep diagnosed ',
    );
    await shell.run('operator', script);
  }
  const metric = await shell.run('caller', findShellBlock('docs/reference/metrics.md', 'curl '));
  expect(metric).toMatch(/^rollcall_failure_tolerance 0$/m);
});
