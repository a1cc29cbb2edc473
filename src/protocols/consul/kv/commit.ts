/**
 * Runs KV transactions with optimistic concurrency control: it reads the keys, evaluates the
 * operations, and commits their effect as one guarded transaction of the tree. After a conflict it
 * starts again.
 */

import { encodeBody } from '../../../common/codec/command.js';
import {
  type ErrorCode,
  isRollcallError,
  overloadedError,
  RollcallError,
} from '../../../common/model/errors.js';
import { REQUEST_BYTES_MAX } from '../../../common/model/limits.js';
import {
  qualifyPath,
  resolveNamespaceRoot,
  stripNamespaceRoot,
} from '../../../common/model/namespace.js';
import { DELETE, type TreeNode } from '../../../common/model/node.js';
import { parentPath } from '../../../common/model/path.js';
import { waitForBarrier } from '../../api/local-client.js';
import { expectOutcome, toRejectionError } from '../../api/operation.js';
import {
  CONSUL_KV_ATTEMPTS_MAX,
  CONSUL_KV_DELETE_BYTES_MAX,
  CONSUL_KV_NODE_OVERHEAD_BYTES,
  CONSUL_KV_READ_BYTES_MAX,
} from '../limits.js';
import { findKeyInScope, type Key, keyToPath, listAncestors } from './keys.js';
import {
  type KeyChanges,
  listChanges,
  mergeGuards,
  type Plan,
  planChanges,
  planGuards,
} from './plan.js';
import { createTooManyKeysError } from './query.js';
import {
  isAllowed,
  isAllowedByAcl,
  type KvContext,
  type KvSnapshot,
  previewLock,
  type ReadScope,
  readParents,
  readSnapshot,
  toReadScope,
} from './reader.js';
import {
  type Entry,
  evaluate,
  type KvOperation,
  OPERATION_DEFAULTS,
  PENDING_INDEX,
  type TransactionResult,
  VERBS,
} from './transaction.js';

/** The rejections which mean that another client changed the nodes after they were read. */
const CONFLICTS: readonly ErrorCode[] = [
  'GUARD_FAILED',
  'NODE_EXISTS',
  'NO_NODE',
  'NO_PARENT',
  'NOT_EMPTY',
];

/** `staleFrom` may be set only if no operation writes. */
export async function runTransaction(
  context: KvContext,
  operations: readonly KvOperation[],
  staleFrom?: number,
): Promise<TransactionResult> {
  const bytesMax = CONSUL_KV_READ_BYTES_MAX;
  const attempt = async () => {
    context.lease.clear();
    const snapshot = await readSnapshot(context, operations.map(toScope), { staleFrom, bytesMax });
    if (snapshot.isTruncated) throw createTooManyKeysError(bytesMax);
    return commit(context, operations, snapshot);
  };
  const run = () => context.lease.retryWhileFull(() => retryConflicts(attempt));
  const result = await run();
  const isWrite = operations.some(({ verb }) => VERBS[verb].isWrite);
  if (!isWrite || result.hasWritten || result.errors.length > 0) return result;
  await waitForBarrier(context.deps.withClient, context.signal);
  return run();
}

/** Deletes all keys with the prefix: atomically if they fit one transaction, else in batches. */
export async function deletePrefix(context: KvContext, key: Key): Promise<void> {
  const operations = [{ verb: 'delete-tree', key, ...OPERATION_DEFAULTS }] as const;
  const bytesMax = CONSUL_KV_DELETE_BYTES_MAX;
  const deleteBatch = async () => {
    context.lease.clear();
    const snapshot = await readSnapshot(context, operations.map(toScope), { bytesMax });
    const { hasWritten } = await commit(context, operations, snapshot);
    if (snapshot.isTruncated && !hasWritten) throw createTooManyKeysError(bytesMax);
    return snapshot.isTruncated;
  };
  // The prefix may gain a key from an earlier write that is not committed yet.
  await waitForBarrier(context.deps.withClient, context.signal);
  for (let hasMore = true; hasMore;)
    hasMore = await context.lease.retryWhileFull(() => retryConflicts(deleteBatch));
}

function toScope({ verb, key }: KvOperation): ReadScope {
  return toReadScope({ key, isPrefix: VERBS[verb].isPrefix }, verb !== 'delete-tree');
}

async function retryConflicts<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (let i = 0; i < CONSUL_KV_ATTEMPTS_MAX; i++) {
    try {
      return await attempt();
    } catch (error) {
      if (!isRollcallError(error) || !CONFLICTS.includes(error.code)) throw error;
    }
  }
  throw overloadedError(
    `other clients changed the keys during each of ${CONSUL_KV_ATTEMPTS_MAX} attempts, and nothing more was written: retry the request`,
  );
}

