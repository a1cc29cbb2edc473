/**
 * Checks that `rollcall lock` does not wait longer than requested when the cluster is unresponsive.
 * Uses a client that never gets a response, and virtual time.
 */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { acquire } from '../../../../src/cli/commands/lock.js';
import type { CallOptions, Client } from '../../../../src/client/index.js';
import { RollcallError } from '../../../../src/common/model/errors.js';
import { virtualTime } from '../../../support/time/virtual-timers.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Fake call that rejects with TIMEOUT when its timeout elapses. */
const rejectOnTimeout = ({ timeoutMs = 5_000 }: CallOptions): Promise<never> =>
  new Promise((_, reject) =>
    virtualTime.after(timeoutMs, () => reject(new RollcallError('TIMEOUT', 'no answer'))),
  );
const unresponsiveClient = {
  lock: () => ({ acquire: rejectOnTimeout }),
  election: () => ({ leader: rejectOnTimeout }),
} as unknown as Client;

it.each([
  [5_000, 5_000],
  // A short timeout is extended, to leave the cluster enough time to say who holds the lock.
  [1_000, 2_500],
])(
  'lock --timeout of %i ms fails with TIMEOUT after %i ms when the cluster is unresponsive',
  async (timeout, expectedMs) => {
    const flags = { timeout, conflictExitCode: 1 };
    const startMs = virtualTime.nowMs();
    const outcome = acquire(unresponsiveClient, { path: '/locks/nightly', flags }).catch(
      (error) => {
        return { code: error.code, afterMs: Math.round(virtualTime.nowMs() - startMs) };
      },
    );
    await vi.advanceTimersByTimeAsync(10_000);
    expect(await outcome).toEqual({ code: 'TIMEOUT', afterMs: expectedMs });
  },
);

it('lock -n fails with NO_QUORUM once no member has had a quorum for the duration of an election', async () => {
  const members = async () => [{ name: 'r1', address: 'h:1' }];
  const status = async () => ({ hasQuorum: false });
  const cluster = { ...unresponsiveClient, members, status } as unknown as Client;
  const flags = { nonblock: true, conflictExitCode: 1 } as const;
  const startMs = virtualTime.nowMs();
  const rejectOnAbort = ({ signal: rejectOnAbort }: CallOptions) =>
    new Promise<never>((_, reject) =>
      rejectOnAbort?.addEventListener('abort', () =>
        reject(new RollcallError('ABORTED', 'aborted by the test')),
      ),
    );
  Object.assign(cluster, { lock: () => ({ acquire: rejectOnAbort }) });
  const outcome = acquire(cluster, { path: '/locks/nightly', flags }).catch((error) => {
    return { code: error.code, afterMs: Math.round(virtualTime.nowMs() - startMs) };
  });
  await vi.advanceTimersByTimeAsync(10_000);
  expect(await outcome).toEqual({ code: 'NO_QUORUM', afterMs: 1_500 });
});
