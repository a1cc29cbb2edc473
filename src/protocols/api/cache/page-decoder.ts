/**
 * Decodes a page of instances, and reuses those that have not changed since that page was last
 * read. Parsing their JSON would otherwise take half of the time of a list. The nodes always come
 * from an authorized read of the tree, so the cache decides neither what is listed nor how recent
 * it is.
 */
import { isDeepStrictEqual } from 'node:util';
import { decodeInstances } from '../../../common/catalog/instance-filter.js';
import { estimateListBytes } from '../../../common/catalog/instance-size.js';
import { decodeInstance } from '../../../common/codec/instance.js';
import type { Instance } from '../../../common/model/instance.js';
import type { TreeNode } from '../../../common/model/node.js';
import { NODE_BYTES } from '../../../common/model/node-size.js';
import { CACHED_PAGE_NODES_MIN } from '../limits.js';
import { responseCache } from './response-cache.js';

/** An instance with all that it was built from, except the data, which would retain its slab. */
interface Entry extends Pick<TreeNode, 'stat'> {
  readonly override: TreeNode['override'];
  readonly extension: TreeNode['extension'];
  readonly instance: Instance;
}

/** `key` identifies the page at this member, whose revisions all belong to one cluster epoch. */
export function decodePage(
  nodes: readonly TreeNode[],
  member: object,
  key: string,
): readonly Instance[] {
  if (nodes.length < CACHED_PAGE_NODES_MIN) return decodeInstances(nodes);
  const previous = responseCache.get<ReadonlyMap<string, Entry>>(member, key);
  const entries = new Map<string, Entry>();
  const instances: Instance[] = [];
  let hasNewEntries = false;
  for (const node of nodes) {
    const cached = previous?.get(node.path);
    const entry = cached !== undefined && isCurrent(cached, node) ? cached : createEntry(node);
    if (entry === undefined) continue;
    hasNewEntries ||= entry !== cached;
    entries.set(node.path, entry);
    instances.push(entry.instance);
  }
  if (hasNewEntries)
    responseCache.set(
      member,
      key,
      entries,
      estimateListBytes(instances) + entries.size * NODE_BYTES,
    );
  return instances;
}

function createEntry(node: TreeNode): Entry | undefined {
  const { stat, override, extension } = node;
  const instance = decodeInstance(node);
  return instance && { stat, override, extension, instance };
}

/** Every write of the data raises `modifyRevision`. A node has no data if its ACL hides that. */
function isCurrent(entry: Entry, { data, stat, override, extension }: TreeNode): boolean {
  return (
    data.length > 0 &&
    stat.modifyRevision === entry.stat.modifyRevision &&
    stat.incarnation === entry.stat.incarnation &&
    isSameOverride(override, entry.override) &&
    extension === entry.extension
  );
}

/** The override that a host's drain gives an instance is a new object at every read. */
function isSameOverride(a: TreeNode['override'], b: TreeNode['override']): boolean {
  return a === b || isDeepStrictEqual(a, b);
}
