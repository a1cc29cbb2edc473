/**
 * Tests that the mirror keeps the catalog in sync with another registry despite failures on either
 * side, and never replaces a server that registers itself.
 */

import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { ClusterSource } from '../../../../src/cli/commands/mirror/cluster-source.js';
import { Mirror } from '../../../../src/cli/commands/mirror/reconciler.js';
import { confirmIdentity } from '../../../../src/cli/commands/mirror/source-identity.js';
import type {
  MirrorSource,
  SourceListReader,
} from '../../../../src/cli/commands/mirror/source-interface.js';
import { ZooKeeperSource } from '../../../../src/cli/commands/mirror/zookeeper-source.js';
import type { Client } from '../../../../src/client/index.js';
import { applySpecDefaults } from '../../../../src/common/catalog/registration-spec.js';
import { encodeInstance, instancePath } from '../../../../src/common/codec/instance.js';
import { Secret } from '../../../../src/common/lib/secret.js';
import type { InstanceSpec } from '../../../../src/common/model/instance.js';
import { startTestCluster, type TestCluster } from '../../../support/clusters/in-process.js';
import { until } from '../../../support/fault-injection/drill.js';

const SERVICES = 5;
const PER_SERVICE = 200;

let output = '';
beforeEach(() => {
  output = '';
  for (const stream of [process.stdout, process.stderr]) {
    const spy = vi.spyOn(stream, 'write').mockImplementation((text) => {
      output += text;
      return true;
    });
    onTestFinished(() => spy.mockRestore());
  }
});

async function startCluster(members: 1 | 3 = 1): Promise<TestCluster> {
  const testCluster = await startTestCluster({ members, zookeeper: true });
  onTestFinished(() => testCluster.close());
  return testCluster;
}

const createClusterSource = (testCluster: TestCluster): MirrorSource =>
  new ClusterSource(testCluster.endpoints);

const createZooKeeperSource = ({ zookeeper }: TestCluster, path: string): MirrorSource =>
  new ZooKeeperSource({ addresses: zookeeper.split(','), credential: new Secret(''), path });

/**
 * Runs a mirror until the test ends or `stop` is called. Stopping leaves the mirrored instances
 * registered.
 */
function startMirror(client: Client, source: MirrorSource, tag = 'old'): { stop(): Promise<void> } {
  const controller = new AbortController();
  const running = new Mirror(client, source, tag).run(controller.signal);
  const stop = async (): Promise<void> => {
    controller.abort();
    await running;
  };
  onTestFinished(stop);
  return { stop };
}

async function listIds(client: Client, service = 'web'): Promise<string> {
  const { instances } = await client.instances(service);
  return instances.map(({ id }) => id).join();
}

const waitForIds = (client: Client, expectedIds: string, service?: string): Promise<unknown> =>
  until(
    async () => (await listIds(client, service)) === expectedIds,
    `${expectedIds || 'no instance'} in the catalog`,
  );

// ZooKeeper's child lists omit an instance that is not UP, so it has no copy.
test.each<[string, (testCluster: TestCluster) => MirrorSource, string | undefined]>([
  ['a watch', createClusterSource, 'DRAINING'],
  [
    "ZooKeeper's protocol",
    (testCluster) => createZooKeeperSource(testCluster, '/services'),
    undefined,
  ],
])(
  'the mirror copies registrations, updates and deregistrations through %s',
  async (_, createSource, drainingState) => {
    const [sourceCluster, targetCluster] = await Promise.all([startCluster(), startCluster()]);
    const [source, target] = [sourceCluster.connect(), targetCluster.connect()];
    const serverSpec = { port: 8001, address: '10.0.0.1', zone: 'a', weight: 50, protocol: 'grpc' };
    const one = await source.register('web', { ...serverSpec, tags: { v: '2' } }, { id: 'one' });
    startMirror(target, createSource(sourceCluster));
    await waitForIds(target, 'old-one');
    const [copy] = (await target.instances('web')).instances;
    expect(copy).toMatchObject({
      ...serverSpec,
      tags: { v: '2', 'mirrored-from': 'old' },
      state: 'UP',
    });
    const two = await source.register('api', { port: 8002, address: '10.0.0.2' }, { id: 'two' });
    await waitForIds(target, 'old-two', 'api');
    const readCopy = async () => (await target.instances('web')).instances[0];
    await one.set({ weight: 10 });
    await until(async () => (await readCopy())?.weight === 10, 'the new weight');
    await one.set({ state: 'DRAINING' });
    await until(async () => (await readCopy())?.state === drainingState, 'the new state');
    await one.set({ state: 'UP' });
    await until(async () => (await readCopy())?.state === 'UP', 'the return');
    await two.close();
    await waitForIds(target, '', 'api');
    expect(await target.admin.departures('api')).toMatchObject([
      { id: 'old-two', reason: 'closed' },
    ]);
  },
);

