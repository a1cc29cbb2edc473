/** Links to regions that are cut off, restored, rebuilt, or send bad input. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SERVICE_COPIES_MAX } from '../../../../src/assembly/regions/limits.js';
import { IMPORT_DELAY_MS } from '../../../../src/common/catalog/drain-wait.js';
import {
  DRAIN_WAIT_MS_MIN,
  RESTORED_SESSION_MS,
  SESSION_TIMEOUT_MS_DEFAULT,
} from '../../../../src/common/model/limits.js';
import { REGION_EXPIRY_MS } from '../../../../src/common/model/regions.js';
import { createLag } from '../../../support/builders/lag.js';
import { connect } from '../../../support/client/connect.js';
import { poll, startPair, TestRegion } from '../../../support/regions/region.js';
import { getTargets } from '../../../support/regions/targets.js';

const IN_WEST = { filter: { region: 'west' } };

test('instances that were replaced during a cut are never listed beside their successors', async () => {
  const { east, west, wan } = await startPair();
  const seen = new Set<string>();
  const view = await east.client.discover('web', IN_WEST).ready();
  view.subscribe(({ instances }) =>
    seen.add(instances.map(({ id, suspect = false }) => `${id} ${suspect}`).join()),
  );
  wan.cut();
  await west.add('web', 'w2');
  await west.remove('web', 'w1');
  await east.advanceUntilStale(west);
  wan.heal();
  await poll(() => [...seen]).toEqual(['@west:w1 false', '@west:w1 true', '@west:w2 false']);
});

test('stale copies are served as suspects for an hour, also across a restart', async () => {
  const { east, west, wan } = await startPair([]);
  wan.cut();
  await east.advanceUntilStale(west);
  await east.stop();
  await east.time.advance(REGION_EXPIRY_MS - 120_000);
  await east.boot();
  const web = await east.client.discover('web').ready({ min: 0 });
  await east.time.advance(5_000);
  expect(web.pick()).toMatchObject({ id: '@west:w1', suspect: true });
  await east.time.advance(120_000);
  await poll(() => getTargets(web)).toEqual([]);
  await expect(east.list('west')).rejects.toThrow(/NO_INSTANCE.*have expired/);
  wan.heal();
  await web.ready({ timeoutMs: 30_000 });
});

test('nothing is transitive in a ring or a mesh, and a departure reaches every importer', async () => {
  const { east, west } = await startPair([], []);
  const south = await TestRegion.start('south');
  await south.add('web', 's1');
  await west.link(south);
  await west.set('web', { regions: 'west,south' });
  await south.link(east);
  await east.link(west);
  expect([await west.list(''), await east.list('*')]).toEqual([['@south:s1'], []]);
  await Promise.all([east.link(south), west.link(east), south.link(west)]);
  const listAll = () => Promise.all([east, west, south].map((region) => region.list('*')));
  expect(await listAll()).toEqual([['@south:s1'], ['@south:s1'], ['s1']]);
  await south.remove('web', 's1');
  await poll(listAll).toEqual([[], [], []]);
});

test('after a restore of west, the newer copies stay for a minute, also under a new leader', async () => {
  const { east, west } = await startPair([], []);
  const old = await west.client.register('web', { address: '127.0.0.1', port: 1 }, { id: 'old' });
  await west.saveBackup();
  await old.close();
  await west.add('web', 'w1');
  await west.add('web', 'w2');
  await poll(() => east.list('west')).toEqual(['@west:w1', '@west:w2']);
  await west.restore();
  await west.add('web', 'w2');
  const read = async () =>
    (await east.client.instances('web', IN_WEST)).instances.map(
      ({ id, suspect = false }) => `${id} ${suspect}`,
    );
  await poll(read).toEqual(['@west:w1 true', '@west:w2 false']);
  await east.stop();
  await east.boot();
  await west.add('web', 'w3');
  await poll(read).toEqual(['@west:w1 true', '@west:w2 false', '@west:w3 false']);
  for (const { time } of [west, east]) await time.advance(RESTORED_SESSION_MS + 5_000);
  await poll(read).toEqual(['@west:w2 false', '@west:w3 false']);
});

test('after a restore of both regions, the copies from the local backup do not stay', async () => {
  const { east, west } = await startPair([], ['stopped']);
  await east.saveBackup();
  await west.remove('web', 'stopped');
  await west.add('web', 'live');
  await west.saveBackup();
  await west.restore();
  await east.restore();
  await poll(() => east.list('west')).toEqual(['@west:live']);
});

test('a rebuilt west is accepted only when it is added again', async () => {
  const { east, west } = await startPair();
  await west.stop();
  await west.boot('rebuilt');
  await west.add('web', 'w2');
  await east.advanceUntilStale(west);
  await poll(() => east.getImport(west).error).toContain(
    'if west was rebuilt, add the region again',
  );
  expect(await east.list('west')).toEqual(['@west:w1']);
  await east.link(west);
  expect(await east.list('west')).toEqual(['@west:w2']);
});

test('addresses that belong to another region make the copies stale', async () => {
  const { east, west } = await startPair();
  await east.client.admin.addRegion('west', {
    endpoints: [east.listeners.grpc],
    services: ['web'],
  });
  await east.advanceUntilStale(west);
  await poll(() => east.getImport(west).error).toContain('is region east, not west');
  expect(await east.list('west')).toEqual(['@west:w1']);
});

test('after a restore of east, its copies are stale until the first snapshot', async () => {
  const { east, west, wan } = await startPair();
  await east.set('web', { regions: 'west,east' });
  await east.saveBackup();
  wan.cut();
  await east.restore();
  expect(east.getImport(west)).toMatchObject({ state: 'stale', copies: 1, selectedSince: 0 });
  const web = await east.client.discover('web').ready();
  expect(getTargets(web)).toEqual(['e1']);
  wan.heal();
  await poll(() => getTargets(web)).toEqual(['@west:w1']);
});

test('a link uses only its own token, keeps its copies when that is revoked, and reloads it', async () => {
  const { east, west } = await startPair();
  await west.add('db', 'w1');
  const token = await west.client.admin.access.createToken('root', { roles: ['admin'] });
  await using admin = connect(west.listeners.grpc, { token, learnMembers: false });
  const { access } = admin.admin;
  const issue = async (name: string) =>
    writeFile(
      join(east.directory, 'west.token'),
      await access.createToken(name, { roles: ['export'] }),
    );
  await access.setRole('export', ['read web', 'read db']);
  await issue('first');
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  vi.stubEnv('ROLLCALL_TOKEN', token);
  onTestFinished(() => void vi.unstubAllEnvs());
  await east.link(west, ['web', 'db']);

  await access.setRole('export', ['read web']);
  await east.advanceUntilStale(west, 'db');
  expect(east.getImport(west, 'db')).toMatchObject({
    copies: 1,
    error: expect.stringContaining('DENIED'),
  });
  vi.stubEnv('ROLLCALL_TOKEN', undefined);
  expect(await east.run('regions')).toMatch(/hint: .*west.token.* may read db/);
  vi.stubEnv('ROLLCALL_TOKEN', token);
  await poll(() => east.getImport(west)).toMatchObject({ state: 'current', unconfirmedSince: 0 });

  await access.remove('token', 'first');
  await east.advanceUntilStale(west);
  await poll(() => east.getImport(west)).toMatchObject({
    copies: 1,
    error: expect.stringContaining('UNAUTHENTICATED'),
  });
  vi.stubEnv('ROLLCALL_TOKEN', undefined);
  expect(await east.run('regions')).toMatch(/hint: .*west.token.* may read .*web/);
  vi.stubEnv('ROLLCALL_TOKEN', token);
  await issue('second');
  await poll(() => east.getImport(west)).toMatchObject({ state: 'current', error: '' });

  // The second token is still valid, so the connection does not fail.
  const wider = await access.createToken('third', { roles: ['caller'] });
  await writeFile(join(east.directory, 'west.token'), wider);
  await poll(() => east.getImport(west, 'db')).toMatchObject({ state: 'current', error: '' });
});

test('invalid instances are skipped with an error, and the others are imported', async () => {
  const { east, west } = await startPair();
  await west.client.create('/services/web/text', 'not an instance');
  await west.client.create('/services/web/address', JSON.stringify({ address: 'a b', port: 80 }));
  await west.client.create(
    '/services/web/large',
    JSON.stringify({ address: 'a', port: 80, tags: { a: 'x'.repeat(70_000) } }),
  );
  await west.add('web', 'x'.repeat(255));
  await west.add('web', 'w2');
  await poll(() => east.list('west')).toEqual(['@west:w1', '@west:w2']);
  expect(east.getImport(west)).toMatchObject({
    state: 'current',
    error: expect.stringMatching(/^skipped 4 invalid instances, such as address/),
  });
});

test('a service that outgrows the limit becomes stale, and affects no other', async () => {
  const { east, west } = await startPair();
  await east.client.admin.setQuota('/services', { maxNodes: 10 });
  await east.link(west, ['web', 'large']);
  const create = (i: number) =>
    west.client.create(
      `/services/large/${i}`,
      JSON.stringify({ address: '127.0.0.2', port: i + 1 }),
    );
  await west.client.create('/services/large');
  for (let start = 0; start < SERVICE_COPIES_MAX; start += 500)
    await Promise.all(Array.from({ length: 500 }, (_, i) => create(start + i)));
  await poll(() => east.getImport(west, 'large')).toMatchObject({
    state: 'current',
    copies: SERVICE_COPIES_MAX,
  });
  await create(SERVICE_COPIES_MAX);
  await east.advanceUntilStale(west, 'large');
  expect(east.getImport(west, 'large')).toMatchObject({
    copies: SERVICE_COPIES_MAX,
    error: expect.stringContaining('more than 5000 instances'),
  });
  await east.add('web', 'e2');
  await west.add('web', 'w2');
  await poll(() => east.list('*')).toEqual(['@west:w1', '@west:w2', 'e1', 'e2']);
});

test('no client can write a copy', async () => {
  const { east } = await startPair();
  const { client } = east;
  const path = '/services/web/@west:w1';
  const writes = [
    () => east.add('web', '@west:w1'),
    () => east.add('db', '@north:a'),
    () => client.create('/services/web/@west:w2', '{}'),
    () => client.create(`${path}/child`),
    () => client.set(path, '{}'),
    () => client.delete(path),
    () => client.delete('/services/web', { recursive: true }),
    () => client.admin.drain('web', '@west:w1', { force: true }),
    () => client.admin.block('web', '@west:w1'),
    () => client.admin.promote('web', '@west:w1'),
  ];
  for (const write of writes) await expect(write(), String(write)).rejects.toThrow(/read-only/);
  expect(await east.list('*')).toEqual(['@west:w1', 'e1']);
});

const WATCHER_WAIT_MS = DRAIN_WAIT_MS_MIN + IMPORT_DELAY_MS;

test('a server that drains in west waits for the polling clients of a failed-over east', async () => {
  const { east, west } = await startPair();
  const getDrainWaitMs = () => west.member.service.drainWaits.get('/', 'web').waitMs;
  east.member.service.drainWaits.merge(createLag());
  await east.time.advance(2_000);
  expect(getDrainWaitMs()).toBeLessThan(5_000);
  await east.remove('web', 'e1');
  await poll(getDrainWaitMs).toBeGreaterThan(5_000);
});

test('a server that drains in west waits for the watchers of east without a failover', async () => {
  const { west } = await startPair();
  await poll(() => west.member.service.drainWaits.get('/', 'web').waitMs).toBe(WATCHER_WAIT_MS);
});

test('links in both directions do not report a drain wait back', async () => {
  const { east, west } = await startPair();
  await west.link(east);
  const getDrainWaitMs = ({ member }: TestRegion) =>
    member.service.drainWaits.get('/', 'web').waitMs;
  await poll(() => getDrainWaitMs(east)).toBe(WATCHER_WAIT_MS);
  east.member.service.drainWaits.merge(createLag({ scope: 'named' }));
  await poll(() => getDrainWaitMs(west)).toBeGreaterThan(5_000);
  for (let i = 0; i < 3; i++)
    await Promise.all([east, west].map(({ time }) => time.advance(2_000)));
  // East waits for its own reader, and not for the delays of both links as well.
  expect(getDrainWaitMs(east)).toBe(5_000);
});

test("a test region accepts a write however far its clock has skipped ahead of its client's", async () => {
  const east = await TestRegion.start('east');
  for (let i = 0; i < 12; i++) {
    await east.time.advance(SESSION_TIMEOUT_MS_DEFAULT + 25 * (i - 4));
    await east.add('web', `e${i}`);
  }
  expect(await east.list('')).toHaveLength(12);
});
