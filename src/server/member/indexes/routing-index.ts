/** Routes the instances of paged reads. A service is indexed on its first read, then by events. */

import { applyFilter, decodeInstances } from '../../../common/catalog/instance-filter.js';
import {
  alwaysReceivesTraffic,
  explainRoute,
  getEffectiveInstances,
  needsRouting,
  type TrafficExplanation,
} from '../../../common/catalog/routing.js';
import { InstanceList, type SettingsView } from '../../../common/catalog/service-view.js';
import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import {
  isInstanceOrCopyPath,
  mayNeedRouting,
  servicePath,
} from '../../../common/codec/instance.js';
import { readServiceNode } from '../../../common/codec/service-node.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { TreeEvent } from '../../../common/model/event.js';
import type { Instance, InstanceFilter } from '../../../common/model/instance.js';
import { MAX_MEMORY_BUDGETS } from '../../../common/model/memory-budgets.js';
import { extractNamespaceRoot } from '../../../common/model/namespace.js';
import type { TreeNode } from '../../../common/model/node.js';
import { lastPathSegment, parentPath } from '../../../common/model/path.js';
import type { State } from '../../state/state-machine.js';
import type { AppliedEntry, ServiceIndex } from './service-index.js';
import { ServiceLoader } from './service-loader.js';

interface RoutingEntry {
  settings: SettingsView;
  /** The IDs of the instances for which `needsRouting` holds. */
  readonly toRoute: Set<string>;
}

const weightsById = memoizeWeak(
  (instances: readonly Instance[]) => new Map(instances.map(({ id, weight }) => [id, weight])),
);

const getRegionLists = memoizeWeak(
  (_: readonly Instance[]) => new Map<string | undefined, readonly Instance[]>(),
);

/** Memoized, because routing results are cached by the identity of the list. */
function getRegionList(instances: readonly Instance[], region: string | undefined) {
  const lists = getRegionLists(instances);
  if (!lists.has(region)) lists.set(region, applyFilter(instances, { region }));
  return lists.get(region)!;
}

export class RoutingIndex implements ServiceIndex {
  readonly #state: State;
  /**
   * The routing state of each indexed service, keyed by the path of its node. Deleted services are
   * removed.
   */
  readonly #services = new Map<string, RoutingEntry>();
  /**
   * LRU cache of the decoded instances of services that need routing, keyed by service path, least
   * recently read first.
   */
  readonly #lists = new Map<string, InstanceList>();
  /** The results of `explainRoute`, by the identity of a decoded list. */
  readonly #explainers = new WeakMap<readonly Instance[], ReturnType<typeof explainRoute>>();

  readonly #bytesMax: number;
  /** Estimated memory of `#lists`. */
  #bytes = 0;

  constructor(state: State, bytesMax = MAX_MEMORY_BUDGETS.routingLists) {
    this.#bytesMax = bytesMax;
    this.#state = state;
  }

