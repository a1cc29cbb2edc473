/** The warnings of the commands that replace or remove nodes. */
import type { Client, TreeNode } from '../../../client/index.js';
import {
  type HeldLock,
  listEnclosingFilters,
  selectHeldLocks,
} from '../../../common/catalog/queue-lookup.js';
import { explainValueLoss } from '../../../common/catalog/value-retention.js';
import { describeHeldLock } from '../../../common/format/held-locks.js';
import { ignoreErrorCodes } from '../../../common/model/errors.js';
import { isKeyPath } from '../../../common/model/key-locks.js';
import { note, printable } from '../../output.js';

export function listLossWarnings(nodes: readonly TreeNode[]): string[] {
  const reason = explainValueLoss(nodes);
  return reason === undefined ? [] : [`warning: this cannot be undone: ${reason}`];
}

/**
 * Returns the warnings for a write that replaces the value of a node. A client that may write the node
 * but not read it gets none.
 */
export async function listReplaceWarnings(client: Client, path: string): Promise<string[]> {
  const node = await client.get(path).catch(ignoreErrorCodes('DENIED'));
  if (node === undefined) return [];
  const mayBeHeld = node.stat.kind === 'ephemeral' || isKeyPath(path);
  const held = mayBeHeld
    ? (await readHeldLocks(client, path)).filter((it) => it.node === path)
    : [];
  return [
    ...toLockWarnings(held, 'and may rely on the value that it wrote there'),
    ...listLossWarnings([node]),
  ];
}

/** Returns a warning for each program from which the removal of a subtree takes a lock. */
export async function listRemovalWarnings(client: Client, path: string): Promise<string[]> {
  return toLockWarnings(await readHeldLocks(client, path), 'which the removal takes away');
}

/** A client that may not read the locks, or whose member is too old to list them, gets none. */
async function readHeldLocks(client: Client, path: string): Promise<HeldLock[]> {
  const lists = await Promise.all(
    [{ path }, ...listEnclosingFilters(path)].map((filter) =>
      client.admin.queues(filter).then(
        ({ queues }) => queues,
        () => [],
      ),
    ),
  );
  return selectHeldLocks(lists.flat(), path);
}

const NAMED_HOLDERS_MAX = 10;

function toLockWarnings(held: readonly HeldLock[], consequence: string): string[] {
  const clauses = held.slice(0, NAMED_HOLDERS_MAX).map((lock) => printable(describeHeldLock(lock)));
  if (held.length > clauses.length)
    clauses.push(`programs hold ${held.length - clauses.length} more`);
  return clauses.map((clause) => `warning: ${clause}, ${consequence}`);
}

export function printWarnings(warnings: readonly string[]): void {
  for (const warning of warnings) note(warning);
}
