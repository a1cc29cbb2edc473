/**
 * Index of instances by namespace, address and port. It is derived from the tree and not replicated.
 * Building it decodes every instance, so that waits until an instance needs it.
 */
import { lastPathSegment, parentPath } from '../../model/path.js';
import type { NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';
import { addressKey } from '../suspect-instances.js';

/** The paths of the instances at one endpoint, by the name of their service. */
export type EndpointUsers = ReadonlyMap<string, ReadonlySet<string>>;

const NO_USERS: EndpointUsers = new Map();

export class EndpointIndex {
  readonly #state: TreeState;
  readonly #keyByPath = new Map<string, string>();
  readonly #usersByKey = new Map<string, Map<string, Set<string>>>();

  constructor(state: TreeState, isIndexed: (node: NodeRecord) => boolean) {
    this.#state = state;
    for (const node of state.nodes.values()) if (isIndexed(node)) this.update(node.path);
  }

  /** Returns the key of the instance's endpoint, or undefined if the path holds no instance. */
  getKey(path: string): string | undefined {
    return this.#keyByPath.get(path);
  }

  keys(): Iterable<string> {
    return this.#usersByKey.keys();
  }

  getUsers(key: string): EndpointUsers {
    return this.#usersByKey.get(key) ?? NO_USERS;
  }

  /** Must be called after each write or deletion of an instance's node. */
  update(path: string): void {
    const node = this.#state.nodes.get(path);
    const key = (node && addressKey(node)) || undefined;
    const previousKey = this.#keyByPath.get(path);
    if (key === previousKey) return;
    const service = lastPathSegment(parentPath(path)!);
    if (previousKey !== undefined) this.#remove(path, service, previousKey);
    if (key === undefined) return;
    const users = this.#usersByKey.get(key) ?? new Map<string, Set<string>>();
    users.set(service, (users.get(service) ?? new Set<string>()).add(path));
    this.#usersByKey.set(key, users);
    this.#keyByPath.set(path, key);
  }

  #remove(path: string, service: string, key: string): void {
    const users = this.#usersByKey.get(key)!;
    const paths = users.get(service)!;
    paths.delete(path);
    if (paths.size === 0) users.delete(service);
    if (users.size === 0) this.#usersByKey.delete(key);
    this.#keyByPath.delete(path);
  }
}