test('a server that registers directly replaces its mirrored copy, and the copy returns when it deregisters', async () => {
  const [sourceCluster, targetCluster] = await Promise.all([startCluster(), startCluster()]);
  const [source, target] = [sourceCluster.connect(), targetCluster.connect()];
  const serverSpec = { port: 8001, address: '10.0.0.1' };
  await source.register('web', serverSpec, { id: 'one' });
  await source.register('web', { ...serverSpec, port: 8002 }, { id: 'two' });
  startMirror(target, createClusterSource(sourceCluster));
  await waitForIds(target, 'old-one,old-two');
  const directRegistration = await target.register('web', serverSpec, { id: 'one' });
  await waitForIds(target, 'old-two,one');
  await directRegistration.close();
  await waitForIds(target, 'old-two,old-one');
});

test('the mirror skips and logs an instance whose ID is already used by another server', async () => {
  const [sourceCluster, targetCluster] = await Promise.all([startCluster(), startCluster()]);
  const [source, target] = [sourceCluster.connect(), targetCluster.connect()];
  await target.register('web', { port: 9000, address: '10.0.0.9' }, { id: 'old-one' });
  await source.register('web', { port: 8001, address: '10.0.0.1' }, { id: 'one' });
  await source.register('web', { port: 8002, address: '10.0.0.2' }, { id: 'two' });
  startMirror(target, createClusterSource(sourceCluster));
  await waitForIds(target, 'old-one,old-two');
  expect(
    output.split('\n').find((line) => line.includes('/services/web/old-one')),
  ).toMatchInlineSnapshot(
    `"rollcall: skipped: /services/web/old-one: another server uses that ID"`,
  );
  const [first] = (await target.instances('web')).instances;
  expect(first).toMatchObject({ address: '10.0.0.9' });
});

test('when two clusters mirror each other, a deregistered instance disappears from both instead of being copied back', async () => {
  const [sourceCluster, targetCluster] = await Promise.all([startCluster(), startCluster()]);
  const [source, target] = [sourceCluster.connect(), targetCluster.connect()];
  startMirror(target, createClusterSource(sourceCluster), 'east');
  startMirror(source, createClusterSource(targetCluster), 'west');
  const one = await source.register('web', { port: 8001, address: '10.0.0.1' }, { id: 'one' });
  const two = await target.register('web', { port: 8002, address: '10.0.0.2' }, { id: 'two' });
  await Promise.all([waitForIds(target, 'two,east-one'), waitForIds(source, 'one,west-two')]);
  await Promise.all([one.close(), two.close()]);
  await Promise.all([waitForIds(target, ''), waitForIds(source, '')]);
});

test('mirrored instances stay registered while the source is unreachable, even across a mirror restart', async () => {
  const [sourceCluster, targetCluster] = await Promise.all([startCluster(), startCluster()]);
  const [source, target] = [sourceCluster.connect(), targetCluster.connect()];
  await source.register('web', { port: 8001, address: '10.0.0.1' }, { id: 'one' });
  const { stop } = startMirror(target, createClusterSource(sourceCluster));
  await waitForIds(target, 'old-one');
  await sourceCluster.kill('r1');
  await until(() => output.includes('its instances stay registered'), 'the outage to be logged');
  await stop();
  const [before] = (await target.instances('web')).instances;
  startMirror(targetCluster.connect(), createClusterSource(sourceCluster));
  const isTakenOver = async (): Promise<boolean> => {
    const [current] = (await target.instances('web')).instances;
    return (
      current!.incarnation > before!.incarnation &&
      current!.createRevision === before!.createRevision
    );
  };
  await until(isTakenOver, 'the new mirror to take over the instance in place');
  await sourceCluster.restart('r1');
  await sourceCluster.connect().register('web', { port: 8002, address: '10.0.0.2' }, { id: 'two' });
  await waitForIds(target, 'old-one,old-two');
});

/**
 * Creates a fake registry for the mirror to read from. `follow` is called for each watch attempt
 * with the number of previous attempts, and yields the instance lists.
 */
function createFakeSource(
  follow: (attempt: number, signal: AbortSignal) => AsyncGenerator<SourceListReader>,
): MirrorSource {
  let attempts = 0;
  return { name: 'scripted://', graceMs: 0, watch: (signal) => follow(attempts++, signal) };
}

