/**
 * Tests the disk cache of last known instances: when a view serves it, when it prefers the
 * cluster's data, and what it persists.
 */
import { describe, expect, onTestFinished, test } from 'vitest';
import { UNSET_SETTINGS } from '../../../src/catalog/service-view.js';
import {
  type CachedInstanceList,
  CacheFileStore,
} from '../../../src/client/discovery/disk-cache.js';
import {
  events,
  formatCache,
  joinIds,
  nodes,
  setUp,
  snapshot,
  suspectNodes,
} from '../../support/client/known-setup.js';
import {
  CACHE_KEY,
  cachedInstanceList,
  createCacheDir,
  createDiskCache,
  instances,
} from '../../support/client/saved-setup.js';
import { settle, TestTime } from '../../support/client/test-time.js';
import { until } from '../../support/drill.js';

describe('a view without a member', () => {
  async function started(saved: CachedInstanceList | undefined, ageMs = 0) {
    const folder = createCacheDir();
    const time = new TestTime();
    const currentAt = time.wallMs() - ageMs;
    if (saved !== undefined)
      await new CacheFileStore(folder).write(CACHE_KEY, { ...saved, currentAt });
    const kept = createDiskCache(folder, { time, history: '' });
    const view = setUp({}, kept.diskCache, time);
    if (saved !== undefined) await until(() => view.known.state !== 'PENDING', 'the cached list is loaded');
    onTestFinished(() => kept.diskCache.close());
    return { ...view, ...kept };
  }

  test('shows the saved list as STALE with its age, its revision and its settings', async () => {
    const settings = { ...UNSET_SETTINGS, policy: 'random', version: 1, revision: 2 };
    const { known, time, observedStates } = await started(cachedInstanceList({ settings }), 5_000);
    await time.advance(1_000);
    expect([formatCache(known), known.revision, known.ageMs]).toEqual(['STALE abc', 9, 6_000]);
    expect(known.settings).toEqual(settings);
    expect(observedStates).toEqual(['STALE abc']);
  });

  test('has an age of 0, not less, when the clock was set back', async () => {
    const { known } = await started(cachedInstanceList(), -3_600_000);
    expect(known.ageMs).toBe(0);
  });

  test('goes from STALE to LIVE without a flap', async () => {
    const { known, watch, observedStates } = await started(cachedInstanceList());
    watch.markStale(1_600);
    watch.receive(snapshot(4, nodes('abc')));
    watch.confirm(4);
    expect(new Set(observedStates)).toEqual(new Set(['STALE abc', 'LIVE abc']));
    expect([known.state, known.revision, known.ageMs]).toEqual(['LIVE', 4, 0]);
  });

  test.each([
    ['keeps serving a recent cached list', 5_000, 'abc'],
    ['drops a cached list older than ten minutes', 700_000, 'bx'],
  ])('%s', async (_, ageMs, ids) => {
    const { known, watch, stream } = await started(cachedInstanceList(), ageMs);
    stream.history = 'c2.1';
    watch.receive(snapshot(2 ** 50, suspectNodes('bx')));
    watch.confirm(2 ** 50);
    expect(formatCache(known)).toBe(`LIVE ${ids}`);
  });

  test('shows the word of a member in its place once that knows as much', async () => {
    const { known, watch } = await started(cachedInstanceList({ revision: 9 }));
    watch.receive(snapshot(9, nodes('bcx')));
    expect([formatCache(known), known.revision]).toEqual(['LIVE bcx', 9]);
    watch.receive(events(10, 'leave', { ids: 'x', cause: 'close' }));
    expect(formatCache(known)).toBe('LIVE bc');
  });

  test('shows nothing of a member that has just started and is behind', async () => {
    const settings = { ...UNSET_SETTINGS, policy: 'random', version: 1, revision: 2 };
    const { known, watch, observedStates } = await started(cachedInstanceList({ settings }));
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

  test('shows the word of a member that follows a leader, of whatever revision', async () => {
    const { known, watch } = await started(cachedInstanceList({ revision: 900 }));
    watch.receive(snapshot(4, nodes('xyz')));
    expect([formatCache(known), known.revision]).toEqual(['STALE abc', 900]);
    watch.confirm(5);
    expect([formatCache(known), known.revision]).toEqual(['LIVE xyz', 5]);
    expect(known.settings).toEqual(UNSET_SETTINGS);
  });

  test('shows no saved list any more once a member has spoken', async () => {
    const folder = createCacheDir();
    await new CacheFileStore(folder).write(CACHE_KEY, cachedInstanceList());
    const { diskCache, time } = createDiskCache(folder);
    const { known, watch, observedStates } = setUp({}, diskCache, time);
    watch.receive(snapshot(9, nodes('x')));
    await diskCache.close();
    await settle();
    expect([formatCache(known), observedStates]).toEqual(['LIVE x', ['LIVE x']]);
  });

  test('shows it also when a member that is behind was faster than the disk', async () => {
    const folder = createCacheDir();
    await new CacheFileStore(folder).write(CACHE_KEY, cachedInstanceList());
    const { diskCache, time } = createDiskCache(folder);
    const { known, watch, observedStates } = setUp({}, diskCache, time);
    watch.receive(snapshot(4, nodes('a')));
    await until(() => known.revision === 9, 'the cached list is loaded');
    watch.receive(events(10, 'join', { ids: 'bc' }));
    expect(observedStates).toEqual(['LIVE a', 'STALE abc', 'LIVE abc']);
    await diskCache.close();
  });

  test('whose cluster has confirmed that there is nobody shows no list from a file', async () => {
    const folder = createCacheDir();
    await new CacheFileStore(folder).write(CACHE_KEY, cachedInstanceList());
    const { diskCache, time } = createDiskCache(folder);
    const { known, watch, reads } = setUp({}, diskCache, time);
    watch.receive(snapshot(4, []));
    reads[0]!.resolve({ instances: [], revision: 4 });
    await diskCache.close();
    await settle();
    expect(formatCache(known)).toBe('CONFIRMED_EMPTY ');
  });

  test('whose members know of most no more is over: they have kept those that they doubt', async () => {
    const { known, watch } = await started(
      cachedInstanceList({ instances: instances('abcdef') }),
      60_000,
    );
    watch.receive(snapshot(20, nodes('a')));
    expect(formatCache(known)).toBe('LIVE a');
  });

  test('whose members know of nobody keeps a small list until that is confirmed', async () => {
    const { known, watch, reads } = await started(
      cachedInstanceList({ instances: instances('a') }),
    );
    watch.receive(snapshot(20, []));
    expect(formatCache(known)).toBe('STALE a');
    reads[0]!.resolve({ instances: [], revision: 20 });
    await settle();
    expect(formatCache(known)).toBe('CONFIRMED_EMPTY ');
  });

  test('whose member is of another cluster lets go of all that it had from the file', async () => {
    const { known, watch } = await started(
      cachedInstanceList({ clusterEpoch: 'c2.1', instances: instances('abcdef') }),
    );
    watch.receive(snapshot(20, nodes('z')));
    await settle();
    expect(formatCache(known)).toBe('LIVE z');
  });

  test('is PENDING without a list', async () => {
    const { known } = await started(undefined);
    await settle();
    expect([known.state, known.settings]).toEqual(['PENDING', undefined]);
  });
});

describe('what a view keeps', () => {
  type View = ReturnType<typeof setUp> & Pick<ReturnType<typeof createDiskCache>, 'read'>;

  async function kept(feed: (view: View) => Promise<void> | void) {
    const { diskCache, time, read } = createDiskCache(createCacheDir());
    const view = setUp({}, diskCache, time);
    await feed({ ...view, read });
    await view.known.close();
    await diskCache.close();
    const found = await read();
    return found && joinIds(found.instances);
  }

  test('is the list that it shows', async () => {
    expect(await kept(({ watch }) => watch.receive(snapshot(4, nodes('abc'))))).toBe('abc');
  });

  test('is an empty list only when it was confirmed', async () => {
    expect(await kept(({ watch }) => watch.receive(snapshot(4, [])))).toBeUndefined();
    const confirmed = await kept(async ({ watch, reads }) => {
      watch.receive(snapshot(4, []));
      reads[0]!.resolve({ instances: [], revision: 4 });
      await settle();
    });
    expect(confirmed).toBe('');
  });

  test('can be read also when it was STALE for no whole number of milliseconds', async () => {
    const found = await kept(({ watch }) => {
      watch.receive(snapshot(4, nodes('abc')));
      watch.markStale(1_600.25);
    });
    expect(found).toBe('abc');
  });

  test('is nothing that a member was never asked about', async () => {
    expect(await kept(() => undefined)).toBeUndefined();
  });
});
