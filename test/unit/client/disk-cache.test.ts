/**
 * Tests the disk cache of last known instances: when a view serves it, when it prefers the
 * cluster's data, and what it persists.
 */

import { describe, expect, onTestFinished, test } from 'vitest';
import {
  type CachedInstanceList,
  CacheFileStore,
} from '../../../src/client/discovery/disk-cache.js';
import { UNSET_SETTINGS } from '../../../src/common/catalog/service-view.js';
import { STALE_LIST_DELAY_MS } from '../../../src/common/model/client-limits.js';
import {
  CACHE_KEY,
  cachedInstanceList,
  createCacheDir,
  createDiskCache,
  instances,
} from '../../support/client/disk-cache-setup.js';
import {
  events,
  formatCache,
  joinIds,
  nodes,
  setUp,
  snapshot,
  suspectNodes,
} from '../../support/client/service-cache-setup.js';
import { settle, TestTime } from '../../support/client/test-time.js';
import { until } from '../../support/fault-injection/drill.js';

test('checks and maintenance mode survive the disk cache, together with the state', async () => {
  const check = { id: 'db', kind: 'tcp', status: 'critical', output: 'a\tb\n', since: 5 } as const;
  const [a, b] = instances('ab');
  const list = cachedInstanceList({
    instances: [
      {
        ...a!,
        state: 'DOWN',
        reasons: ['maintenance', 'no_result'],
        checks: [{ ...check, pending: true }],
        maintenance: [{ scope: 'host', reason: 'x' }],
      },
      { ...b!, suspect: true, checks: [{ ...check, timedOut: true }] },
    ],
  });
  const store = new CacheFileStore(createCacheDir());
  await store.write(CACHE_KEY, list);
  expect((await store.read(CACHE_KEY))?.cachedList?.instances).toEqual(list.instances);
});

describe('a new view with a list in the disk cache', () => {
  async function start() {
    const dir = createCacheDir();
    const { diskCache, time } = createDiskCache(dir, { history: '' });
    const currentAt = time.wallMs() - 5_000;
    await new CacheFileStore(dir).write(CACHE_KEY, cachedInstanceList({ currentAt }));
    const view = setUp({}, diskCache, time);
    onTestFinished(() => diskCache.close());
    await until(() => view.known.ageMs === 5_000, 'the cached list is loaded');
    return view;
  }

  test('waits for the cluster, also during an election', async () => {
    const { known, watch, time, observedStates } = await start();
    watch.markStale(100);
    await time.advance(STALE_LIST_DELAY_MS - 1);
    expect([formatCache(known), known.revision, known.settings]).toEqual([
      'PENDING ',
      0,
      undefined,
    ]);
    await time.advance(1);
    expect(observedStates).toEqual(['STALE abc']);
  });

  test('does not wait in an outage that has already lasted as long', async () => {
    const { watch, observedStates } = await start();
    watch.markStale(STALE_LIST_DELAY_MS);
    expect(observedStates).toEqual(['STALE abc']);
  });

  test('waits if only its member has been without a leader for long', async () => {
    const { watch, stream, observedStates } = await start();
    stream.unconfirmedMs = 10;
    watch.markStale(60_000);
    expect(observedStates).toEqual([]);
  });

  test('never publishes it if the service has become empty', async () => {
    const { watch, reads, time, observedStates } = await start();
    watch.receive(snapshot(12, []));
    watch.confirm(12);
    await time.advance(1);
    reads[0]!.resolve({ instances: [], revision: 12, clusterEpoch: 'c1.1' });
    await time.advance(STALE_LIST_DELAY_MS);
    expect(observedStates).toEqual(['CONFIRMED_EMPTY ']);
  });

  test('prefers it to the list of a cluster that was restored from a backup', async () => {
    const { watch, stream, observedStates } = await start();
    stream.clusterEpoch = 'c2.1';
    watch.receive(snapshot(2 ** 50, suspectNodes('bx')));
    expect(observedStates).toEqual(['LIVE abc']);
  });
});

