/** The queries for lock sessions and the metadata of keys (`model/key-locks.ts`). */
import type { LockSessionFilter } from '../../../common/model/key-locks.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import type { KeyNode, TreeNode } from '../../../common/model/node.js';
import type { Tree } from '../../state/state-machine.js';
import type { QueryResult } from '../read-query-types.js';
import type { Client } from './managed-queries.js';

export function addKeyMetadata(
  { locks }: Tree,
  result: QueryResult,
  { root }: Client,
): QueryResult {
  const extend = (node: TreeNode): KeyNode => {
    const keyMetadata = locks.getMetadata(qualifyPath(root, node.path));
    return keyMetadata ? { path: node.path, data: node.data, stat: node.stat, keyMetadata } : node;
  };
  if (result.type === 'node') return { ...result, node: result.node && extend(result.node) };
  return result.type === 'nodes' ? { ...result, nodes: result.nodes?.map(extend) } : result;
}

export function listLockSessions(
  { locks }: Tree,
  { filter }: { readonly filter: LockSessionFilter | undefined },
  client: Client,
): QueryResult {
  const sessions = filter === undefined ? [] : locks.findSessions(filter, client);
  return { type: 'lockSessions', sessions, index: locks.changeRevision };
}

export function previewLock(
  { locks }: Tree,
  { path, uuid, time }: { readonly path: string; readonly uuid: string; readonly time: number },
): QueryResult {
  return { type: 'lockPreview', refusal: locks.checkAcquire(path, uuid, time) };
}
