/** Derives the last run of each periodic job from its record and its lock's queue. Pure. */
import type { TreeNode } from '../common/model/node.js';
import { lastPathSegment, parentPath } from '../common/model/path.js';
import { LAST_RUN_NAME, parseRunRecord } from '../common/model/periodic-run.js';
import { isQueueNode } from '../common/model/wait-queue.js';

export interface LastRun {
  /** The path of the lock. */
  readonly path: string;
  readonly node: TreeNode;
  readonly state: 'running' | 'succeeded' | 'failed' | 'interrupted';
  readonly client: string;
  readonly startedAt: number;
  /** Undefined while the job runs, and if it could not record its end. */
  readonly endedAt: number | undefined;
  readonly error: string | undefined;
}

export function listLastRuns(nodes: readonly TreeNode[]): LastRun[] {
  const liveTokens = new Set<number>(nodes.filter(isQueueNode).map((it) => it.stat.createRevision));
  return nodes.flatMap((node): LastRun[] => {
    const record = lastPathSegment(node.path) === LAST_RUN_NAME && parseRunRecord(node.data);
    if (!record) return [];
    const { result, client, error, fencingToken, startedAt = node.stat.modifyTime } = record;
    const run = { path: parentPath(node.path)!, node, client, startedAt, error };
    if (result !== 'started') return [{ ...run, state: result, endedAt: node.stat.modifyTime }];
    const state = liveTokens.has(fencingToken) ? 'running' : 'interrupted';
    return [{ ...run, state, endedAt: undefined }];
  });
}
