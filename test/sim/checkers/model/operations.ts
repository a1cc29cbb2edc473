/**
 * Reference model of node operations, single and transactional. ACLs are not modeled: once any ACL
 * is restrictive, observed denials are trusted.
 */
import { decodeInstance } from '../../../../src/codec/instance.js';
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
} from '../../../../src/model/command.js';
import type { TreeNode } from '../../../../src/model/node.js';
import type {
  CheckedOutcome,
  CreatedOutcome,
  DeletedOutcome,
  Outcome,
  RejectedOutcome,
  SetDataOutcome,
  TransactResult,
} from '../../../../src/model/outcome.js';
import { comparePaths, parentPath } from '../../../../src/model/path.js';
import { sameBytes } from './equal.js';
import { refused, Work } from './work.js';

export function operate(body: TransactOperation, work: Work): TransactResult | RejectedOutcome {
  if (body.kind === 'create') return create(body, work);
  if (body.kind === 'check') return check(body, work);
  if (body.kind === 'raise') return raise(body, work);
  return body.kind === 'set' ? set(body, work) : remove(body, work);
}

function create(body: Create, work: Work): CreatedOutcome | RejectedOutcome {
  const parent = work.get(parentPath(body.path) ?? '/');
  if (parent === undefined) return refused('NO_PARENT');
  const number = `${parent.stat.createCount}`.padStart(10, '0');
  const path = body.sequential ? `${body.path}${number}` : body.path;
  const held = work.get(path);
  const isClaim = held !== undefined && replacesSuspect(body, held, work);
  if (held !== undefined && !isClaim) return refused('NODE_EXISTS');
  if (parent.stat.kind === 'ephemeral') return refused('NO_CHILDREN_FOR_EPHEMERALS');
  const isEphemeral = body.nodeKind === 'ephemeral';
  if (isEphemeral && work.at.session === 0) return refused('NO_SESSION');
  const more = body.data.length - (held?.data.length ?? 0);
  const problem = work.overQuota([path], more, held === undefined);
  if (problem !== undefined) return problem;
  if (held !== undefined) work.delete(held, 'takeover');
  if (body.acl.length > 0) work.state.isClosed = true;
  const owner = isEphemeral ? work.at.session : 0;
  const stat = work.create(path, body.data, { kind: body.nodeKind, owner, ttlMs: body.ttlMs });
  return { type: 'created', path, stat };
}

/** Any create replaces a suspect whose session timed out. A restored one needs an ephemeral node. */
function replacesSuspect({ nodeKind }: Create, held: TreeNode, work: Work): boolean {
  // An earlier operation of the same transaction has replaced it already.
  if (held.stat.createRevision === work.at.revision) return false;
  if (work.suspects.get(held.path)?.source === 'session') return true;
  const isRestored = decodeInstance(held)?.restored === true;
  return isRestored && nodeKind === 'ephemeral' && work.at.session !== 0;
}

function set({ path, data, version }: SetData, work: Work): SetDataOutcome | RejectedOutcome {
  const node = work.get(path);
  if (node === undefined) return refused('NO_NODE');
  if (version !== -1 && version !== node.stat.version) return refused('BAD_VERSION');
  if (work.state.sessions?.get(node.stat.owner)?.isKeeper) return refused('DENIED');
  const problem = work.overQuota([path], data.length - node.data.length, false);
  return problem ?? { type: 'set', stat: work.set(node, data) };
}

function remove({ path, version }: Delete, work: Work): DeletedOutcome | RejectedOutcome {
  const node = work.get(path);
  if (node === undefined) return refused('NO_NODE');
  if (path === '/') return refused('INVALID_ARGUMENT');
  if (version !== -1 && version !== node.stat.version) return refused('BAD_VERSION');
  if (node.stat.childCount > 0) return refused('NOT_EMPTY');
  work.delete(node, 'client');
  return { type: 'deleted' };
}

function check({ path, version }: Check, work: Work): CheckedOutcome | RejectedOutcome {
  const node = work.get(path);
  if (node === undefined) return refused('NO_NODE');
  if (version !== -1 && version !== node.stat.version) return refused('BAD_VERSION');
  return { type: 'checked' };
}

function raise(
  { path, ...numbers }: AdvanceCounters,
  work: Work,
): SetDataOutcome | RejectedOutcome {
  const node = work.get(path);
  return node === undefined ? refused('NO_NODE') : { type: 'set', stat: work.raise(node, numbers) };
}

/**
 * Applies a transaction atomically. The operations run in a scratch context, which is discarded if
 * one is rejected.
 */
export function transact(body: Transact, work: Work): { outcome: Outcome; work: Work } {
  for (const [i, guard] of body.guards.entries())
    if (!holds(guard, work.get(guard.path)))
      return { outcome: refused('GUARD_FAILED', -1 - i), work };
  const tried = new Work(work.state, work.at);
  const results: TransactResult[] = [];
  for (const operation of body.operations) {
    const result = operate(operation, tried);
    if (result.type === 'refused') return { outcome: refused(result.code, results.length), work };
    results.push(result);
  }
  return { outcome: { type: 'transacted', results }, work: tried };
}

function holds(guard: Guard, node: TreeNode | undefined): boolean {
  const { path: _, exists, data, ...wanted } = guard;
  if (exists !== undefined && exists !== (node !== undefined)) return false;
  if (data !== undefined && (node === undefined || !sameBytes(data, node.data))) return false;
  return Object.entries(wanted).every(
    ([field, value]) => value === undefined || node?.stat[field as keyof typeof wanted] === value,
  );
}

export function deleteTree({ path }: DeleteTree, work: Work): Outcome {
  if (work.get(path) === undefined) return refused('NO_NODE');
  if (path === '/') return refused('INVALID_ARGUMENT');
  const nodes = work.within(path).sort((a, b) => comparePaths(b.path, a.path));
  for (const node of nodes) work.delete(work.get(node.path)!, 'client');
  return { type: 'removed', nodes: nodes.length };
}

export function setAcl({ path, version }: SetAcl, work: Work): SetDataOutcome | RejectedOutcome {
  const node = work.get(path);
  if (node === undefined) return refused('NO_NODE');
  if (version !== -1 && version !== node.stat.aclVersion) return refused('BAD_VERSION');
  work.state.isClosed = true;
  return { type: 'set', stat: work.setAcl(node) };
}

export function setQuota({ path, limits }: SetQuota, work: Work): Outcome {
  if (limits.nodes === 0 && limits.bytes === 0) work.state.quotas.delete(path);
  else work.state.quotas.set(path, limits);
  return { type: 'done' };
}

export function reap(body: Reap, work: Work): Outcome {
  const node = work.get(body.path);
  if (node === undefined || !isUntouched(body, node) || !isReapable(node)) return { type: 'done' };
  work.delete(node, 'reap');
  return { type: 'deleted' };
}

function isUntouched(body: Reap, { stat }: TreeNode): boolean {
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