describe('a view that starts from the disk cache', () => {
  async function startWithDiskCache(cachedList: CachedInstanceList | undefined, ageMs = 0) {
    const dir = createCacheDir();
    const time = new TestTime();
    const currentAt = time.wallMs() + STALE_LIST_DELAY_MS - ageMs;
    if (cachedList !== undefined)
      await new CacheFileStore(dir).write(CACHE_KEY, { ...cachedList, currentAt });
    const cacheFixture = createDiskCache(dir, { time, history: '' });
    const view = setUp({}, cacheFixture.diskCache, time);
    await time.advance(STALE_LIST_DELAY_MS);
    if (cachedList !== undefined)
      await until(() => view.known.state !== 'PENDING', 'the cached list is loaded');
    onTestFinished(() => cacheFixture.diskCache.close());
    return { ...view, ...cacheFixture };
  }

  test('serves the cached list as STALE, with its age, revision and settings', async () => {
    const settings = { ...UNSET_SETTINGS, policy: 'random', version: 1, revision: 2 };
    const { known, time, observedStates } = await startWithDiskCache(
      cachedInstanceList({ settings }),
      5_000,
    );
    await time.advance(1_000);
    expect([formatCache(known), known.revision, known.ageMs]).toEqual(['STALE abc', 9, 6_000]);
    expect(known.settings).toEqual(settings);
    expect(observedStates).toEqual(['STALE abc']);
  });

  test('a cached list has age 0, not a negative age, when the clock was set back', async () => {
    const { known } = await startWithDiskCache(cachedInstanceList(), -3_600_000);
    expect(known.ageMs).toBe(0);
  });

  test('a view loaded from the disk cache goes from STALE to LIVE without flapping', async () => {
    const { known, watch, observedStates } = await startWithDiskCache(cachedInstanceList());
    watch.markStale(1_600);
    watch.receive(snapshot(4, nodes('abc')));
    watch.confirm(4);
    expect(new Set(observedStates)).toEqual(new Set(['STALE abc', 'LIVE abc']));
    expect([known.state, known.revision, known.ageMs]).toEqual(['LIVE', 4, 0]);
  });

  test.each([
    ['keeps serving a recent cached list', 5_000, 'abc'],
    ['drops a cached list older than ten minutes', 700_000, 'bx'],
  ])(
    'after the cluster is restored from a backup, a client that started from its disk cache %s',
    async (_, ageMs, ids) => {
      const { known, watch, stream } = await startWithDiskCache(cachedInstanceList(), ageMs);
      stream.clusterEpoch = 'c2.1';
      watch.receive(snapshot(2 ** 50, suspectNodes('bx')));
      watch.confirm(2 ** 50);
      expect(formatCache(known)).toBe(`LIVE ${ids}`);
    },
  );

  test('replaces the cached list once a member has reached the cached revision', async () => {
    const { known, watch } = await startWithDiskCache(cachedInstanceList({ revision: 9 }));
    watch.receive(snapshot(9, nodes('bcx')));
    expect([formatCache(known), known.revision]).toEqual(['LIVE bcx', 9]);
    watch.receive(events(10, 'leave', { ids: 'x', cause: 'close' }));
    expect(formatCache(known)).toBe('LIVE bc');
  });

  test('keeps serving the cached list while a newly started member is behind it', async () => {
    const settings = { ...UNSET_SETTINGS, policy: 'random', version: 1, revision: 2 };
    const { known, watch, observedStates } = await startWithDiskCache(
      cachedInstanceList({ settings }),
    );
    watch.receive(snapshot(4, nodes('a')));
    watch.receive(events(5, 'join', { ids: 'b' }));
    watch.markStale(1_600);
    expect([formatCache(known), known.revision]).toEqual(['STALE abc', 9]);
    expect(known.settings).toEqual(settings);
    watch.receive(events(9, 'join', { ids: 'cd' }));
    expect([formatCache(known), known.revision]).toEqual(['STALE abcd', 9]);
    watch.confirm(10);
    expect(observedStates).toEqual(['STALE abc', 'STALE abcd', 'LIVE abcd']);
  });

  test('replaces the cached list with a leader-confirmed list, even one with a lower revision', async () => {
    const { known, watch } = await startWithDiskCache(cachedInstanceList({ revision: 900 }));
    watch.receive(snapshot(4, nodes('xyz')));
    expect([formatCache(known), known.revision]).toEqual(['STALE abc', 900]);
    watch.confirm(5);
    expect([formatCache(known), known.revision]).toEqual(['LIVE xyz', 5]);
    expect(known.settings).toEqual(UNSET_SETTINGS);
  });

  test('ignores the cached list when an up-to-date member responds before it is loaded', async () => {
    const dir = createCacheDir();
    await new CacheFileStore(dir).write(CACHE_KEY, cachedInstanceList());
    const { diskCache, time } = createDiskCache(dir);
    const { known, watch, observedStates } = setUp({}, diskCache, time);
    watch.receive(snapshot(9, nodes('x')));
    await diskCache.close();
    await settle();
    expect([formatCache(known), observedStates]).toEqual(['LIVE x', ['LIVE x']]);
  });

  test('serves the cached list when a lagging member responds before it is loaded', async () => {
    const dir = createCacheDir();
    await new CacheFileStore(dir).write(CACHE_KEY, cachedInstanceList());
    const { diskCache, time } = createDiskCache(dir);
    const { known, watch, observedStates } = setUp({}, diskCache, time);
    watch.receive(snapshot(4, nodes('a')));
    await until(() => known.revision === 9, 'the cached list is loaded');
    watch.receive(events(10, 'join', { ids: 'bc' }));
    expect(observedStates).toEqual(['LIVE a', 'STALE abc', 'LIVE abc']);
    await diskCache.close();
  });

  test('ignores the cached list when the cluster has confirmed that the service is empty', async () => {
    const dir = createCacheDir();
    await new CacheFileStore(dir).write(CACHE_KEY, cachedInstanceList());
    const { diskCache, time } = createDiskCache(dir);
    const { known, watch, reads } = setUp({}, diskCache, time);
    watch.receive(snapshot(4, []));
    reads[0]!.resolve({ instances: [], revision: 4 });
    await diskCache.close();
    await settle();
    expect(formatCache(known)).toBe('CONFIRMED_EMPTY ');
  });

  test("a client replaces its disk-cached instance list with the cluster's, even if the cluster's is much smaller", async () => {
    const { known, watch } = await startWithDiskCache(
      cachedInstanceList({ instances: instances('abcdef') }),
      60_000,
    );
    watch.receive(snapshot(20, nodes('a')));
    expect(formatCache(known)).toBe('LIVE a');
  });

  test('keeps a cached list when the cluster reports no instances, until a read confirms it', async () => {
    const { known, watch, reads } = await startWithDiskCache(
      cachedInstanceList({ instances: instances('a') }),
    );
    watch.receive(snapshot(20, []));
    expect(formatCache(known)).toBe('STALE a');
    reads[0]!.resolve({ instances: [], revision: 20 });
    await settle();
    expect(formatCache(known)).toBe('CONFIRMED_EMPTY ');
  });

  test('discards the cached list when the member belongs to a different cluster', async () => {
    const { known, watch } = await startWithDiskCache(
      cachedInstanceList({ clusterEpoch: 'c2.1', instances: instances('abcdef') }),
    );
    watch.receive(snapshot(20, nodes('z')));
    await settle();
    expect(formatCache(known)).toBe('LIVE z');
  });

  test('a view without a cached list is PENDING', async () => {
    const { known } = await startWithDiskCache(undefined);
    await settle();
    expect([known.state, known.settings]).toEqual(['PENDING', undefined]);
  });
});

