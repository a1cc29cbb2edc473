/**
 * The rules for managed instances, which have an owner instead of a session, and for the extension
 * that a registration gets.
 */
import { findAuthenticatedIdentity } from '../../../common/admission/fair-share.js';
import type { HostMaintenanceRow } from '../../../common/codec/auxiliary-table-rows.js';
import { decodeSpec, instancePath } from '../../../common/codec/instance.js';
import { OUTLASTS_EXPIRY_VERSION } from '../../../common/model/access-versions.js';
import type { Register } from '../../../common/model/command.js';
import type { RejectedOutcome } from '../../../common/model/command-outcome.js';
import {
  applyExtensionSpec,
  applyUnmanagedSpec,
  withMaintenance,
} from '../../../common/model/extension-changes.js';
import { worstStatus } from '../../../common/model/health-check.js';
import type { HealthCommand } from '../../../common/model/health-commands.js';
import { ALL_SERVICES, coversService, selectCoveredServices } from '../../../common/model/hosts.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import type { InstanceExtension } from '../../../common/model/instance-extension.js';
import { CHECKS_PER_INSTANCE_MAX } from '../../../common/model/limits.js';
import { extractNamespaceRoot } from '../../../common/model/namespace.js';
import { lastPathSegment, parentPath } from '../../../common/model/path.js';
import { type ApplyContext, rejected } from '../apply-context.js';
import { EXTENSION_BYTES_MAX } from '../limits.js';
import { checkStorage } from '../quota-checks.js';

/** Returns whether the sender authenticated as the same identity as `author`, or neither did. */
export function isSentBy(
  author: { readonly identities: readonly string[] } | undefined,
  { userIdentities }: ApplyContext,
): boolean {
  if (author === undefined || userIdentities === undefined) return false;
  return findAuthenticatedIdentity(author.identities) === findAuthenticatedIdentity(userIdentities);
}

/** Returns whether the path holds a managed instance that belongs to the sender's identity. */
export function isManagedBySender(path: string, context: ApplyContext): boolean {
  return isSentBy(context.state.extensions.get(path)?.owner, context);
}

/** Returns whether a member reports the result of a probe that it ran. */
export function isProbeResult(body: HealthCommand, context: ApplyContext): boolean {
  if (body.kind !== 'reportCheck' || context.userIdentities !== undefined) return false;
  const extension = context.state.extensions.get(instancePath(body.service, body.id));
  return (
    context.envelope.identities.length === 1 && !!extension?.definitions.get(body.checkId)?.probe
  );
}

/** Returns whether the path holds a managed instance with a critical check. Anyone may replace it. */
export function isCriticalManaged(path: string, { state }: ApplyContext): boolean {
  const extension = state.extensions.get(path);
  return extension?.owner !== undefined && worstStatus(extension.health.checks) === 'critical';
}

/**
 * Returns whether the path holds a managed instance whose owner's token has expired. That owner
 * cannot change it any more, so the next deployment must be able to, with a token of its own.
 */
export function hasExpiredOwner(path: string, { state, time }: ApplyContext): boolean {
  const { identities = [] } = state.extensions.get(path)?.owner ?? {};
  return (
    state.version.current >= OUTLASTS_EXPIRY_VERSION && state.rbac.hasExpiredToken(identities, time)
  );
}

/**
 * Rejects a request that a member sent with its own identity. An instance that a member owned
 * would survive the revocation of its user's access.
 */
export function denyMember({ userIdentities }: ApplyContext): RejectedOutcome | undefined {
  if (userIdentities !== undefined) return undefined;
  return rejected('DENIED', "a member's own identity may only report the results of probes");
}

/**
 * Rejects new data for a managed instance that has the suspect marker, as in a read-modify-write.
 * Nothing would remove the marker again, so the instance would stay UP after its checks time out.
 */
