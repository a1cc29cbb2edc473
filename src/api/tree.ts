/** API operations on tree nodes: data, children, ACLs, value history, quotas and watches. */
import type * as wire from '../gen/index.js';
import { unreachable } from '../lib/assert.js';
import type { NodeVersion } from '../model/audit-records.js';
import {
  ANY_VERSION,
  type CommandBody,
  type Create,
  type Delete,
  type DeleteTree,
  type Guard,
  type SetData,
  type Transact,
  type TransactOperation,
} from '../model/command.js';
import { invalid, RollcallError } from '../model/errors.js';
import { asRevision, asSessionId, type Revision } from '../model/ids.js';
import type { AclEntry } from '../model/node.js';
import type { Created, TransactResult } from '../model/outcome.js';
import { nameOf, pathProblem } from '../model/path.js';
import { dataFrom, NODE_KINDS, nodeMessage, statMessage } from '../rpc/convert.js';
import type { Outgoing } from '../rpc/message-types.js';
import type { WatchScope, WatchStart } from '../server/service.js';
import {
  type Answered,
  change,
  done,
  type Frame,
  type OperationsOf,
  outcomeOf,
  read,
} from './operation.js';

export const TREE: OperationsOf<wire.Services['Tree'], 'Watch'> = {
  Create: change(createBody, (delivery) =>
    createdMessage(outcomeOf(delivery, 'created'), delivery.revision),
  ),
  Set: change(setBody, statAnswer),
  Delete: change(signedDelete, (delivery) => {
    return { revision: delivery.revision, nodes: nodesGone(delivery) };
  }),
  Transact: change(transactBody, (delivery) => {
    const { revision } = delivery;
    const { results } = outcomeOf(delivery, 'transacted');
    return { results: results.map((result) => resultMessage(result, revision)), revision };
  }),
  Get: read(
    'node',
    ({ path }) => pathError(path) ?? { type: 'get', path },
    ({ node }) => ({ node: node && nodeMessage(node) }),
  ),
  List: read(
    'nodes',
    ({ path, after, limit, withData, recursive }) => {
      const isPathAfter = recursive && after !== '';
      const type = recursive ? 'subtree' : 'list';
      const problem = pathError(path) ?? (isPathAfter ? pathError(after) : undefined);
      return problem ?? { type, path, after, limit, withData };
    },
    ({ nodes, more }, { recursive }) => {
      if (nodes === undefined) return noNode();
      const last = more ? (nodes.at(-1)?.path ?? '') : '';
      return { nodes: nodes.map(nodeMessage), nextAfter: recursive ? last : nameOf(last) };
    },
  ),
  GetAcl: read(
    'acl',
    ({ path }) => pathError(path) ?? { type: 'acl', path },
    ({ found }) => (found ? { acl: found.acl, stat: statMessage(found.stat) } : noNode()),
  ),
  SetAcl: change(({ path, acl, version }) => {
    return { kind: 'setAcl', path, acl: aclOf(acl), version: version ?? ANY_VERSION };
  }, statAnswer),
  History: read(
    'history',
    ({ path }) => pathError(path) ?? { type: 'history', path },
    ({ values }) => ({ values: values.map(pastValueMessage) }),
  ),
  PurgeHistory: change(
    ({ path, value, actor, reason }) => {
      return { kind: 'forget', path, value: asRevision(value), actor, reason };
    },
    (delivery) => ({ revision: delivery.revision, values: outcomeOf(delivery, 'removed').nodes }),
  ),
  Quotas: read(
    'quotas',
    () => ({ type: 'quotas' }),
    ({ quotas }) => ({
      quotas: quotas.map(({ limits, ...usage }) => {
        return { ...usage, maxNodes: limits.nodes, maxBytes: limits.bytes };
      }),
    }),
  ),
  SetQuota: change(({ path, maxNodes, maxBytes, actor, reason }) => {
    const limits = { nodes: maxNodes, bytes: maxBytes };
    return { kind: 'setQuota', path, limits, actor, reason };
  }, done),
};

function createBody(message: wire.CreateRequest): Create | RollcallError {
  const nodeKind = NODE_KINDS[message.kind];
  if (nodeKind === undefined) return invalid(`unknown kind of node ${message.kind}`);
  const { path, sequential, ttlMs } = message;
  const data = dataFrom(message);
  return { kind: 'create', path, data, nodeKind, sequential, ttlMs, acl: aclOf(message.acl) };
}

function setBody(message: wire.SetRequest): SetData {
  const { path, version } = message;
  return { kind: 'set', path, data: dataFrom(message), version: version ?? ANY_VERSION };
}

/**
 * Builds a delete command. A single-node delete with an actor or reason is wrapped in a
 * transaction, because only a transaction can record them.
 */
