/**
 * Applies the commands that register, update and deregister instances. Each registration is
 * identified by its incarnation: the revision at which it was made. A restarted server may replace
 * its own earlier registration, and requests that carry the old incarnation are then rejected.
 */

import { mayLackPort } from '../../../common/catalog/registration-spec.js';
import {
  decodeHostPort,
  decodeInstance,
  decodeLocation,
  decodeSpec,
  instancePath,
  servicePath,
} from '../../../common/codec/instance.js';
import { isSameExtensionSpec } from '../../../common/codec/instance-extension.js';
import type { Deregister, Register, UpdateInstance } from '../../../common/model/command.js';
import type { Outcome, RejectedOutcome } from '../../../common/model/command-outcome.js';
import {
  applyUnmanagedSpec,
  EMPTY_EXTENSION,
  findCheck,
  hasSameMaintenance,
  toExtensionSpec,
} from '../../../common/model/extension-changes.js';
import { NO_INDEX, NO_SESSION } from '../../../common/model/id-types.js';
import { type InstanceExtension, MIRRORED_FROM } from '../../../common/model/instance-extension.js';
import { DELETE, type Override, WRITE } from '../../../common/model/node.js';
import { parentPath } from '../../../common/model/path.js';
import { type ApplyContext, rejected } from '../apply-context.js';
import { formatEndpoint } from '../departed-instances.js';
import { resolveHost } from '../hosts/host-resolution.js';
import { toTreeNode } from '../instance-nodes.js';
import { isBlocked } from '../instance-overrides.js';
import { isSameData } from '../node-row-allocator.js';
import type { NodeRecord } from '../node-table.js';
import { checkUpdateQuota } from '../quota-checks.js';
import {
  buildExtension,
  checkExtension,
  checkManagedData,
  denyMember,
  isCriticalManaged,
  isReregistration,
} from './managed-instances.js';
import { checkCreatePath, checkCreateUnder, ensureService } from './service-nodes.js';
import { changeHealth, getOwnData, prepareInstanceWrite } from './suspect-instances.js';

export function applyRegister(body: Register, context: ApplyContext): Outcome {
  const path = instancePath(body.service, body.id);
  if (!body.isStatic && context.session === undefined) return rejected('NO_SESSION', path);
  const service = context.state.nodes.get(servicePath(body.service));
  const rejection = checkRegistration(body, context, path, service);
  if (rejection !== undefined) return rejection;
  const { data, address, port } = body;
  const owner = body.isStatic ? NO_SESSION : context.session!.id;
  const existing = context.state.nodes.get(path);
  const extension = buildExtension(body, context);
  const isReplacement =
    existing?.owner !== owner ||
    (context.state.extensions.get(path)?.owner !== undefined && !isReregistration(body, context));
  const stat =
    existing === undefined
      ? context.create(service ?? ensureService(body.service, context), {
          path,
          data,
          owner,
          ttlMs: 0,
          acl: [],
          extension,
          incarnation: context.revision,
          kind: body.isStatic ? 'persistent' : 'ephemeral',
        })
      : context.takeOver(existing, {
          data: isReplacement ? data : prepareInstanceWrite(existing, { data, extension }, context),
          owner,
          extension,
          isReplacement,
          endpoint: { address, port },
        });
  // An override of the id or a drain of the host also applies to a new registration.
  const { state } = context;
  const mayBeDrained = state.hosts.hasDrains && state.hosts.hasRows(context.root);
  const location = mayBeDrained ? decodeLocation(data) : undefined;
  const override = state.getOverride(path, location && resolveHost(state, path, location));
  const claim = { path, stat, tookOver: existing !== undefined };
  return { type: 'registered', ...claim, ...(override !== undefined && { override }) };
}

/**
 * Returns a rejection if the registration is not possible now. It has no side effects, because it
 * is also called as a pre-check.
 */
export function checkRegistration(
  body: Register,
  context: ApplyContext,
  path = instancePath(body.service, body.id),
  service = context.state.nodes.get(servicePath(body.service)),
): RejectedOutcome | undefined {
  const override = context.state.overrides.get(path);
  if (isBlocked(override, context.time)) {
    return rejected('DENIED', `${path} ${describeBlock(override, context.time)}`);
  }
  const extension = buildExtension(body, context);
  const rejection =
    (extension?.owner && denyMember(context)) ??
    (extension && checkExtension(path, extension, context));
  if (rejection !== undefined) return rejection;
  const existing = context.state.nodes.get(path);
  if (existing !== undefined) return checkTakeover(body, existing, context);
  if (service !== undefined) return checkCreateUnder(service, [path], body.data.length, context);
  const parent = servicePath(body.service);
  return checkCreatePath([parentPath(parent)!, parent, path], body.data.length, context);
}

