/** Errors for the features of Consul that Rollcall does not implement, with their alternatives. */
import { RollcallError } from '../../model/errors.js';
import type { CompatRoute } from '../http-common/compat-api.js';

const LOCK_ALTERNATIVES =
  "for locks use `rollcall lock`, the SDK (docs/guides/locks.md) or ZooKeeper's protocol (--zookeeper)";

/** `subject` names the part of the request that needs a session. */
export function createSessionsError(subject: string): RollcallError {
  const text = `${subject} needs Consul's sessions, which Rollcall does not support: ${LOCK_ALTERNATIVES}`;
  return new RollcallError('UNIMPLEMENTED', text);
}

/** Consul's lock and semaphore recipes are the main users of flags. */
export function createFlagsError(field: string): RollcallError {
  const text = `${field} must be 0, because Rollcall stores no flags: put the number into the value, and ${LOCK_ALTERNATIVES}`;
  return new RollcallError('UNIMPLEMENTED', text);
}

/** In Consul, a check without a service affects all services of its node. */
export function createNodeCheckError(checkId: string): RollcallError {
  const text = `check "${checkId}" needs a ServiceID, because Rollcall has no checks of a whole node: add it to each service`;
  return new RollcallError('INVALID_ARGUMENT', text);
}

/** Sessions are not implemented. The error points the client to an alternative. */
export const SESSION_ROUTES: readonly CompatRoute<unknown>[] = (['GET', 'PUT'] as const).map(
  (verb) => ({
    verb,
    path: '/v1/session/*',
    handle: () => {
      throw createSessionsError('/v1/session');
    },
  }),
);
