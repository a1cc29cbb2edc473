/**
 * `rollcall tree export`: writes a subtree as newline-delimited JSON, parents first, reading it
 * page by page. Unlike a backup, it is not a consistent snapshot.
 */

import type { Client, TreeNode } from '../../client/index.js';
import { isCopyPath, isInstancePath } from '../../common/codec/instance.js';
import { isRollcallError } from '../../common/model/errors.js';
import { lastPathSegment, parentPath } from '../../common/model/path.js';
import { EXIT, Exit } from '../errors.js';
import { withPathHint } from '../hints/not-found.js';
import { waitThroughOutages } from '../outages.js';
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
  const progress = { exportedCount: 0 };
  try {
    await exportNodes(client, rootPath, progress);
  } catch (error) {
    if (isRollcallError(error) && progress.exportedCount > 0)
      note(`the output is incomplete, after ${progress.exportedCount} nodes; run the export again`);
    throw error;
  }
}

async function exportNodes(
  client: Client,
  rootPath: string,
  progress: { exportedCount: number },
): Promise<void> {
  const stats = new ImportStats();
  let checkedCount = 0;
  let copyCount = 0;
  let pageCursor: string | undefined;
  do {
    const listOptions = { recursive: true, withData: true, after: pageCursor };
    const { nodes: listed, next } = await withPathHint(client, rootPath, () =>
      client.list(rootPath, listOptions),
    );
    waitThroughOutages(client);
    const nodes = listed.filter(({ path }) => !isCopyPath(path));
    copyCount += listed.length - nodes.length;
    const checkedPaths = await findCheckedInstances(client, nodes);
    const otherNodes = nodes.filter(({ path }) => !checkedPaths.has(path));
    checkedCount += nodes.length - otherNodes.length;
    const exportedNodes = await Promise.all(
      otherNodes.map((node) => toExportedNode(client, node, stats)),
    );
    const lines = exportedNodes
      .filter((node) => node !== undefined)
      .map((node) => `${formatNodeLine(node)}\n`);
    await writeBytes(Buffer.from(lines.join('')));
    progress.exportedCount += lines.length;
    pageCursor = next;
  } while (pageCursor !== undefined);
  const ephemeralSuffix =
    stats.ephemerals > 0 ? `, ${stats.ephemerals} ephemeral not exported` : '';
  const checkedSuffix = checkedCount > 0 ? `, ${checkedCount} with health checks not exported` : '';
  const copySuffix = copyCount > 0 ? `, ${copyCount} from other regions not exported` : '';
  const skippedSuffix = stats.skipped > 0 ? `, ${stats.skipped} skipped` : '';
  note(
    `exported ${progress.exportedCount} nodes${ephemeralSuffix}${checkedSuffix}${copySuffix}${skippedSuffix}`,
  );
  if (stats.skipped > 0) throw new Exit(EXIT.failure);
}

/**
 * Returns the paths of the persistent instances that have health checks. An import would restore
 * only their nodes, which would then stay UP forever.
 */
async function findCheckedInstances(
  client: Client,
  nodes: readonly TreeNode[],
): Promise<ReadonlySet<string>> {
  // A node that the client may not read is listed without data, and is reported as skipped.
  const candidates = nodes.filter(
    ({ path, stat, data }) => stat.kind === 'persistent' && data.length > 0 && isInstancePath(path),
  );
  const checkedPaths = new Set<string>();
  for (const service of new Set(candidates.map(({ path }) => parentPath(path)!))) {
    const { instances } = await client.instances(lastPathSegment(service)).catch((error) => {
      // The client may be allowed to read an instance's node, but not its service.
      if (isRollcallError(error, 'DENIED')) return { instances: [] };
      throw error;
    });
    for (const { id, checks } of instances) if (checks) checkedPaths.add(`${service}/${id}`);
  }
  return new Set(candidates.map(({ path }) => path).filter((path) => checkedPaths.has(path)));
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
  if (kind === 'unknown') {
    stats.recordSkipped(path, 'this version does not know its kind: upgrade rollcall');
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
