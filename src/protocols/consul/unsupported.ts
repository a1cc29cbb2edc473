/** Errors for the features of Consul that Rollcall does not implement, with their alternatives. */
import { RollcallError } from '../../model/errors.js';

/** In Consul, a check without a service affects all services of its node. */
export function createNodeCheckError(checkId: string): RollcallError {
  const text = `check "${checkId}" needs a ServiceID, because Rollcall has no checks of a whole node: add it to each service`;
  return new RollcallError('INVALID_ARGUMENT', text);
}
