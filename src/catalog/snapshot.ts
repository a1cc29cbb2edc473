/** A snapshot of a service in the making: parts as they come, and what changes between them. */
import type { EventBatch } from '../model/event.js';
import type { Revision } from '../model/ids.js';
import { nodesByCreation, type TreeNode } from '../model/node.js';
import { parentPath } from '../model/path.js';

interface Marks {
  readonly revision: Revision;
  readonly resync: boolean;
  /** Marked because the subscriber came from another history. */
  readonly isForeign: boolean;
}

export interface SnapshotPart extends Marks {
  readonly nodes: readonly TreeNode[];
  /** The last one. */
  readonly complete: boolean;
}

/** All of a service, or of all services, at one revision. */
export interface ServiceSnapshot extends Marks {
  /** In the order of joining. */
  readonly instances: readonly TreeNode[];
  /** Of the node that was asked for: that of a service holds the settings. */
  readonly service: TreeNode | undefined;
  /** Of all services: their own nodes. */
  readonly services: readonly TreeNode[];
  /** When somebody came or left last, at that node or at one between it and the instances, or such a one was changed. */
  readonly childrenRevision: number;
}

export class RollSnapshot {
  readonly #path: string;
  readonly #depth: 1 | 2;
  readonly #nodes = new Map<string, TreeNode>();

  /** `depth`: how far below that node instances stand. */
  constructor(path: string, depth: 1 | 2 = 1) {
    this.#path = path;
    this.#depth = depth;
  }

  get size(): number {
    return this.#nodes.size;
  }

  /** The whole, when this was the last part. */
  add({ nodes, complete, revision, resync, isForeign }: SnapshotPart): ServiceSnapshot | undefined {
    for (const node of nodes) this.#nodes.set(node.path, node);
    if (!complete) return undefined;
    const instances: TreeNode[] = [];
    const services: TreeNode[] = [];
    let childrenRevision = 0;
    for (const node of this.#nodes.values()) {
      if (this.#isInstance(node.path)) instances.push(node);
      else if (this.#isAbove(node.path)) {
        const isService = node.path !== this.#path;
        if (isService) services.push(node);
        const settingsRevision = isService ? node.stat.modifyRevision : 0;
        const { childrenRevision: own } = node.stat;
        childrenRevision = Math.max(childrenRevision, own, settingsRevision);
      }
    }
    instances.sort(nodesByCreation);
    const service = this.#nodes.get(this.#path);
    return { instances, service, services, childrenRevision, revision, resync, isForeign };
  }

  merge({ events }: EventBatch): void {
    for (const event of events) {
      if (event.type === 'deleted') this.#nodes.delete(event.path);
      else this.#nodes.set(event.path, event);
    }
  }

  #isAbove(path: string): boolean {
    return path === this.#path || (this.#depth === 2 && parentPath(path) === this.#path);
  }

  #isInstance(path: string): boolean {
    const parent = parentPath(path);
    return (this.#depth === 1 ? parent : parentPath(parent ?? '')) === this.#path;
  }
}
