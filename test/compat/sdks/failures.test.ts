/** The conformance of every SDK while members, the quorum or the program itself fail. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, describe, expect, type TestContext, test } from 'vitest';
import { getDisplayState } from '../../../src/common/model/instance.js';
import { SESSION_TIMEOUT_MS_DEFAULT } from '../../../src/common/model/limits.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { freePorts } from '../../support/network/ports.js';
import { useCpuLock } from '../../support/sdks/cpu-lock.js';
import { findOverlaps, listRunningKeys } from '../../support/sdks/key-history.js';
import { buildSdks } from '../../support/sdks/languages.js';
import { eventually, type Fields, forEach, startPrograms } from '../../support/sdks/program.js';
import {
  expectNothingLost,
  inTurn,
  putValue,
  startWorkload,
  untilCurrent,
  type Workload,
} from '../../support/sdks/workload.js';
import { COMPILE_TIMEOUT_MS } from '../../support/system/languages.js';
import { Processes } from '../../support/system/processes.js';

/** After this long, whatever was not renewed through another member has expired. */
const EXPIRY_MS = SESSION_TIMEOUT_MS_DEFAULT + 4_000;

beforeAll(buildSdks, COMPILE_TIMEOUT_MS);

/** With `only`, the programs are given that member alone, and must learn the others. */
function setUp(context: TestContext, members: number, only?: 'leader' | 'follower') {
  return inTurn(async () => {
    const cluster = await ProcessCluster.start({ members, onEnd: context.onTestFinished });
    const leader = await cluster.untilLeader();
    const member = cluster.members.find(({ name }) => (name === leader) === (only !== 'follower'))!;
    const client = connect(cluster.endpoints);
    context.onTestFinished(() => client.close());
    const endpoints = only === undefined ? cluster.endpoints : [member.clientAddress];
    const programs = await startPrograms(context, { endpoints });
    const workloads = await forEach(programs, (program) => startWorkload(program));
    return { cluster, client, member, workloads };
  });
}

/** Creates nodes until `done` aborts, and checks each outcome against the nodes that exist. */
async function checkOutcomes({ program, language }: Workload, done: AbortSignal) {
  const path = `/${language}/writes`;
  const outcomes: (Fields | undefined)[] = [];
  while (!done.aborted) {
    const create = { path: `${path}/n-`, data: `${outcomes.length}`, sequential: true };
    const write = program.call('create', create).then(() => undefined);
    outcomes.push(await write.catch((error) => error));
    await sleep(20);
  }
  const { nodes } = await program.call('list', { path });
  for (const [i, error] of outcomes.entries()) {
    const allowed = error === undefined ? [1] : error.outcome === 'not-applied' ? [0] : [0, 1];
    const count = nodes.filter(({ data }: Fields) => data === `${i}`).length;
    if (error) expect(error.code, error.message).toBeDefined();
    expect(allowed, `write ${i} (${error?.message}) was applied ${count} times`).toContain(count);
  }
  expect(outcomes.at(-1)).toBeUndefined();
}

describe('one faulty member of three', () => {
  useCpuLock('exclusive');

  test.concurrent.for([
    ['a killed leader', 'leader', 'SIGKILL'],
    ['a leader that shuts down', 'leader', 'SIGTERM'],
    ['a hung member', 'follower', 'SIGSTOP'],
  ] as const)('%s costs no registration, lock, key or event', async ([, role, signal], context) => {
    const { cluster, client, member, workloads } = await setUp(context, 3, role);
    // The set-ups of the other cases must not slow this failover down.
    await inTurn(async () => {});
    const done = new AbortController();
    const writes = forEach(workloads, (workload) => checkOutcomes(workload, done.signal));
    writes.catch(() => {});
    await sleep(300);
    cluster.signal(member.name, signal);
    const expired = sleep(EXPIRY_MS);
    const texts = Array.from({ length: 10 }, (_, i) => `${i}`);
    await forEach(workloads, async (workload) => {
      const { program, path, watch, view, service } = workload;
      const read = program.call('get', { path, timeoutMs: 20_000 });
      for (const text of texts) await client.set(path, text);
      await client.register(service, 1, { id: 'late', state: 'DOWN', static: true });
      expect((await read).node).toMatchObject({ path });
      await untilCurrent(workload, '9');
      await eventually(async () => {
        expect(watch.filter('changed').map(({ node }) => node.data)).toEqual(texts);
        expect((await view.call('instances')).instances).toHaveLength(2);
      });
      await view.call('call', { count: 3 });
    });
    await expired.finally(() => done.abort());
    await writes;
    // A member that resumes must not undo what has moved away from it.
    cluster.signal(member.name, 'SIGCONT');
    await sleep(signal === 'SIGSTOP' ? 4_000 : 0);
    await forEach(workloads, async (workload) => {
      const { service, registration, program } = workload;
      expectNothingLost(workload);
      const { instances } = await client.instances(service);
      expect(instances).toMatchObject([
        { id: registration.result.id, state: 'UP' },
        { id: 'late' },
      ]);
      expect(instances[0]!.suspect).toBeFalsy();
      await eventually(async () =>
        expect((await client.traffic(service)).instances).toMatchObject([{ requests: 3 }]),
      );
      await program.end();
      const { nodes } = await client.list(`/${service}`, { recursive: true });
      expect(nodes.filter(({ stat }) => stat.kind === 'ephemeral')).toEqual([]);
      expect((await client.instances(service)).instances).toMatchObject([{ id: 'late' }]);
    });
  });
});

