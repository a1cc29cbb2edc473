/**
 * LRU cache of encoded instances. Subscribers that start at the same time receive the same
 * instances, and decoding and re-encoding them is most of the cost of a snapshot. Invariant: a
 * cache hit requires every field that can change the instance to match.
 */
import { decodeInstance } from '../../codec/instance.js';
import type { TreeNode } from '../../model/node.js';
import { toInstanceMessage } from '../../rpc/proto-conversions.js';
import { codec } from '../../rpc/service-definitions.js';
import { ENCODED_INSTANCE_CACHE_BYTES_MAX } from './limits.js';

interface CacheEntry {
  readonly node: Pick<TreeNode, 'stat' | 'override'>;
  readonly healthRevision: number | undefined;
  readonly bytes: Buffer;
}

/** Sentinel for a node that does not contain an instance. */
const NOT_AN_INSTANCE = Buffer.alloc(0);

export class EncodedInstanceCache {
  /** The entries in LRU order, with the most recently used last. */
  readonly #byPath = new Map<string, CacheEntry>();
  #bytes = 0;

  /**
   * Returns the encoded instance, or undefined if the node does not contain one because it was
   * written by hand.
   */
  get(node: TreeNode): Buffer | undefined {
    const entry = this.#byPath.get(node.path);
    const isHit =
      entry !== undefined &&
      entry.healthRevision === node.extension?.health.revision &&
      isSameVersion(entry.node, node);
    const bytes = isHit ? entry.bytes : encode(node);
    this.#store(node, bytes);
    return bytes === NOT_AN_INSTANCE ? undefined : bytes;
  }

  #store({ path, stat, override, extension }: TreeNode, bytes: Buffer): void {
    this.#evict(path);
    const node = { stat, ...(override && { override }) };
    this.#byPath.set(path, { node, healthRevision: extension?.health.revision, bytes });
    this.#bytes += entrySize(path, bytes);
    for (const oldestPath of this.#byPath.keys()) {
      if (this.#bytes <= ENCODED_INSTANCE_CACHE_BYTES_MAX) return;
      this.#evict(oldestPath);
    }
  }

  #evict(path: string): void {
    const entry = this.#byPath.get(path);
    if (entry === undefined) return;
    this.#byPath.delete(path);
    this.#bytes -= entrySize(path, entry.bytes);
  }
}

/** Approximate memory overhead of one cache entry. */
const ENTRY_OVERHEAD_BYTES = 400;

function entrySize(path: string, bytes: Buffer): number {
  return ENTRY_OVERHEAD_BYTES + path.length + bytes.length;
}

function encode(node: TreeNode): Buffer {
  const instance = decodeInstance(node);
  return instance === undefined
    ? NOT_AN_INSTANCE
    : codec('Instance').encode(toInstanceMessage(instance));
}

function isSameVersion(a: CacheEntry['node'], b: CacheEntry['node']): boolean {
  return (
    a.stat.modifyRevision === b.stat.modifyRevision &&
    a.stat.createRevision === b.stat.createRevision &&
    a.stat.version === b.stat.version &&
    a.stat.ordinal === b.stat.ordinal &&
    a.stat.incarnation === b.stat.incarnation &&
    a.override?.revision === b.override?.revision
  );
}
