/**
 * Tests that the mirror keeps the catalog in sync with another registry despite failures on either
 * side, and never replaces a server that registers itself.
 */
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { applySpecDefaults } from '../../../../src/catalog/spec.js';
import { ClusterSource } from '../../../../src/cli/commands/mirror/cluster-source.js';
import { Mirror } from '../../../../src/cli/commands/mirror/mirror.js';
import type { MirrorSource, SourceListReader } from '../../../../src/cli/commands/mirror/source.js';
import { ZooKeeperSource } from '../../../../src/cli/commands/mirror/zookeeper-source.js';
import type { Client } from '../../../../src/client/index.js';
import { encodeInstance, instancePath } from '../../../../src/codec/instance.js';
import { Secret } from '../../../../src/lib/secret.js';
import type { InstanceSpec } from '../../../../src/model/instance.js';
import { startTestCluster, type TestCluster } from '../../../../src/testing/index.js';
import { until } from '../../../support/drill.js';

const SERVICES = 5;
const PER_SERVICE = 200;

let said = '';
beforeEach(() => {
  said = '';
  for (const stream of [process.stdout, process.stderr]) {
    const spy = vi.spyOn(stream, 'write').mockImplementation((text) => {
      said += text;
      return true;
    });
    onTestFinished(() => spy.mockRestore());
  }
});

async function cluster(members: 1 | 3 = 1): Promise<TestCluster> {
  const made = await startTestCluster({ members, zookeeper: true });
  onTestFinished(() => made.close());
  return made;
}

const sourceOf = (at: TestCluster): MirrorSource => new ClusterSource(at.endpoints);

const zooKeeperOf = ({ zookeeper }: TestCluster, path: string): MirrorSource =>
  new ZooKeeperSource({ addresses: zookeeper.split(','), credential: new Secret(''), path });

/**
 * Runs a mirror until the test ends or `stop` is called. Stopping leaves the mirrored instances
 * registered.
 */
function mirror(client: Client, source: MirrorSource, tag = 'old'): { stop(): Promise<void> } {
  const over = new AbortController();
  const running = new Mirror(client, source, tag).run(over.signal);
  const stop = async (): Promise<void> => {
    over.abort();
    await running;
  };
  onTestFinished(stop);
  return { stop };
}

async function ids(client: Client, service = 'web'): Promise<string> {
  const { instances } = await client.instances(service);
  return instances.map(({ id }) => id).join();
}

const shows = (client: Client, wanted: string, service?: string): Promise<unknown> =>
  until(async () => (await ids(client, service)) === wanted, `${wanted || 'no instance'} in the catalog`);

test.each<[string, (at: TestCluster) => MirrorSource]>([
  ['a watch', sourceOf],
  ["ZooKeeper's protocol", (at) => zooKeeperOf(at, '/services')],
])('the mirror copies registrations, updates and deregistrations through %s', async (_, open) => {
  const [there, here] = await Promise.all([cluster(), cluster()]);
  const [source, target] = [there.connect(), here.connect()];
  const place = { port: 8001, address: '10.0.0.1', zone: 'a', weight: 50, protocol: 'grpc' };
  const one = await source.register('web', { ...place, tags: { v: '2' } }, { id: 'one' });
  mirror(target, open(there));
  await shows(target, 'old-one');
  const [copy] = (await target.instances('web')).instances;
  expect(copy).toMatchObject({ ...place, tags: { v: '2', 'mirrored-from': 'old' }, state: 'UP' });
  const two = await source.register('api', { port: 8002, address: '10.0.0.2' }, { id: 'two' });
  await shows(target, 'old-two', 'api');
  await one.set({ state: 'DRAINING', weight: 10 });
  const isChanged = async (): Promise<boolean> => {
    const [found] = (await target.instances('web')).instances;
    return found?.state === 'DRAINING' && found.weight === 10;
  };
  await until(isChanged, 'the change');
  await two.close();
  await shows(target, '', 'api');
  expect(await target.admin.departures('api')).toMatchObject([{ id: 'old-two', reason: 'closed' }]);
});