test.concurrent('without a quorum, caches stay and say so, and all work stops', async (context) => {
  const { cluster, client, workloads } = await setUp(context, 3);
  await Promise.all([cluster.kill('r1'), cluster.kill('r2')]);
  await forEach(workloads, async (workload) => {
    const { program, path, view, value, lock, node, share, instances, watch } = workload;
    await Promise.all([instances.until('stale'), watch.until('stale')]);
    const { code } = await program.fail('put', { path: `${path}2`, data: '', timeoutMs: 2_000 });
    expect(['NO_QUORUM', 'TIMEOUT', 'UNAVAILABLE']).toContain(code);
    expect(await program.fail('get', { path, timeoutMs: 1_000 })).toMatchObject({
      outcome: 'not-applied',
    });
    await Promise.all([lock.until('lost'), node.until('lost')]);
    await eventually(() => expect(listRunningKeys(share)).toEqual([]));
    expect(await value.call('readValue')).toEqual({ data: 'first', stale: true });
    expect(await view.call('instances')).toMatchObject({ instances: [{}], stale: true });
    expect(await view.call('call')).toMatchObject({ responses: [{ status: 200 }] });
  });
  cluster.start('r1');
  await cluster.untilReady('r1');
  await forEach(workloads, async (workload) => {
    const { program, language, instances, watch, lock, share } = workload;
    await putValue(workload, 'second');
    await untilCurrent(workload, 'second');
    await Promise.all([instances.until('live'), watch.until('live')]);
    const again = await program.call('hold', { kind: 'lock', path: `/${language}/lock` });
    expect(again.fencingToken).toBeGreaterThan(lock.result.fencingToken);
    await eventually(async () => expect(await client.get(`/${language}/node`)).toBeUndefined());
    expect([instances.filter('leave'), findOverlaps([share])]).toEqual([[], []]);
    await program.end();
  });
});

test.concurrent('a holder stops before a hung cluster can pass its lock on', async (context) => {
  const { cluster, client, workloads } = await setUp(context, 1);
  cluster.signal('r1', 'SIGSTOP');
  await forEach(workloads, async ({ lock, node, share, view }) => {
    await Promise.all([lock.until('lost'), node.until('lost')]);
    await eventually(() => expect(listRunningKeys(share)).toEqual([]));
    expect(await view.call('instances')).toMatchObject({ instances: [{}], stale: true });
  });
  cluster.signal('r1', 'SIGCONT');
  await forEach(workloads, async (workload) => {
    await untilCurrent(workload, 'first');
    await workload.lock.call('close');
    await client.lock(`/${workload.language}/lock`).run(async () => {});
    await workload.program.end();
  });
});

test.concurrent('a program that was paused learns what it has lost', async (context) => {
  const { client, workloads } = await setUp(context, 1);
  await forEach(workloads, async (workload) => {
    const { program, language, service, path, lock, node, share } = workload;
    program.signal('SIGSTOP');
    await using successor = await client.lock(`/${language}/lock`).acquire();
    await client.set(path, 'second');
    program.signal('SIGCONT');
    await Promise.all([lock.until('lost'), node.until('lost')]);
    await eventually(() => expect(share.filter('start')).toHaveLength(4));
    await untilCurrent(workload, 'second');
    await using _ = await client.discover(service).ready();
    await program.end();
    expect([successor.signal.aborted, findOverlaps([share])]).toEqual([false, []]);
  });
});

test.concurrent('a frozen server is a suspect within 15 s, and returns', async (context) => {
  const { client, workloads } = await setUp(context, 1);
  await forEach(workloads, async ({ program, language, service }) => {
    const readStates = async () => (await client.instances(service)).instances.map(getDisplayState);
    program.signal('SIGSTOP');
    await sleep(15_000);
    const states = await readStates();
    program.signal('SIGCONT');
    expect(states, language).toEqual(['SUSPECT']);
    await eventually(async () => expect(await readStates()).toEqual(['UP']));
  });
});

