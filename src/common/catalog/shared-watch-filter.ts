/**
 * Server-side filtering of service watches, computed once for all subscribers with the same filter.
 * It drops only the create and delete events of instances that do not match. Change events are
 * always delivered, because the instance may have matched before, and the subscriber filters them
 * itself. No per-subscriber state is needed, so a watch can lag or resume on another member.
 */

import { decodeInstance, isInstanceOrCopyPath, SERVICES_ROOT } from '../codec/instance.js';
import type { EventBatch, TreeEvent } from '../model/event.js';
import type { InstanceFilter } from '../model/instance.js';
import type { TreeNode } from '../model/node.js';
import { lastPathSegment, parentPath } from '../model/path.js';
import { ALL_REGIONS, getCopyRegion, LOCAL_REGION } from '../model/regions.js';
import { matchesFilter, toFilterKey } from './instance-filter.js';

/** Cache of each batch's filtered version, by filter key. */
const filteredBatchCache = new WeakMap<EventBatch, Map<string, EventBatch | undefined>>();

export class SharedFilter {
  readonly #filter: InstanceFilter;
  readonly #filterKey: string;
  /** True if the filter names only a region, which needs no decoding. */
  readonly #isRegionOnly: boolean;
  readonly #getLocalRegion: () => string;

  constructor(filter: InstanceFilter, getLocalRegion: () => string) {
    this.#getLocalRegion = getLocalRegion;
    this.#filter = filter;
    this.#filterKey = toFilterKey(filter);
    this.#isRegionOnly = this.#filterKey === toFilterKey({ region: filter.region });
  }

  nodes(nodes: readonly TreeNode[]): readonly TreeNode[] {
    return nodes.filter(
      (node) => this.#isInRegion(node) && (this.#isRegionOnly || passesFilter(node, this.#filter)),
    );
  }

  /**
   * Filters a batch. Returns the same object if all its events are relevant, and undefined if none
   * is.
   */
  filterEvents(batch: EventBatch): EventBatch | undefined {
    const byFilter = filteredBatchCache.getOrInsertComputed(
      batch,
      () => new Map<string, EventBatch | undefined>(),
    );
    if (!byFilter.has(this.#filterKey)) byFilter.set(this.#filterKey, this.#filterBatch(batch));
    return byFilter.get(this.#filterKey);
  }

  #filterBatch(batch: EventBatch): EventBatch | undefined {
    const events = batch.events.filter((event) => this.#isRelevant(event));
    if (events.length === batch.events.length) return batch;
    return events.length === 0 ? undefined : { revision: batch.revision, events };
  }

  /** A node never changes its region, so all events of other regions are dropped. */
  #isInRegion({ path }: TreeNode): boolean {
    const { region } = this.#filter;
    if (!region || region === ALL_REGIONS || !isInstanceOrCopyPath(path)) return true;
    const copyRegion = getCopyRegion(lastPathSegment(path));
    if (copyRegion !== undefined) return copyRegion === region;
    return region === LOCAL_REGION || region === this.#getLocalRegion();
  }

  #isRelevant(event: TreeEvent): boolean {
    if (!this.#isInRegion(event)) return false;
    if (this.#isRegionOnly) return true;
    if (event.type === 'created') return passesFilter(event, this.#filter);
    if (event.type !== 'deleted') return true;
    // For a deletion, match only on zone and tags. When an operator deregisters an instance, the
    // delete event shows a different state than the one the subscriber last saw, so a state filter
    // could wrongly drop it.
    const { zone, tags } = this.#filter;
    return passesFilter(event, { zone, tags });
  }
}

/**
 * Returns whether a node matches the filter. Nodes that are not at an instance path always match.
 */
function passesFilter(node: TreeNode, filter: InstanceFilter): boolean {
  const service = parentPath(node.path);
  if (service === undefined || parentPath(service) !== SERVICES_ROOT) return true;
  const instance = decodeInstance(node);
  return instance !== undefined && matchesFilter(instance, filter);
}