const toListReader = (specs: readonly InstanceSpec[]) => () => ({
  instances: specs,
  unusable: [],
  identity: 'anonymous',
});
const waitForAbort = (signal: AbortSignal) =>
  until(() => signal.aborted, 'the signal to abort', 60_000);
const createSpec = (id: string, address: unknown) =>
  applySpecDefaults({ service: 'web', id, port: 8001, address: address as string });

test.each<[string, Partial<Record<keyof InstanceSpec, unknown>>]>([
  ['an address', { address: 42 }],
  ['a zone', { zone: 42 }],
  ['a tag', { tags: { team: { blue: 1 } } }],
])(
  'the mirror keeps running and deregisters nothing when %s in the source list is invalid',
  async (_, invalidFields) => {
    const target = (await startCluster()).connect();
    const [one, two] = [createSpec('one', '10.0.0.1'), createSpec('two', '10.0.0.2')];
    const source = createFakeSource(async function* (attempt, signal) {
      yield toListReader(attempt === 0 ? [one] : [one, two]);
      if (attempt === 0) {
        await waitForIds(target, 'old-one');
        yield toListReader([{ ...two, ...invalidFields } as InstanceSpec]);
        await until(() => output.includes('cannot watch scripted://: '), 'the error to be logged');
      }
      await waitForAbort(signal);
    });
    startMirror(target, source);
    // Assert here, because the mirror would treat a failed assertion inside the fake source as a
    // source error.
    await until(
      () => output.includes('old: 2 instances mirrored from scripted://'),
      'both instances to be registered',
    );
    expect(await target.admin.departures('web')).toEqual([]);
  },
);

test('the mirror logs one error and backs off when the source registry repeatedly returns a list and then fails its watch', async () => {
  const target = (await startCluster()).connect();
  const attemptTimesMs: number[] = [];
  const source = createFakeSource(async function* (attempt, signal) {
    attemptTimesMs.push(performance.now());
    yield toListReader([createSpec(`n${attempt}`, '10.0.0.1')]);
    if (attempt < 2) throw new Error('no watch');
    await waitForAbort(signal);
  });
  startMirror(target, source);
  await until(() => output.includes('scripted:// is reachable again'), 'the recovery to be logged');
  expect(output.split('no watch')).toHaveLength(2);
  expect(output.split('is reachable again')).toHaveLength(2);
  expect(attemptTimesMs).toHaveLength(3);
  // The backoff starts at one second and doubles. A busy machine can only lengthen a delay, so
  // check the lower bound.
  expect(attemptTimesMs[2]! - attemptTimesMs[1]!).toBeGreaterThan(1_900);
});

test('the mirror copies 1,000 instances at once and skips an instance without an address', async () => {
  const [sourceCluster, targetCluster] = await Promise.all([startCluster(), startCluster()]);
  const [source, target] = [sourceCluster.connect(), targetCluster.connect()];
  await source.create('/services/bad/one', '{"address":""}', { parents: true });
  for (let s = 0; s < SERVICES; s++) {
    await source.create(`/services/s${s}`);
    await source.transact((t) => {
      for (let i = 0; i < PER_SERVICE; i++) {
        const spec = { service: `s${s}`, id: `i${i}`, address: `10.0.${s}.1`, port: 1 + i };
        t.create(instancePath(spec.service, spec.id), encodeInstance(applySpecDefaults(spec)));
      }
    });
  }
  startMirror(target, createZooKeeperSource(sourceCluster, '/services'));
  const isComplete = async (): Promise<boolean> => {
    const services = await target.services();
    return services.reduce((sum, { instances }) => sum + instances, 0) === SERVICES * PER_SERVICE;
  };
  await until(isComplete, 'all instances to be mirrored', 60_000);
  // The mirror reports only after the responses to all its registrations have arrived.
  await until(async () => output.includes('bad/one'), 'the report of the skipped instance');
  expect(output.split('\n').find((line) => line.includes('bad/one'))).toMatchInlineSnapshot(
    `"rollcall: skipped: bad/one: the node contains no server address"`,
  );
});

