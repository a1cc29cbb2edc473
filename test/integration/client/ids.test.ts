/**
 * Tests the ID generator: no ID repeats despite clock changes, pauses and restarts, and IDs sort by
 * time. Uses a real cluster and a manually advanced clock.
 */
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { type Client, ids } from '../../../src/client/index.js';
import {
  createIdGenerator,
  type IdGeneratorDeps,
} from '../../../src/client/recipes/id-generator.js';
import { errorWith } from '../../support/assertions/errors.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

let cluster: TestCluster;
let client: Client;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
});
afterAll(() => cluster.close());

const log = { debug() {}, info() {}, warn() {}, error() {} };

/** Simulates a process whose clock advances only when the test advances it. */
function createFakeProcess(startMs = 0) {
  let nowMs = startMs;
  const timers = new Set<{ atMs: number; run: () => void }>();
  const time = {
    nowMs: () => nowMs,
    after: (ms: number, run: () => void) => {
      const timer = { atMs: nowMs + ms, run };
      timers.add(timer);
      return () => void timers.delete(timer);
    },
  } as unknown as IdGeneratorDeps['time'];
  const deps: IdGeneratorDeps = { client, time, log, owner: 'test', leaseMs: 60_000, epochMs: 0 };
  return {
    deps,
    /** Advances the clock without firing timers, as if the process were paused. */
    stall: (ms: number) => {
      nowMs += ms;
    },
    advance: (ms: number) => {
      nowMs += ms;
      for (const timer of [...timers].filter(({ atMs }) => atMs <= nowMs)) {
        timers.delete(timer);
        timer.run();
      }
    },
  };
}

test('generated IDs are unique across generators and keep increasing, also after a generator restarts', async () => {
  const generators = await Promise.all([1, 2, 3].map(() => ids(client, 'orders')));
  const generated = new Set<bigint>();
  for (let i = 0; i < 3_000; i++)
    for (const generator of generators) generated.add(generator.next());
  expect(generated.size).toBe(9_000);
  const [first] = generators as [(typeof generators)[0]];
  const [a, b] = [first.next(), first.next()];
  expect(b > a && a > 0n).toBe(true);
  await first.close();
  expect(() => first.next()).toThrow(errorWith('CLOSED'));
  // The new generator gets the generator number that was just released.
  const restarted = await ids(client, 'orders');
  expect(restarted.next() > b).toBe(true);
  const texts = Array.from({ length: 50 }, () => restarted.text());
  expect(texts).toEqual([...texts].sort());
  expect(texts.every((text) => /^[0-9a-z]{13}$/.test(text))).toBe(true);
  await Promise.all([restarted, ...generators].map((generator) => generator.close()));
});

test('an ID generator that is paused until its reserved time range has run out fails with UNAVAILABLE', async () => {
  const paused = createFakeProcess();
  const generator = await createIdGenerator(paused.deps, 'still');
  generator.next();
  paused.stall(61_000);
  expect(() => generator.next()).toThrow(errorWith('UNAVAILABLE'));
  await generator.close();
});

test('an ID generator that reuses a released generator number issues higher IDs than the previous generator, even if its clock is behind', async () => {
  const before = await createIdGenerator(createFakeProcess(1_000_000).deps, 'clocks');
  const last = before.next() as bigint;
  await before.close();
  const after = await createIdGenerator(createFakeProcess(5).deps, 'clocks');
  expect((after.next() as bigint) > last).toBe(true);
  await after.close();
});

test('53-bit IDs are unique and are safe JavaScript integers', async () => {
  const generator = await ids(client, 'small', { bits: 53 });
  const generated = Array.from({ length: 1_000 }, () => generator.next());
  expect(generated.every(Number.isSafeInteger)).toBe(true);
  expect(new Set(generated).size).toBe(1_000);
  await generator.close();
});

