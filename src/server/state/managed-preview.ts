/**
 * Dry runs of the commands for managed instances. They let a member answer a repeated registration
 * or a heartbeat without a log entry, under the same rules as the write.
 */
import { decodeSpec, encodeInstance, instancePath } from '../../common/codec/instance.js';
import { isSameExtensionSpec } from '../../common/codec/instance-extension.js';
import type { ManagedChange, Register } from '../../common/model/command.js';
import type { RejectedOutcome } from '../../common/model/command-outcome.js';
import {
  findCheck,
  getMaintenanceReason,
  toExtensionSpec,
  withCheck,
  withReport,
} from '../../common/model/extension-changes.js';
import type { CheckSpec, HealthCheck } from '../../common/model/health-check.js';
import type { SetHostMaintenance } from '../../common/model/health-commands.js';
import type { InstanceExtension } from '../../common/model/instance-extension.js';
import { findNewScope } from './annotations/host-checks.js';
import { type ApplyContext, rejected } from './apply-context.js';
import {
  confirmsRestored,
  findHealthTarget,
  type InstanceHealthChange,
  rejectUnknownCheck,
} from './commands/instance-health.js';
import { checkRegistration } from './commands/instance-registration.js';
import {
  buildExtension,
  denyMember,
  findOwnMaintenance,
  isReregistration,
  listMaintenanceServices,
} from './commands/managed-instances.js';
import { isSameData } from './node-row-allocator.js';
import { isRevokedInstance } from './rbac/revocation.js';

export type ManagedPreview =
  | RejectedOutcome
  | { readonly type: 'changed' }
  /** The command would only restart the TTLs of these checks, which a heartbeat does too. */
  | { readonly type: 'unchanged'; readonly checks: readonly HealthCheck[] };

const CHANGED: ManagedPreview = { type: 'changed' };
const UNCHANGED: ManagedPreview = { type: 'unchanged', checks: [] };

/** Returns the effect that an authorized command would have. */
export function previewManaged(body: ManagedChange, context: ApplyContext): ManagedPreview {
  if (body.kind === 'register') return previewRegistration(body, context);
  if (body.kind === 'setHostMaintenance') return previewHostMaintenance(body, context);
  const path = instancePath(body.service, body.id);
  const extension = context.state.extensions.get(path);
  if (extension?.owner === undefined) return rejected('NO_NODE', path);
  const node = findHealthTarget(body, context);
  if ('type' in node) return node;
  if (confirmsRestored(body, node, context)) return CHANGED;
  const preview = previewHealthChange(body, extension, context);
  const isHeartbeat = preview.type === 'unchanged' && preview.checks.length > 0;
  return isHeartbeat && findNewScope(context.state, path, false) !== undefined ? CHANGED : preview;
}

function previewHealthChange(
  body: InstanceHealthChange,
  extension: InstanceExtension,
  context: ApplyContext,
): ManagedPreview {
  if (body.kind === 'putCheck')
    return compareChecks(extension, withCheck(extension, body.check, context), [body.check]);
  if (body.kind === 'setMaintenance') {
    const reason = body.isEnabled ? body.reason : undefined;
    return getMaintenanceReason(extension, 'instance') === reason ? UNCHANGED : CHANGED;
  }
  const check = findCheck(extension, body.checkId);
  if (check === undefined)
    return rejectUnknownCheck(instancePath(body.service, body.id), body.checkId);
  if (body.kind === 'removeCheck') return CHANGED;
  const reported = withReport(extension, { ...body, check }, context);
  if (findCheck(reported, check.id) !== check) return CHANGED;
  const hasTtl = (extension.definitions.get(check.id)?.ttlMs ?? 0) > 0;
  return hasTtl && reported !== extension ? { type: 'unchanged', checks: [check] } : UNCHANGED;
}

function previewRegistration(body: Register, context: ApplyContext): ManagedPreview {
  const rejection = checkRegistration(body, context);
  if (rejection !== undefined) return rejection;
  if (!isReregistration(body, context)) return CHANGED;
  const { nodes, suspects, extensions } = context.state;
  const path = instancePath(body.service, body.id);
  // The instance is about to be removed for its old token, unless it gets a new incarnation.
  const { state, time } = context;
  if (isRevokedInstance(path, state, { policy: state.rbac, time })) return CHANGED;
  if (findNewScope(state, path, true) !== undefined) return CHANGED;
  // The node of a served suspect has a marker that the owner did not write.
  const { data } = suspects.get(path) ?? nodes.get(path)!;
  const [stored, requested] = [
    decodeSpec('', '', data),
    decodeSpec(body.service, body.id, body.data),
  ];
  if (stored === undefined || requested === undefined) return CHANGED;
  const { registeredAt } = stored;
  if (!isSameData(data, encodeInstance({ ...requested, registeredAt }))) return CHANGED;
  return compareChecks(
    extensions.get(path)!,
    buildExtension(body, context)!,
    body.extension!.checks,
  );
}

/** Compares an extension with the one after a command that defines the `named` checks. */
function compareChecks(
  before: InstanceExtension,
  after: InstanceExtension,
  named: readonly CheckSpec[],
): ManagedPreview {
  if (!isSameExtensionSpec(toExtensionSpec(before), toExtensionSpec(after))) return CHANGED;
  if (getMaintenanceReason(before, 'host') !== getMaintenanceReason(after, 'host')) return CHANGED;
  const checks = named
    .filter(({ definition }) => definition && definition.ttlMs > 0 && !definition.probe)
    .map(({ id }) => findCheck(before, id)!);
  // The owner is back after a missed TTL. The write supersedes a deregistration that is in flight.
  return checks.some(({ timedOut }) => timedOut) ? CHANGED : { type: 'unchanged', checks };
}

function previewHostMaintenance(body: SetHostMaintenance, context: ApplyContext): ManagedPreview {
  const row = findOwnMaintenance(body.host, context);
  const isUnchanged = body.isEnabled
    ? row?.reason === body.reason &&
      row.services.join('/') === listMaintenanceServices(body.host, context).join('/')
    : context.state.hostMaintenance.list(context.root, body.host).length === 0;
  return denyMember(context) ?? (isUnchanged ? UNCHANGED : CHANGED);
}
