/** The warnings of the commands that replace or remove nodes. */
import type { Client, TreeNode } from '../../../client/index.js';
import { listEnclosingFilters, selectHeldLocks } from '../../../common/catalog/queue-lookup.js';
import { explainValueLoss } from '../../../common/catalog/value-retention.js';
import { describeHeldLock } from '../../../common/format/held-locks.js';
import { note, printable } from '../../output.js';

export function warnOfValueLoss(nodes: readonly TreeNode[]): void {
  const reason = explainValueLoss(nodes);
  if (reason !== undefined) note(`warning: this cannot be undone: ${reason}`);
}

const NAMED_HOLDERS_MAX = 10;

/**
 * Returns a warning for each program from which the removal of a subtree takes a lock. A client that
 * may not read the locks, or whose member is too old to list them, gets none.
 */
export async function listLockWarnings(client: Client, path: string): Promise<string[]> {
  const lists = await Promise.all(
    [{ path }, ...listEnclosingFilters(path)].map((filter) =>
      client.admin.queues(filter).then(
        ({ queues }) => queues,
        () => [],
      ),
    ),
  );
  const held = selectHeldLocks(lists.flat(), path);
  const clauses = held.slice(0, NAMED_HOLDERS_MAX).map((lock) => printable(describeHeldLock(lock)));
  if (held.length > clauses.length)
    clauses.push(`programs hold ${held.length - clauses.length} more`);
  return clauses.map((clause) => `warning: ${clause}, which the removal takes away`);
}
