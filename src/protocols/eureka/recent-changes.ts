/**
 * The instances that recently changed in Eureka's lists, for `/apps/delta`. They are found by
 * comparing successive states of the catalog, so they include instances that a traffic split hides.
 * A member also compares while no client polls it, because a client may fail over to it from another
 * member. That one may be cut off and serve an old list, so no change expires while any member lacks
 * a quorum: Eureka's hash would not reveal to its clients what they have missed.
 */
import type { CatalogState } from '../../common/catalog/catalog-reader.js';
import { estimateInstanceBytes } from '../../common/catalog/instance-size.js';
import { diffLists, isEqualInstance } from '../../common/catalog/list-diff.js';
import { instancePath, servicePath } from '../../common/codec/instance.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { getMemoryBudgets } from '../../common/lib/memory/process-memory.js';
import { runInSlices, type Steps } from '../../common/lib/time/time-slicing.js';
import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import type { Instance } from '../../common/model/instance.js';
import { resolveNamespaceRoot, toNamespaceRoot } from '../../common/model/namespace.js';
import { compareCatalogs, EMPTY_CATALOG } from '../api/cache/catalog-index.js';
import type { CompatDeps } from '../http-common/compat-api.js';
import { type Delta, listInstances } from './response-encoders.js';

/** How long a change is retained. Eureka retains changes for the same time. */
const RETENTION_MS = 180_000;
const REFRESH_INTERVAL_MS = 5_000;
/** Listing the members is too expensive for every poll. */
const MEMBER_CHECK_INTERVAL_MS = 1_000;

interface Change {
  readonly instance: Instance;
  readonly expiresAtMs: number;
}

interface ListedService {
  readonly instances: readonly Instance[];
  /** A node's ACL is deleted with it, so the removal of an instance that an ACL hides is not listed. */
  readonly hiddenIds: readonly string[];
}

class RecentChanges {
  readonly #deps: CompatDeps;
  #catalog: CatalogState | undefined;
  /** The services at the state of `#catalog`. */
  readonly #listed = new Map<string, ListedService>();
  /** By service and ID, oldest first. Registrations must not evict removals, so they are apart. */
  readonly #updated = new Map<string, Change>();
  readonly #removed = new Map<string, Change>();
  /** Estimated memory of both. */
  #bytes = 0;
  /** The latest expiry of the changes that were evicted, or that happened before the start. */
  #missingUntilMs = Number.POSITIVE_INFINITY;
  /** Whether all of those have expired, so that no client can need them. */
  #isComplete = false;
  /** No change expires before this time, which is RETENTION_MS after a member was last cut off. */
  #retainUntilMs = 0;
  #membersCheckedAtMs = Number.NEGATIVE_INFINITY;
  #version = 0;
  /** The changes by service, until the next one. */
  #grouped: Pick<Delta, 'updated' | 'removed'> | undefined;
  /** The last comparison. They run one at a time, and in the order of their states. */
  #comparison: Promise<unknown> = Promise.resolve();

  constructor(deps: CompatDeps) {
    this.#deps = deps;
  }

  /** Starts refreshing periodically, and returns a function that stops it. */
  start(): () => void {
    // While the catalog is unavailable, nothing is removed from it.
    return this.#deps.time.every(REFRESH_INTERVAL_MS, () => void this.refresh().catch(() => {}));
  }