test.concurrent('after a restore, callers keep their lists and holders stop', async (context) => {
  const { cluster, client, workloads } = await setUp(context, 1);
  const cli = new Processes();
  cli.endpoints = cluster.endpoints;
  const [file, { dataDir }] = [join(cluster.dir, 'backup'), cluster.member('r1')];
  const listIds = async ({ view }: Workload) =>
    (await view.call('instances')).instances.map(({ id }: Fields) => id).sort();
  const departed = await forEach(workloads, ({ service }) =>
    client.register(service, 1, { id: 'departed', signals: false }),
  );
  expect(await cli.run('backup', 'save', file)).toMatchObject({ code: 0 });
  await Promise.all(departed.map((registration) => registration.close()));
  await forEach(workloads, async (workload) => {
    // Its owner is gone, so that nothing registers it again.
    await using owner = connect(cluster.endpoints);
    await owner.register(workload.service, 2, { id: 'newer', static: true });
    await putValue(workload, 'second');
    await untilCurrent(workload, 'second');
    await eventually(async () => expect(await listIds(workload)).toContain('newer'));
  });
  const before = await forEach(workloads, listIds);
  await cluster.killAll();
  rmSync(dataDir, { recursive: true });
  const restore = ['backup', 'restore', file, '--to', dataDir, '--name', 'r1'];
  expect(await cli.run(...restore, '--replace', 'rollcall')).toMatchObject({ code: 0 });
  await cluster.startAll();
  await forEach(workloads, async (workload) => {
    const { program, service, lock, node, share, watch } = workload;
    await Promise.all([lock.until('lost'), node.until('lost')]);
    await untilCurrent(workload, 'first');
    await eventually(() =>
      expect(watch.filter('snapshot').at(-1)).toMatchObject({ nodes: [{ data: 'first' }] }),
    );
    await eventually(async () => {
      const { instances } = await client.instances(service);
      expect(instances.filter(({ suspect }) => !suspect)).toHaveLength(1);
    });
    expect(await listIds(workload)).toEqual(before[workloads.indexOf(workload)]);
    await eventually(async () => expect(await listIds(workload)).toHaveLength(1), 90_000);
    await program.end();
    expect(findOverlaps([share])).toEqual([]);
  });
});

test.concurrent('programs move to a cluster that has replaced theirs', async (context) => {
  const { cluster, workloads } = await setUp(context, 1);
  await cluster.killAll();
  await cluster.bootstrapNewCluster();
  await forEach(workloads, async (workload) => {
    await Promise.all([workload.lock.until('lost'), workload.node.until('lost')]);
    await putValue(workload, 'second');
    await eventually(() => expect(workload.share.filter('start')).toHaveLength(4));
    await untilCurrent(workload, 'second');
    await workload.program.end();
  });
});

test.concurrent('a restart does not move programs to another cluster', async (context) => {
  const options = { members: 1, onEnd: context.onTestFinished };
  const [own, other] = [await ProcessCluster.start(options), await ProcessCluster.start(options)];
  // The other cluster is hung at first, so that the programs begin with their own.
  other.signal('r1', 'SIGSTOP');
  const endpoints = [...own.endpoints, ...other.endpoints];
  const programs = await startPrograms(context, { endpoints });
  await forEach(programs, (program) =>
    program.call('put', { path: `/${program.language}`, data: '', timeoutMs: 20_000 }),
  );
  other.signal('r1', 'SIGCONT');
  await own.kill('r1');
  await forEach(programs, (program) =>
    program.fail('put', { path: '/stray', data: '', timeoutMs: 2_000 }),
  );
  await own.startAll();
  await forEach(programs, async (program) => {
    const { node } = await program.call('get', { path: `/${program.language}`, timeoutMs: 20_000 });
    expect(node).not.toBeNull();
    await program.end();
  });
  await using observer = connect(other.endpoints);
  expect(await observer.get('/stray')).toBeUndefined();
});

test.concurrent('without any member, a write fails as not applied', async (context) => {
  const endpoints = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  await forEach(await startPrograms(context, { endpoints }), async (program) => {
    const failure = await program.fail('put', { path: '/a', data: '', timeoutMs: 1_000 });
    expect(failure).toMatchObject({ code: 'UNAVAILABLE', outcome: 'not-applied' });
    await program.fail('register', { service: 'web', timeoutMs: 1_000 });
    await program.end();
  });
});
