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

const roll = {} as CachedInstanceList;
const before = {} as PreRestoreList;
const GROUNDS: Readonly<Record<CacheSource['type'], CacheSource>> = {
  nothing: { type: 'nothing' },
  saved: { type: 'saved', cachedList: roll },
  view: { type: 'view' },
  doubted: { type: 'doubted', emptiedAt: 7 },
  confirmed: { type: 'confirmed' },
  restored: { type: 'restored', preRestoreList: before },
};
const NEWS = {
  'a disk cache entry': { type: 'saved', cachedList: roll, isBehind: false },
  'a disk cache entry ahead of the member': { type: 'saved', cachedList: roll, isBehind: true },
  'a list from a member': { type: 'told', emptiedAt: undefined },
  'an empty list from a member': { type: 'told', emptiedAt: 7 },
  'a join': { type: 'somebody' },
  'an empty read': { type: 'read', isEmpty: true },
  'a non-empty read': { type: 'read', isEmpty: false },
  'a restored list': { type: 'restored', preRestoreList: before },
  'a leader confirmation': { type: 'live' },
  'a loss of the leader': { type: 'stale' },
} satisfies Record<string, CacheEvent>;

const on = (type: CacheSource['type'], fields: Partial<CacheState> = {}): CacheState => ({
  ...INITIAL_CACHE_STATE,
  source: GROUNDS[type],
  ...fields,
});

/** Each row lists the resulting source for each starting source, in the order of `SOURCES`. */
test.each<[keyof typeof NEWS, string]>([
  ['a disk cache entry', 'saved saved view doubted confirmed restored'],
  ['a disk cache entry ahead of the member', 'saved saved saved saved confirmed saved'],
  ['a list from a member', 'view view view view view view'],
  ['an empty list from a member', 'doubted doubted doubted doubted doubted doubted'],
  ['a join', 'view view view view view restored'],
  ['an empty read', 'confirmed saved confirmed confirmed confirmed confirmed'],
  ['a non-empty read', 'view saved view view view view'],
  ['a restored list', 'restored restored restored restored restored restored'],
  ['a leader confirmation', 'nothing saved view doubted confirmed restored'],
  ['a loss of the leader', 'nothing saved view doubted view restored'],
])('the service cache switches to the expected data source after %s', (news, after) => {
  const all = Object.values(GROUNDS).map((source) =>
    reduceCacheState({ ...INITIAL_CACHE_STATE, source }, NEWS[news]),
  );
  expect(all.map(({ source }) => source.type).join(' ')).toBe(after);
});

test('the service cache ignores a disk cache entry once a leader has confirmed the view', () => {
  const led = reduceCacheState(on('view'), NEWS['a leader confirmation']);
  expect(reduceCacheState(led, NEWS['a disk cache entry ahead of the member'])).toBe(led);
});

test('a closed service cache ignores all updates', () => {
  const closed = reduceCacheState(on('doubted'), { type: 'closed' });
  for (const news of Object.values(NEWS)) expect(reduceCacheState(closed, news)).toBe(closed);
  expect(toDiscoveryState(closed)).toBe('CLOSED');
});

test('a view is LIVE only when its member has a leader and no loss of instances is unconfirmed', () => {
  const states = (fields?: Partial<CacheState>): string =>
    (Object.keys(GROUNDS) as CacheSource['type'][])
      .map((type) => toDiscoveryState(on(type, fields)))
      .join(' ');
  expect(states()).toBe('PENDING STALE LIVE STALE CONFIRMED_EMPTY LIVE');
  expect(states({ isStale: true })).toBe('PENDING STALE STALE STALE STALE STALE');
});