  /** Records the changes since the last call, and drops old ones. Returns the unfiltered catalog. */
  async refresh(): Promise<CatalogState> {
    const { catalogCache, namespace, time } = this.#deps;
    const catalog = await catalogCache.readAll(
      { identities: [LOCAL_MEMBER_IDENTITY], namespace },
      'inspection',
    );
    const { hasAnyAcl } = this.#deps.service.access;
    const compare = () => runInSlices(this.#compare(catalog, hasAnyAcl), time);
    this.#comparison = this.#comparison.then(compare, compare);
    await this.#comparison;
    return catalog;
  }

  /** Returns the changes, without the removals from services that the client may not read. */
  list(identities: readonly string[]): Delta {
    const { service, namespace } = this.#deps;
    // A token can select a namespace whose changes are not recorded. It gets the full list.
    if (resolveNamespaceRoot({ identities, namespace }) !== toNamespaceRoot(namespace))
      return { updated: new Map(), removed: new Map(), isComplete: false, key: '' };
    this.#grouped ??= {
      updated: groupByService(this.#updated),
      removed: groupByService(this.#removed),
    };
    const removed = new Map(this.#grouped.removed);
    const hidden = [...removed.keys()].filter(
      (name) => !service.access.allows(identities, 'read', servicePath(name)),
    );
    for (const name of hidden) removed.delete(name);
    const isComplete = this.#isComplete;
    const key = [this.#version, isComplete, ...hidden].join('/');
    return { updated: this.#grouped.updated, removed, isComplete, key };
  }

  *#compare(catalog: CatalogState, hasAnyAcl: boolean): Steps {
    const nowMs = this.#deps.time.nowMs();
    for (const name of compareCatalogs(this.#catalog ?? EMPTY_CATALOG, catalog).names)
      yield* this.#compareService(name, listInstances(catalog, name), hasAnyAcl);
    if (this.#catalog === undefined) this.#missingUntilMs = nowMs + RETENTION_MS;
    this.#catalog = catalog;
    this.#checkMembers(nowMs);
    this.#expire(nowMs);
  }

  #checkMembers(nowMs: number): void {
    if (nowMs - this.#membersCheckedAtMs < MEMBER_CHECK_INTERVAL_MS) return;
    this.#membersCheckedAtMs = nowMs;
    const members = this.#deps.service.members();
    if (members.some(({ reachable, status }) => !reachable || !status.hasQuorum))
      this.#retainUntilMs = nowMs + RETENTION_MS;
  }

  /** Drops the expired changes, and the oldest ones beyond the memory budget. */
  #expire(nowMs: number): void {
    const isExpired = (atMs: number) => Math.max(atMs, this.#retainUntilMs) <= nowMs;
    const bytesMax = getMemoryBudgets().eurekaChanges;
    for (const changes of [this.#updated, this.#removed])
      for (const [key, { expiresAtMs }] of changes) {
        if (!isExpired(expiresAtMs)) {
          if (this.#bytes <= bytesMax) break;
          this.#missingUntilMs = Math.max(this.#missingUntilMs, expiresAtMs);
          this.#isComplete = false;
        }
        this.#remove(changes, key);
      }
    this.#isComplete ||= isExpired(this.#missingUntilMs);
  }

  *#compareService(name: string, instances: readonly Instance[], hasAnyAcl: boolean): Steps {
    const { access } = this.#deps.service;
    const listed = this.#listed.get(name);
    const { removed, added } = diffLists(listed?.instances ?? [], instances);
    const previous = new Map(removed.map((instance) => [instance.id, instance]));
    for (const instance of this.#catalog === undefined ? [] : added) {
      const before = previous.get(instance.id);
      previous.delete(instance.id);
      if (!isEqualInstance(instance, before)) this.#record(this.#updated, instance);
      yield;
    }
    const hiddenIds: string[] = [];
    for (const { id } of hasAnyAcl ? instances : []) {
      const path = instancePath(name, id);
      // If the node was deleted after the catalog was read, only the last comparison knows its ACL.
      const isVisible =
        access.getAclId(path) === undefined
          ? listed?.instances.some((it) => it.id === id) && !listed.hiddenIds.includes(id)
          : access.isVisibleByAcl([], path);
      if (!isVisible) hiddenIds.push(id);
      yield;
    }
    for (const id of listed?.hiddenIds ?? []) previous.delete(id);
    for (const instance of previous.values()) yield this.#record(this.#removed, instance);
    if (instances.length === 0) this.#listed.delete(name);
    else this.#listed.set(name, { instances, hiddenIds });
    yield;
  }

  #record(changes: Map<string, Change>, instance: Instance): void {
    const key = `${instance.service}/${instance.id}`;
    this.#remove(changes, key);
    this.#bytes += estimateInstanceBytes(instance);
    changes.set(key, { instance, expiresAtMs: this.#deps.time.nowMs() + RETENTION_MS });
  }

  #remove(changes: Map<string, Change>, key: string): void {
    const change = changes.get(key);
    if (change !== undefined) this.#bytes -= estimateInstanceBytes(change.instance);
    changes.delete(key);
    this.#grouped = undefined;
    this.#version++;
  }
}

function groupByService(changes: ReadonlyMap<string, Change>) {
  return Map.groupBy(
    [...changes.values()].map(({ instance }) => instance),
    ({ service }) => service,
  );
}

/** Returns the recent changes of the listener that `deps` belongs to. */
export const getRecentChanges = memoizeWeak((deps: CompatDeps) => new RecentChanges(deps));
