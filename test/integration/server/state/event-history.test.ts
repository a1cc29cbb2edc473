/**
 * Tests the event history: it is complete above the compact revision, bounded in size, and never
 * omits events silently (guarantees, section 7).
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { TreeEvent } from '../../../../src/common/model/event.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { EventHistory } from '../../../../src/server/state/event-history.js';
import { Tree } from '../../../../src/server/state/state-machine.js';
import { eventWith } from '../../../support/builders/event-with.js';
import { bytes, create, Driver, remove, rev, set } from '../../../support/state/driver.js';
import { customCheck, managed } from '../../../support/state/managed.js';
import { anyWideScript } from '../../../unit/server/state/script-generators.js';

const matchAll = () => true;
const matchPrefix = (prefix: string) => (event: TreeEvent) => event.path.startsWith(prefix);

function pathsSince(tree: Tree, revision: number, matches = matchAll as (e: TreeEvent) => boolean) {
  const page = tree.since(asRevision(revision), matches);
  if (page === 'compacted') return page;
  return page.batches.map((batch) => [batch.revision, ...batch.events.map((e) => e.path)]);
}

describe('event history', () => {
  it('the event history returns every event after a revision, grouped by revision', () => {
    const driver = new Driver();
    driver.execute(create('/a'));
    driver.execute(set('/no'));
    driver.execute(create('/b'));
    driver.execute({ kind: 'transact', guards: [], operations: [remove('/a'), create('/a')] });
    expect(pathsSince(driver.tree, 0)).toEqual([
      [1, '/a'],
      [3, '/b'],
      [4, '/a', '/a'],
    ]);
    expect(pathsSince(driver.tree, 1)).toEqual([
      [3, '/b'],
      [4, '/a', '/a'],
    ]);
    expect(pathsSince(driver.tree, 4)).toEqual([]);
  });

  it('the event history filters batches, and shares the batch object when all of its events match', () => {
    const driver = new Driver();
    driver.execute({ kind: 'transact', guards: [], operations: [create('/a'), create('/b')] });
    expect(pathsSince(driver.tree, 0, matchPrefix('/b'))).toEqual([[1, '/b']]);
    const [firstPage, secondPage] = [
      driver.tree.since(rev(0), matchAll),
      driver.tree.since(rev(0), matchAll),
    ];
    if (firstPage === 'compacted' || secondPage === 'compacted') throw new Error('compacted');
    expect(firstPage.batches[0]).toBe(secondPage.batches[0]);
  });

  it('the event history is read in bounded pages, each with the last revision that it covers', () => {
    const driver = new Driver();
    for (const path of ['/a', '/b', '/c']) driver.execute(create(path));
    driver.tree.advance(rev(9));
    const first = driver.tree.since(rev(0), matchPrefix('/c'), 2);
    expect(first).toEqual({ batches: [], through: 2 });
    const next = driver.tree.since(rev(2), matchPrefix('/c'), 2);
    expect(next).toMatchObject({ batches: [{ revision: 3 }], through: 9 });
  });

  it('the event history returns "compacted" for events evicted by the count limit', () => {
    const driver = new Driver(new Tree({ historyEventsMax: 2 }));
    for (const path of ['/a', '/b', '/c']) driver.execute(create(path));
    expect(driver.tree.compactRevision).toBe(1);
    expect(pathsSince(driver.tree, 0)).toBe('compacted');
    expect(pathsSince(driver.tree, 1)).toEqual([
      [2, '/b'],
      [3, '/c'],
    ]);
  });

  it('the event history returns "compacted" for events evicted by the byte limit', () => {
    const driver = new Driver(new Tree({ historyBytesMax: 1500 }));
    for (const path of ['/a', '/b', '/c']) {
      driver.execute(create(path, { data: new Uint8Array(500) }));
    }
    expect(pathsSince(driver.tree, 0)).toBe('compacted');
    expect(pathsSince(driver.tree, 1)).toHaveLength(2);
  });

  it("the event history counts the output of an instance's checks once", () => {
    const driver = new Driver(new Tree({ historyBytesMax: 10_000 }));
    const checks = [customCheck('db', 'critical', 'x'.repeat(4_000))];
    for (const id of ['a', 'b', 'c']) driver.execute(managed(id, { checks }));
    expect(driver.tree.compactRevision).toBe(1);
  });

  it('the event history replays exactly the events that applying the entries emitted', async () => {
    await fc.assert(
      fc.property(anyWideScript, (script) => {
        const driver = new Driver();
        driver.checksInvariants = false;
        const emitted: TreeEvent[][] = [];
        for (const { body, asking } of script) {
          const events = driver.apply(body, asking).events.map((event) => eventWith(event));
          if (events.length > 0) emitted.push(events);
        }
        const page = driver.tree.since(rev(0), matchAll);
        if (page === 'compacted') throw new Error('compacted');
        expect(page.batches.map(({ events }) => events.map((event) => eventWith(event)))).toEqual(
          emitted,
        );
      }),
      { numRuns: 100 },
    );
  });

  it('the event history retains the latest 3,000 of 10,000 events, including those with large data', () => {
    const driver = new Driver(new Tree({ historyEventsMax: 3_000 }));
    driver.checksInvariants = false;
    const large = new Uint8Array(5_000).fill(7);
    for (let i = 0; i < 10_000; i++)
      driver.execute(create(`/n-${i}`, { data: i % 100 === 0 ? large : bytes(`${i}`) }));
    const page = driver.tree.since(rev(7_000), matchAll);
    if (page === 'compacted') throw new Error('compacted');
    const replayed = page.batches.flatMap(({ events }) => events);
    expect(replayed.map(({ path }) => path)).toEqual(
      Array.from({ length: 3_000 }, (_, i) => `/n-${7_000 + i}`),
    );
    expect(replayed.every(({ data }, i) => data.length === (i % 100 === 0 ? 5_000 : 4))).toBe(true);
  });

  it('the event history stays within its limit and retains everything above the compact revision', () => {
    const history = new EventHistory(rev(0), { historyEventsMax: 50 });
    const driver = new Driver();
    driver.execute(create('/a'));
    const [event] = driver.apply(set('/a', 'x')).events;
    for (let i = 1; i <= 10_000; i++) {
      history.push({ revision: rev(i), events: [eventWith(event!, { revision: rev(i) })] }, 1);
    }
    expect(history.events).toBe(50);
    expect(history.compactRevision).toBe(9950);
    const page = history.since(rev(9950), matchAll, { now: rev(10_000), scanMax: 1000 });
    expect(page).toMatchObject({ through: 10_000 });
    expect(page === 'compacted' ? [] : page.batches).toHaveLength(50);
  });

  it('an event history too small for a single batch retains nothing', () => {
    const driver = new Driver(new Tree({ historyBytesMax: 100 }));
    driver.execute(create('/a', { data: new Uint8Array(500) }));
    expect(driver.tree.compactRevision).toBe(1);
    expect(pathsSince(driver.tree, 1)).toEqual([]);
  });
});

describe('an event', () => {
  it("an event carries the node's data and stat at its revision, also for a delete", () => {
    const driver = new Driver();
    driver.execute(create('/a', { data: bytes('one') }));
    driver.execute(set('/a', 'two'));
    const { events } = driver.apply(remove('/a'));
    const page = driver.tree.since(rev(0), matchAll);
    if (page === 'compacted') throw new Error('compacted');
    const replayed = page.batches.flatMap((batch) => batch.events);
    expect(replayed.map((e) => [e.type, new TextDecoder().decode(e.data), e.stat.version])).toEqual(
      [
        ['created', 'one', 0],
        ['changed', 'two', 1],
        ['deleted', 'two', 1],
      ],
    );
    expect(eventWith(replayed[2]!)).toEqual(eventWith(events[0]!));
  });

  it('an event refers to the ACL that controls who may receive it', () => {
    const driver = new Driver();
    const acl = [{ scheme: 'user', id: 'ann', permissions: 1 }];
    const { events } = driver.apply(create('/a', { acl }));
    expect(driver.tree.acl(events[0]!.aclId)).toEqual(acl);
  });
});
