/** Translates the effect of a KV transaction into the guards and operations of the tree. Pure. */
import { ANY_VERSION, type Guard, type TreeOperation } from '../../../model/command.js';
import { NULL_DATA, type TreeNode } from '../../../model/node.js';
import { comparePaths, isWithin, parentPath, ROOT } from '../../../model/path.js';
import { findKeyInScope, holdsValue, KV_ROOT, keyToPath, listAncestors } from './keys.js';
import type { KvSnapshot } from './reader.js';
import { type Evaluation, type KvOperation, PENDING_INDEX, VERBS } from './transaction.js';

export interface KeyChanges {
  /** The paths of the keys that are deleted, including those that are then created again. */
  readonly deleted: ReadonlySet<string>;
  /** The new values by path. */
  readonly written: ReadonlyMap<string, Uint8Array>;
}

export interface Plan {
  readonly guards: readonly Guard[];
  readonly operations: readonly TreeOperation[];
}

export function listChanges({ before, after }: Evaluation): KeyChanges {
  const deleted = new Set<string>();
  const written = new Map<string, Uint8Array>();
  for (const { key, createIndex } of before.values())
    if (after.get(key)?.createIndex !== createIndex) deleted.add(keyToPath(key));
  for (const { key, value, modifyIndex } of after.values())
    if (modifyIndex === PENDING_INDEX) written.set(keyToPath(key), value);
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
  const operations: TreeOperation[] = [];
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
    const data = written.get(path);
    if (!existing.has(path)) operations.push(toCreate(path, data ?? NULL_DATA));
    else if (data !== undefined) operations.push({ kind: 'set', path, data, version: ANY_VERSION });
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

function toCreate(path: string, data: Uint8Array): TreeOperation {
  return {
    kind: 'create',
    path,
    data,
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
    if (isBlind && (deleted.has(path) || written.has(path))) continue;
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
