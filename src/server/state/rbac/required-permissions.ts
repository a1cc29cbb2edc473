/**
 * The RBAC permissions that each kind of command requires (`commands/apply.ts`). They are checked
 * before any node that the command names is looked up, so a client without the grant gets the same
 * error whether or not the node exists. Instances are the exception, because their owner determines
 * the required grant.
 */

import {
  decodeSpec,
  instancePath,
  isInstancePath,
  SERVICES_ROOT,
  servicePath,
} from '../../../common/codec/instance.js';
import { unreachable } from '../../../common/lib/assert.js';
import type { Verb } from '../../../common/model/access.js';
import type {
  CommandBody,
  Create,
  Deregister,
  Register,
  Transact,
  TransactOperation,
  TreeOperation,
  UpdateInstance,
} from '../../../common/model/command.js';
import type { RejectedOutcome } from '../../../common/model/command-outcome.js';
import type { SetHostMaintenance } from '../../../common/model/health-commands.js';
import { NO_INDEX, NO_SESSION } from '../../../common/model/id-types.js';
import { listVipAddresses, MIRRORED_FROM } from '../../../common/model/instance-extension.js';
import { extractNamespaceRoot, qualifyPath } from '../../../common/model/namespace.js';
import { isOpenAclEntry } from '../../../common/model/node.js';
import { parentPath } from '../../../common/model/path.js';
import { type ApplyContext, rejected } from '../apply-context.js';
import type { InstanceHealthChange } from '../commands/instance-health.js';
import { hasAddress } from '../commands/instance-registration.js';
import { authorizeLockSession } from '../commands/key-locks.js';
import {
  hasExpiredOwner,
  isCriticalManaged,
  isManagedBySender,
  isProbeResult,
  isSentBy,
} from '../commands/managed-instances.js';
import { findHostMaintenance } from '../hosts/agent-permissions.js';
import { isOwnHostEntry } from './own-host.js';
import { findRevokedDelegator } from './revocation.js';

/** Creates an authorizer that requires a single grant, regardless of the state of the tree. */
export function requireGrant<Body>(verb: Verb, getResource: (body: Body, root: string) => string) {
  return (body: Body, context: ApplyContext) =>
    checkGrant(context, verb, getResource(body, context.root));
}

export function authorizeSession(
  _: CommandBody,
  context: ApplyContext,
): RejectedOutcome | undefined {
  return context.state.rbac.hasAnyRole(context.envelope.identities, context.root)
    ? undefined
    : checkGrant(context, 'read', qualifyPath(context.root, SERVICES_ROOT));
}

/**
 * Authorizes a registration. A static instance outlives its session and has no owner, so creating
 * or replacing one requires `operate`. A managed instance has an owner, so `register` suffices.
 */
export function authorizeRegister(
  body: Register,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const path = servicePath(body.service);
  if (body.isStatic && body.extension?.host === undefined)
    return checkGrant(context, 'operate', path) ?? checkVipAddresses(body, context);
  const denial = body.isStatic
    ? checkGrant(context, 'register', path)
    : (checkRegistrant(body, context) ?? checkDelegator(body, context));
  if (denial !== undefined) return denial;
  const needsOperate = displacesStatic(body, context) || copiesProtocolData(body);
  return (
    (needsOperate ? checkGrant(context, 'operate', path) : undefined) ??
    checkVipAddresses(body, context)
  );
}

/**
 * Requires `register` on each VIP address other than the service's own name. Eureka clients select
 * instances by VIP address, so an instance with another service's name would receive its traffic.
 */
function checkVipAddresses(
  { service, extension }: Register,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const { state, envelope, root } = context;
  const denied = listVipAddresses(extension?.protocolData).find((name) => {
    const path = qualifyPath(root, `${SERVICES_ROOT}/${name}`);
    return (
      path.toLowerCase() !== servicePath(service).toLowerCase() &&
      !state.rbac.isAllowed(envelope.identities, 'register', path)
    );
  });
  if (denied === undefined) return undefined;
  const text = `the VIP address "${denied}" needs the permission "register ${denied}": grant it, or use the name of the service`;
  return rejected('DENIED', text);
}

/**
 * Returns whether a mirror's copy has protocol data. No adapter has derived that data from the
 * instance, so it can make Consul clients see another service's ID.
 */
