/**
 * Tests that a connection meets its deadlines with timers like those of Node.js: a timer may fire
 * up to 1 ms early, so its deadline can pass between any two reads of the clock in its callback.
 */
import { describe, expect, test } from 'vitest';
import { CONFIRMATION_MS_MAX } from '../../../src/client/core/session-stream.js';
import { A, setUp } from '../../support/client/connection-setup.js';
import { TestTime } from '../../support/client/test-time.js';

const EARLY_MS = 0.5;

/** A clock that is before a timer's deadline for the first `earlyReads` reads of its callback. */
class EarlyTime extends TestTime {
  readonly #earlyReads: number;
  #readsLeft = 0;

  constructor(earlyReads: number) {
    super();
    this.#earlyReads = earlyReads;
  }

  override nowMs(): number {
    return super.nowMs() - (this.#readsLeft-- > 0 ? EARLY_MS : 0);
  }

  override after(ms: number, run: () => void): () => void {
    return super.after(ms, () => {
      this.#readsLeft = ms > EARLY_MS ? this.#earlyReads : 0;
      run();
      this.#readsLeft = 0;
    });
  }
}

describe.each([0, 1, 2, 3, 4, 5, 6, 7])('a deadline that passes after %i clock reads', (reads) => {
  test('makes a watch stale', async () => {
    const { cluster, time, tree } = setUp({ endpoints: [A], time: new EarlyTime(reads) });
    const types: string[] = [];
    tree.watch('/s').subscribe(({ type }) => void types.push(type));
    await time.advance(10);
    for (const stream of cluster.member(A).streams) stream.deliver([{ bookmark: 10 }]);
    cluster.member(A).isHung = true;
    await time.advance(CONFIRMATION_MS_MAX + 2);
    expect(types.at(-1)).toBe('stale');
  });

  test('suspends a session before its grace period ends', async () => {
    const session = { timeoutMs: 10_000, graceMs: 2_000, isLazy: false };
    const { cluster, time, connection } = setUp({
      endpoints: [A],
      session,
      time: new EarlyTime(reads),
    });
    await time.advance(10);
    expect(connection.sessionManager.state.value).toBe('CONNECTED');
    cluster.member(A).isHung = true;
    await time.advance(1_900);
    expect(connection.sessionManager.state.value).toBe('SUSPENDED');
  });

  test('reports that a session of registrations may have expired', async () => {
    const session = { timeoutMs: 10_000, graceMs: 0, isLazy: false, isForRegistrations: true };
    const { cluster, time, connection } = setUp({
      endpoints: [A],
      session,
      time: new EarlyTime(reads),
    });
    await time.advance(10);
    cluster.member(A).isHung = true;
    await time.advance(9_500);
    expect(connection.sessionManager.mayHaveExpired.value).toBe(true);
  });
});
