/**
 * Applies transactions: first the guards, then the operations in order. Any rejection rolls back
 * the whole transaction (contract 10).
 */
import { unreachable } from '../../lib/assert.js';
import { NOBODY } from '../../model/audit-records.js';
import {
  ANY_VERSION,
  type Check,
  type Guard,
  type Raise,
  type Transact,
  type TransactOperation,
} from '../../model/command.js';
import { CREATE, READ, WRITE } from '../../model/node.js';
import type { Checked, DataSet, Outcome, Refused, TransactResult } from '../../model/outcome.js';
import { refused, type Work } from '../apply-context.js';
import type { NodeRecord } from '../nodes.js';
import { isSameData } from '../row-store.js';
import { applyCreate, applyDelete, applySet } from './nodes.js';

export function applyTransact(body: Transact, work: Work): Outcome {
  for (const [i, guard] of body.guards.entries()) {
    const problem = guardProblem(guard, work);
    if (problem !== undefined) return refused(problem, guard.path, -1 - i);
  }
  work.hand = body.by ?? NOBODY;
  const results: TransactResult[] = [];
  work.begin();
  for (const operation of body.operations) {
    const result = applyStep(operation, work);
    if (result.type === 'refused') {
      work.rollBack();
      return { ...result, position: results.length };
    }
    results.push(result);
  }
  work.commit();
  return { type: 'transacted', results };
}

function applyStep(operation: TransactOperation, work: Work): TransactResult | Refused {
  switch (operation.kind) {
    case 'check':
      return check(operation, work);
    case 'raise':
      return raise(operation, work);
    case 'create':
      return applyCreate(operation, work);
    case 'set':
      return applySet(operation, work);
    case 'delete':
      return applyDelete(operation, work);
    default:
      return unreachable(operation);
  }
}

/**
 * Advances a node's counters. Raising the create count requires CREATE, and raising the version
 * requires WRITE, unless the same transaction created the node.
 */
function raise(body: Raise, work: Work): DataSet | Refused {
  const node = work.state.nodes.get(body.path);
  if (node === undefined) return refused('NO_NODE', body.path);
  const { createRevision, createCount, version } = node.stat;
  const isOurs = createRevision === work.revision;
  const mayCount = isOurs || body.createCount <= createCount || work.may(CREATE, node);
  const mayWrite = isOurs || body.version <= version || work.may(WRITE, node);
  if (!mayCount || !mayWrite) return refused('DENIED', body.path);
  return { type: 'set', stat: work.raise(node, body) };
}

/**
 * Checks a node's version against the state left by the preceding operations of the transaction.
 */
function check({ path, version }: Check, work: Work): Checked | Refused {
  const node = work.find(path);
  if (node === undefined) return refused('NO_NODE', path);
  if (!work.may(READ, node)) return refused('DENIED', path);
  if (version !== ANY_VERSION && version !== node.version) return refused('BAD_VERSION', path);
  return { type: 'checked' };
}

/**
 * Evaluates a guard. It requires READ on the node, because a client could otherwise use guards to
 * guess the node's contents.
 */
function guardProblem(guard: Guard, work: Work): 'DENIED' | 'GUARD_FAILED' | undefined {
  const node = work.state.nodes.get(guard.path);
  if (node !== undefined && !work.may(READ, node)) return 'DENIED';
  return holds(guard, node) ? undefined : 'GUARD_FAILED';
}

function holds(guard: Guard, node: NodeRecord | undefined): boolean {
  if (guard.exists !== undefined && guard.exists !== (node !== undefined)) return false;
  return node === undefined ? isOnlyExistence(guard) : matches(guard, node);
}

/**
 * Returns whether the guard has no condition other than `exists`. No other condition can hold for a
 * missing node.
 */
function isOnlyExistence(guard: Guard): boolean {
  return (
    guard.version === undefined &&
    guard.createRevision === undefined &&
    guard.modifyRevision === undefined &&
    guard.childrenRevision === undefined &&
    guard.owner === undefined &&
    guard.data === undefined
  );
}

function matches(guard: Guard, { stat, data }: NodeRecord): boolean {
  return (
    (guard.version ?? stat.version) === stat.version &&
    (guard.createRevision ?? stat.createRevision) === stat.createRevision &&
    (guard.modifyRevision ?? stat.modifyRevision) === stat.modifyRevision &&
    (guard.childrenRevision ?? stat.childrenRevision) === stat.childrenRevision &&
    (guard.owner ?? stat.owner) === stat.owner &&
    (guard.data === undefined || isSameData(guard.data, data))
  );
}
