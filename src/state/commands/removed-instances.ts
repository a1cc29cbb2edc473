/**
 * Managed instances that the leader has deregistered because a check got no response. The cause may
 * have been the members' own network, and Consul clients register only when they start. Such an
 * instance is therefore kept for the suspect timeout, and returns if that check gets a response.
 */
import { instancePath, isRestored, servicePath, unmarkRestored } from '../../codec/instance.js';
import type { Deregister } from '../../model/command.js';
import type { Outcome, RejectedOutcome } from '../../model/command-outcome.js';
import { findCheck, withReport } from '../../model/extension-changes.js';
import { type HealthCheck, hasNoResponse } from '../../model/health-check.js';
import type { ReportCheck } from '../../model/health-commands.js';
import { NO_INDEX, NO_SESSION } from '../../model/id-types.js';
import { parentPath } from '../../model/path.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import type { NodeRecord } from '../node-table.js';
import type { RemovedRow } from '../suspect-instances.js';
import {
  checkExtension,
  isProbeResult,
  isSentBy,
  withHostMaintenance,
} from './managed-instances.js';
import { checkCreatePath, ensureService } from './service-nodes.js';
import { beginSuspect, isStillAuthorized } from './suspect-instances.js';

/** Deregisters an instance whose check has been critical for `criticalMs`. */
export function removeCriticalInstance(
  node: NodeRecord,
  { check, criticalMs }: { readonly check: HealthCheck; readonly criticalMs: number },
  context: ApplyContext,
): void {
  const wasRestored = isRestored(node.data);
  if (check.timedOut || wasRestored)
    beginSuspect(node, { source: 'removed', timeoutMs: criticalMs }, context);
  context.author = {
    actor: '',
    reason: `check "${check.id}" was critical for ${criticalMs / 1000} s`,
  };
  context.delete(node, wasRestored ? 'restore' : 'expiry');
}

/** Returns whether a report brings a removed instance back, or a rejection. It changes nothing. */
export function checkReturn(
  row: RemovedRow,
  body: ReportCheck,
  context: ApplyContext,
): boolean | RejectedOutcome {
  const { path, data, extension } = row;
  const check = findCheck(extension, body.checkId);
  const isSameRegistration = [NO_INDEX, row.claimRevision].includes(body.incarnation);
  const isAllowed = isProbeResult(body, context) || isSentBy(row, context);
  if (check === undefined || !isSameRegistration || !isAllowed || !isStillAuthorized(row, context))
    return rejected('NO_NODE', path);
  // Another check of the instance may have had responses all along.
  if (hasNoResponse(body.result) || !(check.timedOut || isRestored(data))) return false;
  const service = servicePath(body.service);
  return (
    checkExtension(path, extension, context) ??
    checkCreatePath([parentPath(service)!, service, path], data.length, context) ??
    true
  );
}

/** Applies a report for a removed instance. Its row ends with the event of the new node. */
export function applyReturn(row: RemovedRow, body: ReportCheck, context: ApplyContext): Outcome {
  const verdict = checkReturn(row, body, context);
  if (verdict !== true) return verdict || DONE;
  const { path, acl, extension } = row;
  const check = findCheck(extension, body.checkId)!;
  const stat = context.create(ensureService(body.service, context), {
    path,
    data: unmarkRestored(row.data),
    kind: 'persistent',
    owner: NO_SESSION,
    ttlMs: 0,
    acl,
    // It is still the same registration, with the data that its owner wrote then.
    incarnation: row.claimRevision,
    extension: withHostMaintenance(
      path,
      withReport(extension, { ...body, check }, context),
      context,
    ),
  });
  return { type: 'set', stat };
}

/** Applies the deregistration of an instance without a node, so that a removed one cannot return. */
export function deregisterRemoved(body: Deregister, context: ApplyContext): Outcome {
  const path = instancePath(body.service, body.id);
  const row = context.state.suspects.getRemoved(path);
  const isOperator = body.actor !== '';
  if (row === undefined || !(isOperator || isSentBy(row, context)))
    return rejected('NO_NODE', path);
  if (![NO_INDEX, row.claimRevision].includes(body.incarnation)) return rejected('REPLACED', path);
  if (isOperator) context.audit('deregister', `${body.service}/${body.id}`, body);
  context.state.suspects.remove(path);
  return { type: 'deleted' };
}
