/** Tests the process of an agent through a crash, a pause, a restore, a full disk and bad checks. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { AgentProcess } from '../../support/agent/process.js';
import { mentioning } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { SmallDisk, tmpfsMissing } from '../../support/fault-injection/small-disk.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const ALLOW = '--allow-local-registration';
const LONG_SESSION = [ALLOW, '--session-timeout', '10m'];
const ALL_REGISTERED = ['file UP', 'held@host1 DOWN', 'live@host1 UP'];

async function setUp() {
  const cluster = await ProcessCluster.start({ members: 1 });
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  const agent = new AgentProcess(cluster.endpoints);
  agent.writeFile('web.yaml', { service: 'web', id: 'file', port: 8000, 'default-probe': false });
  const read = async () => (await client.instances('web')).instances;
  const list = async () =>
    (await read()).map(({ id, state, suspect }) => `${id} ${suspect ? 'suspect' : state}`).sort();
  return { cluster, client, agent, read, list };
}

async function put(agent: AgentProcess, path: string, body: object = {}): Promise<number> {
  const url = `http://127.0.0.1:${agent.ports.consul}/v1/agent/${path}`;
  const response = await fetch(url, { method: 'PUT', body: JSON.stringify(body) });
  await response.text();
  return response.status;
}

function register(agent: AgentProcess, id: string): Promise<number> {
  return put(agent, 'service/register', { ID: id, Name: 'web', Port: 80, Check: { TTL: '1h' } });
}

/** Registers two instances with passing TTL checks, and puts one of them into maintenance. */
async function registerBoth(agent: AgentProcess): Promise<void> {
  for (const id of ['live', 'held']) {
    await expect.poll(() => register(agent, id)).toBe(200);
    expect(await put(agent, `check/pass/service:${id}?note=ok`)).toBe(200);
  }
  expect(await put(agent, 'service/maintenance/held?enable=true&reason=repair')).toBe(200);
}

async function get(agent: AgentProcess, path: string): Promise<string> {
  return (await fetch(`http://127.0.0.1:${agent.ports.http}${path}`)).text();
}

async function untilSynced(agent: AgentProcess, count: number): Promise<void> {
  const line = `rollcall_agent_instances{state="synced"} ${count}\n`;
  await expect.poll(() => get(agent, '/metrics')).toContain(line);
}

test('a restart after SIGKILL causes no event, and keeps TTL checks and maintenance', async () => {
  const { client, agent, list } = await setUp();
  await agent.start(...LONG_SESSION);
  await registerBoth(agent);
  await expect.poll(list).toEqual(ALL_REGISTERED);
  const events = client.watchInstances('web')[Symbol.asyncIterator]();
  expect((await events.next()).value).toMatchObject({ type: 'snapshot' });

  await agent.stop('SIGKILL');
  await agent.start(...LONG_SESSION);
  await untilSynced(agent, 3);

  // Events are ordered, so the restart caused none if this change is the next one.
  expect(await put(agent, 'check/fail/service:live')).toBe(200);
  let event = (await events.next()).value;
  while (event.type === 'stale' || event.type === 'live') event = (await events.next()).value;
  expect(event).toMatchObject({ type: 'change', instance: { id: 'live@host1', state: 'DOWN' } });
});

test('an agent whose session expired during a pause registers its instances again', async () => {
  const { agent, list } = await setUp();
  await agent.start(ALLOW, '--session-timeout', '2s');
  await registerBoth(agent);
  await expect.poll(list).toEqual(ALL_REGISTERED);

  agent.process.kill('SIGSTOP');
  // The cluster keeps the last healthy instances of a service as suspects.
  await expect.poll(list).toEqual(['file suspect', 'live@host1 suspect']);
  agent.process.kill('SIGCONT');
  await expect.poll(list).toEqual(ALL_REGISTERED);
});