async function commit(
  context: KvContext,
  operations: readonly KvOperation[],
  snapshot: KvSnapshot,
): Promise<TransactionResult & { readonly hasWritten: boolean }> {
  const writes = operations.filter(({ verb }) => VERBS[verb].isWrite);
  for (const operation of writes) requireWriteGrant(context, toScope(operation).base);
  const evaluation = evaluate(await addRefusals(context, operations), snapshot.nodes);
  const { errors, results } = evaluation;
  const resultBytes = results.reduce(
    (sum, { key, value }) => sum + CONSUL_KV_NODE_OVERHEAD_BYTES + key.length + value.length,
    0,
  );
  if (resultBytes > CONSUL_KV_READ_BYTES_MAX)
    throw createTooManyKeysError(CONSUL_KV_READ_BYTES_MAX);
  // The response cannot be rejected after the write. Base64 adds a third.
  context.lease.reserve(Math.ceil((4 * resultBytes) / 3));
  if (errors.length > 0 || writes.length === 0) return { errors, results, hasWritten: false };
  const changes = listChanges(evaluation);
  const plan = await planWithParents(context, { writes, changes }, snapshot.nodes);
  const hasWritten = plan.operations.length > 0;
  const guards = mergeGuards([...planGuards(operations, snapshot, changes), ...plan.guards]);
  const { revision, createRevisions } = hasWritten
    ? await submit(context, { guards, operations: plan.operations })
    : { revision: snapshot.revision, createRevisions: undefined };
  if (changes.deleted.size > 0) await pruneParents(context, changes.deleted);
  const resolveIndexes = (entry: Entry): Entry => {
    if (entry.modifyIndex !== PENDING_INDEX) return entry;
    const createIndex =
      entry.createIndex === PENDING_INDEX
        ? (createRevisions?.get(keyToPath(entry.key)) ?? revision)
        : entry.createIndex;
    return { ...entry, createIndex, modifyIndex: revision };
  };
  return { errors, results: results.map(resolveIndexes), hasWritten };
}

function addRefusals(
  context: KvContext,
  operations: readonly KvOperation[],
): Promise<KvOperation[]> {
  const previews = operations.map(async (operation) => {
    const { verb, key, session } = operation;
    if (verb !== 'lock') return operation;
    return { ...operation, refusal: await previewLock(context, keyToPath(key), session) };
  });
  return Promise.all(previews);
}

/** The state machine authorizes what is written, but never sees a write that changes nothing. */
function requireWriteGrant(context: KvContext, path: string): void {
  if (isAllowed(context, 'write', path)) return;
  const { deps, principal } = context;
  const root = resolveNamespaceRoot(principal);
  const reason = deps.service.access.checkAccess(
    principal.identities,
    'write',
    qualifyPath(root, path),
  );
  const detail = stripNamespaceRoot(root, reason ?? path);
  throw toRejectionError({ type: 'refused', code: 'DENIED', position: 0, detail });
}

async function planWithParents(
  context: KvContext,
  { writes, changes }: { readonly writes: readonly KvOperation[]; readonly changes: KeyChanges },
  nodes: ReadonlyMap<string, TreeNode>,
): Promise<Plan> {
  const ancestors = new Set([...changes.deleted, ...changes.written.keys()].flatMap(listAncestors));
  const parents = await readParents(
    context,
    [...ancestors].filter((path) => !nodes.has(path)),
  );
  const known = new Map([...parents.map((node) => [node.path, node] as const), ...nodes]);
  const deletedPrefixes = writes.filter(({ verb }) => verb === 'delete-tree').map(toScope);
  // A node that the transaction only reads must stay.
  const isAffected = (path: string) =>
    ancestors.has(path) ||
    deletedPrefixes.some((scope) => findKeyInScope(path, scope) !== undefined);
  return planChanges(changes, known, (path) => isAffected(path) && mayPrune(context, path));
}

/** A parent with an ACL stays, because the next write would create it again without one. */
function mayPrune(context: KvContext, path: string): boolean {
  const { deps, principal } = context;
  return (
    isAllowed(context, 'read', path) &&
    isAllowed(context, 'write', path) &&
    isAllowedByAcl(context, DELETE, parentPath(path)!) &&
    (deps.service.access.getAclId(qualifyPath(resolveNamespaceRoot(principal), path)) ?? 0) === 0
  );
}

/**
 * Deletes the parents that concurrent deletes left empty, because each of them still saw the other's
 * key. Such a node is invisible to Consul's clients, so a failure does not fail the request.
 */
async function pruneParents(context: KvContext, deleted: ReadonlySet<string>): Promise<void> {
  const paths = [...new Set([...deleted].flatMap(listAncestors))];
  const noChanges = { deleted: new Set<string>(), written: new Map() };
  const prune = async (): Promise<boolean> => {
    const nodes = new Map((await readParents(context, paths)).map((node) => [node.path, node]));
    const plan = planChanges(noChanges, nodes, (path) => mayPrune(context, path));
    if (plan.operations.length === 0) return false;
    await submit(context, plan);
    return true;
  };
  try {
    // Concurrent requests that prune siblings have the same race one level up. Each pass removes at
    // least one of the paths.
    for (let pass = 0; pass < paths.length; pass++) if (!(await retryConflicts(prune))) break;
  } catch (error) {
    if (!isRollcallError(error)) throw error;
  }
}

async function submit({ deps, principal, signal }: KvContext, plan: Plan) {
  const body = { kind: 'transact', ...plan } as const;
  const bytes = encodeBody(body).length;
  if (bytes > REQUEST_BYTES_MAX) {
    const text = `the transaction takes ${bytes} bytes with the keys that its prefixes match, and the limit is ${REQUEST_BYTES_MAX}: split it, or use DELETE with ?recurse`;
    throw new RollcallError('TOO_LARGE', text);
  }
  const delivery = await deps.withClient(principal, (client) => client.write(body, 0), signal);
  const createRevisions = new Map<string, number>();
  for (const [i, result] of expectOutcome(delivery, 'transacted').results.entries())
    if ('stat' in result) createRevisions.set(plan.operations[i]!.path, result.stat.createRevision);
  return { revision: delivery.revision, createRevisions };
}
