/**
 * Lists the locks under /locks, where `rollcall lock` creates them: each lock's holder, since when,
 * and the number of waiters.
 */
import type { Conversation } from '../../../api/local-client.js';
import { TREE } from '../../../api/tree.js';
import { isRollcallError } from '../../../model/errors.js';
import { nodesByCreation, type TreeNode } from '../../../model/node.js';
import { nameOf } from '../../../model/path.js';
import { nodeFrom } from '../../../rpc/convert.js';
import { fromJson, type JsonSchema, objectOf } from '../../../rpc/json.js';
import { sendJson } from '../response.js';
import type { Request, Said } from './request.js';
import { type Parts, talk } from './route.js';

const LOCKS = '/locks';
/** Number of locks per page. It is small because each lock needs its own read. */
const PAGE = 100;

export const LOCKS_SHOWN: JsonSchema = objectOf({
  locks: {
    type: 'array',
    items: objectOf({
      name: { type: 'string' },
      path: { type: 'string' },
      holder: { type: 'string', description: 'self-description of the holder; empty if the lock is free' },
      fencingToken: { type: 'integer', description: 'increases with every new holder' },
      session: { type: 'integer', description: 'session ID of the holder' },
      since: { type: 'integer', description: 'when the holder joined the queue, in Unix milliseconds' },
      waiting: { type: 'integer', description: 'number of clients waiting for the lock' },
    }),
  },
  revision: { type: 'integer' },
  nextAfter: { type: 'string', description: 'cursor for the next page; empty on the last page' },
});

export async function listLocks(c: Request, parts: Parts, { after = '' }: Said): Promise<Response> {
  return talk(c, parts, async (talking) => {
    const message = fromJson('ListRequest', { path: LOCKS, after, limit: PAGE });
    const page = await talking.run(TREE.List, message).catch((error) => {
      // No lock has been created yet.
      if (isRollcallError(error, 'NO_NODE')) return { nodes: [], revision: 0, nextAfter: '' };
      throw error;
    });
    const { nodes = [], revision, nextAfter } = page;
    const locks = await Promise.all(nodes.map(({ path }) => lockAt(path!, talking)));
    return sendJson(c, { locks, revision, nextAfter });
  });
}

async function lockAt(path: string, talking: Conversation): Promise<object> {
  const line = (await childrenOf(path, talking))
    .filter(({ stat }) => stat.kind === 'ephemeral')
    .sort(nodesByCreation);
  const [first] = line;
  const { createRevision = 0, owner = 0, createTime = 0 } = first?.stat ?? {};
  return {
    name: nameOf(path),
    path,
    holder: Buffer.from(first?.data ?? '').toString(),
    fencingToken: createRevision,
    session: owner,
    since: createTime,
    waiting: Math.max(0, line.length - 1),
  };
}

/** Reads all pages of a node's children, because the oldest one may be on any page. */
async function childrenOf(path: string, talking: Conversation): Promise<TreeNode[]> {
  const found: TreeNode[] = [];
  for (let after = ''; ; ) {
    const message = fromJson('ListRequest', { path, after, withData: true });
    const { nodes = [], nextAfter } = await talking.run(TREE.List, message);
    found.push(...nodes.map((node) => nodeFrom(node as Parameters<typeof nodeFrom>[0])));
    if (!nextAfter) return found;
    after = nextAfter;
  }
}