test('the ID generator skips a node that was written by hand, and rejects an invalid name or bits option', async () => {
  await client.put('/ids/odd/0', 'mine');
  const generator = await ids(client, 'odd', { bits: 53 });
  expect(Buffer.from((await client.get('/ids/odd/0'))!.data).toString()).toBe('mine');
  await generator.close();
  await expect(ids(client, 'a/b')).rejects.toThrowErrorMatchingInlineSnapshot(
    `[RollcallError: INVALID_ARGUMENT: ID generator name: name must not contain /]`,
  );
  await expect(ids(client, 'a', { bits: 32 as 64 })).rejects.toThrow(
    errorWith('INVALID_ARGUMENT', 'bits', '64', '53'),
  );
});

/**
 * Regression test: after a restore, an ID generator starts with timestamps ahead of the clock. Its
 * first renewal used to shorten the reserved time range, so IDs that it had already issued could
 * repeat.
 */
test("renewing an ID generator's reserved time range never shortens the range", async () => {
  const lateProcess = createFakeProcess();
  await client.put('/ids/late', 'of another cluster');
  const generator = await createIdGenerator(lateProcess.deps, 'late');
  const node = async () => (await client.get('/ids/late/64'))!;
  const readReservedUntil = async () =>
    JSON.parse(Buffer.from((await node()).data).toString()).until;
  const { version } = (await node()).stat;
  const reservedUntil = await readReservedUntil();
  lateProcess.advance(30_000);
  await vi.waitFor(
    async () => expect((await node()).stat.version).toBe(version + 1),
    WAIT_TIMEOUT_MS,
  );
  expect(await readReservedUntil()).toBeGreaterThanOrEqual(reservedUntil);
  await generator.close();
});

/**
 * Regression test: ID generators that started concurrently kept competing for the same generator
 * number, and about 20 out of 100 failed to start.
 */
test('100 ID generators that start at once each get their own generator number', async () => {
  const generators = await Promise.all(Array.from({ length: 100 }, () => ids(client, 'fleet')));
  expect(new Set(generators.map((generator) => generator.next())).size).toBe(100);
  await Promise.all(generators.map((generator) => generator.close()));
});

/**
 * Regression test: generator numbers were never reused, so after 1024 process starts no new
 * generator could be created.
 */
test('a new ID generator finds the only free generator number among 1024, and a further generator fails with OVERLOADED', async () => {
  const untilMs = 2 ** 52;
  const reservationData = (generatorNumber: number) =>
    JSON.stringify({ until: generatorNumber === 999 ? 0 : untilMs, who: 'test' });
  await client.put('/ids/full', 'of another cluster');
  const numbers = Array.from({ length: 1024 }, (_, generatorNumber) => generatorNumber);
  await Promise.all(
    numbers.map((generatorNumber) =>
      client.put(`/ids/full/${generatorNumber}`, reservationData(generatorNumber)),
    ),
  );
  const generator = await ids(client, 'full');
  expect(Number((generator.next() >> 12n) & 1023n)).toBe(999);
  await expect(ids(client, 'full')).rejects.toThrow(errorWith('OVERLOADED', '1024', '/ids/full'));
  await generator.close();
});

test('a 53-bit generator starts beside 64 generators with 64 bits and the same name', async () => {
  await using generators = new AsyncDisposableStack();
  for (let i = 0; i < 64; i++) generators.use(await ids(client, 'narrowed'));
  await using narrow = await ids(client, 'narrowed', { bits: 53 });
  expect(Number.isSafeInteger(narrow.next())).toBe(true);
});

test('closing a client frees the worker IDs of its generators', async () => {
  // There are 64 worker IDs for 53-bit IDs.
  for (let job = 0; job < 70; job++) {
    const jobClient = cluster.connect();
    const generator = await ids(jobClient, 'short-jobs', { bits: 53 });
    generator.next();
    await jobClient.close();
    expect(() => generator.next()).toThrow(errorWith('CLOSED'));
  }
});
