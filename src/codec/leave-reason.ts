/** Why an instance left, told from why its node went. */
import type { Cause } from '../model/event.js';
import type { LeaveReason } from '../model/instance.js';

export const LEAVE_REASONS: Readonly<Record<Cause, LeaveReason>> = {
  client: 'deregistered',
  operator: 'deregistered',
  takeover: 'deregistered',
  close: 'closed',
  expiry: 'expired',
  grace: 'disconnected',
  reap: 'expired',
  revoke: 'revoked',
  restore: 'restored',
  denied: 'revoked',
  loss: 'expired',
  reclaim: 'deregistered',
};

/** What somebody has decided about an instance, in words. It does not come back by itself after any of these. */
export const DECISIONS: Readonly<Partial<Record<string, string>>> = {
  client: 'a client deleted it',
  operator: 'an operator removed it',
  revoke: 'an operator ended its session',
};
