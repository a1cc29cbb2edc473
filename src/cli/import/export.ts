/**
 * `rollcall tree export`: writes a subtree as newline-delimited JSON, parents first, reading it
 * page by page. Unlike a backup, it is not a consistent snapshot.
 */
import type { Client, TreeNode } from '../../client/index.js';
import { isRollcallError } from '../../model/errors.js';
import { EXIT, Exit } from '../errors.js';
import { onPath } from '../hints/not-found.js';
import { note, writeBytes } from '../output.js';
import { isMasked, lineOf, MASKED, type MovedNode, Tally } from './ndjson.js';

const FORBIDDEN = 'permission denied by its ACL';

export async function runExport(client: Client, top: string): Promise<void> {
  const tally = new Tally();
  let written = 0;
  let after: string | undefined;
  do {
    const page = { recursive: true, withData: true, after };
    const { nodes, next } = await onPath(client, top, () => client.list(top, page));
    const found = await Promise.all(nodes.map((node) => movedNode(client, node, tally)));
    const lines = found.filter((node) => node !== undefined).map((node) => `${lineOf(node)}\n`);
    await writeBytes(Buffer.from(lines.join('')));
    written += lines.length;
    after = next;
  } while (after !== undefined);
  const ephemerals = tally.ephemerals > 0 ? `, ${tally.ephemerals} ephemeral not exported` : '';
  const leftOut = tally.leftOut > 0 ? `, ${tally.leftOut} skipped` : '';
  note(`exported ${written} nodes${ephemerals}${leftOut}`);
  if (tally.leftOut > 0) throw new Exit(EXIT.failure);
}

/** Converts a node for export. Returns undefined if it is skipped or has been deleted meanwhile. */
async function movedNode(
  client: Client,
  { path, data, stat, isNull }: TreeNode,
  tally: Tally,
): Promise<MovedNode | undefined> {
  const { kind, ttlMs, version, createCount } = stat;
  if (kind === 'ephemeral') {
    tally.ephemerals++;
    return undefined;
  }
  try {
    const list = await client.acl(path);
    if (list === undefined) return undefined;
    const { acl } = list;
    // Check read access explicitly: a listing includes unreadable nodes, but without their data and
    // children.
    if (acl.length > 0) await client.get(path);
    const node = { path, data: isNull ? null : data, kind, ttlMs, acl, version, createCount };
    if (!isMasked(acl)) return node;
    tally.leaveOut(path, MASKED);
  } catch (error) {
    if (!isRollcallError(error, 'DENIED')) throw error;
    tally.leaveOut(path, FORBIDDEN);
  }
  return undefined;
}
