/**
 * LRU cache of encoded instances. Subscribers that start at the same time receive the same
 * instances, and decoding and re-encoding them is most of the cost of a snapshot. Invariant: a
 * cache hit requires every field that can change the instance to match.
 */
import { decodeInstance } from '../../codec/instance.js';
import { INSTANCE_BYTES_KEPT_MAX } from '../../model/limits.js';
import type { TreeNode } from '../../model/node.js';
import { instanceMessage } from '../../rpc/convert.js';
import { codec } from '../../rpc/definitions.js';

interface Kept {
  readonly node: Pick<TreeNode, 'stat' | 'override'>;
  readonly bytes: Buffer;
}

/** Sentinel for a node that does not contain an instance. */
const NONE = Buffer.alloc(0);

export class InstanceBytes {
  /** The entries in LRU order, with the most recently used last. */
  readonly #byPath = new Map<string, Kept>();
  #bytes = 0;

  /**
   * Returns the encoded instance, or undefined if the node does not contain one because it was
   * written by hand.
   */
  of(node: TreeNode): Buffer | undefined {
    const kept = this.#byPath.get(node.path);
    const isKnown = kept !== undefined && isSame(kept.node, node);
    const bytes = isKnown ? kept.bytes : encode(node);
    this.#keep(node, bytes);
    return bytes === NONE ? undefined : bytes;
  }

  #keep({ path, stat, override }: TreeNode, bytes: Buffer): void {
    this.#drop(path);
    this.#byPath.set(path, { node: { stat, ...(override && { override }) }, bytes });
    this.#bytes += costOf(path, bytes);
    for (const oldest of this.#byPath.keys()) {
      if (this.#bytes <= INSTANCE_BYTES_KEPT_MAX) return;
      this.#drop(oldest);
    }
  }

  #drop(path: string): void {
    const kept = this.#byPath.get(path);
    if (kept === undefined) return;
    this.#byPath.delete(path);
    this.#bytes -= costOf(path, kept.bytes);
  }
}

/** Approximate memory overhead of one cache entry. */
const KEPT_BYTES = 400;

function costOf(path: string, bytes: Buffer): number {
  return KEPT_BYTES + path.length + bytes.length;
}

function encode(node: TreeNode): Buffer {
  const instance = decodeInstance(node);
  return instance === undefined ? NONE : codec('Instance').encode(instanceMessage(instance));
}

function isSame(a: Kept['node'], b: Kept['node']): boolean {
  return (
    a.stat.modifyRevision === b.stat.modifyRevision &&
    a.stat.createRevision === b.stat.createRevision &&
    a.stat.version === b.stat.version &&
    a.stat.ordinal === b.stat.ordinal &&
    a.stat.incarnation === b.stat.incarnation &&
    a.override?.revision === b.override?.revision
  );
}