function signedDelete(message: wire.DeleteRequest): CommandBody | RollcallError {
  const body = deleteBody(message);
  const by = { actor: message.actor, reason: message.reason };
  const isSigned = message.actor !== '' || message.reason !== '';
  if (!isSigned || body instanceof RollcallError || body.kind !== 'delete') return body;
  return { kind: 'transact', guards: [], operations: [body], by };
}

function deleteBody(message: wire.DeleteRequest): Delete | DeleteTree | RollcallError {
  const { path, version, recursive } = message;
  const by = { actor: message.actor, reason: message.reason };
  if (!recursive) return { kind: 'delete', path, version: version ?? ANY_VERSION };
  if (version !== undefined) return invalid('version cannot be combined with recursive');
  return { kind: 'deleteTree', path, by };
}

function aclOf(entries: readonly wire.AclEntry[]): AclEntry[] {
  return entries.map(({ scheme, id, permissions }) => ({ scheme, id, permissions }));
}

function transactBody(message: wire.TransactRequest): Transact | RollcallError {
  const operations: TransactOperation[] = [];
  for (const each of message.operations) {
    const operation = operationBody(each);
    if (operation instanceof RollcallError) return operation;
    operations.push(operation);
  }
  const by = { actor: message.actor, reason: message.reason };
  return { kind: 'transact', guards: message.guards.map(guard), operations, by };
}

function operationBody(message: wire.Operation): TransactOperation | RollcallError {
  switch (message.operation) {
    case 'create':
      return createBody(message.create!);
    case 'set':
      return setBody(message.set!);
    case 'delete': {
      const body = deleteBody(message.delete!);
      if (body instanceof RollcallError || body.kind === 'delete') return body;
      return invalid('recursive cannot be used in a transaction');
    }
    case 'advanceCounters': {
      const { path, version, createCount } = message.advanceCounters!;
      return { kind: 'raise', path, version, createCount };
    }
    default:
      return invalid('an operation of the transaction is not set');
  }
}

function guard(message: wire.Guard): Guard {
  const { path, exists, version, createRevision, modifyRevision, owner } = message;
  const { childrenRevision, data } = message;
  return {
    path,
    ...(exists !== undefined && { exists }),
    ...(version !== undefined && { version }),
    ...(createRevision !== undefined && { createRevision: asRevision(createRevision) }),
    ...(modifyRevision !== undefined && { modifyRevision: asRevision(modifyRevision) }),
    ...(childrenRevision !== undefined && { childrenRevision: asRevision(childrenRevision) }),
    ...(owner !== undefined && { owner: asSessionId(owner) }),
    ...(data !== undefined && { data }),
  };
}

function createdMessage(
  { path, stat }: Created,
  revision: Revision,
): Outgoing<wire.CreateResponse> {
  return { path, stat: statMessage(stat), revision };
}

/** Builds the response of any write that gives a node a new version. */
export function statAnswer(delivery: Answered): Outgoing<wire.SetResponse> {
  return { stat: statMessage(outcomeOf(delivery, 'set').stat), revision: delivery.revision };
}

/** Returns the number of nodes that a recursive delete removed, or 0 for a plain delete. */
export function nodesGone(delivery: Answered): number {
  if (delivery.type !== 'outcome' || delivery.outcome.type !== 'removed') return 0;
  return delivery.outcome.nodes;
}

function resultMessage(result: TransactResult, revision: Revision): Outgoing<wire.OperationResult> {
  switch (result.type) {
    case 'created':
      return { create: createdMessage(result, revision) };
    case 'set':
      return { set: { stat: statMessage(result.stat), revision } };
    case 'deleted':
      return { delete: { revision } };
    case 'checked':
      // This API uses guards instead of check operations, so there is no result message for a
      // check.
      return {};
    default:
      return unreachable(result);
  }
}

function pastValueMessage({ end, ...value }: NodeVersion): Outgoing<wire.NodeVersion> {
  if (end === undefined) return value;
  const { isDeleted, ...rest } = end;
  return { ...value, end: { ...rest, deleted: isDeleted } };
}

function noNode(): RollcallError {
  return new RollcallError('NO_NODE', 'no such node');
}

function pathError(path: string): RollcallError | undefined {
  const problem = pathProblem(path);
  return problem === undefined ? undefined : invalid(problem);
}

const SCOPES: readonly WatchScope[] = ['node', 'children', 'subtree'];

/** Converts a watch request message. The request ID also becomes the watch ID. */
export function watchRequest(
  message: wire.WatchRequest,
  { id, timeoutMs }: Frame,
): WatchStart | RollcallError {
  const { path } = message;
  const scope = SCOPES[message.scope];
  if (scope === undefined) return invalid(`unknown scope ${message.scope}`);
  const start = startOf(message);
  return pathError(path) ?? { type: 'watch', id, timeoutMs, watch: id, path, scope, start };
}

function startOf(message: wire.WatchRequest): WatchStart['start'] {
  if (message.afterRevision !== undefined) return asRevision(message.afterRevision);
  return message.snapshot === true ? 'snapshot' : 'now';
}
