/**
 * The RBAC permissions that each kind of command requires (`commands/apply.ts`). They are checked
 * before any node that the command names is looked up, so a client without the grant gets the same
 * error whether or not the node exists. Instances are the exception, because their owner determines
 * the required grant.
 */
import { instancePath, isInstancePath, SERVICES_ROOT, servicePath } from '../../codec/instance.js';
import { unreachable } from '../../lib/assert.js';
import type { Verb } from '../../model/access.js';
import type {
  CommandBody,
  Create,
  Deregister,
  Register,
  Transact,
  TransactOperation,
  TreeOperation,
  UpdateInstance,
} from '../../model/command.js';
import { NO_INDEX, NO_SESSION } from '../../model/ids.js';
import { fullPath, rootAbove } from '../../model/namespace.js';
import { type AclEntry, PERMISSIONS_ALL } from '../../model/node.js';
import type { Refused } from '../../model/outcome.js';
import { parentPath } from '../../model/path.js';
import { refused, type Work } from '../apply-context.js';
import { isAt } from '../commands/catalog.js';

/** Creates an authorizer that requires a single grant, regardless of the state of the tree. */
export function needs<Body>(verb: Verb, placeOf: (body: Body, root: string) => string) {
  return (body: Body, work: Work) => lacking(work, verb, placeOf(body, work.root));
}

export function strangerProblem(_: CommandBody, work: Work): Refused | undefined {
  return work.state.rights.isKnown(work.envelope.identities, work.root)
    ? undefined
    : lacking(work, 'read', fullPath(work.root, SERVICES_ROOT));
}

/**
 * Authorizes a registration. A static instance outlives its session and has no owner, so creating
 * or replacing one requires `operate`.
 */
export function registerProblem(body: Register, work: Work): Refused | undefined {
  const path = servicePath(body.service);
  if (body.isStatic) return lacking(work, 'operate', path);
  const refusal = lacking(work, 'register', path);
  return refusal === undefined && displacesStatic(body, work)
    ? lacking(work, 'operate', path)
    : refusal;
}

/**
 * Returns whether the registration would replace a static instance. A request that would fail with
 * ID_IN_USE anyway does not count, so it gets that error.
 */
function displacesStatic(body: Register, { state }: Work): boolean {
  const holder = state.nodes.get(instancePath(body.service, body.id));
  if (holder === undefined || holder.owner !== NO_SESSION) return false;
  return body.takeover || isAt(holder, body);
}

/**
 * Authorizes updating or deregistering an instance. A request that names an actor or matches any
 * incarnation is an operator action. Knowing the incarnation does not prove ownership, because
 * every catalog reader receives it. A client that may register learns nothing new here, because
 * registering would also reveal that the id is taken. All other clients get the same denial whether
 * or not the instance exists.
 */
export function claimProblem(body: Deregister | UpdateInstance, work: Work): Refused | undefined {
  const path = servicePath(body.service);
  const isOperator = body.incarnation === NO_INDEX || ('actor' in body && body.actor !== '');
  if (isOperator) return lacking(work, 'operate', path);
  const unregistered = lacking(work, 'register', path);
  if (!isOthers(body, work)) return unregistered;
  const refusal = lacking(work, 'operate', path);
  return refusal && (unregistered ?? refusal);
}

function isOthers(body: Deregister | UpdateInstance, { state, envelope }: Work): boolean {
  const node = state.nodes.get(instancePath(body.service, body.id));
  return node !== undefined && (node.owner === NO_SESSION || node.owner !== envelope.session);
}

export function transactionProblem(
  { guards, operations }: Transact,
  work: Work,
): Refused | undefined {
  for (const [i, { path }] of guards.entries()) {
    const refusal = checkProblem(path, work);
    if (refusal !== undefined) return { ...refusal, position: -1 - i };
  }
  for (const [position, operation] of operations.entries()) {
    const refusal = stepProblem(operation, work);
    if (refusal !== undefined) return { ...refusal, position };
  }
  return undefined;
}

function stepProblem(operation: TransactOperation, work: Work): Refused | undefined {
  switch (operation.kind) {
    case 'check':
      return checkProblem(operation.path, work);
    case 'raise':
      return lacking(work, 'write', operation.path);
    case 'create':
    case 'set':
    case 'delete':
      return changeProblem(operation, work);
    default:
      return unreachable(operation);
  }
}

function checkProblem(path: string, work: Work): Refused | undefined {
  const refusal = lacking(work, 'read', path);
  return refusal !== undefined && work.state.isOwnInstance(work.envelope, path)
    ? undefined
    : refusal;
}

/**
 * Authorizes a node write. A `register` grant suffices for instance nodes, because ZooKeeper
 * clients register by creating a node and deregister by deleting it.
 */
export function changeProblem(operation: TreeOperation, work: Work): Refused | undefined {
  const refusal = lacking(work, 'write', placeOf(operation));
  if (refusal === undefined) return undefined;
  return isRegistration(operation, work) || createsAncestor(operation, work) ? undefined : refusal;
}

/**
 * Returns whether the operation creates an empty ancestor of a path that the sender may write.
 * Without this, `write /locks/web` would be useless until another client had created `/locks`.
 */
function createsAncestor(operation: TreeOperation, { state, envelope }: Work): boolean {
  if (operation.kind !== 'create') return false;
  const { path, acl } = operation;
  if (path === rootAbove(path) || isInstancePath(path)) return false;
  const isPlain = isEmptyPlace(operation) && acl.every(isForAll);
  return isPlain && state.rights.mayWriteBelow(envelope.identities, path);
}

/**
 * Returns the path to authorize. For a sequential create this is the parent, because the final name
 * is not known and is a sibling of the given prefix.
 */
function placeOf(operation: TreeOperation): string {
  const { kind, path } = operation;
  return kind === 'create' && operation.sequential ? (parentPath(path) ?? path) : path;
}

function isRegistration(operation: TreeOperation, { state, envelope }: Work): boolean {
  const { path } = operation;
  const { identities } = envelope;
  if (operation.kind !== 'create') return state.isOwnInstance(envelope, path);
  // Reject an instance with a custom ACL, which would be counted but invisible to callers.
  if (!operation.acl.every(isForAll)) return false;
  return isInstancePath(path)
    ? operation.nodeKind === 'ephemeral' &&
        state.rights.may(identities, 'register', placeOf(operation))
    : isEmptyPlace(operation) && state.rights.mayRegisterBelow(identities, path);
}

/**
 * Returns whether the operation creates a plain node without data, such as `/services` or a service
 * node without settings.
 */
function isEmptyPlace({ sequential, data, nodeKind }: Create): boolean {
  const isPlain = nodeKind === 'persistent' || nodeKind === 'container';
  return isPlain && !sequential && data.length === 0;
}

function isForAll({ scheme, id, permissions }: AclEntry): boolean {
  return scheme === 'world' && id === 'anyone' && permissions === PERMISSIONS_ALL;
}

function lacking(work: Work, verb: Verb, path: string): Refused | undefined {
  const { isAllowed, reason } = work.state.rights.judge(work.envelope.identities, verb, path);
  return isAllowed ? undefined : refused('DENIED', reason);
}
