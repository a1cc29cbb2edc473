/** Tests that the API and `rollcall why` say whether an instance receives traffic, and how to change it. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { runInProcess } from '../../support/cli/run-in-process.js';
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
  return { service, id, host: `host-${id}`, address: `10.0.0.${++lastPort}`, port: lastPort };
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
])('the remedies for %j after %j give the instance traffic', async (reasons, commands) => {
  await register('b', { tags: { version: '8' } });
  for (const command of commands) await rollcall(command);
  const traffic = await explain('b');
  expect(traffic).toMatchObject({ receivesTraffic: false, reasons });
  for (const [, command] of traffic!.remedies.join().matchAll(/`rollcall (.*?)`/g))
    await rollcall(command!.replace('rollout start', '$& --detach'));
  await harness.advanceUntil(async () => (await explain('b'))!.receivesTraffic);
  expect(await explain('b')).toMatchObject({ explanation: 'receives traffic', remedies: [] });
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
    "
  `);
  await rollcall('deregister web/a --reason x');
  expect(await rollcall('why web/b')).toMatch(/^web\/b receives traffic\./);
  expect(await rollcall('why web/a')).toMatch(/^web\/a receives no traffic, because it is not reg/);
});
