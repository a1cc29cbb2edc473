/** Clusters and caches that return with old state. */
import { expect, test, vi } from 'vitest';
import { REGION_EXPIRY_MS } from '../../../../src/common/model/regions.js';
import { connect } from '../../../support/client/connect.js';
import { poll, startPair } from '../../../support/regions/region.js';
import { getTargets } from '../../../support/regions/targets.js';

test('a west from before its restore is accepted only when it is added again', async () => {
  const { east, west } = await startPair([], []);
  await west.saveBackup();
  await west.restore();
  await west.add('web', 'new');
  await poll(() => east.list('west')).toEqual(['@west:new']);
  await east.stop();
  await west.stop();
  await west.boot();
  await west.add('web', 'old');
  // The importer must also tick after the member's election, and before it has applied its log.
  const after = east.time.after.bind(east.time);
  const eager = vi
    .spyOn(east.time, 'after')
    .mockImplementation((ms, callback) =>
      after(/#tick .*importer/.test(new Error().stack!) ? 0 : ms, callback),
    );
  await east.boot();
  eager.mockRestore();
  await poll(async () => east.getImport(west).error || (await east.list('west')).join()).toMatch(
    /@west:old|has replaced/,
  );
  expect(await east.list('west')).toEqual(['@west:new']);
  await east.link(west);
  expect(await east.list('west')).toEqual(['@west:old']);
});

test('a view of west drops the copies in its disk cache if they have expired since', async () => {
  const { east, west, wan } = await startPair([]);
  const options = { learnMembers: false, cacheDir: `${east.directory}/cache` };
  const inWest = { filter: { region: 'west' } };
  const first = connect(east.listeners.grpc, options);
  await first.discover('web', inWest).ready();
  await first.close();
  wan.close();
  await east.advanceUntilStale(west);
  const wallMs = east.time.wallMs.bind(east.time);
  vi.spyOn(east.time, 'wallMs').mockImplementation(() => wallMs() + REGION_EXPIRY_MS);
  await poll(() => east.getImport(west).state).toBe('expired');
  const relay = await east.startRelay();
  relay.cut();
  await using second = connect(relay.address, options);
  const view = await second.discover('web', inWest).ready();
  relay.heal();
  await poll(() => view.instances).toEqual([]);
});

test.each([
  ['east', 'new'],
  ['west', '@west:new'],
] as const)(
  'after a restore of east, a caller prefers its endpoint in %s to the copies in the backup',
  async (name, id) => {
    const pair = await startPair([]);
    const { east, west, wan } = pair;
    await east.saveBackup();
    await pair[name].add('web', 'new');
    await west.remove('web', 'w1');
    await using client = connect((await east.startRelay()).address, { learnMembers: false });
    const web = await client.discover('web').ready();
    await poll(() => getTargets(web)).toEqual([id]);
    const { revision } = east.member.service;
    wan.cut();
    await east.restore();
    await poll(() => web.revision).toBeGreaterThan(revision + 1_000);
    expect(getTargets(web)).toEqual([id]);
    await east.add('web', 'e2');
    await poll(() => getTargets(web)).toEqual(name === 'east' ? ['e2', id] : ['e2']);
  },
);