describe('what a view writes to the disk cache', () => {
  type ViewFixture = ReturnType<typeof setUp> & Pick<ReturnType<typeof createDiskCache>, 'read'>;

  async function getPersistedIds(feed: (view: ViewFixture) => Promise<void> | void) {
    const { diskCache, time, read } = createDiskCache(createCacheDir());
    const view = setUp({}, diskCache, time);
    await feed({ ...view, read });
    await view.known.close();
    await diskCache.close();
    const storedList = await read();
    return storedList && joinIds(storedList.instances);
  }

  test('a view persists its current instance list', async () => {
    expect(await getPersistedIds(({ watch }) => watch.receive(snapshot(4, nodes('abc'))))).toBe(
      'abc',
    );
  });

  test('a view persists an empty list only after it is confirmed', async () => {
    expect(await getPersistedIds(({ watch }) => watch.receive(snapshot(4, [])))).toBeUndefined();
    const confirmedIds = await getPersistedIds(async ({ watch, reads }) => {
      watch.receive(snapshot(4, []));
      reads[0]!.resolve({ instances: [], revision: 4 });
      await settle();
    });
    expect(confirmedIds).toBe('');
  });

  test("the disk cache file stays readable when the instance list's age is a fractional number of milliseconds", async () => {
    const storedList = await getPersistedIds(({ watch }) => {
      watch.receive(snapshot(4, nodes('abc')));
      watch.markStale(1_600.25);
    });
    expect(storedList).toBe('abc');
  });

  test('a client writes no instance list to its disk cache before a member has responded', async () => {
    expect(await getPersistedIds(() => undefined)).toBeUndefined();
  });
});
