/**
 * `rollcall tree export`: writes a subtree as newline-delimited JSON, parents first, reading it
 * page by page. Unlike a backup, it is not a consistent snapshot.
 */
import type { Client, TreeNode } from '../../client/index.js';
import { isRollcallError } from '../../model/errors.js';
import { EXIT, Exit } from '../errors.js';
import { withPathHint } from '../hints/not-found.js';
import { note, writeBytes } from '../output.js';
import {
  formatNodeLine,
  hasMaskedDigest,
  ImportStats,
  MASKED_ACL_REASON,
  type PortableNode,
} from './ndjson.js';

const READ_DENIED_REASON = 'permission denied by its ACL';

export async function runExport(client: Client, rootPath: string): Promise<void> {
  const stats = new ImportStats();
  let exportedCount = 0;
  let pageCursor: string | undefined;
  do {
    const listOptions = { recursive: true, withData: true, after: pageCursor };
    const { nodes, next } = await withPathHint(client, rootPath, () =>
      client.list(rootPath, listOptions),
    );
    const exportedNodes = await Promise.all(
      nodes.map((node) => toExportedNode(client, node, stats)),
    );
    const lines = exportedNodes
      .filter((node) => node !== undefined)
      .map((node) => `${formatNodeLine(node)}\n`);
    await writeBytes(Buffer.from(lines.join('')));
    exportedCount += lines.length;
    pageCursor = next;
  } while (pageCursor !== undefined);
  const ephemeralSuffix =
    stats.ephemerals > 0 ? `, ${stats.ephemerals} ephemeral not exported` : '';
  const skippedSuffix = stats.skipped > 0 ? `, ${stats.skipped} skipped` : '';
  note(`exported ${exportedCount} nodes${ephemeralSuffix}${skippedSuffix}`);
  if (stats.skipped > 0) throw new Exit(EXIT.failure);
}

/** Converts a node for export. Returns undefined if it is skipped or has been deleted meanwhile. */
async function toExportedNode(
  client: Client,
  { path, data, stat, isNull }: TreeNode,
  stats: ImportStats,
): Promise<PortableNode | undefined> {
  const { kind, ttlMs, version, createCount } = stat;
  if (kind === 'ephemeral') {
    stats.ephemerals++;
    return undefined;
  }
  try {
    const aclResult = await client.acl(path);
    if (aclResult === undefined) return undefined;
    const { acl } = aclResult;
    // Check read access explicitly: a listing includes unreadable nodes, but without their data and
    // children.
    if (acl.length > 0) await client.get(path);
    const node = { path, data: isNull ? null : data, kind, ttlMs, acl, version, createCount };
    if (!hasMaskedDigest(acl)) return node;
    stats.recordSkipped(path, MASKED_ACL_REASON);
  } catch (error) {
    if (!isRollcallError(error, 'DENIED')) throw error;
    stats.recordSkipped(path, READ_DENIED_REASON);
  }
  return undefined;
}
