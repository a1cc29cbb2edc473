/** Tests how unfinished responses count against the send buffer budget. */
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { SharedBudget } from '../../../../src/common/admission/fair-share.js';
import { isRollcallError } from '../../../../src/common/model/errors.js';
import { HTTP_WRITE_STALL_MS } from '../../../../src/protocols/http-common/limits.js';
import { ResponseLease } from '../../../../src/protocols/http-common/response-lease.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { createLease } from '../../../support/protocols/response-lease.js';

const MIB = 2 ** 20;

test('any use stays within the budget, and closing all leases frees all of it', async () => {
  const bodies = [0.01, 1, 1, 7, 12, 100].map((size) => ({ storedBytes: Math.ceil(size * MIB) }));
  const action = fc.constantFrom('reserve', 'hold', 'hold', 'clear', 'close');
  const steps = fc.array(fc.tuple(fc.nat(9), action, fc.constantFrom(...bodies)), {
    minLength: 30,
  });
  const property = fc.property(steps, (list) => {
    const budget = new SharedBudget(32 * MIB);
    const leases = Array.from({ length: 10 }, (_, i) => createLease(budget, `${i % 2}`));
    for (const [i, name, body] of list) {
      try {
        if (name === 'reserve') leases[i]!.reserve(body.storedBytes);
        else leases[i]![name](body);
      } catch (error) {
        if (!isRollcallError(error)) throw error;
      }
      expect(budget.used).toBeLessThan(budget.limit);
    }
    for (const lease of leases) lease.close();
    expect([budget.used, budget.getUsedBy('0'), budget.getUsedBy('1')]).toEqual([0, 0, 0]);
  });
  await fc.assert(property);
});

test('one body larger than the budget is served beside others, until its client stalls', () => {
  let nowMs = 0;
  const [budget, disconnect] = [new SharedBudget(32 * MIB), vi.fn()];
  const hold = (quotaKey: string, size: number) => {
    const lease = new ResponseLease(budget, quotaKey, {
      after: () => () => {},
      nowMs: () => nowMs,
    });
    lease.hold({ storedBytes: size * MIB });
    return lease;
  };
  hold('a', 100).beginWrite(0, disconnect);
  expect(() => hold('b', 100)).toThrow(errorWith('OVERLOADED'));
  nowMs += HTTP_WRITE_STALL_MS;
  hold('b', 5);
  expect(disconnect).not.toHaveBeenCalled();
  hold('c', 100);
  expect(disconnect).toHaveBeenCalledOnce();
});
