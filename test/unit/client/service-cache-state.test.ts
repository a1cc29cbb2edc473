/**
 * Tests the state machine of the service cache: which source backs its list after each kind of
 * update, and the resulting view state.
 */
import { expect, test } from 'vitest';
import type { CachedInstanceList } from '../../../src/client/discovery/disk-cache.js';
import {
  type CacheEvent,
  type CacheSource,
  type CacheState,
  INITIAL_CACHE_STATE,
  type PreRestoreList,
  reduceCacheState,
  toDiscoveryState,
} from '../../../src/client/discovery/service-cache.js';

const cachedList = {} as CachedInstanceList;
const listBeforeRestore = {} as PreRestoreList;
const SOURCES: Readonly<Record<CacheSource['type'], CacheSource>> = {
  none: { type: 'none' },
  saved: { type: 'saved', cachedList },
  view: { type: 'view' },
  unconfirmed: { type: 'unconfirmed', emptiedAt: 7 },
  confirmed: { type: 'confirmed' },
  restored: { type: 'restored', preRestoreList: listBeforeRestore },
};
const UPDATES = {
  'a disk cache entry': { type: 'saved', cachedList, isBehind: false },
  'a disk cache entry ahead of the member': { type: 'saved', cachedList, isBehind: true },
  'a list from a member': { type: 'watched', emptiedAt: undefined },
  'an empty list from a member': { type: 'watched', emptiedAt: 7 },
  'a join': { type: 'non-empty' },
  'an empty read': { type: 'read', isEmpty: true },
  'a non-empty read': { type: 'read', isEmpty: false },
  'a restored list': { type: 'restored', preRestoreList: listBeforeRestore },
  'a leader confirmation': { type: 'live' },
  'a loss of the leader': { type: 'stale' },
} satisfies Record<string, CacheEvent>;

const stateWithSource = (
  type: CacheSource['type'],
  fields: Partial<CacheState> = {},
): CacheState => ({
  ...INITIAL_CACHE_STATE,
  source: SOURCES[type],
  ...fields,
});

/**
 * Each row names an update to the service cache, and lists the data source that results from each
 * possible starting source, in the order of `SOURCES`.
 */
test.each<[keyof typeof UPDATES, string]>([
  ['a disk cache entry', 'saved saved view unconfirmed confirmed restored'],
  ['a disk cache entry ahead of the member', 'saved saved saved saved confirmed saved'],
  ['a list from a member', 'view view view view view view'],
  [
    'an empty list from a member',
    'unconfirmed unconfirmed unconfirmed unconfirmed unconfirmed unconfirmed',
  ],
  ['a join', 'view view view view view restored'],
  ['an empty read', 'confirmed saved confirmed confirmed confirmed confirmed'],
  ['a non-empty read', 'view saved view view view view'],
  ['a restored list', 'restored restored restored restored restored restored'],
  ['a leader confirmation', 'none saved view unconfirmed confirmed restored'],
  ['a loss of the leader', 'none saved view unconfirmed confirmed restored'],
])('the service cache switches to the expected data source after %s', (update, expectedSources) => {
  const nextStates = Object.values(SOURCES).map((source) =>
    reduceCacheState({ ...INITIAL_CACHE_STATE, source }, UPDATES[update]),
  );
  expect(nextStates.map(({ source }) => source.type).join(' ')).toBe(expectedSources);
});

test('the service cache ignores an instance list loaded from disk once a leader has confirmed its current list', () => {
  const confirmedByLeader = reduceCacheState(
    stateWithSource('view'),
    UPDATES['a leader confirmation'],
  );
  expect(
    reduceCacheState(confirmedByLeader, UPDATES['a disk cache entry ahead of the member']),
  ).toBe(confirmedByLeader);
});

test('a closed service cache ignores all updates', () => {
  const closed = reduceCacheState(stateWithSource('unconfirmed'), { type: 'closed' });
  for (const update of Object.values(UPDATES))
    expect(reduceCacheState(closed, update)).toBe(closed);
  expect(toDiscoveryState(closed)).toBe('CLOSED');
});

test('the service cache is LIVE only when its list comes from a member that has a leader and is not an unconfirmed empty list', () => {
  const statesForAllSources = (fields?: Partial<CacheState>): string =>
    (Object.keys(SOURCES) as CacheSource['type'][])
      .map((type) => toDiscoveryState(stateWithSource(type, fields)))
      .join(' ');
  expect(statesForAllSources()).toBe('PENDING STALE LIVE STALE CONFIRMED_EMPTY LIVE');
  expect(statesForAllSources({ isStale: true })).toBe('PENDING STALE STALE STALE STALE STALE');
});
