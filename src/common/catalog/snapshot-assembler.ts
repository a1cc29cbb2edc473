/**
 * Assembles a service snapshot from its chunks, merging in the changes that arrive between them.
 */
import type { EventBatch } from '../model/event.js';
import type { Revision } from '../model/id-types.js';
import type { TreeNode } from '../model/node.js';
import { parentPath } from '../model/path.js';

interface SnapshotHeader {
  readonly revision: Revision;
  readonly resync: boolean;
  /**
   * True if this snapshot was sent because the subscriber's last revision belongs to a different
   * cluster epoch, as after a restore from backup.
   */
  readonly isEpochChanged: boolean;
}

export interface SnapshotPart extends SnapshotHeader {
  readonly nodes: readonly TreeNode[];
  /** True for the last chunk of the snapshot. */
  readonly complete: boolean;
}

/** A complete snapshot of one service, or of all services, at one revision. */
export interface ServiceSnapshot extends SnapshotHeader {
  /** The instance nodes, in unspecified order. */
  readonly instances: readonly TreeNode[];
  /**
   * The node at the watched path: the service's node with its settings, or `/services` when
   * watching all services.
   */
  readonly service: TreeNode | undefined;
  /** The service nodes, in a snapshot of all services. */
  readonly services: readonly TreeNode[];
  /**
   * The latest revision at which an instance or service in this snapshot was created or deleted, or
   * an instance's node was written. In a snapshot of all services, changes to service settings also
   * count.
   */
  readonly childrenRevision: number;
}

export class SnapshotAssembler {
  readonly #path: string;
  readonly #depth: 1 | 2;
  readonly #nodes = new Map<string, TreeNode>();

  /** `depth` is the number of levels between the node at `path` and its instances. */
  constructor(path: string, depth: 1 | 2 = 1) {
    this.#path = path;
    this.#depth = depth;
  }

  get size(): number {
    return this.#nodes.size;
  }

  /** Adds a chunk. Returns the complete snapshot if it was the last one. */
  add({
    nodes,
    complete,
    revision,
    resync,
    isEpochChanged,
  }: SnapshotPart): ServiceSnapshot | undefined {
    for (const node of nodes) this.#nodes.set(node.path, node);
    if (!complete) return undefined;
    const instances: TreeNode[] = [];
    const services: TreeNode[] = [];
    let childrenRevision = 0;
    for (const node of this.#nodes.values()) {
      if (this.#isInstance(node.path)) {
        instances.push(node);
        childrenRevision = Math.max(childrenRevision, node.stat.modifyRevision);
      } else if (this.#isAncestorOfInstances(node.path)) {
        const isService = node.path !== this.#path;
        if (isService) services.push(node);
        const settingsRevision = isService ? node.stat.modifyRevision : 0;
        const { childrenRevision: nodeChildrenRevision } = node.stat;
        childrenRevision = Math.max(childrenRevision, nodeChildrenRevision, settingsRevision);
      }
    }
    const service = this.#nodes.get(this.#path);
    return { instances, service, services, childrenRevision, revision, resync, isEpochChanged };
  }

  merge({ events }: EventBatch): void {
    for (const event of events) {
      if (event.type === 'deleted') this.#nodes.delete(event.path);
      else this.#nodes.set(event.path, event);
    }
  }

  #isAncestorOfInstances(path: string): boolean {
    return path === this.#path || (this.#depth === 2 && parentPath(path) === this.#path);
  }

  #isInstance(path: string): boolean {
    const parent = parentPath(path);
    return (this.#depth === 1 ? parent : parentPath(parent ?? '')) === this.#path;
  }
}
