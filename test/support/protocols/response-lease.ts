/** Creates leases for tests that encode responses without a listener. */
import { SharedBudget } from '../../../src/common/admission/fair-share.js';
import { ResponseLease } from '../../../src/protocols/http-common/response-lease.js';
import { TestTime } from '../client/test-time.js';

export function createLease(
  budget = new SharedBudget(2 ** 30),
  quotaKey = '',
  time = new TestTime(),
): ResponseLease {
  return new ResponseLease(budget, quotaKey, time);
}
