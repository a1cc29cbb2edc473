/** Tests that the API and `rollcall why` say whether an instance receives traffic, and how to change it. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { PAGE_BYTES_MAX } from '../../../src/common/model/limits.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { runInProcess } from '../../support/cli/run-in-process.js';
import { connect } from '../../support/client/connect.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

const { Catalog } = services;
const service = 'web';
let harness: Harness;
let lastPort = 0;

beforeEach(async () => {
  harness = await Harness.start();
  await register('a');
});
afterEach(() => harness.stop());

const rollcall = (line: string) => runInProcess(harness.address, line);
const explain = async (id: string) =>
  (await harness.call(Catalog.Explain, { service, id })).instances[0];

function toRequest(id: string) {
  return {
    service,
    id,
    host: `host-${id}`,
    address: `10.0.${++lastPort >> 8}.${lastPort % 256}`,
    port: lastPort,
  };
}

function register(id: string, fields: object = {}) {
  const tags = { version: '7' };
  return harness.call(Catalog.Register, { ...toRequest(id), tags, static: true, ...fields });
}

it.each([
  [['drained'], ['drain web/b --reason x']],
  [
    ['drained', 'host_drained'],
    ['drain web/b --reason x', 'drain --host host-b --reason x'],
  ],
  [['idle_version'], ['split web version=8 --weight 0']],
  [['idle_version'], ['split web version=7 --weight 100']],
  [
    ['drained', 'idle_version'],
    ['split web version=8 --weight 0', 'drain web/b --reason x'],
  ],
  [['idle_version'], ['services set web --require-rollout version=7']],
  [
    ['idle_version'],
    ['services set web --require-rollout version=7', 'split web version=9 --weight 0'],
  ],
])('the hints for %j after %j give the instance traffic', async (reasons, commands) => {
  await register('b', { tags: { version: '8' } });
  for (const command of commands) await rollcall(command);
  const traffic = await explain('b');
  expect(traffic).toMatchObject({ receivesTraffic: false, reasons });
  for (const [, command] of traffic!.hints.join().matchAll(/`rollcall (.*?)`/g))
    await rollcall(command!.replace('rollout start', '$& --detach'));
  await harness.advanceUntil(async () => (await explain('b'))!.receivesTraffic);
  expect(await explain('b')).toMatchObject({ explanation: 'receives traffic', hints: [] });
});

it('pages list instances and unserved suspects once each, sorted by ID', async () => {
  for (const id of 'ec') await register(id);
  for (const id of 'gbf')
    await harness.call(Catalog.RegisterTtl, { ...toRequest(id), ttlMs: 2_000 });
  await harness.advanceUntil(
    async () => (await harness.call(Catalog.Instances, { service })).instances.length === 3,
  );
  for (const limit of [0, 1, 2, 4]) {
    const rows: string[] = [];
    let after = '';
    do {
      const page = await harness.call(Catalog.Explain, { service, after, limit });
      rows.push(...page.instances.map(({ id, reasons }) => [id, ...reasons].join(' ')));
      after = page.nextAfter;
    } while (after !== '');
    expect(rows.join()).toBe('a,b session_timeout,c,e,f session_timeout,g session_timeout');
  }
  expect(await explain('unknown')).toBeUndefined();
});

it('`rollcall why` says that weight 0 receives no traffic only beside a weighted instance', async () => {
  for (const id of 'bc') await register(id, { weight: 0 });
  expect(await rollcall('why web/b')).toMatch(
    /^web\/b receives no traffic, because it has weight 0/,
  );
  expect(JSON.parse(await rollcall('why web/b -o json'))).toMatchObject({
    receivesTraffic: false,
    reasons: ['zero_weight'],
  });
  expect(await rollcall('why web')).toMatchInlineSnapshot(`
    "1 of 3 instances of web receives traffic.
    web/b receives no traffic, because it has weight 0 while other instances have a weight. The same applies to c.
      To change that, register it with a weight above 0.
    3 instances of web are registered; no instance has left recently.
    Nothing checks web/a, web/b, web/c: without a session or a check, an instance stays UP even if its server is dead.
    "
  `);
  await rollcall('deregister web/a --reason x');
  expect(await rollcall('why web/b')).toMatch(/^web\/b receives traffic\./);
  expect(await rollcall('why web/a')).toMatch(/^web\/a receives no traffic, because it is not reg/);
});

it('`rollcall why` does not group instances that need different commands', async () => {
  await rollcall('services set web --require-rollout version=1');
  for (const version of '123') await register(`v${version}`, { tags: { version } });
  expect(await rollcall('why web')).toMatch(/start web version=2.*start web version=3/s);
});

it('a timeout that a TTL registration reports makes it a suspect, also across renewals', async () => {
  await rollcall('services set web --minimum-healthy 100');
  const report = async (check: { status: string; timedOut?: boolean }) => {
    const target = { service: 'web', id: 'ttl', address: '10.0.0.9', port: 80 };
    await harness.call(Catalog.RegisterTtl, { ...target, checks: [{ id: 'db', ...check }] });
    return explain('ttl');
  };
  await report({ status: 'passing' });
  for (let i = 0; i < 2; i++)
    expect(await report({ status: 'critical', timedOut: true })).toMatchObject({
      receivesTraffic: true,
      reasons: ['check_timeout'],
    });
  expect(await report({ status: 'critical' })).toMatchObject({ reasons: ['check_failed'] });
  expect(await report({ status: 'passing' })).toMatchObject({ reasons: [] });
});

it('`rollcall split` needs --force to move the traffic to a version that would fail open', async () => {
  await register('b', { tags: { version: '8' } });
  await rollcall('services set web --fail-open on');
  await rollcall('split web version=8 --weight 50');
  await register('a', { takeover: true, checks: [{ id: 'db', status: 'critical' }] });
  await rollcall('split web version=8 --weight 0').catch(() => {});
  expect(await explain('b')).toMatchObject({ receivesTraffic: true });
  expect(await rollcall('split web version=8 --weight 0 --force')).toMatch(/version=7: 1 suspect/);
  expect(await explain('b')).toMatchObject({ receivesTraffic: false });
});

it('no hint replaces a rollout with a manual split, which has no automatic rollback', async () => {
  await register('b', { tags: { version: '8' } });
  // The rollout stays at 0 %, because one instance is too few for its first step.
  for (const id of ['c', 'd', 'e']) await register(id);
  await rollcall('rollout start web version=8 --steps 90,100 --detach');
  await harness.time.advance(3_000);
  expect((await explain('b'))!.hints.join()).toContain('`rollcall rollout wait web`');
  await rollcall('rollout undo web --force');
  expect((await explain('b'))!.hints).toEqual(['run `rollcall rollout start web version=8`']);
});

it('a page is limited by the size of its text', async () => {
  const tags = { version: 'v'.repeat(1_000) };
  await register('a', { takeover: true, tags });
  await rollcall(`services set web --require-rollout version=${tags.version}`);
  for (let i = 0; i < 500; i++) await register(`i${i}`, { tags: { version: `${tags.version}2` } });
  const { instances, nextAfter } = await harness.call(Catalog.Explain, { service });
  expect(JSON.stringify(instances).length).toBeLessThan(1.1 * PAGE_BYTES_MAX);
  expect(nextAfter).toBe(instances.at(-1)!.id);
});

it.each(['web/b', '--host 10.1.0.1'])(
  "`rollcall drain %s` warns that a Dubbo provider stays in Dubbo's interface-level lists",
  async (target) => {
    const payload = { '@class': 'org.apache.dubbo.registry.zookeeper.ZookeeperInstance' };
    await using client = connect(harness.address);
    await client.create(
      '/services/web/b',
      JSON.stringify({ address: '10.1.0.1', port: 80, payload }),
    );
    expect(await rollcall('drain web/a --dry-run --force')).not.toContain('Dubbo');
    expect(await rollcall(`drain ${target} --reason x`)).toContain('web/b is a Dubbo provider');
    expect(await rollcall('why web/b')).toContain('web/b is a Dubbo provider');
  },
);

it('`rollcall why` ends for a node that a ZooKeeper client has deleted and created again', async () => {
  await using client = connect(harness.address);
  const create = () => client.create('/services/web/b', '{"address":"10.1.0.1","port":80}');
  await create();
  await client.delete('/services/web/b');
  await create();
  expect(await rollcall('why web/b')).toMatch(/^web\/b receives traffic\./);
});

it('a node that is not an instance is not counted as one', async () => {
  await using client = connect(harness.address);
  await client.create('/services/web/lock', '');
  expect(await client.services()).toMatchObject([{ service, instances: 1 }]);
  expect(await client.admin.service(service)).toMatchObject({ instances: 1 });
});

it('the dry run of a host drain says that the primary role stays only if no standby would get it', async () => {
  await using client = connect(harness.address);
  const claim = (id: string, port: number) =>
    client.register(
      'db',
      { address: '10.2.0.1', port },
      { id, host: id, tags: { role: 'primary' } },
    );
  const dryRun = () => rollcall('drain --host db-a --reason x --dry-run --force');
  await claim('db-a', 1);
  expect(await dryRun()).toContain('the role of the primary db/db-a');
  await claim('db-b', 2);
  expect(await dryRun()).not.toContain('the role of the primary');
});
