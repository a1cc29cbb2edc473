/** On what the list of a view rests after each piece of news, and how far that can be trusted. */
import { expect, test } from 'vitest';
import type { SavedRoll } from '../../../src/client/discovery/disk-cache.js';
import {
  type Ground,
  type Known,
  type ListBeforeRestore,
  type News,
  NOTHING_KNOWN,
  next,
  stateOf,
} from '../../../src/client/discovery/service-cache.js';

const roll = {} as SavedRoll;
const before = {} as ListBeforeRestore;
const GROUNDS: Readonly<Record<Ground['type'], Ground>> = {
  nothing: { type: 'nothing' },
  saved: { type: 'saved', roll },
  view: { type: 'view' },
  doubted: { type: 'doubted', at: 7 },
  confirmed: { type: 'confirmed' },
  restored: { type: 'restored', before },
};
const NEWS = {
  'a file': { type: 'saved', roll, isBehind: false },
  'a file that members are behind': { type: 'saved', roll, isBehind: true },
  'a list of members': { type: 'told', nobodyAt: undefined },
  'an empty list of members': { type: 'told', nobodyAt: 7 },
  'a join': { type: 'somebody' },
  'a read of nobody': { type: 'read', isNobody: true },
  'a read of somebody': { type: 'read', isNobody: false },
  'a restored list': { type: 'restored', before },
  'a leader': { type: 'live' },
  'no leader': { type: 'stale' },
} satisfies Record<string, News>;

const on = (type: Ground['type'], fields: Partial<Known> = {}): Known => ({
  ...NOTHING_KNOWN,
  ground: GROUNDS[type],
  ...fields,
});

/** In the order of GROUNDS: what the list rests on afterwards. */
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
  const all = Object.values(GROUNDS).map((ground) =>
    next({ ...NOTHING_KNOWN, ground }, NEWS[news]),
  );
  expect(all.map(({ ground }) => ground.type).join(' ')).toBe(after);
});

test('a file comes too late once a member has followed a leader', () => {
  const led = next(on('view'), NEWS['a leader']);
  expect(next(led, NEWS['a file that members are behind'])).toBe(led);
});

test('nothing is news after the end', () => {
  const closed = next(on('doubted'), { type: 'closed' });
  for (const news of Object.values(NEWS)) expect(next(closed, news)).toBe(closed);
  expect(stateOf(closed)).toBe('CLOSED');
});

test('the list is current where members follow a leader, and nobody who was shown is missing unconfirmed', () => {
  const states = (fields?: Partial<Known>): string =>
    (Object.keys(GROUNDS) as Ground['type'][]).map((type) => stateOf(on(type, fields))).join(' ');
  expect(states()).toBe('PENDING STALE LIVE STALE CONFIRMED_EMPTY LIVE');
  expect(states({ isStale: true })).toBe('PENDING STALE STALE STALE STALE STALE');
});
