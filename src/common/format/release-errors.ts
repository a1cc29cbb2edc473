/** The errors of a change to a split or a rollout. The CLI raises some of them while it waits. */

import { listOldVersions } from '../catalog/rollout.js';
import { formatVersionTag } from '../catalog/traffic-split.js';
import { inlineCommand } from '../lib/shell-quote.js';
import { RollcallError } from '../model/errors.js';
import type { Split } from '../model/split.js';

export function failedPrecondition(message: string, hint: string): RollcallError {
  return new RollcallError('FAILED_PRECONDITION', message, { hint });
}

/** The CLI and the REST API each append to the hint how to force the change. */
export function confirmationRequired(message: string, hint: string): RollcallError {
  return new RollcallError('CONFIRMATION_REQUIRED', message, { hint });
}

/** Returns the rollout that is in progress, or else the last one, and throws if there is none. */
export function requireRollout<R>(
  service: string,
  { rollout }: { readonly rollout?: R | undefined },
): R {
  if (rollout !== undefined) return rollout;
  throw failedPrecondition(
    `${service} has no rollout`,
    `run ${inlineCommand`rollcall split ${service}`} to see whether traffic is split between two versions`,
  );
}

export function describeForcedRollback(split: Split): string {
  return `${formatVersionTag(split)} keeps the traffic until the old version is healthy or served as a suspect`;
}

export function createUndoRefusal(service: string, split: Split): RollcallError {
  return confirmationRequired(
    `cannot roll back ${service}: no instance of ${listOldVersions(split).map(formatVersionTag).join(' or ')} is healthy`,
    `after a forced rollback, ${describeForcedRollback(split)}; start one first`,
  );
}
