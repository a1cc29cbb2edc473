/**
 * The conditional delete of a subtree. It is one transaction with a guard for each node, so it
 * deletes exactly the nodes that it has listed, or none.
 */
import { RollcallError } from '../../common/model/errors.js';
import { REQUEST_BYTES_MAX, TRANSACTION_OPERATIONS_MAX } from '../../common/model/limits.js';
import type { TreeNode } from '../../common/model/node.js';
import { pathByteLength } from '../../common/model/path.js';
import type { Query } from '../../server/member/read-query-types.js';

type ReadNodes = (
  query: Query,
) => Promise<{ readonly nodes: readonly TreeNode[] | undefined; readonly more: boolean }>;

/** An upper bound for the encoded size of a guard and a delete, apart from their paths. */
const NODE_OVERHEAD_BYTES = 32;

/**
 * Lists a node and its descendants without data, parents first. Throws NO_NODE, or TOO_LARGE if one
 * transaction cannot delete them.
 */
export async function listNodesToDelete(path: string, read: ReadNodes): Promise<TreeNode[]> {
  const subtree: TreeNode[] = [];
  let bytes = 0;
  for (;;) {
    const after = subtree.at(-1)?.path ?? '';
    const { nodes, more } = await read({ type: 'subtree', path, after, limit: 0, withData: false });
    if (nodes === undefined) throw new RollcallError('NO_NODE', `${path} does not exist`);
    subtree.push(...nodes);
    for (const node of nodes) bytes += 2 * pathByteLength(node.path) + NODE_OVERHEAD_BYTES;
    if (subtree.length > TRANSACTION_OPERATIONS_MAX || bytes > REQUEST_BYTES_MAX)
      throw new RollcallError(
        'TOO_LARGE',
        `${path} has at least ${subtree.length} nodes, too many for one conditional delete: delete its subtrees first, or use \`rollcall tree remove -r\``,
      );
    if (!more) return subtree;
  }
}

/** Returns the revision of the last write, creation or deletion among the nodes. */
export function findLastChange(nodes: readonly TreeNode[]): number {
  return nodes.reduce(
    (last, { stat }) => Math.max(last, stat.modifyRevision, stat.childrenRevision),
    0,
  );
}

/** Builds the transaction. A child that is added meanwhile fails the guard of its parent. */
export function toDeleteTransaction(nodes: readonly TreeNode[]) {
  return {
    guards: nodes.map(({ path, stat: { modifyRevision, childrenRevision } }) => {
      return { path, modifyRevision, childrenRevision };
    }),
    operations: nodes.toReversed().map(({ path }) => ({ delete: { path } })),
  };
}
