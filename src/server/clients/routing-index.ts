/**
 * Tracks which services have effective instances that differ from the registered ones, and answers
 * paged reads of those. A service is indexed when it is first asked for, and then follows the
 * applied events. Invariant: the index describes the tree as it is now.
 */

import { instancesOf } from '../../catalog/filter.js';
import { effectiveInstancesOf, needsRouting } from '../../catalog/routing.js';
import { RollList, type SettingsView, settingsOf } from '../../catalog/service-view.js';
import { splitOf } from '../../catalog/split.js';
import {
  decodeInstance,
  isInstancePath,
  mayNeedRouting,
  servicePath,
} from '../../codec/instance.js';
import { madeOnce } from '../../lib/collections/group-by.js';
import type { TreeEvent } from '../../model/event.js';
import type { Instance, InstanceFilter } from '../../model/instance.js';
import { ROLL_SETS_INSTANCES_MAX } from '../../model/limits.js';
import type { TreeNode } from '../../model/node.js';
import { nameOf, parentPath } from '../../model/path.js';
import type { State } from '../../state/state-machine.js';

const ALL = {
  limit: Number.POSITIVE_INFINITY,
  bytesMax: Number.POSITIVE_INFINITY,
  withData: true,
};

interface Indexed {
  settings: SettingsView;
  hasSplit: boolean;
  /** The ids of the instances for which `needsRouting` holds. */
  readonly toRoute: Set<string>;
  /** The service may have had a split before this revision. */
  noSplitSince: number;
}

const weightsById = madeOnce(
  (instances: readonly Instance[]) => new Map(instances.map(({ id, weight }) => [id, weight])),
);

export class RoutingIndex {
  readonly #state: State;
  /** By path. Only services that exist have an entry. */
  readonly #services = new Map<string, Indexed>();
  /** The decoded instances of routed services, by path; the least recently read comes first. */
  readonly #lists = new Map<string, RollList>();

  constructor(state: State) {
    this.#state = state;
  }

  applied(events: readonly TreeEvent[]): void {
    if (this.#services.size === 0) return;
    for (const event of events) {
      if (isInstancePath(event.path)) this.#instanceChanged(event);
      else this.#serviceChanged(event);
    }
  }

  /** Drops the index. Must be called when the state machine is replaced. */
  forget(): void {
    this.#services.clear();
    this.#lists.clear();
  }

  /**
   * Whether the effective instances are the registered ones, and the service has had no split at
   * `revision` or later. `service` is a full name.
   */
  isUnroutedSince(service: string, revision: number): boolean {
    const indexed = this.#indexed(servicePath(service));
    if (indexed === undefined) return true;
    return !indexed.hasSplit && indexed.toRoute.size === 0 && indexed.noSplitSince <= revision;
  }

  /** The weights of the effective instances by id; undefined if they are the registered ones. */
  weights(
    service: string,
    filter: InstanceFilter | undefined,
  ): ReadonlyMap<string, number> | undefined {
    const path = servicePath(service);
    const list = this.#lists.get(path);
    this.#lists.delete(path);
    if (this.isUnroutedSince(service, Number.POSITIVE_INFINITY)) return undefined;
    const current = list ?? this.#decode(path);
    this.#lists.set(path, current);
    const { settings } = this.#services.get(path)!;
    return weightsById(effectiveInstancesOf({ instances: current.instances, settings }, filter));
  }

  #indexed(path: string): Indexed | undefined {
    const known = this.#services.get(path);
    if (known !== undefined) return known;
    const node = this.#state.tree.get(path);
    if (node === undefined) return undefined;
    const candidates = instancesOf(this.#nodes(path).filter(({ data }) => mayNeedRouting(data)));
    const settings = settingsOf(node);
    const indexed = {
      settings,
      hasSplit: splitOf(settings) !== undefined,
      toRoute: new Set(candidates.filter(needsRouting).map(({ id }) => id)),
      noSplitSince: settings.revision,
    };
    this.#services.set(path, indexed);
    return indexed;
  }

  #nodes(path: string): readonly TreeNode[] {
    return this.#state.tree.children(path, ALL)?.nodes ?? [];
  }

  /**
   * Decodes a service's instances, and evicts the least recently read lists to stay within the
   * cache limit.
   */
  #decode(path: string): RollList {
    const instances = instancesOf(this.#nodes(path));
    let held = instances.length;
    for (const list of this.#lists.values()) held += list.instances.length;
    for (const [oldest, list] of this.#lists) {
      if (held <= ROLL_SETS_INSTANCES_MAX) break;
      held -= list.instances.length;
      this.#lists.delete(oldest);
    }
    return new RollList(instances);
  }

  #instanceChanged(event: TreeEvent): void {
    const path = parentPath(event.path)!;
    const indexed = this.#services.get(path);
    if (indexed === undefined) return;
    const id = nameOf(event.path);
    const list = this.#lists.get(path);
    const isRead = event.type !== 'deleted' && (list !== undefined || mayNeedRouting(event.data));
    const instance = isRead ? decodeInstance(event) : undefined;
    if (instance !== undefined && needsRouting(instance)) indexed.toRoute.add(id);
    else indexed.toRoute.delete(id);
    if (instance === undefined) list?.delete(id);
    else list?.set(instance);
  }

  #serviceChanged(event: TreeEvent): void {
    const { path } = event;
    const indexed = this.#services.get(path);
    if (indexed === undefined) return;
    if (event.type === 'deleted') {
      this.#services.delete(path);
      this.#lists.delete(path);
      return;
    }
    if (indexed.hasSplit) indexed.noSplitSince = event.revision;
    indexed.settings = settingsOf(event);
    indexed.hasSplit = splitOf(indexed.settings) !== undefined;
    // Effective instances are cached by the identity of the list.
    const list = this.#lists.get(path);
    if (list !== undefined) this.#lists.set(path, new RollList(list.instances));
  }
}
