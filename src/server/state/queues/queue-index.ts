/**
 * The paths at which a lock, semaphore, election or group may be, so that they are found without a
 * walk of the tree. It is not replicated, and `read-queue.ts` decides what is really there.
 */
import { isInServicesTree } from '../../../common/codec/instance.js';
import type { KeyRow } from '../../../common/codec/key-locks.js';
import { SortedKeys } from '../../../common/lib/collections/sorted-keys.js';
import { SHARES_NAME } from '../../../common/model/group-nodes.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import { parentPath } from '../../../common/model/path.js';
import { LAST_RUN_NAME } from '../../../common/model/periodic-run.js';
import type { NodeRecord } from '../node-table.js';
import { type QueueAccess, QueueNodes, type QueueTables } from './queue-nodes.js';
import { CONSUL_SEMAPHORE_FLAGS, CURATOR_LEASE_PATH, HASH_PATH } from './recipes.js';

/** A set of paths, each with the number of nodes that put it there. */
class CountedPaths {
  readonly #counts = new Map<string, number>();
  /** It is built by the first listing, so that writes pay nothing for it until then. */
  #sorted: SortedKeys | undefined;

  has(path: string): boolean {
    return this.#counts.has(path);
  }

  add(path: string, delta: 1 | -1): void {
    const count = (this.#counts.get(path) ?? 0) + delta;
    if (count === 0) {
      this.#counts.delete(path);
      this.#sorted?.delete(path);
      return;
    }
    this.#counts.set(path, count);
    if (count === delta) this.#sorted?.add(path);
  }

  /** Returns the first path that is greater than `path`. */
  findNext(path: string): string | undefined {
    this.#sorted ??= new SortedKeys(this.#counts.keys());
    return this.#sorted.findNext(path);
  }
}

export class QueueIndex {
  readonly all = new CountedPaths();
  /** The paths that have a participant or a list of keys. */
  readonly groups = new CountedPaths();
  readonly #state: QueueTables;

  constructor(state: QueueTables) {
    this.#state = state;
  }

  /** Returns a reader that is valid until the next change. */
  open(access: QueueAccess): QueueNodes {
    return new QueueNodes(this.#state, access);
  }

  /** Counts a node that is linked into the tree, or unlinked from it. */
  addNode({ path, parent, kind }: NodeRecord, delta: 1 | -1): void {
    if (parent === undefined) return;
    if (kind === 'ephemeral') {
      if (isInServicesTree(path)) return;
      const isLease = parent.path.endsWith('/leases') && CURATOR_LEASE_PATH.test(path);
      this.all.add(isLease ? parent.parent!.path : parent.path, delta);
      if (path.startsWith('/participant-', parent.path.length)) this.groups.add(parent.path, delta);
    } else if (kind === 'container') {
      if (!parent.path.endsWith(`/${SHARES_NAME}`) || !HASH_PATH.test(path)) return;
      this.all.add(parent.parent!.path, delta);
      this.groups.add(parent.parent!.path, delta);
    } else if (path.endsWith(`/${LAST_RUN_NAME}`)) this.all.add(parent.path, delta);
  }

  /** Counts the row of a Consul key that is stored, or removed. */
  addKey({ path, flags, session }: KeyRow, delta: 1 | -1): void {
    if (session === NO_SESSION) return;
    this.all.add(flags === CONSUL_SEMAPHORE_FLAGS ? parentPath(path)! : path, delta);
  }
}