test('the mirror registers Dubbo providers from their URLs in ZooKeeper', async () => {
  const [sourceCluster, targetCluster] = await Promise.all([startCluster(), startCluster()]);
  const [source, target] = [sourceCluster.connect(), targetCluster.connect()];
  const url = 'tri://10.0.0.1:50051/org.Greeter?application=greeters&group=a&weight=20';
  const service = '/dubbo/org.Greeter';
  startMirror(target, createZooKeeperSource(sourceCluster, '/dubbo'));
  await until(
    () => output.includes('node /dubbo does not exist: check the path'),
    'the missing path to be logged',
  );
  await source.transact((t) => {
    for (const path of ['/dubbo', service, `${service}/consumers`, '/dubbo/metadata'])
      t.create(path);
    t.create('/dubbo/metadata/org.Greeter', 'greeters');
  });
  await until(
    () => output.includes('0 instances mirrored from zk:'),
    'the empty list to be logged',
  );
  const provider = `${service}/providers/${encodeURIComponent(url)}`;
  await source.create(provider, '10.0.0.1', { parents: true });
  await waitForIds(target, 'old-10.0.0.1-50051-a', 'org.Greeter');
  const [instance] = (await target.instances('org.Greeter')).instances;
  const tags = { application: 'greeters', group: 'a', 'mirrored-from': 'old' };
  expect(instance).toMatchObject({ url: url.replace(/\?.*/, ''), weight: 20, tags });
  await source.delete(provider);
  await waitForIds(target, '', 'org.Greeter');
  expect(output).not.toMatch(/metadata|consumers|Greeter/);
});

test("a source cluster is read with its own credentials, never with those of the mirror's cluster", async () => {
  const cluster = await startCluster();
  const { access } = cluster.connect().admin;
  const ours = await access.createToken('ours', { roles: ['caller'] });
  const theirs = await access.createToken('theirs', { roles: ['caller'] });
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('ROLLCALL_TOKEN', ours);
  vi.stubEnv('ROLLCALL_CERT', 'missing.crt');
  vi.stubEnv('ROLLCALL_NAMESPACE', 'ours');
  const readIdentity = async (ROLLCALL_SOURCE_TOKEN: string) => {
    const source = new ClusterSource(cluster.endpoints, { ROLLCALL_SOURCE_TOKEN });
    for await (const read of source.watch(new AbortController().signal)) return read().identity;
    return undefined;
  };
  expect(await readIdentity('')).toBe('anonymous');
  expect(await readIdentity(theirs)).toBe('token:theirs');
  await expect(readIdentity(ours)).rejects.toThrow('ROLLCALL_SOURCE_TOKEN');
});

test.each<[string, (cluster: TestCluster, name: string) => Promise<MirrorSource>]>([
  [
    'Rollcall token',
    async (cluster, name) => {
      const token = await cluster.connect().admin.access.createToken(name, { roles: ['caller'] });
      return new ClusterSource(cluster.endpoints, { ROLLCALL_SOURCE_TOKEN: token });
    },
  ],
  [
    'ZooKeeper password',
    async ({ zookeeper }, name) => {
      const location = {
        addresses: [zookeeper],
        credential: new Secret(`ann:${name}`),
        path: '/services',
      };
      return Object.assign(new ZooKeeperSource(location), { graceMs: 0 });
    },
  ],
])(
  'a mirror that restarts with another %s adds copies, but removes none until that is confirmed',
  async (_, createSource) => {
    const [sourceCluster, targetCluster] = await Promise.all([startCluster(), startCluster()]);
    const [source, target] = [sourceCluster.connect(), targetCluster.connect()];
    const register = async (service: string) => {
      const registration = await source.register(
        service,
        { port: 1, address: '10.0.0.1' },
        { id: 'a' },
      );
      await waitForIds(target, 'old-a', service);
      return registration;
    };
    const { stop } = startMirror(target, await createSource(sourceCluster, 'first'));
    const web = await register('web');
    await stop();
    // A confirmation does not apply to a later change.
    await confirmIdentity(target, 'old', false);
    startMirror(targetCluster.connect(), await createSource(sourceCluster, 'second'));
    await register('before');
    await web.close();
    await confirmIdentity(target, 'old', true);
    for (const service of ['after', 'later']) await register(service);
    expect(await listIds(target)).toBe('old-a');
    await confirmIdentity(target, 'old', false);
    await waitForIds(target, '');
  },
);

test('a grace period that ends while the source rejects the mirror removes nothing', async () => {
  const target = (await startCluster()).connect();
  const [one, two] = [createSpec('one', '10.0.0.1'), createSpec('two', '10.0.0.2')];
  let attempts = 0;
  const source = createFakeSource(async function* (attempt) {
    attempts = attempt;
    if (attempt > 0) throw new Error('rejected');
    yield toListReader([one]);
    await waitForIds(target, 'old-one');
    yield toListReader([{ ...two, state: 'STARTING' }]);
    throw new Error('rejected');
  });
  startMirror(target, { ...source, graceMs: 100 });
  await waitForIds(target, 'old-one,old-two');
  await until(() => attempts >= 2, 'two more attempts');
  expect(await listIds(target)).toBe('old-one,old-two');
});
