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
  /** Nodes are classified as they arrive, so that the last chunk costs little more than the others. */
  readonly #instances = new Map<string, TreeNode>();
  readonly #otherNodes = new Map<string, TreeNode>();

  /** `depth` is the number of levels between the node at `path` and its instances. */
  constructor(path: string, depth: 1 | 2 = 1) {
    this.#path = path;
    this.#depth = depth;
  }

  get size(): number {
    return this.#instances.size + this.#otherNodes.size;
  }

  /** Adds a chunk. Returns the complete snapshot if it was the last one. */
  add({
    nodes,
    complete,
    revision,
    resync,
    isEpochChanged,
  }: SnapshotPart): ServiceSnapshot | undefined {
    for (const node of nodes) this.#getTable(node).set(node.path, node);
    if (!complete) return undefined;
    const instances = [...this.#instances.values()];
    const services: TreeNode[] = [];
    let childrenRevision = 0;
    for (const { stat } of instances)
      childrenRevision = Math.max(childrenRevision, stat.modifyRevision);
    for (const node of this.#otherNodes.values()) {
      if (this.#isAncestorOfInstances(node.path)) {
        const isService = node.path !== this.#path;
        if (isService) services.push(node);
        const settingsRevision = isService ? node.stat.modifyRevision : 0;
        const { childrenRevision: nodeChildrenRevision } = node.stat;
        childrenRevision = Math.max(childrenRevision, nodeChildrenRevision, settingsRevision);
      }
    }
    const service = this.#otherNodes.get(this.#path);
    return { instances, service, services, childrenRevision, revision, resync, isEpochChanged };
  }

  merge({ events }: EventBatch): void {
    for (const event of events) {
      if (event.type === 'deleted') this.#getTable(event).delete(event.path);
      else this.#getTable(event).set(event.path, event);
    }
  }

  #isAncestorOfInstances(path: string): boolean {
    return path === this.#path || (this.#depth === 2 && parentPath(path) === this.#path);
  }

  #getTable({ path }: TreeNode): Map<string, TreeNode> {
    const parent = parentPath(path);
    const isInstance = (this.#depth === 1 ? parent : parentPath(parent ?? '')) === this.#path;
    return isInstance ? this.#instances : this.#otherNodes;
  }
}