  onApplied(applied: AppliedEntry): void {
    if (this.#services.size === 0) return;
    for (const event of applied.events) {
      if (isInstanceOrCopyPath(event.path)) this.#instanceChanged(event, applied);
      else this.#serviceChanged(event);
    }
  }

  reset(): void {
    this.#services.clear();
    this.#lists.clear();
    this.#bytes = 0;
  }

  /**
   * Returns each instance's weight after routing, by instance id. Returns undefined if routing
   * leaves the service's instances unchanged.
   */
  weights(
    service: string,
    filter: InstanceFilter | undefined,
  ): ReadonlyMap<string, number> | undefined {
    const path = servicePath(service);
    const list = this.#takeList(path);
    const entry = this.#getOrCreateEntry(path);
    if (
      entry === undefined ||
      (!getVersionPolicy(entry.settings.release) && entry.toRoute.size === 0)
    )
      return undefined;
    const region =
      filter?.region && this.#state.tree.regions.resolve(extractNamespaceRoot(path), filter.region);
    if (region instanceof RollcallError) return undefined;
    const instanceList = list ?? this.#decode(path);
    this.#addList(path, instanceList);
    const { settings } = entry;
    return weightsById(
      getEffectiveInstances(
        { instances: getRegionList(instanceList.instances, region), settings },
        filter,
      ),
    );
  }

  /**
   * Returns whether callers without a filter select the instance, and why not. `listed` is its
   * catalog entry, which differs or is absent for a suspect that is not served.
   */
  explain(service: string, instance: Instance, listed: Instance | undefined): TrafficExplanation {
    const path = servicePath(service);
    const entry = this.#getOrCreateEntry(path);
    const versions = getVersionPolicy(entry?.settings.release);
    const hasRouting = entry && (versions || entry.toRoute.size > 0 || needsRouting(instance));
    if (!hasRouting || alwaysReceivesTraffic(instance, versions))
      return explainRoute(applyFilter(listed ? [listed] : [], {}))(instance);
    const list = this.#takeList(path) ?? this.#decode(path);
    this.#addList(path, list);
    const instances = getRegionList(list.instances, undefined);
    if (!this.#explainers.has(instances))
      this.#explainers.set(instances, explainRoute(instances, versions));
    return this.#explainers.get(instances)!(instance);
  }

  #getOrCreateEntry(path: string): RoutingEntry | undefined {
    const cachedEntry = this.#services.get(path);
    if (cachedEntry !== undefined) return cachedEntry;
    const node = this.#state.tree.get(path);
    if (node === undefined) return undefined;
    const candidates = decodeInstances(this.#listInstanceNodes(path).filter(mayNeedRouting));
    const entry = {
      settings: readServiceNode(node),
      toRoute: new Set(candidates.filter(needsRouting).map(({ id }) => id)),
    };
    this.#services.set(path, entry);
    return entry;
  }

  #listInstanceNodes(path: string): readonly TreeNode[] {
    return new ServiceLoader(this.#state.tree, path).take();
  }

  #decode(path: string): InstanceList {
    return new InstanceList(decodeInstances(this.#listInstanceNodes(path)));
  }

  #takeList(path: string): InstanceList | undefined {
    const list = this.#lists.get(path);
    this.#lists.delete(path);
    this.#bytes -= list?.bytes ?? 0;
    return list;
  }

  #addList(path: string, list: InstanceList): void {
    this.#lists.set(path, list);
    this.#bytes += list.bytes;
    this.#evict();
  }

  /** Evicts the least recently read lists. The last stays, because each page of it needs it again. */
  #evict(): void {
    for (const path of this.#lists.keys()) {
      if (this.#bytes <= this.#bytesMax || this.#lists.size === 1) return;
      this.#takeList(path);
    }
  }

  #instanceChanged(event: TreeEvent, applied: AppliedEntry): void {
    const path = parentPath(event.path)!;
    const entry = this.#services.get(path);
    if (entry === undefined) return;
    const id = lastPathSegment(event.path);
    const list = this.#lists.get(path);
    const needsDecoding = event.type !== 'deleted' && (list !== undefined || mayNeedRouting(event));
    const instance = needsDecoding ? applied.getInstance(event) : undefined;
    if (instance !== undefined && needsRouting(instance)) entry.toRoute.add(id);
    else entry.toRoute.delete(id);
    if (list === undefined) return;
    this.#bytes -= list.bytes;
    if (instance === undefined) list.delete(id);
    else list.set(instance);
    this.#bytes += list.bytes;
    this.#evict();
  }

  #serviceChanged(event: TreeEvent): void {
    const { path } = event;
    const entry = this.#services.get(path);
    if (entry === undefined) return;
    if (event.type === 'deleted') {
      this.#services.delete(path);
      this.#takeList(path);
      return;
    }
    entry.settings = readServiceNode(event);
    // Replace the list object, because routing results are cached by list identity and the new
    // settings may change them.
    const list = this.#lists.get(path);
    if (list !== undefined) this.#lists.set(path, new InstanceList(list.instances));
  }
}
