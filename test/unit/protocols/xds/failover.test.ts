import { expect, test, vi } from 'vitest';
import { Failover } from '../../../../src/protocols/xds/failover.js';
import { ISOLATED_CONNECTION_MS, REFUSAL_MS } from '../../../../src/protocols/xds/limits.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

test('an isolated member refuses one connection for each that it closed, until it recovers', async () => {
  const time = new FastForwardClock();
  let isIsolated = false;
  const failover = new Failover(time, () => isIsolated);
  const abort = vi.fn();
  for (const address of ['a', 'a', 'b']) failover.track({ address, abort });
  await time.advance(ISOLATED_CONNECTION_MS);
  expect(abort).not.toHaveBeenCalled();
  isIsolated = true;
  await time.advance(1_000);
  expect(abort).toHaveBeenCalledTimes(3);
  const admitted = ['c', 'a', 'a', 'a'].map((address) => failover.admit(address));
  expect(admitted).toEqual([true, false, false, true]);
  isIsolated = false;
  expect(failover.admit('b')).toBe(true);
});

test('an isolated member does not refuse a connection long after it closed the last', async () => {
  const time = new FastForwardClock();
  const failover = new Failover(time, () => true);
  const abort = vi.fn();
  failover.track({ address: 'a', abort });
  await time.advance(ISOLATED_CONNECTION_MS + REFUSAL_MS + 1_000);
  expect(abort).toHaveBeenCalledOnce();
  expect(failover.admit('a')).toBe(true);
});
