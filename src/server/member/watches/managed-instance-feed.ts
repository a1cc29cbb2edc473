/**
 * Notifies a member's own tasks of the managed instances of all namespaces. Unlike a watch, it
 * needs no connection for each namespace, and skips the events of all other nodes.
 */
import type { Cancel } from '../../../common/lib/environment.js';
import type { TreeEvent } from '../../../common/model/event.js';
import type { TreeNode } from '../../../common/model/node.js';
import type { Tree } from '../../state/state-machine.js';
import type { ManagedInstanceObserver } from '../member-api.js';

export class ManagedInstanceFeed {
  readonly #observers = new Set<ManagedInstanceObserver>();
  #tree: Tree;
  /** The paths of the managed instances, to notice when another registration replaces one. */
  #paths = new Set<string>();

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  observe(observer: ManagedInstanceObserver): Cancel {
    this.#observers.add(observer);
    observer.replace(this.#readAll());
    return () => void this.#observers.delete(observer);
  }

  publish(events: readonly TreeEvent[]): void {
    if (this.#observers.size === 0) return;
    for (const event of events) {
      const { path } = event;
      const isManaged = event.type !== 'deleted' && event.extension?.owner !== undefined;
      if (isManaged) this.#paths.add(path);
      else if (this.#paths.size === 0 || !this.#paths.delete(path)) continue;
      const node = isManaged ? event : undefined;
      for (const observer of this.#observers) observer.update(path, node);
    }
  }

  replaceTree(tree: Tree): void {
    this.#tree = tree;
    for (const observer of this.#observers) observer.replace(this.#readAll());
  }

  #readAll(): readonly TreeNode[] {
    const nodes = [...this.#tree.managedNodes()];
    this.#paths = new Set(nodes.map(({ path }) => path));
    return nodes;
  }
}