test('a server that registers directly replaces its mirrored copy, and the copy returns when it deregisters', async () => {
  const [there, here] = await Promise.all([cluster(), cluster()]);
  const [source, target] = [there.connect(), here.connect()];
  const place = { port: 8001, address: '10.0.0.1' };
  await source.register('web', place, { id: 'one' });
  await source.register('web', { ...place, port: 8002 }, { id: 'two' });
  mirror(target, sourceOf(there));
  await shows(target, 'old-one,old-two');
  const moved = await target.register('web', place, { id: 'one' });
  await shows(target, 'old-two,one');
  await moved.close();
  await shows(target, 'old-two,old-one');
});

test('the mirror skips and logs an instance whose ID is already used by another server', async () => {
  const [there, here] = await Promise.all([cluster(), cluster()]);
  const [source, target] = [there.connect(), here.connect()];
  await target.register('web', { port: 9000, address: '10.0.0.9' }, { id: 'old-one' });
  await source.register('web', { port: 8001, address: '10.0.0.1' }, { id: 'one' });
  await source.register('web', { port: 8002, address: '10.0.0.2' }, { id: 'two' });
  mirror(target, sourceOf(there));
  await shows(target, 'old-one,old-two');
  expect(
    said.split('\n').find((line) => line.includes('/services/web/old-one')),
  ).toMatchInlineSnapshot(
    `"rollcall: skipped: /services/web/old-one: another server uses that ID"`,
  );
  const [first] = (await target.instances('web')).instances;
  expect(first).toMatchObject({ address: '10.0.0.9' });
});

test('two clusters that mirror each other both remove a deregistered instance', async () => {
  const [there, here] = await Promise.all([cluster(), cluster()]);
  const [source, target] = [there.connect(), here.connect()];
  mirror(target, sourceOf(there), 'east');
  mirror(source, sourceOf(here), 'west');
  const one = await source.register('web', { port: 8001, address: '10.0.0.1' }, { id: 'one' });
  const two = await target.register('web', { port: 8002, address: '10.0.0.2' }, { id: 'two' });
  await Promise.all([shows(target, 'two,east-one'), shows(source, 'one,west-two')]);
  await Promise.all([one.close(), two.close()]);
  await Promise.all([shows(target, ''), shows(source, '')]);
});

test('mirrored instances stay registered while the source is unreachable, even across a mirror restart', async () => {
  const [there, here] = await Promise.all([cluster(), cluster()]);
  const [source, target] = [there.connect(), here.connect()];
  await source.register('web', { port: 8001, address: '10.0.0.1' }, { id: 'one' });
  const { stop } = mirror(target, sourceOf(there));
  await shows(target, 'old-one');
  await there.kill('r1');
  await until(() => said.includes('its instances stay on the roll'), 'the outage to be logged');
  await stop();
  const [before] = (await target.instances('web')).instances;
  mirror(here.connect(), sourceOf(there));
  const isTaken = async (): Promise<boolean> => {
    const [now] = (await target.instances('web')).instances;
    return now!.incarnation > before!.incarnation && now!.createRevision === before!.createRevision;
  };
  await until(isTaken, 'the new mirror to take over the instance in place');
  await there.restart('r1');
  await there.connect().register('web', { port: 8002, address: '10.0.0.2' }, { id: 'two' });
  await shows(target, 'old-one,old-two');
});

/** Creates a scripted source registry. `follow` receives the number of previous attempts. */
function told(
  follow: (before: number, signal: AbortSignal) => AsyncGenerator<SourceListReader>,
): MirrorSource {
  let attempts = 0;
  return { name: 'told://', graceMs: 0, watch: (signal) => follow(attempts++, signal) };
}

const listOf = (specs: readonly InstanceSpec[]) => () => ({ instances: specs, unusable: [] });
const ended = (signal: AbortSignal) => until(() => signal.aborted, 'the signal to abort', 60_000);
const serverAt = (id: string, address: unknown) =>
  applySpecDefaults({ service: 'web', id, port: 8001, address: address as string });

