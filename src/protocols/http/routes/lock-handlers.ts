/**
 * Lists the locks under /locks, where `rollcall lock` creates them: each lock's holder, since when,
 * and the number of waiters.
 */

import { isRollcallError } from '../../../common/model/errors.js';
import { compareNodesByCreation, type TreeNode } from '../../../common/model/node.js';
import { lastPathSegment } from '../../../common/model/path.js';
import { fromNodeMessage } from '../../../common/rpc/proto-conversions.js';
import { fromJson, type JsonSchema, objectSchema } from '../../../common/rpc/proto-json.js';
import type { LocalClient } from '../../api/local-client.js';
import { TREE_OPERATIONS } from '../../api/tree-operations.js';
import { sendJson } from '../response-writer.js';
import type { Request, RequestParams } from './request-params.js';
import { type RouteDeps, withRequestClient } from './route-builders.js';

const LOCKS_ROOT = '/locks';
/** Number of locks per page. It is small because each lock needs its own read. */
const LOCKS_PAGE_SIZE = 100;

export const LOCKS_SCHEMA: JsonSchema = objectSchema({
  locks: {
    type: 'array',
    items: objectSchema({
      name: { type: 'string' },
      path: { type: 'string' },
      holder: {
        type: 'string',
        description: 'self-description of the holder; empty if the lock is free',
      },
      fencingToken: { type: 'integer', description: 'increases with every new holder' },
      session: { type: 'integer', description: 'session ID of the holder' },
      since: {
        type: 'integer',
        description: 'when the holder joined the queue, in Unix milliseconds',
      },
      waiting: { type: 'integer', description: 'number of clients waiting for the lock' },
    }),
  },
  revision: { type: 'integer' },
  nextAfter: { type: 'string', description: 'cursor for the next page; empty on the last page' },
});

export async function listLocks(
  c: Request,
  deps: RouteDeps,
  { after = '' }: RequestParams,
): Promise<Response> {
  return withRequestClient(c, deps, async (localClient) => {
    const message = fromJson('ListRequest', { path: LOCKS_ROOT, after, limit: LOCKS_PAGE_SIZE });
    const page = await localClient.run(TREE_OPERATIONS.List, message).catch((error) => {
      // No lock has been created yet.
      if (isRollcallError(error, 'NO_NODE')) return { nodes: [], revision: 0, nextAfter: '' };
      throw error;
    });
    const { nodes = [], revision, nextAfter } = page;
    const locks = await Promise.all(nodes.map(({ path }) => describeLock(path!, localClient)));
    return sendJson(c, { locks, revision, nextAfter });
  });
}

async function describeLock(path: string, localClient: LocalClient): Promise<object> {
  const queue = (await listAllChildren(path, localClient))
    .filter(({ stat }) => stat.kind === 'ephemeral')
    .sort(compareNodesByCreation);
  const [holderNode] = queue;
  const { createRevision = 0, owner = 0, createTime = 0 } = holderNode?.stat ?? {};
  return {
    name: lastPathSegment(path),
    path,
    holder: Buffer.from(holderNode?.data ?? '').toString(),
    fencingToken: createRevision,
    session: owner,
    since: createTime,
    waiting: Math.max(0, queue.length - 1),
  };
}

/** Reads all pages of a node's children, because the oldest one may be on any page. */
async function listAllChildren(path: string, localClient: LocalClient): Promise<TreeNode[]> {
  const children: TreeNode[] = [];
  for (let pageCursor = ''; ;) {
    const message = fromJson('ListRequest', { path, after: pageCursor, withData: true });
    const { nodes = [], nextAfter } = await localClient.run(TREE_OPERATIONS.List, message);
    children.push(
      ...nodes.map((node) => fromNodeMessage(node as Parameters<typeof fromNodeMessage>[0])),
    );
    if (!nextAfter) return children;
    pageCursor = nextAfter;
  }
}
