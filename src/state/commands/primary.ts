/** Applies the commands with which an operator decides the primary of a service. */
import { SINGLE_PRIMARY_FIELD } from '../../codec/balancing-fields.js';
import { instancePath, servicePath } from '../../codec/instance.js';
import type { Promote, ResetPrimary } from '../../model/command.js';
import type { DoneOutcome, RejectedOutcome } from '../../model/command-outcome.js';
import { WRITE } from '../../model/node.js';
import { hasSinglePrimary, readClaim, reviewClaims, storeRecord } from '../annotations/primary.js';
import { EMPTY_RECORD, promote } from '../annotations/primary-rules.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import { PRIMARY_RECORDS_MAX } from '../limits.js';

/**
 * Makes an instance the primary. It must have the tag, because only its owner can say that it
 * accepts writes.
 */
export function applyPromote(body: Promote, context: ApplyContext): DoneOutcome | RejectedOutcome {
  const { nodes, primaries } = context.state;
  const path = instancePath(body.service, body.id);
  const node = nodes.get(path);
  if (node === undefined) return rejected('NO_NODE', path);
  const service = node.parent!;
  if (!context.hasPermission(WRITE, service)) return rejected('DENIED', path);
  if (!hasSinglePrimary(service)) {
    const text = `${service.path} has ${SINGLE_PRIMARY_FIELD}=off, so every instance with the tag is a primary: remove that setting first`;
    return rejected('INVALID_ARGUMENT', text);
  }
  const claimant = readClaim(node);
  if (claimant === undefined) {
    const text = `${path} does not have the tag role=primary: give it the tag first`;
    return rejected('INVALID_ARGUMENT', text);
  }
  const record = promote(primaries.get(service.path) ?? EMPTY_RECORD, claimant, context.revision);
  if (!storeRecord(service.path, record, context)) {
    const text = `${primaries.size} services have a primary record, and ${PRIMARY_RECORDS_MAX} is the limit: reset those of unused services first`;
    return rejected('TOO_LARGE', text);
  }
  context.audit('promote', `${body.service}/${body.id}`, body);
  return DONE;
}

/** Removes a service's record, and decides its current claims as if they were the first. */
export function applyResetPrimary(
  body: ResetPrimary,
  context: ApplyContext,
): DoneOutcome | RejectedOutcome {
  const path = servicePath(body.service);
  const service = context.state.nodes.get(path);
  if (service !== undefined && !context.hasPermission(WRITE, service))
    return rejected('DENIED', path);
  if (!context.state.primaries.removeAt(path))
    return rejected('NO_NODE', `the primary record of ${path}`);
  if (hasSinglePrimary(service)) reviewClaims(path, context);
  context.audit('resetPrimary', body.service, body);
  return DONE;
}
