/** Applies the commands with which an operator decides the primary of a service. */
import { instancePath, servicePath } from '../../../common/codec/instance.js';
import type { Promote, ResetPrimary } from '../../../common/model/command.js';
import type { DoneOutcome, RejectedOutcome } from '../../../common/model/command-outcome.js';
import { extractNamespaceRoot } from '../../../common/model/namespace.js';
import { WRITE } from '../../../common/model/node.js';
import { lastPathSegment } from '../../../common/model/path.js';
import { electPrimary, readClaimant } from '../annotations/primary.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import { PRIMARY_RECORDS_MAX } from '../limits.js';
import { iterateInstances, type NodeRecord } from '../node-table.js';

/**
 * Records an instance as the primary. It must have the tag, because only its owner can say that it
 * accepts writes.
 */
export function applyPromote(body: Promote, context: ApplyContext): DoneOutcome | RejectedOutcome {
  const { nodes, primaries, formerPrimaries } = context.state;
  const path = instancePath(body.service, body.id);
  const node = nodes.get(path);
  if (node === undefined) return rejected('NO_NODE', path);
  const service = node.parent!;
  if (!context.hasPermission(WRITE, service)) return rejected('DENIED', path);
  if (readClaimant(node, context.state) === undefined) {
    const text = `${path} does not have the tag role=primary: give it the tag first`;
    return rejected('INVALID_ARGUMENT', text);
  }
  const rejection = checkExpectedPrimary(body, service, context);
  if (rejection !== undefined) return rejection;
  if (
    primaries.get(service.path) === undefined &&
    !primaries.hasCapacity(extractNamespaceRoot(path))
  ) {
    const text = `${primaries.size} services have a primary record, and ${PRIMARY_RECORDS_MAX} is the limit: reset those of unused services first`;
    return rejected('TOO_LARGE', text);
  }
  primaries.set(service.path, body.id);
  formerPrimaries.removeAt(service.path);
  electPrimary(service.path, context);
  context.audit('promote', `${body.service}/${body.id}`, body);
  return DONE;
}

/** Returns BAD_VERSION if the promotion would replace a primary that its sender has not seen. */
function checkExpectedPrimary(
  { id, expectedPrimary }: Promote,
  service: NodeRecord,
  { state }: ApplyContext,
): RejectedOutcome | undefined {
  if (expectedPrimary === undefined) return undefined;
  const node = [...iterateInstances(service)].find(
    ({ path }) => state.extensions.get(path)?.health.annotations?.primary === 'current',
  );
  const current = node && lastPathSegment(node.path);
  if (current === undefined || current === expectedPrimary || current === id) return undefined;
  return rejected('BAD_VERSION', `${current} is now the primary: review the service`);
}

/**
 * Removes a service's record, its former primaries and the precedence of gained tags, so that health
 * decides. A replica that is away can no longer gain the tag by returning with it.
 */
export function applyResetPrimary(
  body: ResetPrimary,
  context: ApplyContext,
): DoneOutcome | RejectedOutcome {
  const path = servicePath(body.service);
  const service = context.state.nodes.get(path);
  if (service !== undefined && !context.hasPermission(WRITE, service))
    return rejected('DENIED', path);
  const gainers = [...iterateInstances(service)].filter(
    (node) => context.state.extensions.get(node.path)?.health.annotations?.primaryGained,
  );
  const { primaries, formerPrimaries } = context.state;
  const hasSuperseded = formerPrimaries.get(path).superseded.length > 0;
  if (!primaries.removeAt(path) && gainers.length === 0 && !hasSuperseded)
    return rejected('NO_NODE', `the primary record of ${path}`);
  formerPrimaries.removeAt(path);
  context.state.tagHistory.forgetUntagged(path, context.revision);
  for (const node of gainers) context.annotate(node, 'primaryGained', undefined);
  electPrimary(path, context);
  context.audit('resetPrimary', body.service, body);
  return DONE;
}