test.each<[string, Partial<Record<keyof InstanceSpec, unknown>>]>([
  ['an address', { address: 42 }],
  ['a zone', { zone: 42 }],
  ['a tag', { tags: { team: { blue: 1 } } }],
])('the mirror keeps running and deregisters nothing when %s in the source list is invalid', async (_, nonsense) => {
  const target = (await cluster()).connect();
  const [one, two] = [serverAt('one', '10.0.0.1'), serverAt('two', '10.0.0.2')];
  const source = told(async function* (before, signal) {
    yield listOf(before === 0 ? [one] : [one, two]);
    if (before === 0) {
      await shows(target, 'old-one');
      yield listOf([{ ...two, ...nonsense } as InstanceSpec]);
      await until(() => said.includes('told:// cannot be followed: '), 'the error to be logged');
    }
    await ended(signal);
  });
  mirror(target, source);
  // Assert here, because the mirror would treat a failed assertion inside the fake source as a
  // source error.
  await until(() => said.includes('old: 2 instances of told://'), 'both instances to be registered');
  expect(await target.admin.departures('web')).toEqual([]);
});

test('the mirror logs one failure and backs off when the source repeatedly lists and then fails', async () => {
  const target = (await cluster()).connect();
  const atMs: number[] = [];
  const source = told(async function* (before, signal) {
    atMs.push(performance.now());
    yield listOf([serverAt(`n${before}`, '10.0.0.1')]);
    if (before < 2) throw new Error('no watch');
    await ended(signal);
  });
  mirror(target, source);
  await until(() => said.includes('told:// answers again'), 'the recovery to be logged');
  expect(said.split('no watch')).toHaveLength(2);
  expect(said.split('answers again')).toHaveLength(2);
  expect(atMs).toHaveLength(3);
  // The backoff starts at one second and doubles. A busy machine can only lengthen a delay, so
  // check the lower bound.
  expect(atMs[2]! - atMs[1]!).toBeGreaterThan(1_900);
});

test('the mirror copies 1,000 instances at once and skips an instance without an address', async () => {
  const [there, here] = await Promise.all([cluster(), cluster()]);
  const [source, target] = [there.connect(), here.connect()];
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
  mirror(target, zooKeeperOf(there, '/services'));
  const isWhole = async (): Promise<boolean> => {
    const services = await target.services();
    return services.reduce((sum, { instances }) => sum + instances, 0) === SERVICES * PER_SERVICE;
  };
  await until(isWhole, 'all instances to be mirrored', 60_000);
  expect(said.split('\n').find((line) => line.includes('bad/one'))).toMatchInlineSnapshot(
    `"rollcall: skipped: bad/one: the node contains no server address"`,
  );
}, 120_000);

test('the mirror registers Dubbo providers from their URLs in ZooKeeper', async () => {
  const [there, here] = await Promise.all([cluster(), cluster()]);
  const [source, target] = [there.connect(), here.connect()];
  const url = 'tri://10.0.0.1:50051/org.Greeter?application=greeters&group=a&weight=20';
  const service = '/dubbo/org.Greeter';
  mirror(target, zooKeeperOf(there, '/dubbo'));
  await until(() => said.includes('it has no node /dubbo: check the path'), 'the missing path to be logged');
  await source.transact((t) => {
    for (const path of ['/dubbo', service, `${service}/consumers`, '/dubbo/metadata'])
      t.create(path);
    t.create('/dubbo/metadata/org.Greeter', 'greeters');
  });
  await until(() => said.includes('0 instances of zk:'), 'the empty list to be logged');
  const provider = `${service}/providers/${encodeURIComponent(url)}`;
  await source.create(provider, '10.0.0.1', { parents: true });
  await shows(target, 'old-10.0.0.1-50051-a', 'org.Greeter');
  const [found] = (await target.instances('org.Greeter')).instances;
  const tags = { application: 'greeters', group: 'a', 'mirrored-from': 'old' };
  expect(found).toMatchObject({ url: url.replace(/\?.*/, ''), weight: 20, tags });
  await source.delete(provider);
  await shows(target, '', 'org.Greeter');
  expect(said).not.toMatch(/metadata|consumers|Greeter/);
});
