/** Maps the cause of a node's deletion to the leave reason of its instance. */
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

/**
 * Descriptions of deliberate removals of an instance, by cause. After any of these, the instance
 * does not re-register automatically.
 */
export const DELIBERATE_REMOVAL_MESSAGES: Readonly<Partial<Record<string, string>>> = {
  client: 'a client deleted it',
  operator: 'an operator removed it',
  revoke: 'an operator revoked its session',
};
