/**
 * Applies transactions: checks the guards (preconditions on nodes), then runs the operations in
 * order. Any rejection rolls back the whole transaction (guarantees, section 10).
 */

import { unreachable } from '../../../common/lib/assert.js';
import { NO_AUTHOR } from '../../../common/model/audit-records.js';
import {
  type AdvanceCounters,
  ANY_VERSION,
  type Check,
  type Guard,
  type Transact,
  type TransactOperation,
} from '../../../common/model/command.js';
import type {
  CheckedOutcome,
  Outcome,
  RejectedOutcome,
  SetDataOutcome,
  TransactResult,
} from '../../../common/model/command-outcome.js';
import { CREATE, READ, WRITE } from '../../../common/model/node.js';
import { type ApplyContext, rejected } from '../apply-context.js';
import { isSameData } from '../node-row-allocator.js';
import type { NodeRecord } from '../node-table.js';
import { checkStorage, classifyTransaction } from '../quota-checks.js';
import { checkNotCopy } from '../regions/client-writes.js';
import { applySetKey } from './key-locks.js';
import { applyCreate, applyDelete, applySet } from './node-writes.js';

export function applyTransact(body: Transact, context: ApplyContext): Outcome {
  for (const [i, guard] of body.guards.entries()) {
    const errorCode = checkGuard(guard, context);
    if (errorCode !== undefined) return rejected(errorCode, guard.path, -1 - i);
  }
  context.author = body.by ?? NO_AUTHOR;
  const results: TransactResult[] = [];
  const usedBytes = measureUsage(context);
  context.begin();
  for (const operation of body.operations) {
    const rejection = operation.kind === 'check' ? undefined : checkNotCopy(operation.path);
    const result = rejection ?? applyOperation(operation, context);
    if (result.type === 'refused') {
      context.rollBack();
      return { ...result, position: results.length };
    }
    results.push(result);
  }
  const writeClass = classifyTransaction(context, body.operations);
  const position = body.operations.findLastIndex((operation) => 'data' in operation);
  const addedBytes = position < 0 ? 0 : measureUsage(context) - usedBytes;
  const rejection = checkStorage(context, writeClass, addedBytes, usedBytes);
  if (rejection !== undefined) {
    context.rollBack();
    return { ...rejection, position };
  }
  context.commit();
  return { type: 'transacted', results };
}

function measureUsage({ state }: ApplyContext): number {
  state.tracker.usage.update();
  return state.storage.usedBytes;
}

function applyOperation(
  operation: TransactOperation,
  context: ApplyContext,
): TransactResult | RejectedOutcome {
  switch (operation.kind) {
    case 'check':
      return applyCheck(operation, context);
    case 'raise':
      return applyAdvanceCounters(operation, context);
    case 'create':
      return applyCreate(operation, context);
    case 'set':
      return applySet(operation, context);
    case 'setKey':
      return applySetKey(operation, context);
    case 'delete':
      return applyDelete(operation, context);
    default:
      return unreachable(operation);
  }
}

/**
 * Advances a node's counters. Raising the create count requires CREATE, and raising the version
 * requires WRITE, unless the same transaction created the node.
 */
function applyAdvanceCounters(
  body: AdvanceCounters,
  context: ApplyContext,
): SetDataOutcome | RejectedOutcome {
  const node = context.state.nodes.get(body.path);
  if (node === undefined) return rejected('NO_NODE', body.path);
  const { createRevision, createCount, version } = node.stat;
  const isCreatedInTransaction = createRevision === context.revision;
  const canAdvanceCount =
    isCreatedInTransaction ||
    body.createCount <= createCount ||
    context.hasPermission(CREATE, node);
  const canAdvanceVersion =
    isCreatedInTransaction || body.version <= version || context.hasPermission(WRITE, node);
  if (!canAdvanceCount || !canAdvanceVersion) return rejected('DENIED', body.path);
  return { type: 'set', stat: context.advanceCounters(node, body) };
}

/**
 * Checks a node's version against the state left by the preceding operations of the transaction.
 */
function applyCheck(
  { path, version }: Check,
  context: ApplyContext,
): CheckedOutcome | RejectedOutcome {
  const node = context.find(path);
  if (node === undefined) return rejected('NO_NODE', path);
  if (!context.hasPermission(READ, node)) return rejected('DENIED', path);
  if (version !== ANY_VERSION && version !== node.version) return rejected('BAD_VERSION', path);
  return { type: 'checked' };
}

/**
 * Evaluates a guard. It requires READ on the node, because a client could otherwise use guards to
 * guess the node's contents.
 */
function checkGuard(guard: Guard, context: ApplyContext): 'DENIED' | 'GUARD_FAILED' | undefined {
  const node = context.state.nodes.get(guard.path);
  if (node !== undefined && !context.hasPermission(READ, node)) return 'DENIED';
  return isGuardSatisfied(guard, node) ? undefined : 'GUARD_FAILED';
}

function isGuardSatisfied(guard: Guard, node: NodeRecord | undefined): boolean {
  if (guard.exists !== undefined && guard.exists !== (node !== undefined)) return false;
  return node === undefined ? checksOnlyExistence(guard) : matches(guard, node);
}

/**
 * Returns whether the guard has no condition other than `exists`. No other condition can hold for a
 * missing node.
 */
function checksOnlyExistence(guard: Guard): boolean {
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
