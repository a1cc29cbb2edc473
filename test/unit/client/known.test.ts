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
  'a file': { type: 'saved', cachedList: roll, isBehind: false },
  'a file that members are behind': { type: 'saved', cachedList: roll, isBehind: true },
  'a list of members': { type: 'told', emptiedAt: undefined },
  'an empty list of members': { type: 'told', emptiedAt: 7 },
  'a join': { type: 'somebody' },
  'a read of nobody': { type: 'read', isEmpty: true },
  'a read of somebody': { type: 'read', isEmpty: false },
  'a restored list': { type: 'restored', preRestoreList: before },
  'a leader': { type: 'live' },
  'no leader': { type: 'stale' },
} satisfies Record<string, CacheEvent>;

const on = (type: CacheSource['type'], fields: Partial<CacheState> = {}): CacheState => ({
  ...INITIAL_CACHE_STATE,
  source: GROUNDS[type],
  ...fields,
});

/** Each row lists the resulting source for each starting source, in the order of `SOURCES`. */
test.each<[keyof typeof NEWS, string]>([
  ['a file', 'saved saved view doubted confirmed restored'],
  ['a file that members are behind', 'saved saved saved saved confirmed saved'],
  ['a list of members', 'view view view view view view'],
  ['an empty list of members', 'doubted doubted doubted doubted doubted doubted'],
  ['a join', 'view view view view view restored'],
  ['a read of nobody', 'confirmed saved confirmed confirmed confirmed confirmed'],
  ['a read of somebody', 'view saved view view view view'],
  ['a restored list', 'restored restored restored restored restored restored'],
  ['a leader', 'nothing saved view doubted confirmed restored'],
  ['no leader', 'nothing saved view doubted view restored'],
])('after %s', (news, after) => {
  const all = Object.values(GROUNDS).map((source) =>
    reduceCacheState({ ...INITIAL_CACHE_STATE, source }, NEWS[news]),
  );
  expect(all.map(({ source }) => source.type).join(' ')).toBe(after);
});

test('a file comes too late once a member has followed a leader', () => {
  const led = reduceCacheState(on('view'), NEWS['a leader']);
  expect(reduceCacheState(led, NEWS['a file that members are behind'])).toBe(led);
});

test('nothing is news after the end', () => {
  const closed = reduceCacheState(on('doubted'), { type: 'closed' });
  for (const news of Object.values(NEWS)) expect(reduceCacheState(closed, news)).toBe(closed);
  expect(toDiscoveryState(closed)).toBe('CLOSED');
});

test('the list is current where members follow a leader, and nobody who was shown is missing unconfirmed', () => {
  const states = (fields?: Partial<CacheState>): string =>
    (Object.keys(GROUNDS) as CacheSource['type'][])
      .map((type) => toDiscoveryState(on(type, fields)))
      .join(' ');
  expect(states()).toBe('PENDING STALE LIVE STALE CONFIRMED_EMPTY LIVE');
  expect(states({ isStale: true })).toBe('PENDING STALE STALE STALE STALE STALE');
});