export function applyUpdate(body: UpdateInstance, context: ApplyContext): Outcome {
  const path = instancePath(body.service, body.id);
  const node = context.state.nodes.get(path);
  if (node === undefined) return rejected('NO_NODE', path);
  if (node.stat.incarnation !== body.incarnation) return rejected('REPLACED', path);
  if (!canChangeInstance(node, context)) return rejected('DENIED', path);
  const rejection =
    checkRevision(node, body, context) ??
    context.checkSuspectWrite(node) ??
    checkManagedData(path, body.data, context) ??
    checkPortKept(node, body, context) ??
    checkUpdateQuota(context, node, body.data);
  if (rejection !== undefined) return rejection;
  const extension = buildUpdatedExtension(body, path, context);
  if (extension !== undefined && 'type' in extension) return extension;
  const hasSameData = isSameData(getOwnData(node, context.state), body.data);
  // A change of health alone leaves the node's version, so that it does not wake ZooKeeper clients.
  if (extension !== undefined && hasSameData) changeHealth(node, extension, context);
  // A write that changes nothing emits no event for a suspect.
  else if (!hasSameData || context.state.suspects.get(path) === undefined) {
    const write = { data: body.data, extension: extension ?? context.state.extensions.get(path) };
    const data = prepareInstanceWrite(node, write, context);
    if (extension !== undefined) context.setExtension(node, extension);
    context.setData(node, data);
  }
  return { type: 'set', stat: node.stat };
}

function checkRevision(
  node: NodeRecord,
  { revision }: UpdateInstance,
  { state }: ApplyContext,
): RejectedOutcome | undefined {
  if (revision === undefined || revision === decodeInstance(toTreeNode(node, state))?.revision)
    return undefined;
  return rejected('BAD_VERSION', node.path);
}

/** An update replaces all fields, so one that omits the port would end the instance's traffic. */
function checkPortKept(
  node: NodeRecord,
  { data }: UpdateInstance,
  { state }: ApplyContext,
): RejectedOutcome | undefined {
  const isConsul = mayLackPort(state.extensions.get(node.path)?.protocolData);
  if (isConsul || decodeHostPort(data)?.port !== 0) return undefined;
  return rejected('INVALID_ARGUMENT', `the update of ${node.path} has port 0: set its port`);
}

/** Returns the extension after an update, or undefined if the update does not change it. */
function buildUpdatedExtension(
  { extension: spec }: UpdateInstance,
  path: string,
  context: ApplyContext,
): InstanceExtension | RejectedOutcome | undefined {
  if (spec === undefined) return undefined;
  const previous = context.state.extensions.get(path) ?? EMPTY_EXTENSION;
  const { owner, protocolData } = previous;
  if (owner !== undefined)
    return rejected('INVALID_ARGUMENT', `${path} is managed: use the API that registered it`);
  const extension = applyUnmanagedSpec(
    previous,
    { ...spec, ...(protocolData && { protocolData }) },
    context,
  );
  const isUnchanged =
    hasSameMaintenance(previous, spec) &&
    isSameExtensionSpec(toExtensionSpec(previous), toExtensionSpec(extension));
  if (isUnchanged) return undefined;
  // Only a new check needs capacity. A full table must not keep a failure from being reported.
  const addsCheck = spec.checks.some(({ id }) => findCheck(previous, id) === undefined);
  return (addsCheck ? checkExtension(path, extension, context) : undefined) ?? extension;
}

/**
 * Deregisters an instance. Subscribers see the cause `close` if its own session did so, `operator`
 * for an operator, and `client` for any other client. If its own session gives a reason, the server
 * has failed: the cause is then `grace`, as after the crash of a server that had its own session.
 */
export function applyDeregister(body: Deregister, context: ApplyContext): Outcome {
  const path = instancePath(body.service, body.id);
  const node = context.state.nodes.get(path);
  if (node === undefined) return rejected('NO_NODE', path);
  const isAnyIncarnation = body.incarnation === NO_INDEX;
  if (!isAnyIncarnation && node.stat.incarnation !== body.incarnation)
    return rejected('REPLACED', path);
  const isOperator = body.actor !== '';
  const isExternalRequest = isOperator || isOwnershipWaived(node, context);
  const isAllowed =
    isOwnedBySender(node, context) ||
    (isExternalRequest && context.hasPermission(DELETE, node.parent!));
  if (!isAllowed) return rejected('DENIED', path);
  const isManaged = context.state.extensions.get(path)?.owner !== undefined;
  const denial = isManaged && !isOperator ? denyMember(context) : undefined;
  if (denial !== undefined) return denial;
  if (node.childCount > 0) return rejected('NOT_EMPTY', path);
  if (isOperator) {
    context.audit('deregister', `${body.service}/${body.id}`, body);
    context.delete(node, 'operator');
  } else if (isOwnedBySender(node, context)) {
    context.author = { actor: '', reason: body.reason };
    context.delete(node, body.reason === '' ? 'close' : 'grace');
  } else context.delete(node, 'client');
  return { type: 'deleted' };
}

