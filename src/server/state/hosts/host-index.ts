/**
 * Finds instances by the host that they name and by their address. The index is derived from the
 * nodes and is not replicated. A namespace is indexed when it is first searched, and a changed
 * instance is decoded at the next search, so a write costs no decoding.
 */

import {
  decodeLocation,
  type InstanceLocation,
  isInstancePath,
  SERVICES_ROOT,
} from '../../../common/codec/instance.js';
import { MultiMap } from '../../../common/lib/collections/multi-map.js';
import { SortedKeys } from '../../../common/lib/collections/sorted-keys.js';
import type { TreeEvent } from '../../../common/model/event.js';
import { toHostKey } from '../../../common/model/hosts.js';
import { extractNamespaceRoot, qualifyPath } from '../../../common/model/namespace.js';
import {
  iterateChildren,
  iterateInstances,
  type NodeRecord,
  type NodeTable,
} from '../node-table.js';

/** Returns an instance's host field, or else its address; and its address. */
function toKeys({ host, address }: InstanceLocation): readonly [location: string, address: string] {
  return [toHostKey(host || address), toHostKey(address)];
}

class NamespaceIndex {
  readonly pathsByKey = new MultiMap<string, string>();
  readonly locationsByPath = new Map<string, InstanceLocation>();
  /** The paths of the nodes that have changed since they were indexed. */
  readonly pending = new Set<string>();
  /** The services that are older than the index, and whose instances it has yet to list. */
  unlisted: NodeRecord[] = [];
  readonly countByLocation = new Map<string, number>();
  /** Undefined until hosts are first listed. */
  sortedLocations: SortedKeys | undefined;

  add(path: string, location: InstanceLocation): void {
    this.locationsByPath.set(path, location);
    const keys = toKeys(location);
    for (const key of keys) this.pathsByKey.add(key, path);
    this.#count(keys[0], 1);
  }

  remove(path: string): void {
    this.pending.delete(path);
    const location = this.locationsByPath.get(path);
    if (location === undefined) return;
    const keys = toKeys(location);
    for (const key of keys) this.pathsByKey.delete(key, path);
    this.locationsByPath.delete(path);
    this.#count(keys[0], -1);
  }

  #count(location: string, change: number): void {
    const count = (this.countByLocation.get(location) ?? 0) + change;
    if (count > 0) {
      this.countByLocation.set(location, count);
      this.sortedLocations?.add(location);
    } else {
      this.countByLocation.delete(location);
      this.sortedLocations?.delete(location);
    }
  }
}

export class HostIndex {
  /**
   * By namespace root, the host of each entry of `_hosts`, because an event does not name the host
   * that an entry has left. Without it all hosts are evaluated, which has the same result.
   */
  readonly hostsByEntry = new WeakMap<NodeRecord, Map<string, string>>();
  readonly #nodes: NodeTable;
  readonly #byRoot = new Map<string, NamespaceIndex>();

  constructor(nodes: NodeTable) {
    this.#nodes = nodes;
  }

  /** Must be called with the events of every log entry, once they are final. */
  onEvents(events: readonly TreeEvent[]): void {
    if (this.#byRoot.size === 0) return;
    for (const { type, path } of events) {
      if (type === 'overridden' || type === 'healthChanged' || !isInstancePath(path)) continue;
      const index = this.#byRoot.get(extractNamespaceRoot(path));
      if (type === 'deleted') index?.remove(path);
      else index?.pending.add(path);
    }
  }

  /**
   * Returns the paths of the instances that have this name as their host or address, in unspecified
   * order. During a log entry, it may or may not reflect the changes of that entry.
   */
  find(root: string, name: string): Iterable<string> {
    return this.#update(root).pathsByKey.get(toHostKey(name));
  }

  /** Returns the host field and the address of an instance that `find` has returned. */
  getLocation(root: string, path: string): InstanceLocation {
    return this.#update(root).locationsByPath.get(path)!;
  }

  /** Returns the keys of all host fields and addresses in a namespace, in unspecified order. */
  keys(root: string): Iterable<string> {
    return this.#update(root).pathsByKey.keys();
  }

  /** Returns the first location (see `toKeys`) that follows `key`. */
  findNextKey(root: string, key: string): string | undefined {
    const index = this.#update(root);
    index.sortedLocations ??= new SortedKeys(index.countByLocation.keys());
    return index.sortedLocations.findNext(key);
  }

  /** Indexes up to `limit` instances ahead of a search. Returns true if others remain. */
  advance(root: string, limit: number): boolean {
    return this.#update(root, limit).pending.size > 0;
  }

  removeWithin(root: string): void {
    this.#byRoot.delete(root);
  }

  #update(root: string, limit = Number.POSITIVE_INFINITY): NamespaceIndex {
    const index = this.#byRoot.get(root) ?? this.#create(root);
    while (index.unlisted.length > 0 && index.pending.size <= limit)
      for (const { path } of iterateInstances(index.unlisted.pop())) index.pending.add(path);
    let count = 0;
    for (const path of index.pending) {
      if (count++ === limit) break;
      index.remove(path);
      const node = this.#nodes.get(path);
      const location = node && decodeLocation(node.data);
      if (location === undefined) continue;
      index.add(path, { host: location.host, address: location.address });
    }
    return index;
  }

  #create(root: string): NamespaceIndex {
    const index = new NamespaceIndex();
    index.unlisted = [...iterateChildren(this.#nodes.get(qualifyPath(root, SERVICES_ROOT)))];
    if (this.#nodes.get(root) !== undefined) this.#byRoot.set(root, index);
    return index;
  }
}