function copiesProtocolData({ service, id, data, extension }: Register): boolean {
  if (extension?.protocolData === undefined) return false;
  return decodeSpec(service, id, data)?.tags[MIRRORED_FROM] !== undefined;
}

/**
 * Returns whether the registration would replace a static instance, or another identity's managed
 * instance that has neither a critical check nor an expired token. Returns false if the request
 * would fail with ID_IN_USE anyway, so that the client gets that error, not a permission error.
 */
function displacesStatic(body: Register, context: ApplyContext): boolean {
  const path = instancePath(body.service, body.id);
  const existingNode = context.state.nodes.get(path);
  if (existingNode?.owner !== NO_SESSION || body.condition === 'ifFree') return false;
  if (isManagedBySender(path, context) || isCriticalManaged(path, context)) return false;
  return !hasExpiredOwner(path, context) && (body.takeover || hasAddress(existingNode, body));
}

/**
 * Authorizes updating or deregistering an instance. The owning session needs the `register`
 * permission. Any other client needs `operate`, as does a request that sets `actor` or omits the
 * incarnation (the registration's revision, which is public and so does not prove ownership). A
 * client with neither permission gets the same denial whether or not the instance exists.
 */
export function authorizeInstanceChange(
  body: Deregister | UpdateInstance,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const path = servicePath(body.service);
  const isOperator = body.incarnation === NO_INDEX || ('actor' in body && body.actor !== '');
  return isOperator ? checkGrant(context, 'operate', path) : authorizeOwner(body, context);
}

/** Authorizes a change to the checks or the maintenance mode of an instance. */
export function authorizeHealthChange(
  body: InstanceHealthChange,
  context: ApplyContext,
): RejectedOutcome | undefined {
  return isProbeResult(body, context) ? undefined : authorizeOwner(body, context);
}

/**
 * Authorizes a change to the maintenance mode of a host. Any client that may register a service can
 * start and end its own. Ending another identity's, which would keep it DOWN, needs an operator.
 */
export function authorizeHostMaintenance(
  { host, isEnabled }: SetHostMaintenance,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const { state, root, envelope } = context;
  const services = qualifyPath(root, SERVICES_ROOT);
  const row = findHostMaintenance(state, host, { root, identities: envelope.identities });
  const isOwn = isEnabled || row === undefined || isSentBy(row, context);
  return isOwn && state.rbac.mayRegisterBelow(envelope.identities, services)
    ? undefined
    : checkGrant(context, 'operate', services);
}

type InstanceRef = Pick<Register, 'service' | 'id'> & { readonly data?: Uint8Array };

/** Requires `register`, unless the instance is and remains a check of the sender's own host. */
function checkRegistrant(
  { service, id, data }: InstanceRef,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const { state, envelope } = context;
  const denial = checkGrant(context, 'register', servicePath(service));
  if (denial === undefined) return undefined;
  const path = instancePath(service, id);
  const versions = [state.nodes.get(path), data && { path, data }].filter((it) => it !== undefined);
  const isOwn = versions.every((version) => isOwnHostEntry(state, envelope.identities, version));
  return isOwn && versions.length > 0 ? undefined : denial;
}

/** Keeps an agent from registering again what the revocation of an expired token has removed. */
function checkDelegator(
  { service, id }: InstanceRef,
  { session, state }: ApplyContext,
): RejectedOutcome | undefined {
  const identity = session && findRevokedDelegator(session, instancePath(service, id), state);
  if (identity === undefined) return undefined;
  return rejected('DENIED', `${identity} may no longer register it: use another token`);
}

function authorizeOwner(body: InstanceRef, context: ApplyContext): RejectedOutcome | undefined {
  const path = servicePath(body.service);
  const registerDenial = checkRegistrant(body, context);
  if (isManagedBySender(instancePath(body.service, body.id), context))
    return registerDenial && checkGrant(context, 'operate', path) && registerDenial;
  if (!isOwnedByOther(body, context)) return registerDenial;
  const denial = checkGrant(context, 'operate', path);
  return denial && (registerDenial ?? denial);
}

function isOwnedByOther({ service, id }: InstanceRef, context: ApplyContext): boolean {
  const node = context.state.nodes.get(instancePath(service, id));
  if (node === undefined) return false;
  return node.owner === NO_SESSION || node.owner !== context.envelope.session;
}

