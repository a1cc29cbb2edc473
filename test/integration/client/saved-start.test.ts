/**
 * Black-box tests of the client's disk cache: what a client writes to disk, and how the next client
 * starts from it.
 */
import { readdirSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { CacheFileStore } from '../../../src/client/discovery/disk-cache.js';
import { type ClientOptions, connect } from '../../../src/client/index.js';
import { startTestCluster, type TestCluster } from '../../../src/testing/index.js';
import { CACHE_KEY, createCacheDir } from '../../support/client/saved-setup.js';
import { until } from '../../support/drill.js';
import { errorWith } from '../../support/errors.js';

/** An address where nothing listens. */
const NOWHERE = '127.0.0.1:1';

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startTestCluster();
});

afterAll(() => cluster.close());

function client(endpoints: string | readonly string[], options: ClientOptions) {
  const made = connect(endpoints, options);
  onTestFinished(() => made.close());
  return made;
}

/** Runs and closes a client, leaving two instances and the service settings in the disk cache. */
async function leave(cacheDir: string): Promise<void> {
  const caller = client(cluster.endpoints, { cacheDir });
  const targets = [1, 2].map((port) => caller.register('s', { port }, { id: `i${port}` }));
  for (const registration of await Promise.all(targets)) onTestFinished(() => registration.close());
  await caller.admin.setService('s', { policy: 'round-robin' });
  const discovery = await caller.discover('s').ready({ min: 2 });
  await until(() => discovery.settings?.policy === 'round-robin', 'settings are known');
  await caller.close();
}

describe('with no reachable member', () => {
  test('without a reachable member, a client serves picks and calls from the disk cache and reports its age', async () => {
    const cacheDir = createCacheDir();
    await leave(cacheDir);
    const caller = client(NOWHERE, { cacheDir });
    const discovery = await caller.discover('s').ready({ min: 2 });
    expect(discovery.state).toBe('STALE');
    expect(discovery.ageMs).toBeGreaterThanOrEqual(0);
    const picked = [discovery.pick().id, discovery.pick().id];
    expect(picked.sort()).toEqual(['i1', 'i2']);
    expect(await discovery.run(async ({ port }) => port)).toBeGreaterThan(0);
    const shown = { service: 's', state: 'STALE', balancer: 'round-robin' };
    expect(discovery.describe()).toMatchObject(shown);
  });

  test('ready() times out when the disk cache has fewer UP instances than the requested minimum', async () => {
    const cacheDir = createCacheDir();
    await leave(cacheDir);
    const discovery = client(NOWHERE, { cacheDir }).discover('s');
    const ready = discovery.ready({ min: 3, timeoutMs: 200 });
    await expect(ready).rejects.toMatchObject({ code: 'TIMEOUT' });
  });

  test.each<[string, ClientOptions]>([
    ['its option', { namespace: 'staging' }],
    ['its token', { token: `rct_staging/ci.${'s'.repeat(43)}` }],
  ])('a client whose namespace differs through %s does not use another namespace’s disk cache', async (_, options) => {
    const cacheDir = createCacheDir();
    await leave(cacheDir);
    const discovery = client(NOWHERE, { cacheDir, ...options }).discover('s');
    await expect(discovery.ready({ timeoutMs: 200 })).rejects.toMatchObject({ code: 'TIMEOUT' });
    expect(discovery.instances).toEqual([]);
  });

  test('a client that never reached a member closes normally and leaves the cache file unchanged', async () => {
    const cacheDir = createCacheDir();
    await leave(cacheDir);
    const before = await new CacheFileStore(cacheDir).read(CACHE_KEY);
    const caller = client(NOWHERE, { cacheDir });
    await caller.discover('s').ready();
    await caller.close();
    expect(await new CacheFileStore(cacheDir).read(CACHE_KEY)).toEqual(before);
  });
});

test('the disk cache records the cluster epoch, the revision and a timestamp', async () => {
  const cacheDir = createCacheDir();
  await leave(cacheDir);
  const { cachedList } = (await new CacheFileStore(cacheDir).read(CACHE_KEY))!;
  const { clusterId } = await client(cluster.endpoints, {}).status();
  expect(cachedList!.clusterEpoch).toBe(`${clusterId}.1`);
  expect(cachedList!.instances.map(({ id }) => id).sort()).toEqual(['i1', 'i2']);
  expect(cachedList!.revision).toBeGreaterThan(0);
  expect(Math.abs(Date.now() - cachedList!.currentAt)).toBeLessThan(60_000);
  expect(readdirSync(cacheDir).length).toBe(1);
});

test('connect throws INVALID_ARGUMENT naming the option when the cache directory is not a valid path', () => {
  for (const cacheDir of ['', 5 as never, null as never]) {
    expect(() => connect(NOWHERE, { cacheDir })).toThrow(errorWith('INVALID_ARGUMENT', 'cacheDir'));
  }
});