export function checkManagedData(
  path: string,
  data: Uint8Array,
  { state }: ApplyContext,
): RejectedOutcome | undefined {
  if (state.extensions.get(path)?.owner === undefined || !decodeSpec('', '', data)?.marker)
    return undefined;
  const text = `only the cluster may mark ${path} as a suspect: remove "suspect" from the data`;
  return rejected('INVALID_ARGUMENT', text);
}

/** Returns whether a registration comes from the session, or the host and identity, that has the id. */
export function isReregistration(body: Register, context: ApplyContext): boolean {
  const path = instancePath(body.service, body.id);
  const { nodes, extensions } = context.state;
  const session = nodes.get(path)?.owner ?? NO_SESSION;
  if (!body.isStatic) return session !== NO_SESSION && session === context.envelope.session;
  const owner = extensions.get(path)?.owner;
  return isSentBy(owner, context) && owner!.host === body.extension?.host;
}

/** Returns the extension that a registration gets. It changes nothing. */
export function buildExtension(
  body: Register,
  context: ApplyContext,
): InstanceExtension | undefined {
  const spec = body.extension;
  if (spec === undefined) return undefined;
  const path = instancePath(body.service, body.id);
  const previous = isReregistration(body, context) ? context.state.extensions.get(path) : undefined;
  if (spec.host === undefined) return applyUnmanagedSpec(previous, spec, context);
  const extension = applyExtensionSpec(previous, spec, context);
  const owner = { host: spec.host, identities: context.userIdentities ?? [] };
  return withHostMaintenance(path, { ...extension, owner }, context);
}

/** Returns the maintenance mode that the sender has started for a host. */
export function findOwnMaintenance(
  host: string,
  context: ApplyContext,
): HostMaintenanceRow | undefined {
  return context.state.hostMaintenance
    .list(context.root, host)
    .find((row) => isSentBy(row, context));
}

/** Returns the services that a host's maintenance mode covers if it is started or repeated now. */
export function listMaintenanceServices(host: string, context: ApplyContext): string[] {
  const { state, root } = context;
  const present = state.extensions
    .findManaged(root, { host })
    .map((path) => lastPathSegment(parentPath(path)!));
  const covered = findOwnMaintenance(host, context)?.services;
  return selectCoveredServices(present, covered) ?? [ALL_SERVICES];
}

/** Returns the extension of a managed instance with the current maintenance mode of its host. */
export function withHostMaintenance(
  path: string,
  extension: InstanceExtension,
  context: ApplyContext,
): InstanceExtension {
  const { hostMaintenance, rbac } = context.state;
  const service = parentPath(path)!;
  const isAllowed = ({ identities }: HostMaintenanceRow) =>
    rbac.mode !== 'enforce' ||
    (['register', 'operate'] as const).some((verb) => rbac.isAllowed(identities, verb, service));
  const reason = hostMaintenance
    .list(extractNamespaceRoot(path), extension.owner!.host)
    .find((row) => coversService(row.services, lastPathSegment(service)) && isAllowed(row))?.reason;
  return withMaintenance(extension, { scope: 'host', reason }, context);
}

/** Returns a rejection if the extension has too many checks, or does not fit the table or the quota. */
export function checkExtension(
  path: string,
  extension: InstanceExtension,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const { extensions, nodes } = context.state;
  const count = extension.health.checks.length;
  if (count > CHECKS_PER_INSTANCE_MAX) {
    const text = `${path} would have ${count} checks, ${CHECKS_PER_INSTANCE_MAX} is the limit`;
    return rejected('TOO_LARGE', text);
  }
  if (extensions.hasCapacity(path, extension)) {
    const addedBytes = extensions.measure(extension) - extensions.measure(extensions.get(path));
    return checkStorage(context, nodes.get(path) ? 'update' : 'registration', addedBytes);
  }
  const text = `the checks and protocol data of all instances are limited to ${EXTENSION_BYTES_MAX} bytes: deregister some instances first`;
  return rejected('TOO_LARGE', text);
}
