/**
 * Reference model of node operations, single and transactional. ACLs are not modeled: once any ACL
 * is restrictive, observed denials are trusted.
 */
import { decodeInstance } from '../../../../src/common/codec/instance.js';
import type {
  AdvanceCounters,
  Check,
  Create,
  Delete,
  DeleteTree,
  Guard,
  Reap,
  SetAcl,
  SetData,
  SetQuota,
  Transact,
  TransactOperation,
} from '../../../../src/common/model/command.js';
import type {
  CheckedOutcome,
  CreatedOutcome,
  DeletedOutcome,
  Outcome,
  RejectedOutcome,
  SetDataOutcome,
  TransactResult,
} from '../../../../src/common/model/command-outcome.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import { comparePaths, parentPath } from '../../../../src/common/model/path.js';
import { ModelApplyContext, rejection } from './apply-context.js';
import { areBytesEqual } from './equal.js';

export function applyOperation(
  body: TransactOperation,
  context: ModelApplyContext,
): TransactResult | RejectedOutcome {
  if (body.kind === 'create') return create(body, context);
  if (body.kind === 'check') return check(body, context);
  if (body.kind === 'setKey') throw new Error('the model has no key locks');
  if (body.kind === 'raise') return raise(body, context);
  return body.kind === 'set' ? set(body, context) : remove(body, context);
}

function create(body: Create, context: ModelApplyContext): CreatedOutcome | RejectedOutcome {
  const parent = context.get(parentPath(body.path) ?? '/');
  if (parent === undefined) return rejection('NO_PARENT');
  const suffix = `${parent.stat.createCount}`.padStart(10, '0');
  const path = body.sequential ? `${body.path}${suffix}` : body.path;
  const existing = context.get(path);
  const isReplacingSuspect = existing !== undefined && replacesSuspect(body, existing, context);
  if (existing !== undefined && !isReplacingSuspect) return rejection('NODE_EXISTS');
  if (parent.stat.kind === 'ephemeral') return rejection('NO_CHILDREN_FOR_EPHEMERALS');
  const isEphemeral = body.nodeKind === 'ephemeral';
  if (isEphemeral && context.at.session === 0) return rejection('NO_SESSION');
  const addedBytes = body.data.length - (existing?.data.length ?? 0);
  const quotaError = context.checkQuota([path], addedBytes, existing === undefined);
  if (quotaError !== undefined) return quotaError;
  if (existing !== undefined) context.delete(existing, 'takeover');
  if (body.acl.length > 0) context.state.isClosed = true;
  const owner = isEphemeral ? context.at.session : 0;
  const stat = context.create(path, body.data, { kind: body.nodeKind, owner, ttlMs: body.ttlMs });
  return { type: 'created', path, stat };
}

/** Any create replaces a suspect whose session timed out. A restored one needs an ephemeral node. */
function replacesSuspect(
  { nodeKind }: Create,
  existing: TreeNode,
  context: ModelApplyContext,
): boolean {
  // An earlier operation of the same transaction has replaced it already.
  if (existing.stat.createRevision === context.at.revision) return false;
  if (context.suspects.get(existing.path)?.source === 'session') return true;
  const isRestored = decodeInstance(existing)?.reasons?.includes('restored') === true;
  return isRestored && nodeKind === 'ephemeral' && context.at.session !== 0;
}

function set(
  { path, data, version }: SetData,
  context: ModelApplyContext,
): SetDataOutcome | RejectedOutcome {
  const node = context.get(path);
  if (node === undefined) return rejection('NO_NODE');
  if (version !== -1 && version !== node.stat.version) return rejection('BAD_VERSION');
  if (context.state.sessions?.get(node.stat.owner)?.isPlaceholder) return rejection('DENIED');
  const quotaError = context.checkQuota([path], data.length - node.data.length, false);
  return quotaError ?? { type: 'set', stat: context.set(node, data) };
}

function remove(
  { path, version }: Delete,
  context: ModelApplyContext,
): DeletedOutcome | RejectedOutcome {
  const node = context.get(path);
  if (node === undefined) return rejection('NO_NODE');
  if (path === '/') return rejection('INVALID_ARGUMENT');
  if (version !== -1 && version !== node.stat.version) return rejection('BAD_VERSION');
  if (node.stat.childCount > 0) return rejection('NOT_EMPTY');
  context.delete(node, 'client');
  return { type: 'deleted' };
}

function check(
  { path, version }: Check,
  context: ModelApplyContext,
): CheckedOutcome | RejectedOutcome {
  const node = context.get(path);
  if (node === undefined) return rejection('NO_NODE');
  if (version !== -1 && version !== node.stat.version) return rejection('BAD_VERSION');
  return { type: 'checked' };
}

