/** Translates the effect of a KV transaction into the guards and operations of the tree. Pure. */

import { ANY_VERSION, type Guard, type TransactOperation } from '../../../common/model/command.js';
import { KV_ROOT, NO_KEY_METADATA, type SetKey } from '../../../common/model/key-locks.js';
import { NULL_DATA, type TreeNode } from '../../../common/model/node.js';
import { comparePaths, isWithin, parentPath, ROOT } from '../../../common/model/path.js';
import { findKeyInScope, holdsValue, keyToPath, listAncestors } from './keys.js';
import type { KvSnapshot } from './reader.js';
import { type Evaluation, type KvOperation, PENDING_INDEX, VERBS } from './transaction.js';

export interface KeyChanges {
  /** The paths of the keys that are deleted, including those that are then created again. */
  readonly deleted: ReadonlySet<string>;
  /** The writes by path. */
  readonly written: ReadonlyMap<string, SetKey>;
}

export interface Plan {
  readonly guards: readonly Guard[];
  readonly operations: readonly TransactOperation[];
}

export function listChanges({ before, after }: Evaluation): KeyChanges {
  const deleted = new Set<string>();
  const written = new Map<string, SetKey>();
  for (const { key, createIndex } of before.values())
    if (after.get(key)?.createIndex !== createIndex) deleted.add(keyToPath(key));
  for (const { key, value: data, modifyIndex, flags, holder, lockIndex } of after.values()) {
    if (modifyIndex !== PENDING_INDEX) continue;
    const path = keyToPath(key);
    const old = before.get(key) ?? NO_KEY_METADATA;
    // A blind write has no guard, so it must not write back the lock that it has read.
    const setsLock = deleted.has(path) || old.holder !== holder || old.lockIndex !== lockIndex;
    written.set(path, {
      kind: 'setKey',
      path,
      data,
      flags,
      ...(setsLock && { lock: { holder, lockIndex } }),
    });
  }
  return { deleted, written };
}

/**
 * Plans the node operations. `nodes` has the changed nodes and their ancestors, as far as they
 * exist. Parents are created as needed. Those that are left without a value and without children
 * are deleted, if `mayPrune` allows it.
 */
export function planChanges(
  { deleted, written }: KeyChanges,
  nodes: ReadonlyMap<string, TreeNode>,
  mayPrune: (path: string) => boolean,
): Plan {
  const guards: Guard[] = [];
  const operations: TransactOperation[] = [];
  const existing = new Set([ROOT, ...nodes.keys()]);
  const needed = new Set([...written.keys()].flatMap(listAncestors));
  const removedChildren = new Map<string | undefined, number>();
  for (const node of [...nodes.values()].sort((a, b) => comparePaths(b.path, a.path))) {
    const { path, stat } = node;
    const isLeaf = stat.childCount === (removedChildren.get(path) ?? 0) && !needed.has(path);
    const isPruned = isLeaf && isPlainParent(node) && !written.has(path) && mayPrune(path);
    if (isPruned) guards.push({ path, modifyRevision: stat.modifyRevision });
    if (isPruned || (isLeaf && deleted.has(path))) {
      operations.push({ kind: 'delete', path, version: ANY_VERSION });
      existing.delete(path);
      removedChildren.set(parentPath(path), (removedChildren.get(parentPath(path)) ?? 0) + 1);
    } else if (deleted.has(path) && !written.has(path)) {
      operations.push({ kind: 'set', path, data: NULL_DATA, version: ANY_VERSION });
    }
  }
  for (const path of [...new Set([...needed, ...written.keys()])].sort(comparePaths)) {
    const write = written.get(path);
    if (write !== undefined) operations.push(write);
    else if (!existing.has(path)) operations.push(toCreateParent(path));
  }
  return { guards, operations };
}

/** Whether the node is only a parent of keys, and not a lock or other node of another client. */
function isPlainParent(node: TreeNode): boolean {
  const { path, stat } = node;
  return (
    !holdsValue(node) && stat.kind === 'persistent' && path !== KV_ROOT && isWithin(path, KV_ROOT)
  );
}

function toCreateParent(path: string): TransactOperation {
  return {
    kind: 'create',
    path,
    data: NULL_DATA,
    nodeKind: 'persistent',
    sequential: false,
    ttlMs: 0,
    acl: [],
  };
}

/**
 * Returns guards that hold while everything on which the evaluation depended is unchanged. A blind
 * write that takes effect has none, so that concurrent writers of one key do not conflict.
 */
export function planGuards(
  operations: readonly KvOperation[],
  { nodes, bases }: KvSnapshot,
  { deleted, written }: KeyChanges,
): Guard[] {
  const guards: Guard[] = [];
  for (const [path, stat] of bases)
    guards.push(stat ? { path, childrenRevision: stat.childrenRevision } : { path, exists: false });
  for (const { verb, key } of operations) {
    const { isPrefix, isBlind } = VERBS[verb];
    if (isPrefix) {
      for (const { path, stat } of nodes.values())
        if (findKeyInScope(path, { key, isPrefix }) !== undefined)
          guards.push({
            path,
            modifyRevision: stat.modifyRevision,
            childrenRevision: stat.childrenRevision,
          });
      continue;
    }
    const path = keyToPath(key);
    if (isBlind && (deleted.has(path) || (verb === 'set' && written.has(path)))) continue;
    const stat = nodes.get(path)?.stat;
    guards.push(stat ? { path, modifyRevision: stat.modifyRevision } : { path, exists: false });
  }
  return guards;
}

/** Combines the guards of each path, because their number is limited. */
export function mergeGuards(guards: readonly Guard[]): Guard[] {
  const byPath = new Map<string, Guard>();
  for (const guard of guards) byPath.set(guard.path, { ...guard, ...byPath.get(guard.path) });
  return [...byPath.values()];
}