export function authorizeTransaction(
  { guards, operations }: Transact,
  context: ApplyContext,
): RejectedOutcome | undefined {
  for (const [i, { path }] of guards.entries()) {
    const denial = authorizeCheck(path, context);
    if (denial !== undefined) return { ...denial, position: -1 - i };
  }
  for (const [position, operation] of operations.entries()) {
    const denial = authorizeOperation(operation, context);
    if (denial !== undefined) return { ...denial, position };
  }
  return undefined;
}

function authorizeOperation(
  operation: TransactOperation,
  context: ApplyContext,
): RejectedOutcome | undefined {
  switch (operation.kind) {
    case 'check':
      return authorizeCheck(operation.path, context);
    case 'setKey': {
      const uuid = operation.lock?.holder;
      const denial = checkGrant(context, 'write', operation.path);
      return denial ?? (uuid ? authorizeLockSession({ uuid }, context) : undefined);
    }
    case 'raise':
      return checkGrant(context, 'write', operation.path);
    case 'create':
    case 'set':
    case 'delete':
      return authorizeWrite(operation, context);
    default:
      return unreachable(operation);
  }
}

function authorizeCheck(path: string, context: ApplyContext): RejectedOutcome | undefined {
  const denial = checkGrant(context, 'read', path);
  return denial !== undefined && context.state.isOwnInstance(context.envelope, path)
    ? undefined
    : denial;
}

/**
 * Authorizes a node write. A `register` grant suffices for instance nodes, because ZooKeeper
 * clients register by creating a node and deregister by deleting it.
 */
export function authorizeWrite(
  operation: TreeOperation,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const denial = checkGrant(context, 'write', getAuthorizedPath(operation));
  if (denial === undefined) return undefined;
  return isRegistration(operation, context) || createsAncestor(operation, context)
    ? undefined
    : denial;
}

/**
 * Returns whether the operation creates an empty ancestor of a path that the sender may write.
 * Without this, `write /locks/web` would be useless until another client had created `/locks`.
 */
function createsAncestor(operation: TreeOperation, { state, envelope }: ApplyContext): boolean {
  if (operation.kind !== 'create') return false;
  const { path, acl } = operation;
  if (path === extractNamespaceRoot(path) || isInstancePath(path)) return false;
  const isPlain = createsEmptyNode(operation) && acl.every(isOpenAclEntry);
  return isPlain && state.rbac.mayWriteBelow(envelope.identities, path);
}

/**
 * Returns the path to authorize. For a sequential create this is the parent, because the final name
 * is not known and is a sibling of the given prefix.
 */
function getAuthorizedPath(operation: TreeOperation): string {
  const { kind, path } = operation;
  return kind === 'create' && operation.sequential ? (parentPath(path) ?? path) : path;
}

function isRegistration(operation: TreeOperation, { state, envelope }: ApplyContext): boolean {
  const { path } = operation;
  const { identities } = envelope;
  if (operation.kind === 'set') return state.isOwnInstance(envelope, path);
  if (operation.kind === 'delete') {
    // Deleting another session's node is the takeover of ZooKeeper clients: after a crash, Curator
    // and Dubbo delete their predecessor's node before they create theirs.
    const isEphemeral = (state.nodes.get(path)?.owner ?? NO_SESSION) !== NO_SESSION;
    return (
      isEphemeral && isInstancePath(path) && state.rbac.isAllowed(identities, 'register', path)
    );
  }
  // Reject an instance with a custom ACL, which would be counted but invisible to callers.
  if (!operation.acl.every(isOpenAclEntry)) return false;
  return isInstancePath(path)
    ? operation.nodeKind === 'ephemeral' &&
        state.rbac.isAllowed(identities, 'register', getAuthorizedPath(operation))
    : createsEmptyNode(operation) && state.rbac.mayRegisterBelow(identities, path);
}

/**
 * Returns whether the operation creates a plain node without data, such as `/services` or a service
 * node without settings.
 */
function createsEmptyNode({ sequential, data, nodeKind }: Create): boolean {
  const isPlain = nodeKind === 'persistent' || nodeKind === 'container';
  return isPlain && !sequential && data.length === 0;
}

function checkGrant(context: ApplyContext, verb: Verb, path: string): RejectedOutcome | undefined {
  const { isAllowed, reason } = context.state.rbac.authorize(
    context.envelope.identities,
    verb,
    path,
  );
  return isAllowed ? undefined : rejected('DENIED', reason);
}
