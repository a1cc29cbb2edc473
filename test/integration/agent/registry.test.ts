/** Tests the agent's registry against an in-process cluster without access control. */
import { once } from 'node:events';
import { cp, mkdir, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { IDENTITIES_MAX, INSTANCES_MAX } from '../../../src/agent/registry/limits.js';
import type { LocalCheck } from '../../../src/agent/registry/service-definition.js';
import type { Client } from '../../../src/client/index.js';
import { FAIL_OPEN_FIELD } from '../../../src/common/codec/balancing-fields.js';
import { DEFAULT_PROBE_SETTINGS } from '../../../src/common/health/probe-target.js';
import type { ProbeTarget } from '../../../src/common/model/health-check.js';
import {
  apiService,
  fileService,
  HOUR_MS,
  TestRegistry,
  ttlCheck,
} from '../../support/agent/registry.js';
import { errorWith, mentioning } from '../../support/assertions/errors.js';
import { disableSuspects } from '../../support/client/disable-suspects.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const WEB = { service: 'web', id: 'a' };
const BEAT = { ...WEB, checkId: 'beat' };
const PASSING = { status: 'passing', output: 'ok' } as const;
const SCHEDULE = {
  intervalMs: HOUR_MS,
  timeoutMs: WAIT_TIMEOUT_MS,
  successesBeforePassing: 1,
  failuresBeforeCritical: 1,
};

let cluster: TestCluster;
let client: Client;
let agent: TestRegistry;

beforeEach(async () => {
  cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  client = cluster.connect();
  agent = new TestRegistry(cluster.endpoints);
});

afterEach(() => agent.registry.close());

const poll = <T>(read: () => T) =>
  expect.poll(() => read(), { timeout: WAIT_TIMEOUT_MS, interval: 10 });
const read = async (service = 'web') => (await client.instances(service)).instances;
const readStates = async (service = 'web') => (await read(service)).map(({ state }) => state);
const getEvents = () => agent.logs.map(({ event }) => event);

async function listSessions() {
  const sessions = [];
  for await (const session of client.admin.sessions())
    if (session.label === 'agent host1') sessions.push(session);
  return sessions;
}

async function listStateFiles(name: string): Promise<string[]> {
  const directory = join(agent.dataDir, 'registry', name);
  return (await readdir(directory)).map((file) => join(directory, file));
}

function probeCheck(target: ProbeTarget, schedule: Partial<typeof SCHEDULE> = {}): LocalCheck {
  const check = ttlCheck(target.kind);
  const probe = { ...SCHEDULE, ...schedule, target };
  return { ...check, kind: target.kind, definition: { ...check.definition, probe } };
}

async function startServer() {
  const state = { status: 200, requests: 0 };
  const server = createServer((_, response) => {
    state.requests++;
    response.writeHead(state.status).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const url = `http://127.0.0.1:${port}/`;
  return { server, state, port, target: { ...DEFAULT_PROBE_SETTINGS, kind: 'http', url } as const };
}

describe('checks', () => {
  test('HTTP, TCP and gRPC checks run locally and reach the cluster', async () => {
    const { target, port } = await startServer();
    const endpoint = { host: '127.0.0.1', port };
    const grpc = { ...endpoint, service: '', tls: false, tlsSkipVerify: false };
    const checks = [
      probeCheck(target),
      probeCheck({ ...endpoint, kind: 'tcp' }),
      { ...probeCheck({ ...grpc, kind: 'grpc' }), status: 'passing' as const },
    ];
    await agent.start([fileService('web', checks)]);
    await poll(async () => (await read())[0]?.checks).toMatchObject([
      { id: 'http', status: 'passing' },
      { id: 'tcp', status: 'passing' },
      { id: 'grpc', status: 'critical' },
    ]);
  });

  test('a check becomes critical only after its number of consecutive failures', async () => {
    const { target, state } = await startServer();
    await agent.start([fileService('web', [probeCheck(target, { failuresBeforeCritical: 3 })])]);
    await poll(readStates).toEqual(['UP']);
    state.status = 500;
    await poll(async () => {
      if ((await agent.list())[0] === 'web:DOWN') return true;
      await agent.time.advance(HOUR_MS);
      return false;
    }).toBe(true);
    expect(state.requests).toBeGreaterThanOrEqual(4);
    await poll(readStates).toEqual(['DOWN']);
  });

  test('a heartbeat restarts the TTL, and a check that stays critical deregisters', async () => {
    await disableSuspects(cluster.endpoints[0]!, 'web');
    await agent.start();
    await agent.instances.register(apiService('web', [ttlCheck('beat', HOUR_MS)]), agent.caller());
    expect(await readStates()).toEqual(['DOWN']);
    for (let beats = 0; beats < 3; beats++) {
      await agent.instances.report(BEAT, PASSING, agent.caller());
      await agent.time.advance(0.7 * HOUR_MS);
      expect(await agent.list()).toEqual(['web:UP']);
    }
    await poll(readStates).toEqual(['UP']);
    await agent.time.advance(0.7 * HOUR_MS);
    await poll(readStates).toEqual(['DOWN']);
    await agent.time.advance(HOUR_MS);
    await poll(readStates).toEqual([]);
    expect(agent.logs).toMatchObject([{ event: 'agent.registration_ended', reason: 'critical' }]);
    await poll(() => listStateFiles('instances')).toEqual([]);
    // It counts as lost, as on a member, so the alert for its service does not resolve.
    expect(await client.admin.departures('web')).toMatchObject([
      { reason: 'disconnected', actorReason: 'its check "beat" was critical for too long' },
    ]);
  });

  test('a check without a response gets no additional time, and the removal is final', async () => {
    await disableSuspects(cluster.endpoints[0]!, 'web');
    await agent.start();
    const beat = () => agent.instances.report(BEAT, PASSING, agent.caller());
    await agent.instances.register(apiService('web', [ttlCheck('beat', 1_000)]), agent.caller());
    await beat();
    await agent.time.advance(HOUR_MS + 1_000);
    await poll(readStates).toEqual([]);
    await expect(beat()).rejects.toEqual(errorWith('NO_NODE'));
  });

  test('a served instance that is replaced is still deregistered by its critical check', async () => {
    await client.admin.setService('web', { fields: { [FAIL_OPEN_FIELD]: 'on' } });
    await agent.start();
    await agent.instances.register(apiService('web', [ttlCheck('beat', 1_000)]), agent.caller());
    await agent.instances.report(BEAT, PASSING, agent.caller());
    await agent.instances.report(BEAT, { status: 'critical', output: '' }, agent.caller());
    await poll(async () => (await read())[0]?.annotations?.failOpen).toBe('true');
    await client.register('web', { address: '10.0.0.2', port: 2 }, { id: 'a', takeover: true });
    await poll(async () => {
      await agent.time.advance(1_000);
      return agent.list();
    }).toEqual([]);
  });

  test('an instance that restarts with a second name at its port is UP again', async () => {
    const { target, port, server } = await startServer();
    const web = apiService('web', [probeCheck(target, { intervalMs: 1_000 })], { port });
    const waitForCheck = (status: string) =>
      poll(async () => {
        await agent.time.advance(1_000);
        return (await read())[0]?.checks?.[0]?.status;
      }).toBe(status);
    await agent.start();
    await agent.instances.register(web, agent.caller());
    await waitForCheck('passing');
    await once(server.close(), 'close');
    await waitForCheck('critical');
    await client.register('billing', { address: '10.0.0.1', port });
    await once(server.listen(port, '127.0.0.1'), 'listening');
    await waitForCheck('passing');
    await poll(readStates).toEqual(['UP']);
  });

  test('a check can be added and removed, and only a TTL check accepts a report', async () => {
    const { target } = await startServer();
    await agent.start();
    const caller = agent.caller();
    await agent.instances.register(apiService('web', [probeCheck(target)]), caller);
    await poll(readStates).toEqual(['UP']);
    await agent.instances.putCheck(WEB, ttlCheck('beat'), caller);
    await poll(readStates).toEqual(['DOWN']);
    await agent.instances.removeCheck(WEB, 'beat', caller);
    await poll(readStates).toEqual(['UP']);
    await expect(agent.instances.report(BEAT, PASSING, caller)).rejects.toEqual(
      errorWith('NO_NODE', 'beat'),
    );
    await expect(
      agent.instances.report({ ...WEB, checkId: 'http' }, PASSING, caller),
    ).rejects.toEqual(errorWith('INVALID_ARGUMENT', 'http'));
  });
});

describe('local registrations', () => {
  test('registering again with other protocol data keeps the instance and its checks', async () => {
    await agent.start();
    await agent.instances.register(apiService('web', [ttlCheck('beat')]), agent.caller());
    await agent.instances.report(BEAT, PASSING, agent.caller());
    const [before] = await read();
    const protocolData = { protocol: 'consul', json: '{"id":"a","tags":["v2"]}' } as const;
    const changed = { ...apiService('web', [], { port: 81 }), protocolData };
    await agent.instances.register(changed, agent.caller());
    const { createRevision } = before!;
    expect(await read()).toMatchObject([{ createRevision, port: 81, checks: [PASSING] }]);
    await agent.instances.register({ ...changed, replaceChecks: true }, agent.caller());
    expect((await read())[0]!.checks).toBeUndefined();
    expect(agent.logs).toEqual([]);
  });

  test('an instance that is deregistered and registered again at once stays', async () => {
    await agent.start();
    await agent.instances.register(apiService('web'), agent.caller());
    await agent.instances.deregister(WEB, agent.caller());
    await agent.instances.register(apiService('web', [], { port: 81 }), agent.caller());
    expect(await read()).toMatchObject([{ port: 81 }]);
    await agent.instances.deregister(WEB, agent.caller());
    await poll(read).toEqual([]);
  });

  test('an ID that another host holds is refused, and is not kept', async () => {
    await client.register('web', { address: '10.0.0.2', port: 80 }, { id: 'a' });
    await agent.start();
    await expect(agent.instances.register(apiService('web'), agent.caller())).rejects.toEqual(
      errorWith('ID_IN_USE', '10.0.0.2'),
    );
    expect(await agent.list()).toEqual([]);
    expect(await listStateFiles('instances')).toEqual([]);
    expect(agent.logs).toEqual([]);
  });

  test('changes made while the cluster is down reach it when it returns', async () => {
    agent = new TestRegistry(cluster.endpoints, { timeoutMs: 200 });
    await agent.start([fileService('old')]);
    await poll(() => agent.countSynced()).toBe(1);
    await cluster.kill('r1');
    await agent.instances.register(apiService('web', [ttlCheck('beat')]), agent.caller());
    await agent.instances.report(BEAT, PASSING, agent.caller());
    await agent.reload([]);
    expect(await agent.list()).toEqual(['web:UP']);
    await cluster.restart('r1');
    await poll(readStates).toEqual(['UP']);
    await poll(() => read('old')).toEqual([]);
  });

  test('maintenance of the host covers later instances, and is independent of theirs', async () => {
    await agent.start([fileService('web')]);
    const caller = agent.caller();
    await agent.instances.setMaintenance(WEB, 'upgrade', caller);
    await poll(async () => (await read())[0]?.maintenance).toMatchObject([{ reason: 'upgrade' }]);
    await agent.instances.setMaintenance(undefined, 'kernel', caller);
    await agent.instances.register(apiService('api'), caller);
    expect(await read('api')).toMatchObject([{ state: 'DOWN' }]);
    await agent.registry.close();
    await agent.start([fileService('web')]);
    expect(await agent.instances.getHostMaintenance(caller)).toBe('kernel');
    await agent.instances.setMaintenance(undefined, undefined, caller);
    await poll(() => readStates('api')).toEqual(['UP']);
    expect(await readStates()).toEqual(['DOWN']);
    await agent.instances.setMaintenance(WEB, undefined, caller);
    await poll(readStates).toEqual(['UP']);
  });
});

describe('reload', () => {
  test('a reload updates and removes file services, and keeps check states and others', async () => {
    await agent.start([fileService('web', [ttlCheck('beat')]), fileService('old')]);
    await agent.instances.register(apiService('api'), agent.caller());
    await agent.instances.report(BEAT, PASSING, agent.caller());
    await poll(() => agent.countSynced()).toBe(3);
    const { incarnation } = (await read())[0]!;
    await agent.reload([fileService('web', [ttlCheck('beat')], { weight: 5 })]);
    await poll(read).toMatchObject([{ incarnation, weight: 5, state: 'UP' }]);
    await poll(() => read('old')).toEqual([]);
    expect(await agent.list()).toEqual(['api:UP', 'web:UP']);
  });

  test('an invalid, duplicate or refused service is logged and harms no other', async () => {
    await client.register('taken', { address: '10.0.0.2', port: 80 }, { id: 'a' });
    await agent.start([fileService('web')]);
    await agent.reload([
      fileService('web', [], { port: 0 }),
      fileService('taken'),
      fileService('api'),
      { ...fileService('api', [], { port: 81 }), file: 'copy.yaml' },
    ]);
    await poll(() => agent.logs).toMatchObject([
      { file: 'web.yaml', message: mentioning('port 0') },
      { file: 'copy.yaml', message: mentioning('api.yaml') },
      { file: 'taken.yaml', message: mentioning('ID_IN_USE') },
    ]);
    await poll(() => read('api')).toMatchObject([{ port: 80 }]);
    await poll(read).toMatchObject([{ port: 80 }]);
  });

  test('a service whose ID is in use registers once the ID is free', async () => {
    const holder = await client.register('web', { address: '10.0.0.2', port: 80 }, { id: 'a' });
    await agent.start([fileService('web')]);
    await poll(getEvents).toEqual(['agent.registration_failed']);
    await holder.close();
    await poll(read).toMatchObject([{ address: '10.0.0.1' }]);
  });

  test("an operator's deregistration is logged and stands until a reload", async () => {
    await agent.start([fileService('web')]);
    await poll(() => agent.countSynced()).toBe(1);
    await client.deregister('web', 'a', { actor: 'ann' });
    await poll(() => agent.list()).toEqual([]);
    expect(agent.logs).toMatchObject([{ reason: 'deregistered', file: 'web.yaml' }]);
    expect(await read()).toEqual([]);
    expect(await agent.metrics.metrics()).toContain('ended_total{reason="deregistered"} 1');
    await agent.reload([fileService('web')]);
    await poll(readStates).toEqual(['UP']);
  });

  test('too many instances or tokens fail the reload before anything changes', async () => {
    await agent.start([fileService('web')]);
    const create = (length: number) => Array.from({ length }, (_, i) => fileService(`s${i}`));
    await expect(agent.reload(create(INSTANCES_MAX + 1))).rejects.toEqual(
      errorWith('INVALID_ARGUMENT', `${INSTANCES_MAX}`),
    );
    const withTokens = create(IDENTITIES_MAX + 1).map((item) => ({ ...item, token: item.file }));
    await expect(agent.reload(withTokens)).rejects.toEqual(errorWith('INVALID_ARGUMENT', 'tokens'));
    expect(await agent.list()).toEqual(['web:UP']);
  });
});

describe('restart', () => {
  test('a restart from the files that a killed agent leaves writes nothing', async () => {
    await disableSuspects(cluster.endpoints[0]!, 'web');
    const { target, state } = await startServer();
    const services = [fileService('api', [probeCheck(target, { failuresBeforeCritical: 2 })])];
    await agent.start(services, { address: undefined });
    await agent.instances.register(apiService('web', [ttlCheck('beat')]), agent.caller());
    await poll(() => readStates('api')).toEqual(['UP']);
    await agent.instances.setMaintenance({ service: 'api', id: 'a' }, 'upgrade', agent.caller());
    await agent.instances.report(BEAT, PASSING, agent.caller());
    await poll(() => agent.countSynced()).toBe(2);
    const before = [await read(), await read('api')];
    const successor = new TestRegistry(cluster.endpoints);
    await cp(agent.dataDir, successor.dataDir, { recursive: true });
    await agent.registry.close();
    // One failure is below the threshold, so only the stored result can make the check passing.
    state.status = 500;
    await successor.start(services, { address: undefined });
    await poll(() => successor.countSynced()).toBe(2);
    expect([await read(), await read('api')]).toEqual(before);
    expect(await listSessions()).toHaveLength(1);
    await successor.time.advance(1.1 * HOUR_MS);
    await poll(readStates).toEqual(['DOWN']);
  });

  test('a service whose file was removed while the agent was stopped is deregistered', async () => {
    await agent.start([fileService('web'), fileService('old')]);
    await poll(() => agent.countSynced()).toBe(2);
    const before = await read();
    await agent.registry.close();
    await agent.start([fileService('web')]);
    await poll(() => read('old')).toEqual([]);
    expect(await read()).toEqual(before);
    expect(await listStateFiles('instances')).toHaveLength(1);
  });

  test('an agent that starts while the cluster is down resumes its session later', async () => {
    agent = new TestRegistry(cluster.endpoints, { timeoutMs: 200 });
    await agent.start([fileService('web')]);
    await poll(() => agent.countSynced()).toBe(1);
    const before = await read();
    await agent.registry.close();
    await cluster.kill('r1');
    await agent.start([fileService('web')]);
    await agent.instances.register(apiService('api'), agent.caller());
    await cluster.restart('r1');
    await poll(() => agent.countSynced()).toBe(2);
    expect(await read()).toEqual(before);
  });

  test('after its session has expired, the agent registers again with its checks', async () => {
    await agent.start([fileService('web', [ttlCheck('beat')])], { sessionTimeoutMs: 2_000 });
    await agent.instances.report(BEAT, PASSING, agent.caller());
    await poll(readStates).toEqual(['UP']);
    const { incarnation } = (await read())[0]!;
    await agent.registry.close();
    await poll(listSessions).toEqual([]);
    await agent.start([fileService('web', [ttlCheck('beat')])]);
    await poll(async () => (await read())[0]?.incarnation ?? 0).toBeGreaterThan(incarnation);
    expect(await read()).toMatchObject([{ state: 'UP', checks: [PASSING] }]);
  });

  test('results that have expired during a long stop are critical, also after another restart', async () => {
    const longCheck = ttlCheck('long');
    const definition = { ...longCheck.definition, ttlMs: 3 * HOUR_MS };
    const services = [fileService('api', [{ ...longCheck, definition }])];
    await agent.start(services);
    await agent.instances.register(apiService('web', [ttlCheck('beat')]), agent.caller());
    await agent.instances.report(BEAT, PASSING, agent.caller());
    await agent.instances.report(
      { service: 'api', id: 'a', checkId: 'long' },
      PASSING,
      agent.caller(),
    );
    await agent.registry.close();
    await agent.time.advance(2 * HOUR_MS);
    for (let starts = 0; starts < 2; starts++) {
      await agent.start(services);
      expect(await agent.list()).toEqual(['api:UP', 'web:DOWN']);
      await agent.registry.close();
    }
  });

  test('a result that is older than its TTL stays if the agent has run until its restart', async () => {
    const services = [fileService('web', [ttlCheck('beat')])];
    await agent.start(services);
    for (let beats = 0; beats < 3; beats++) {
      await agent.instances.report(BEAT, PASSING, agent.caller());
      await agent.time.advance(0.5 * HOUR_MS);
    }
    await agent.registry.close();
    await agent.start(services);
    expect(await agent.list()).toEqual(['web:UP']);
  });

  test('leave refuses changes, drains and closes the session; a start registers again', async () => {
    await agent.start([fileService('api')]);
    await agent.instances.register(apiService('web'), agent.caller());
    const events = client.watchInstances('web')[Symbol.asyncIterator]();
    await events.next();
    expect((await events.next()).value).toMatchObject({ type: 'live' });
    const left = agent.registry.leave();
    await expect(agent.instances.register(apiService('late'), agent.caller())).rejects.toEqual(
      errorWith('UNAVAILABLE'),
    );
    await left;
    expect(JSON.stringify((await events.next()).value)).toContain('"DRAINING"');
    expect([await read(), await read('api'), await listSessions()]).toEqual([[], [], []]);
    await agent.start([fileService('api')]);
    await poll(readStates).toEqual(['UP']);
    expect(await agent.list()).toEqual(['api:UP', 'web:UP']);
  });

  test('a program that deregisters after the agent has left is not registered again', async () => {
    await agent.start();
    for (const name of ['web', 'api'])
      await agent.instances.register(apiService(name), agent.caller());
    await agent.registry.leave();
    await agent.instances.deregister(apiService('web').spec, agent.caller());
    expect(await listSessions()).toEqual([]);
    await agent.start();
    expect(await agent.list()).toEqual(['api:UP']);
  });

  test('a registration without a token ends if local registration is turned off', async () => {
    await agent.start();
    await agent.instances.register(apiService('web'), agent.caller());
    await agent.registry.close();
    await agent.start([], { allowsLocalRegistration: false });
    await poll(read).toEqual([]);
    expect(getEvents()).toEqual(['agent.registration_ended']);
  });
});

describe('state files', () => {
  test('a damaged file is logged and set aside, and the others are used', async () => {
    await agent.start();
    for (const name of ['web', 'api'])
      await agent.instances.register(apiService(name), agent.caller());
    await agent.registry.close();
    for (const path of await listStateFiles('instances')) {
      expect((await stat(path)).mode & 0o777).toBe(0o600);
      await writeFile(path, (await readFile(path, 'utf8')).replace('"api"', '"apj"'));
    }
    await writeFile((await listStateFiles('sessions'))[0]!, '');
    await agent.start();
    expect(getEvents()).toEqual(['agent.state_damaged', 'agent.state_damaged']);
    expect(await agent.list()).toEqual(['web:UP']);
    expect(await listStateFiles('instances')).toContainEqual(mentioning('.damaged'));
    await poll(() => agent.countSynced()).toBe(1);
  });

  test('the files of another host are not used', async () => {
    await agent.start();
    await agent.instances.register(apiService('web'), agent.caller());
    await agent.registry.close();
    await agent.start([], { host: 'clone' });
    expect(await agent.list()).toEqual([]);
    expect(agent.logs[0]).toMatchObject({ message: mentioning('host1') });
  });

  test('the agent ID outlasts a start under another host name', async () => {
    const startAndLeave = async (host: string) => {
      await agent.start([], { host });
      await poll(() => client.admin.host(host)).toMatchObject({ agents: [{ isUp: true }] });
      await agent.registry.leave();
    };
    await startAndLeave('host1');
    const path = (await listStateFiles('id'))[0]!;
    const stored = await readFile(path, 'utf8');
    await startAndLeave('other');
    await startAndLeave('host1');
    expect(await readFile(path, 'utf8')).toBe(stored);
    expect(getEvents()).toEqual([]);
  });

  test('an unreadable ID file fails the start and is kept, and a damaged one is replaced', async () => {
    await agent.start();
    await agent.registry.close();
    const path = (await listStateFiles('id'))[0]!;
    // Unlike missing permissions, a symbolic link loop also fails for root.
    await rm(path);
    await symlink(path, path);
    await expect(agent.start()).rejects.toEqual(errorWith('UNAVAILABLE', path));
    expect(await listStateFiles('id')).toEqual([path]);
    await rm(path);
    await writeFile(path, '');
    await agent.start();
    expect(getEvents()).toEqual(['agent.state_damaged']);
  });

  test('a check result that could not be stored is stored later, without a stop', async () => {
    const services = [fileService('web', [ttlCheck('beat')])];
    await agent.start(services);
    const directory = join(agent.dataDir, 'registry', 'instances');
    await rm(directory, { recursive: true });
    await agent.instances.report(BEAT, PASSING, agent.caller());
    await mkdir(directory);
    await agent.time.advance(60_000);
    await poll(() => listStateFiles('instances')).toEqual([expect.stringMatching(/\.state$/)]);
  });

  test('if writes fail, a registration is refused but check results reach the cluster', async () => {
    await agent.start([fileService('web', [ttlCheck('beat')])]);
    await rm(join(agent.dataDir, 'registry', 'instances'), { recursive: true });
    await expect(agent.instances.register(apiService('api'), agent.caller())).rejects.toEqual(
      errorWith('UNAVAILABLE', agent.dataDir),
    );
    await agent.instances.report(BEAT, PASSING, agent.caller());
    await poll(readStates).toEqual(['UP']);
    expect(await agent.list()).toEqual(['web:UP']);
    expect(getEvents()).toEqual(['agent.state_write_failed']);
    expect(await agent.metrics.metrics()).toMatch(/state_write_errors_total ([2-9]|\d\d)/);
    await mkdir(join(agent.dataDir, 'registry', 'instances'));
    await agent.registry.close();
    await agent.start([fileService('web', [ttlCheck('beat')])]);
    expect(await agent.list()).toEqual(['web:UP']);
  });
});

test('a replaced instance still waits for its ID after the agent has restarted', async () => {
  const files = [fileService('web')];
  await agent.start(files);
  await poll(() => agent.countSynced()).toBe(1);
  const successor = await client.register('web', { address: '10.0.0.1', port: 80 }, { id: 'a' });
  await poll(() => agent.countSynced()).toBe(0);
  await agent.registry.close();
  await agent.start(files);
  await poll(async () => agent.registry.listRefused().length + (await agent.countSynced())!).toBe(
    1,
  );
  expect(await read()).toMatchObject([{ incarnation: successor.instance.incarnation }]);
  await successor.close();
  await poll(() => agent.countSynced()).toBe(1);
});
