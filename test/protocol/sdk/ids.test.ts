/**
 * Tests the ID generator: no ID repeats despite clock changes, pauses and restarts, and IDs sort by
 * time. Uses a real cluster and a manually advanced clock.
 */
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { type Client, ids } from '../../../src/client/index.js';
import { createIdGenerator, type IdGeneratorDeps } from '../../../src/client/recipes/ids.js';
import { errorWith } from '../../support/errors.js';
import { WAIT_TIMEOUT_MS } from '../../support/patience.js';
import { startTestCluster, type TestCluster } from '../../support/test-cluster.js';

let cluster: TestCluster;
let client: Client;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
});
afterAll(() => cluster.close());

const log = { debug() {}, info() {}, warn() {}, error() {} };

/** Simulates a process whose clock advances only when the test advances it. */
function processAt(startMs = 0) {
  let nowMs = startMs;
  const due = new Set<{ atMs: number; run: () => void }>();
  const time = {
    nowMs: () => nowMs,
    after: (ms: number, run: () => void) => {
      const timer = { atMs: nowMs + ms, run };
      due.add(timer);
      return () => void due.delete(timer);
    },
  } as unknown as IdGeneratorDeps['time'];
  const host: IdGeneratorDeps = { client, time, log, owner: 'test', leaseMs: 60_000, epochMs: 0 };
  return {
    host,
    /** Advances the clock without firing timers, as if the process were paused. */
    stall: (ms: number) => {
      nowMs += ms;
    },
    pass: (ms: number) => {
      nowMs += ms;
      for (const timer of [...due].filter(({ atMs }) => atMs <= nowMs)) {
        due.delete(timer);
        timer.run();
      }
    },
  };
}

test('generated IDs are unique across generators and keep increasing, also after a generator restarts', async () => {
  const makers = await Promise.all([1, 2, 3].map(() => ids(client, 'orders')));
  const made = new Set<bigint>();
  for (let i = 0; i < 3_000; i++) for (const maker of makers) made.add(maker.next());
  expect(made.size).toBe(9_000);
  const [first] = makers as [(typeof makers)[0]];
  const [a, b] = [first.next(), first.next()];
  expect(b > a && a > 0n).toBe(true);
  await first.close();
  expect(() => first.next()).toThrow(errorWith('CLOSED'));
  // The new generator gets the generator number that was just released.
  const again = await ids(client, 'orders');
  expect(again.next() > b).toBe(true);
  const texts = Array.from({ length: 50 }, () => again.text());
  expect(texts).toEqual([...texts].sort());
  expect(texts.every((text) => /^[0-9a-z]{13}$/.test(text))).toBe(true);
  await Promise.all([again, ...makers].map((maker) => maker.close()));
});

test('a generator paused for longer than its reserved time fails with UNAVAILABLE', async () => {
  const still = processAt();
  const maker = await createIdGenerator(still.host, 'still');
  maker.next();
  still.stall(61_000);
  expect(() => maker.next()).toThrow(errorWith('UNAVAILABLE'));
  await maker.close();
});

test('a new generator continues after the last ID of its generator number, whatever its own clock says', async () => {
  const before = await createIdGenerator(processAt(1_000_000).host, 'clocks');
  const last = before.next() as bigint;
  await before.close();
  const after = await createIdGenerator(processAt(5).host, 'clocks');
  expect((after.next() as bigint) > last).toBe(true);
  await after.close();
});

test('53-bit IDs are unique and are safe JavaScript integers', async () => {
  const maker = await ids(client, 'small', { bits: 53 });
  const made = Array.from({ length: 1_000 }, () => maker.next());
  expect(made.every(Number.isSafeInteger)).toBe(true);
  expect(new Set(made).size).toBe(1_000);
  await maker.close();
});

test('the ID generator skips a node that was written by hand, and rejects an invalid name or bits option', async () => {
  await client.put('/ids/odd/0', 'mine');
  const maker = await ids(client, 'odd', { bits: 53 });
  expect(Buffer.from((await client.get('/ids/odd/0'))!.data).toString()).toBe('mine');
  await maker.close();
  await expect(ids(client, 'a/b')).rejects.toThrowErrorMatchingInlineSnapshot(
    `[RollcallError: INVALID_ARGUMENT: name of ids: name must not contain /]`,
  );
  await expect(ids(client, 'a', { bits: 32 as 64 })).rejects.toThrow(
    errorWith('INVALID_ARGUMENT', 'bits', '64', '53'),
  );
});

/**
 * Regression test: a generator that started at a later time, as after a restore, had its
 * reservation shortened at the first renewal, so IDs generated until then could repeat.
 */
test("renewing an ID generator's reservation never shortens it", async () => {
  const late = processAt();
  await client.put('/ids/late', 'of another cluster');
  const maker = await createIdGenerator(late.host, 'late');
  const node = async () => (await client.get('/ids/late/0'))!;
  const untilIn = async () => JSON.parse(Buffer.from((await node()).data).toString()).until;
  const { version } = (await node()).stat;
  const promised = await untilIn();
  late.pass(30_000);
  await vi.waitFor(
    async () => expect((await node()).stat.version).toBe(version + 1),
    WAIT_TIMEOUT_MS,
  );
  expect(await untilIn()).toBeGreaterThanOrEqual(promised);
  await maker.close();
});

/**
 * Regression test: all generators kept competing for the same number, and a fifth of 100 gave up.
 */
test('100 ID generators that start at once each get their own generator number', async () => {
  const makers = await Promise.all(Array.from({ length: 100 }, () => ids(client, 'fleet')));
  expect(new Set(makers.map((maker) => maker.next())).size).toBe(100);
  await Promise.all(makers.map((maker) => maker.close()));
});

/**
 * Regression test: generator numbers were never reused, so after 1024 process starts no new
 * generator could be created.
 */
test('a new ID generator finds the only free number among 1024, and the next one fails with OVERLOADED', async () => {
  const untilMs = 2 ** 52;
  const say = (maker: number) =>
    JSON.stringify({ until: maker === 999 ? 0 : untilMs, who: 'test' });
  await client.put('/ids/full', 'of another cluster');
  const numbers = Array.from({ length: 1024 }, (_, maker) => maker);
  await Promise.all(numbers.map((maker) => client.put(`/ids/full/${maker}`, say(maker))));
  const maker = await ids(client, 'full');
  expect(Number((maker.next() >> 12n) & 1023n)).toBe(999);
  await expect(ids(client, 'full')).rejects.toThrow(errorWith('OVERLOADED', '1024', '/ids/full'));
  await maker.close();
});