function checkTakeover(
  body: Register,
  existing: NodeRecord,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const { path } = existing;
  if (body.condition === 'ifFree' && context.state.ownerOf(existing)?.placeholderKind !== 'loss')
    return rejectIdInUse(existing);
  if (body.condition === 'unlessLive' && isOtherLiveRegistration(body, existing, context))
    return hasAddress(existing, body) ? rejected('REPLACED', path) : rejectIdInUse(existing);
  if (!isOwnedBySender(existing, context) && !context.hasPermission(WRITE, existing))
    return rejected('DENIED', path);
  const isClaimable = existing.kind === 'persistent' || existing.kind === 'ephemeral';
  if (!isClaimable) return rejected('NODE_EXISTS', path);
  if (existing.childCount > 0) return rejected('NOT_EMPTY', path);
  return (
    (body.takeover ? undefined : checkIdInUse(body, existing, context)) ??
    checkUpdateQuota(context, existing, body.data)
  );
}

/**
 * Returns whether the holder of an id stands for another process that may be running. A disconnected
 * session does, because its client may be about to attach again. A suspect, a mirror's copy and a
 * managed instance with a critical check do not. The registration time identifies the sender's own
 * instance in an earlier session.
 */
function isOtherLiveRegistration(
  body: Register,
  existing: NodeRecord,
  context: ApplyContext,
): boolean {
  if (isOwnedBySender(existing, context) || isCriticalManaged(existing.path, context)) return false;
  if (context.state.ownerOf(existing)?.placeholderKind !== undefined) return false;
  const holder = decodeSpec('', '', existing.data);
  if (holder === undefined || holder.marker === 'restored') return false;
  if (holder.tags[MIRRORED_FROM] !== undefined) return false;
  return holder.registeredAt !== decodeSpec('', '', body.data)?.registeredAt;
}

/**
 * Returns ID_IN_USE unless the existing registration has the same owner, belongs to a disconnected
 * session, is a managed instance with a critical check, or has the same address and port.
 */
function checkIdInUse(
  body: Register,
  existing: NodeRecord,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const owner = context.state.ownerOf(existing);
  if (owner !== undefined && (owner === context.session || owner.detached)) return undefined;
  if (isReregistration(body, context) || isCriticalManaged(existing.path, context))
    return undefined;
  return hasAddress(existing, body) ? undefined : rejectIdInUse(existing);
}

function rejectIdInUse({ path, data }: NodeRecord): RejectedOutcome {
  const hostPort = decodeHostPort(data);
  return rejected('ID_IN_USE', hostPort === undefined ? path : formatEndpoint(hostPort));
}

/** Returns whether the node holds an instance with this address and port. */
export function hasAddress(
  { data }: NodeRecord,
  { address, port }: Pick<Register, 'address' | 'port'>,
): boolean {
  const hostPort = decodeHostPort(data);
  return hostPort?.address === address && hostPort.port === port;
}

/** Returns whether ownership and the node's ACL allow the sender to change an instance. */
export function canChangeInstance(node: NodeRecord, context: ApplyContext): boolean {
  return (
    isOwnedBySender(node, context) ||
    (isOwnershipWaived(node, context) && context.hasPermission(WRITE, node))
  );
}

/**
 * Returns whether the sender's session owns the instance. An owner may always change its instance,
 * regardless of ACLs.
 */
function isOwnedBySender(node: NodeRecord, context: ApplyContext): boolean {
  return node.owner !== NO_SESSION && node.owner === context.envelope.session;
}

/**
 * Returns whether the request may change an instance that its session does not own. This is the
 * case if the instance is static (has no owner session) or the request was sent without a session.
 */
function isOwnershipWaived(node: NodeRecord, context: ApplyContext): boolean {
  return node.owner === NO_SESSION || context.envelope.session === NO_SESSION;
}

function describeBlock({ actor, reason, until }: Override, time: number): string {
  const author = actor === '' ? 'an operator' : actor;
  const reasonText = reason === '' ? '' : ` (${reason})`;
  const durationText =
    until === 0 ? 'until it is unblocked' : `for another ${Math.ceil((until - time) / 1000)} s`;
  return `was deregistered by ${author}${reasonText}, ${durationText}`;
}
