/** API operations on tree nodes: data, children, ACLs, value history, quotas and watches. */
import type * as wire from '../../common/gen/index.js';
import { unreachable } from '../../common/lib/assert.js';
import type { NodeVersion, Replacement } from '../../common/model/audit-records.js';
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
} from '../../common/model/command.js';
import type { CreatedOutcome, TransactResult } from '../../common/model/command-outcome.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { asRevision, asSessionId, type Revision } from '../../common/model/id-types.js';
import { normalizeFlags } from '../../common/model/key-locks.js';
import type { AclEntry } from '../../common/model/node.js';
import { lastPathSegment, validatePath } from '../../common/model/path.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import {
  fromKindEnum,
  getNodeData,
  toNodeMessage,
  toStatMessage,
} from '../../common/rpc/proto-conversions.js';
import type { WatchScope, WatchStart } from '../../server/member/member-api.js';
import {
  expectOutcome,
  type OperationsOf,
  type RequestHeader,
  readOperation,
  revisionResponse,
  type SuccessDelivery,
  writeOperation,
} from './operation.js';

export const TREE_OPERATIONS: OperationsOf<wire.Services['Tree'], 'Watch'> = {
  Create: writeOperation(toCreateCommand, (delivery) =>
    toCreateResponse(expectOutcome(delivery, 'created'), delivery.revision),
  ),
  Set: writeOperation(toSetCommand, toStatResponse),
  Delete: writeOperation(toAuditedDeleteCommand, (delivery) => {
    return { revision: delivery.revision, nodes: countDeletedNodes(delivery) };
  }),
  Transact: writeOperation(toTransactCommand, (delivery) => {
    const { revision } = delivery;
    const { results } = expectOutcome(delivery, 'transacted');
    return { results: results.map((result) => toOperationResult(result, revision)), revision };
  }),
  Get: readOperation(
    'node',
    ({ path }) => checkPath(path) ?? { type: 'get', path },
    ({ node }, { withProtocolData }) => ({
      node: node && toNodeMessage(node),
      ...(withProtocolData && {
        protocolData: node?.extension?.protocolData,
        override: node?.override,
        health: node?.extension?.health,
      }),
    }),
  ),
  List: readOperation(
    'nodes',
    ({ path, after, limit, withData, recursive }) => {
      const isPathAfter = recursive && after !== '';
      const type = recursive ? 'subtree' : 'list';
      const validationError = checkPath(path) ?? (isPathAfter ? checkPath(after) : undefined);
      return validationError ?? { type, path, after, limit, withData };
    },
    ({ nodes, more }, { recursive }) => {
      if (nodes === undefined) return createNoNodeError();
      const lastPath = more ? (nodes.at(-1)?.path ?? '') : '';
      return {
        nodes: nodes.map(toNodeMessage),
        nextAfter: recursive ? lastPath : lastPathSegment(lastPath),
      };
    },
  ),
  GetAcl: readOperation(
    'acl',
    ({ path }) => checkPath(path) ?? { type: 'acl', path },
    ({ found }) =>
      found ? { acl: found.acl, stat: toStatMessage(found.stat) } : createNoNodeError(),
  ),
  SetAcl: writeOperation(({ path, acl, version }) => {
    return { kind: 'setAcl', path, acl: toAcl(acl), version: version ?? ANY_VERSION };
  }, toStatResponse),
  History: readOperation(
    'history',
    ({ path }) => checkPath(path) ?? { type: 'history', path },
    ({ values }) => ({ values: values.map(toNodeVersionMessage) }),
  ),
  ListDeleted: readOperation(
    'deletedNodes',
    ({ path, after, limit, deleteRevision }) =>
      checkPath(path) ??
      checkPath(after || path) ?? {
        type: 'deletedNodes',
        path,
        after,
        limit,
        deleteRevision: asRevision(deleteRevision),
      },
    ({ nodes, more }) => ({
      nodes: nodes.map((node) => ({ ...node, end: toReplacementMessage(node.end) })),
      nextAfter: more ? nodes.at(-1)!.path : '',
    }),
  ),
  PurgeHistory: writeOperation(
    ({ path, value, actor, reason }) => {
      return { kind: 'forget', path, value: asRevision(value), actor, reason };
    },
    (delivery) => ({
      revision: delivery.revision,
      values: expectOutcome(delivery, 'removed').nodes,
    }),
  ),
  Quotas: readOperation(
    'quotas',
    () => ({ type: 'quotas' }),
    ({ quotas }) => ({
      quotas: quotas.map(({ limits, ...usage }) => {
        return { ...usage, maxNodes: limits.nodes, maxBytes: limits.bytes };
      }),
    }),
  ),
  SetQuota: writeOperation(({ path, maxNodes, maxBytes, actor, reason }) => {
    const limits = { nodes: maxNodes, bytes: maxBytes };
    return { kind: 'setQuota', path, limits, actor, reason };
  }, revisionResponse),
  SetStorageQuota: writeOperation(
    ({ limitBytes, actor, reason }) => ({ kind: 'setStorageQuota', limitBytes, actor, reason }),
    revisionResponse,
  ),
};

function toCreateCommand(message: wire.CreateRequest): Create | RollcallError {
  const nodeKind = message.kind === 0 ? 'persistent' : fromKindEnum(message.kind);
  if (nodeKind === undefined) return invalidArgument(`unknown kind of node ${message.kind}`);
  const { path, sequential, ttlMs } = message;
  const data = getNodeData(message);
  return { kind: 'create', path, data, nodeKind, sequential, ttlMs, acl: toAcl(message.acl) };
}

