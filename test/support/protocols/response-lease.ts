/** Creates leases for tests that encode responses without a listener. */
import { SharedBudget } from '../../../src/common/admission/fair-share.js';
import { ResponseLease } from '../../../src/protocols/http-common/response-lease.js';

export function createLease(budget = new SharedBudget(2 ** 30), quotaKey = ''): ResponseLease {
  return new ResponseLease(budget, quotaKey, { nowMs: () => 0 });
}