test('after a restore, the cluster and the lookups have the current instances', async () => {
  const { cluster, agent, list } = await setUp();
  await agent.start(...LONG_SESSION);
  expect(await register(agent, 'old')).toBe(200);
  const file = join(cluster.dir, 'cluster.backup');
  expect(await agent.cli.run('backup', 'save', file)).toMatchObject({ code: 0 });
  expect(await put(agent, 'service/deregister/old')).toBe(200);
  await registerBoth(agent);
  await expect.poll(() => get(agent, '/api/v1/services/web')).toContain('live@host1');

  await cluster.killAll();
  const { dataDir } = cluster.member('r1');
  rmSync(dataDir, { recursive: true });
  const restored = await agent.cli.run('backup', 'restore', file, '--to', dataDir, '--name', 'r1');
  expect(restored).toMatchObject({ code: 0 });
  await cluster.startAll();

  // The backup's copy of a deregistered instance stays until its restored session expires.
  const listCurrent = async () => (await list()).filter((line) => !line.startsWith('old@'));
  await expect.poll(listCurrent).toEqual(ALL_REGISTERED);
  expect(await register(agent, 'new')).toBe(200);
  expect(await put(agent, 'check/pass/service:new')).toBe(200);
  await expect.poll(() => get(agent, '/api/v1/services/web')).toContain('new@host1');
});

test('a full disk fails registrations, but not heartbeats, lookups or a restart', async (context) => {
  skipIfMissing(context, tmpfsMissing);
  const disk = SmallDisk.mount('tmpfs', 1024 * 1024);
  const { agent, list } = await setUp();
  symlinkSync(disk.path, agent.dataDir);
  await agent.start(...LONG_SESSION);
  await registerBoth(agent);
  await expect.poll(list).toEqual(ALL_REGISTERED);

  disk.fill();
  expect(await register(agent, 'new')).toBe(500);
  await expect.poll(() => agent.process.err).toEqual(mentioning('agent.state_write_failed'));
  expect(await get(agent, '/api/v1/services/web')).toContain('live@host1');
  expect(await list()).toEqual(ALL_REGISTERED);

  await agent.stop('SIGKILL');
  disk.fill();
  await agent.start(...LONG_SESSION);
  await untilSynced(agent, 3);
  expect(await list()).toEqual(ALL_REGISTERED);
  expect(await put(agent, 'check/fail/service:live')).toBe(200);
  await expect.poll(list).toContain('live@host1 DOWN');

  disk.empty();
  expect(await register(agent, 'new')).toBe(200);
});

test('commands that hang or print without end affect only their own instances', async () => {
  const { agent, read, list } = await setUp();
  const pidFile = join(agent.servicesDir, 'pid');
  const define = (id: string, command: string, timeout: string) => ({
    service: 'web',
    id,
    port: 80,
    checks: [{ command, timeout, interval: '1h', rise: 1, fall: 1 }],
  });
  agent.writeFile('commands.yaml', [
    define('endless', 'yes', '200ms'),
    define('hung', 'sleep 1000', '100ms'),
    define('large', 'yes | head -c 20000000', '1h'),
    define('running', `echo $$ > ${pidFile}.new; mv ${pidFile}.new ${pidFile}; sleep 1000`, '1h'),
  ]);
  await agent.start();
  const readOutputs = async () => (await read()).flatMap(({ checks = [] }) => checks);
  const countResults = async () => (await readOutputs()).filter(({ output }) => output).length;
  // A check starts as critical, so a first failure changes only its output.
  await expect.poll(countResults).toBe(3);
  const states = ['endless DOWN', 'file UP', 'hung DOWN', 'large UP', 'running DOWN'];
  await expect.poll(list).toEqual(states);
  for (const { output } of await readOutputs()) expect(output.length).toBeLessThanOrEqual(1024);

  await expect.poll(() => existsSync(pidFile)).toBe(true);
  const pid = Number(readFileSync(pidFile, 'utf8'));
  expect((await agent.stop('SIGTERM')).code).toBe(0);
  await expect.poll(() => isRunning(pid)).toBe(false);
});

/** An orphan that was killed stays a zombie in a container whose first process does not reap it. */
function isRunning(pid: number): boolean {
  const { stdout } = spawnSync('ps', ['-o', 'stat=', '-p', `${pid}`], { encoding: 'utf8' });
  return /^\s*[^Z\s]/.test(stdout);
}