function toSetCommand(message: wire.SetRequest): SetData | RollcallError {
  const { path } = message;
  const version = message.version ?? ANY_VERSION;
  const data = getNodeData(message);
  if (!message.createAs) return { kind: 'set', path, data, version };
  const createAs = fromKindEnum(message.createAs);
  if (createAs === undefined) return invalidArgument(`unknown kind of node ${message.createAs}`);
  return { kind: 'set', path, data, version, createAs };
}

/**
 * Builds a delete command. A single-node delete with an actor or reason is wrapped in a
 * transaction, because only a transaction can record them.
 */
function toAuditedDeleteCommand(message: wire.DeleteRequest): CommandBody | RollcallError {
  const body = toDeleteCommand(message);
  const auditInfo = { actor: message.actor, reason: message.reason };
  const hasAuditInfo = message.actor !== '' || message.reason !== '';
  if (!hasAuditInfo || body instanceof RollcallError || body.kind !== 'delete') return body;
  return { kind: 'transact', guards: [], operations: [body], by: auditInfo };
}

function toDeleteCommand(message: wire.DeleteRequest): Delete | DeleteTree | RollcallError {
  const { path, version, recursive } = message;
  const auditInfo = { actor: message.actor, reason: message.reason };
  if (!recursive) return { kind: 'delete', path, version: version ?? ANY_VERSION };
  if (version !== undefined) return invalidArgument('version cannot be combined with recursive');
  return { kind: 'deleteTree', path, by: auditInfo };
}

function toAcl(entries: readonly wire.AclEntry[]): AclEntry[] {
  return entries.map(({ scheme, id, permissions }) => ({ scheme, id, permissions }));
}

function toTransactCommand(message: wire.TransactRequest): Transact | RollcallError {
  const operations: TransactOperation[] = [];
  for (const operationMessage of message.operations) {
    const operation = toTransactOperation(operationMessage);
    if (operation instanceof RollcallError) return operation;
    operations.push(operation);
  }
  const auditInfo = { actor: message.actor, reason: message.reason };
  return { kind: 'transact', guards: message.guards.map(toGuard), operations, by: auditInfo };
}

function toTransactOperation(message: wire.Operation): TransactOperation | RollcallError {
  switch (message.operation) {
    case 'create':
      return toCreateCommand(message.create!);
    case 'set':
      return message.set!.createAs
        ? invalidArgument('a set in a transaction cannot create its node: use create')
        : toSetCommand(message.set!);
    case 'delete': {
      const body = toDeleteCommand(message.delete!);
      if (body instanceof RollcallError || body.kind === 'delete') return body;
      return invalidArgument('recursive cannot be used in a transaction');
    }
    case 'advanceCounters': {
      const { path, version, createCount } = message.advanceCounters!;
      return { kind: 'raise', path, version, createCount };
    }
    case 'setKey': {
      const { path, data, flags: text } = message.setKey!;
      const flags = normalizeFlags(text);
      if (flags !== undefined) return { kind: 'setKey', path, data, flags };
      return invalidArgument(`flags must be an integer from 0 to 2^64 - 1, got "${text}"`);
    }
    default:
      return invalidArgument('an operation of the transaction is not set');
  }
}

function toGuard(message: wire.Guard): Guard {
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

function toCreateResponse(
  { path, stat }: CreatedOutcome,
  revision: Revision,
): Outgoing<wire.CreateResponse> {
  return { path, stat: toStatMessage(stat), revision };
}

/** Builds the response of any write that gives a node a new version. */
export function toStatResponse(delivery: SuccessDelivery): Outgoing<wire.SetResponse> {
  return { stat: toStatMessage(expectOutcome(delivery, 'set').stat), revision: delivery.revision };
}

/** Returns the number of nodes that a recursive delete removed, or 0 for a plain delete. */
function countDeletedNodes(delivery: SuccessDelivery): number {
  if (delivery.type !== 'outcome' || delivery.outcome.type !== 'removed') return 0;
  return delivery.outcome.nodes;
}

function toOperationResult(
  result: TransactResult,
  revision: Revision,
): Outgoing<wire.OperationResult> {
  switch (result.type) {
    case 'created':
      return { create: toCreateResponse(result, revision) };
    case 'set':
      return { set: { stat: toStatMessage(result.stat), revision } };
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

function toNodeVersionMessage({ end, ...value }: NodeVersion): Outgoing<wire.NodeVersion> {
  return end === undefined ? value : { ...value, end: toReplacementMessage(end) };
}

function toReplacementMessage({ isDeleted, ...change }: Replacement): Outgoing<wire.Replacement> {
  return { ...change, deleted: isDeleted };
}

function createNoNodeError(): RollcallError {
  return new RollcallError('NO_NODE', 'no such node');
}

function checkPath(path: string): RollcallError | undefined {
  const validationError = validatePath(path);
  return validationError === undefined ? undefined : invalidArgument(validationError);
}

/** In the order of their protobuf enum numbers, which start at 1. */
const SCOPES: readonly WatchScope[] = ['node', 'children', 'subtree'];

/** Converts a watch request message. The request ID also becomes the watch ID. */
export function toWatchRequest(
  message: wire.WatchRequest,
  { id, timeoutMs }: RequestHeader,
): WatchStart | RollcallError {
  const { path } = message;
  const scope = message.scope === 0 ? 'node' : SCOPES[message.scope - 1];
  if (scope === undefined) return invalidArgument(`unknown scope ${message.scope}`);
  const start = parseWatchStart(message);
  return checkPath(path) ?? { type: 'watch', id, timeoutMs, watch: id, path, scope, start };
}

function parseWatchStart(message: wire.WatchRequest): WatchStart['start'] {
  if (message.afterRevision !== undefined) return asRevision(message.afterRevision);
  return message.snapshot === true ? 'snapshot' : 'now';
}
