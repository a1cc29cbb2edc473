/**
 * Applies the commands that change the checks and the maintenance mode of instances. Watchers
 * receive one event for each instance that a command changes.
 */
import { findAuthenticatedIdentity } from '../../../common/admission/fair-share.js';
import { instancePath, isRestored, unmarkRestored } from '../../../common/codec/instance.js';
import { TOKEN_EXPIRED } from '../../../common/model/audit-records.js';
import type {
  DoneOutcome,
  Outcome,
  RejectedOutcome,
} from '../../../common/model/command-outcome.js';
import {
  EMPTY_EXTENSION,
  findCheck,
  withCheck,
  withMaintenance,
  withoutCheck,
  withReport,
  withResult,
} from '../../../common/model/extension-changes.js';
import { type CheckDefinition, hasNoResponse } from '../../../common/model/health-check.js';
import type {
  ExpireCheck,
  PutCheck,
  RemoveCheck,
  ReportCheck,
  ReviewInstance,
  SetHostMaintenance,
  SetMaintenance,
} from '../../../common/model/health-commands.js';
import { NO_INDEX } from '../../../common/model/id-types.js';
import type { InstanceExtension } from '../../../common/model/instance-extension.js';
import { parentPath } from '../../../common/model/path.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import { controlsService, isOperator } from '../hosts/agent-permissions.js';
import { HOSTS_IN_MAINTENANCE_MAX } from '../limits.js';
import type { NodeRecord } from '../node-table.js';
import { getTokenCheckTime, isRevokedInstance } from '../rbac/revocation.js';
import { isListed } from '../suspect-instances.js';
import { canChangeInstance } from './instance-registration.js';
import {
  checkExtension,
  denyMember,
  findOwnMaintenance,
  isProbeResult,
  listMaintenanceServices,
  withHostMaintenance,
} from './managed-instances.js';
import { changeHealth } from './suspect-instances.js';

export function applyPutCheck(body: PutCheck, context: ApplyContext): Outcome {
  const { check } = body;
  return changeExtension(body, context, (extension, { path }) => {
    if (check.definition !== undefined && extension.owner === undefined)
      return rejected('INVALID_ARGUMENT', `${path} is not managed: its owner must run its checks`);
    if (check.definition === undefined && extension.definitions.has(check.id)) {
      const text = `check "${check.id}" of ${path} is managed: report it through the API that registered it`;
      return rejected('INVALID_ARGUMENT', text);
    }
    const changed = withCheck(extension, check, context);
    const isResult = check.definition === undefined && findCheck(extension, check.id) !== undefined;
    return (isResult ? undefined : checkExtension(path, changed, context)) ?? changed;
  });
}

export function applyRemoveCheck(body: RemoveCheck, context: ApplyContext): Outcome {
  return changeExtension(body, context, (extension, { path }) =>
    findCheck(extension, body.checkId) === undefined
      ? rejectUnknownCheck(path, body.checkId)
      : withoutCheck(extension, body.checkId, context),
  );
}

export function applyReportCheck(body: ReportCheck, context: ApplyContext): Outcome {
  const { checkId } = body;
  return changeExtension(body, context, (extension, { path }) => {
    const check = findCheck(extension, checkId);
    if (check === undefined) return rejectUnknownCheck(path, checkId);
    return withReport(extension, { ...body, check }, context);
  });
}

export function applySetMaintenance(body: SetMaintenance, context: ApplyContext): Outcome {
  const reason = body.isEnabled ? body.reason : undefined;
  return changeExtension(body, context, (extension) =>
    withMaintenance(extension, { scope: 'instance', reason }, context),
  );
}

export type InstanceHealthChange = PutCheck | RemoveCheck | ReportCheck | SetMaintenance;

/** Returns the node that a command changes, or a rejection if the sender may not change it. */
export function findHealthTarget(
  body: InstanceHealthChange,
  context: ApplyContext,
): NodeRecord | RejectedOutcome {
  const path = instancePath(body.service, body.id);
  const node = context.state.nodes.get(path);
  if (node === undefined) return rejected('NO_NODE', path);
  if (body.incarnation !== NO_INDEX && node.stat.incarnation !== body.incarnation)
    return rejected('REPLACED', path);
  if (isProbeResult(body, context)) return node;
  if (!canChangeInstance(node, context)) return rejected('DENIED', path);
  const isManaged = context.state.extensions.get(path)?.owner !== undefined;
  return (isManaged ? denyMember(context) : context.checkSuspectWrite(node)) ?? node;
}