function raise(
  { path, ...numbers }: AdvanceCounters,
  context: ModelApplyContext,
): SetDataOutcome | RejectedOutcome {
  const node = context.get(path);
  return node === undefined
    ? rejection('NO_NODE')
    : { type: 'set', stat: context.raise(node, numbers) };
}

/**
 * Applies a transaction atomically. The operations run in a scratch context, which is discarded if
 * one is rejected.
 */
export function transact(
  body: Transact,
  context: ModelApplyContext,
): { outcome: Outcome; context: ModelApplyContext } {
  for (const [i, guard] of body.guards.entries())
    if (!isGuardSatisfied(guard, context.get(guard.path)))
      return { outcome: rejection('GUARD_FAILED', -1 - i), context };
  const scratch = new ModelApplyContext(context.state, context.at);
  const results: TransactResult[] = [];
  for (const operation of body.operations) {
    const result = applyOperation(operation, scratch);
    if (result.type === 'refused')
      return { outcome: rejection(result.code, results.length), context };
    results.push(result);
  }
  return { outcome: { type: 'transacted', results }, context: scratch };
}

/** Applies a set outside a transaction, which may create its node and the missing ancestors. */
export function put(body: SetData, context: ModelApplyContext) {
  if (body.createAs === undefined || context.get(body.path) !== undefined)
    return set(body, context);
  const plain = { kind: 'create', sequential: false, ttlMs: 0, acl: [] } as const;
  const operations = [{ ...plain, path: body.path, data: body.data, nodeKind: body.createAs }];
  for (let path = parentPath(body.path); context.get(path) === undefined; path = parentPath(path))
    operations.unshift({ ...plain, path, data: new Uint8Array(), nodeKind: 'persistent' });
  const result = transact({ kind: 'transact', guards: [], operations }, context);
  if (result.outcome.type === 'refused') return rejection(result.outcome.code);
  return { ...result, outcome: { type: 'set', stat: result.outcome.results.at(-1).stat } };
}

function isGuardSatisfied(guard: Guard, node: TreeNode | undefined): boolean {
  const { path: _, exists, data, ...expectedStat } = guard;
  if (exists !== undefined && exists !== (node !== undefined)) return false;
  if (data !== undefined && (node === undefined || !areBytesEqual(data, node.data))) return false;
  return Object.entries(expectedStat).every(
    ([field, value]) =>
      value === undefined || node?.stat[field as keyof typeof expectedStat] === value,
  );
}

export function deleteTree({ path }: DeleteTree, context: ModelApplyContext): Outcome {
  if (context.get(path) === undefined) return rejection('NO_NODE');
  if (path === '/') return rejection('INVALID_ARGUMENT');
  const nodes = context.listSubtree(path).sort((a, b) => comparePaths(b.path, a.path));
  for (const node of nodes) context.delete(context.get(node.path)!, 'client');
  return { type: 'removed', nodes: nodes.length };
}

export function setAcl(
  { path, version }: SetAcl,
  context: ModelApplyContext,
): SetDataOutcome | RejectedOutcome {
  const node = context.get(path);
  if (node === undefined) return rejection('NO_NODE');
  if (version !== -1 && version !== node.stat.aclVersion) return rejection('BAD_VERSION');
  context.state.isClosed = true;
  return { type: 'set', stat: context.setAcl(node) };
}

export function setQuota({ path, limits }: SetQuota, context: ModelApplyContext): Outcome {
  if (limits.nodes === 0 && limits.bytes === 0) context.state.quotas.delete(path);
  else context.state.quotas.set(path, limits);
  return { type: 'done' };
}

export function reap(body: Reap, context: ModelApplyContext): Outcome {
  const node = context.get(body.path);
  if (node === undefined || !isUnchanged(body, node) || !isReapable(node)) return { type: 'done' };
  context.delete(node, 'reap');
  return { type: 'deleted' };
}

function isUnchanged(body: Reap, { stat }: TreeNode): boolean {
  return (
    stat.createRevision === body.createRevision &&
    stat.modifyRevision === body.modifyRevision &&
    stat.createCount === body.createCount
  );
}

/**
 * Returns true if the leader may reap the node. A service counts as used once it has had an
 * instance or settings, and is not reaped while it has settings.
 */
function isReapable({ path, data, stat }: TreeNode): boolean {
  if (stat.childCount > 0) return false;
  if (stat.kind === 'ttl') return true;
  if (stat.kind !== 'container') return false;
  if (parentPath(path) !== '/services') return stat.createCount > 0;
  return data.length === 0 && (stat.createCount > 0 || stat.version > 0);
}