function changeExtension(
  body: InstanceHealthChange,
  context: ApplyContext,
  change: (extension: InstanceExtension, node: NodeRecord) => InstanceExtension | RejectedOutcome,
): Outcome {
  const node = findHealthTarget(body, context);
  if ('type' in node) return node;
  const extension = context.state.extensions.get(node.path) ?? EMPTY_EXTENSION;
  const changed = change(extension, node);
  if ('type' in changed) return changed;
  if (confirmsRestored(body, node, context)) {
    context.setExtension(node, changed);
    context.setData(node, unmarkRestored(node.data));
  } else if (changed !== extension) changeHealth(node, changed, context);
  return { type: 'set', stat: node.stat };
}

/** Returns whether the command shows that a managed instance from a backup still exists. */
export function confirmsRestored(
  body: InstanceHealthChange,
  { path, data }: NodeRecord,
  { state }: ApplyContext,
): boolean {
  if (body.kind === 'reportCheck' && hasNoResponse(body.result)) return false;
  return state.extensions.get(path)?.owner !== undefined && isRestored(data);
}

export function rejectUnknownCheck(path: string, checkId: string): RejectedOutcome {
  return rejected('NO_NODE', `check "${checkId}" of ${path}`);
}

export function applySetHostMaintenance(body: SetHostMaintenance, context: ApplyContext): Outcome {
  const { host, reason } = body;
  const { root, state, userIdentities: identities = [] } = context;
  const { hostMaintenance, extensions, nodes } = state;
  const denial = denyMember(context);
  if (denial !== undefined) return denial;
  const services = listMaintenanceServices(host, context);
  const [own, sender] = [findOwnMaintenance(host, context), { root, identities }];
  const owner = findAuthenticatedIdentity(identities) ?? '';
  if (!body.isEnabled) {
    for (const row of hostMaintenance.list(root, host))
      if (row === own || isOperator(state, sender)) hostMaintenance.remove(row);
  } else if (own !== undefined || hostMaintenance.hasCapacity(root))
    hostMaintenance.set({
      table: 'hostMaintenance',
      root,
      host,
      owner,
      reason,
      services,
      identities,
    });
  else {
    const text = `${hostMaintenance.size} hosts are in maintenance mode, and ${HOSTS_IN_MAINTENANCE_MAX} is the limit: end it for some first`;
    return rejected('TOO_LARGE', text);
  }
  const hasOtherOwner = hostMaintenance.list(root, host).some((row) => row.owner !== owner);
  for (const path of extensions.findManaged(root, { host })) {
    // Another owner's token may have been revoked, and this request must not end its mode.
    if (hasOtherOwner && !controlsService(state, sender, parentPath(path)!)) continue;
    const extension = extensions.get(path)!;
    const changed = withHostMaintenance(path, extension, context);
    if (changed !== extension) changeHealth(nodes.get(path)!, changed, context);
  }
  return DONE;
}

/**
 * Applies an expired timer of a check, unless the leader has changed or the check was written
 * since the leader proposed the command. A suspect is not deregistered while it is served.
 */
export function applyExpireCheck(body: ExpireCheck, context: ApplyContext): DoneOutcome {
  const { path, checkId } = body;
  const extension = context.state.extensions.get(path);
  const definition = extension?.definitions.get(checkId);
  if (extension === undefined || definition === undefined || body.term !== context.term)
    return DONE;
  if (extension.writes?.get(checkId)?.revision !== body.revision) return DONE;
  const node = context.state.nodes.get(path)!;
  const check = findCheck(extension, checkId)!;
  if (body.action === 'timeout') {
    const result = {
      status: 'critical',
      output: describeExpiry(definition),
      timedOut: true,
    } as const;
    changeHealth(node, withResult(extension, { check, result }, context), context);
    return DONE;
  }
  const timedChecks = context.state.extensions.timedChecksAt(path);
  const criticalMs = timedChecks.find((timed) => timed.checkId === checkId)!.deregisterAfterMs;
  if (check.status !== 'critical' || criticalMs === 0 || isListed(node)) return DONE;
  const reason = `check "${checkId}" was critical for at least ${criticalMs / 1000} s`;
  context.author = { actor: '', reason };
  context.delete(node, 'expiry');
  return DONE;
}

function describeExpiry({ probe, ttlMs }: CheckDefinition): string {
  return probe === undefined ? 'TTL expired' : `no member ran the probe for ${ttlMs / 1000} s`;
}

/** Removes a managed instance if its owner's token or permission is no longer valid. */
export function applyReviewInstance({ path }: ReviewInstance, context: ApplyContext): DoneOutcome {
  const { state, time } = context;
  if (!isRevokedInstance(path, state, { policy: state.rbac, time })) return DONE;
  const { identities } = state.extensions.get(path)!.owner!;
  const reason = state.rbac.hasExpiredToken(identities, getTokenCheckTime(path, state, time))
    ? TOKEN_EXPIRED
    : `${identities.at(-1)} may no longer register it`;
  context.author = { actor: '', reason };
  context.delete(state.nodes.get(path)!, 'denied');
  return DONE;
}
