/**
 * The instances that ZooKeeper clients do not find in child lists, because they must receive no
 * traffic. Absence is the only signal that all of these clients understand. A service is indexed
 * when such a client first reads or watches it, and then by events.
 *
 * Invariant: after each log entry, the index equals one that is built from the tree.
 */

import { isInSelectedRegion } from '../../../common/catalog/region-view.js';
import { isRoutable, needsRouting } from '../../../common/catalog/routing.js';
import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import {
  decodeInstance,
  hasRollcallFields,
  isInstanceOrCopyPath,
  isServicePath,
  servicePath,
} from '../../../common/codec/instance.js';
import { decodeServiceNode } from '../../../common/codec/service-node.js';
import type { Cancel } from '../../../common/lib/environment.js';
import { type TreeEvent, visibleEventType } from '../../../common/model/event.js';
import { asRevision, type Revision, type SessionId } from '../../../common/model/id-types.js';
import type { Instance } from '../../../common/model/instance.js';
import { hasTimeout, type StatusReason } from '../../../common/model/instance-status.js';
import {
  extractNamespaceRoot,
  qualifyName,
  toClientPath,
} from '../../../common/model/namespace.js';
import type { NameList, NodeStat, TreeNode } from '../../../common/model/node.js';
import type { Omission, OmissionChange } from '../../../common/model/omission.js';
import { childPath, lastPathSegment, parentPath } from '../../../common/model/path.js';
import { omitNames } from '../../state/hidden-nodes.js';
import type { State, Tree } from '../../state/state-machine.js';
import { INSTANCES_COUNTED_AT_ONCE_MAX } from '../limits.js';
import type { OmissionObserver } from '../member-api.js';
import type { AppliedEntry, ServiceIndex } from './service-index.js';
import { ServiceLoader } from './service-loader.js';
import { ServiceRouting } from './service-routing.js';

/**
 * How long the instances of a service stay loaded after it no longer needs routing, so that a
 * rollout that starts each instance at weight 0 does not reload it every time.
 */
const RELEASE_AFTER_MS = 60_000;

/** The reasons that follow from data that a ZooKeeper client can read for itself. */
const REPORTED_REASONS: ReadonlySet<StatusReason> = new Set([
  'reported_starting',
  'reported_draining',
  'reported_down',
  'no_port',
]);

/** Returns whether the instance is omitted whatever the other instances are. */
function isExcluded(instance: Instance, { data }: TreeNode): boolean {
  if (!isInSelectedRegion(instance) || hasTimeout(instance)) return true;
  if (isRoutable(instance)) return false;
  const isOnlyReported = instance.reasons!.every((reason) => REPORTED_REASONS.has(reason));
  return !isOnlyReported || instance.region !== undefined || hasRollcallFields(data);
}

const withId = (node: TreeNode) => [lastPathSegment(node.path), node] as const;

/** What the lists of all sessions have in common. Valid until an omission changes. */
interface SharedList {
  readonly ids: ReadonlySet<string>;
  readonly owners: ReadonlySet<SessionId>;
  readonly filtered: WeakMap<NameList, NameList>;
}

/** The omitted instances of one service. */
export class ServiceOmissions {
  readonly #path: string;
  readonly #tree: Tree;
  /** The owner of each omitted instance, by ID. */
  readonly #owners = new Map<string, SessionId>();
  readonly #loader: ServiceLoader;
  #hasHadInstance = false;
  /** Holds all instances while the change of one can affect another. */
  #routing: ServiceRouting | undefined;
  #childRevision = 0;
  #shared: SharedList | undefined;

  constructor(tree: Tree, path: string) {
    this.#tree = tree;
    this.#path = path;
    this.#loader = new ServiceLoader(tree, path);
  }

  /** Indexes at most `limit` more children, and returns their number: fewer once it is complete. */
  advance(limit: number): number {
    const { isDone, hasStarted } = this.#loader;
    if (isDone) return 0;
    const nodes = new Map(this.#loader.take(limit).map(withId));
    this.update(nodes, !hasStarted);
    return nodes.size;
  }

  get hasUnusedRouting(): boolean {
    return this.#routing?.isNeeded === false;
  }

  releaseRouting(): void {
    this.#routing = undefined;
  }

  getOmission(id: string): Omission {
    return this.#owners.get(id);
  }

  /** Returns the IDs of the instances that the session's child list omits. */
  listOmitted(session: SessionId): ReadonlySet<string> {
    const { ids, owners } = this.#getShared();
    if (!owners.has(session)) return ids;
    return new Set([...ids].filter((id) => this.#owners.get(id) !== session));
  }

  filterNames(names: NameList, session: SessionId): NameList {
    const { ids, owners, filtered } = this.#getShared();
    if (owners.has(session)) return omitNames(names, this.listOmitted(session));
    if (!filtered.has(names)) filtered.set(names, omitNames(names, ids));
    return filtered.get(names)!;
  }

  /** A revision, equal on all members, since which no instance has been omitted or listed again. */
  get revision(): Revision {
    const { childrenRevision, modifyRevision } = this.#tree.stat(this.#path)!;
    return asRevision(Math.max(childrenRevision, modifyRevision, this.#childRevision));
  }

  /**
   * Adjusts the stat of the service's node. A client that reconnects reads the child list again only
   * if the children's revision or version has changed, so both follow `revision`.
   */
  adjustStat(stat: NodeStat, session: SessionId): NodeStat {
    if (!this.#hasHadInstance) return stat;
    const { revision } = this;
    const childCount = stat.childCount - this.listOmitted(session).size;
    return { ...stat, childCount, childrenRevision: revision, childrenVersion: revision };
  }

  /**
   * Applies the current state of changed children. `undefined` stands for a deleted node. Returns
   * the changes of the nodes that exist, by ID.
   */
  update(nodes: ReadonlyMap<string, TreeNode | undefined>, hasNewSettings: boolean) {
    const instances = new Map<string, Instance | undefined>();
    for (const [id, node] of nodes) instances.set(id, this.#decode(node));
    const rerouted = this.#route(instances, hasNewSettings);
    const changes = new Map<string, OmissionChange>();
    for (const [id, node] of nodes) {
      const instance = instances.get(id);
      const isOmitted =
        instance && (isExcluded(instance, node!) || this.#routing?.isDisabled(id) === true);
      const change = this.#set(id, isOmitted ? node!.stat.owner : undefined);
      if (change && node && !this.#tree.hidden.has(node.path)) changes.set(id, change);
    }
    for (const id of rerouted) {
      if (nodes.has(id)) continue;
      const { owner } = this.#tree.stat(childPath(this.#path, id))!;
      const change = this.#set(id, this.#routing!.isDisabled(id) ? owner : undefined);
      if (change) changes.set(id, change);
    }
    return changes;
  }

  /** Returns undefined for a suspect that is hidden, because no list contains it. */
  #decode(node: TreeNode | undefined): Instance | undefined {
    const instance = node && decodeInstance(node);
    this.#hasHadInstance ||= instance !== undefined;
    const revision = instance?.revision ?? node?.stat.modifyRevision ?? 0;
    this.#childRevision = Math.max(this.#childRevision, revision);
    return node && this.#tree.hidden.has(node.path) ? undefined : instance;
  }

  /** Returns the IDs of the instances that routing has disabled or enabled. */
  #route(instances: ReadonlyMap<string, Instance | undefined>, hasNewSettings: boolean) {
    const readPolicy = () =>
      getVersionPolicy(decodeServiceNode(this.#tree.get(this.#path)?.data).release);
    const isNew = this.#routing === undefined;
    if (isNew) {
      const isNeeded = [...instances.values()].some((it) => it !== undefined && needsRouting(it));
      if (!isNeeded && !(hasNewSettings && readPolicy() !== undefined)) return [];
      this.#routing = new ServiceRouting();
      for (const [id, node] of new ServiceLoader(this.#tree, this.#path).take().map(withId))
        if (!instances.has(id)) this.#routing.set(id, this.#decode(node));
    }
    const routing = this.#routing!;
    if (isNew || hasNewSettings) routing.setVersionPolicy(readPolicy());
    for (const [id, instance] of instances) routing.set(id, instance);
    return routing.update();
  }

  #set(id: string, after: Omission): OmissionChange | undefined {
    const before = this.#owners.get(id);
    if (before === after) return undefined;
    if (after === undefined) this.#owners.delete(id);
    else this.#owners.set(id, after);
    this.#shared = undefined;
    return { before, after };
  }

  #getShared(): SharedList {
    this.#shared ??= {
      ids: new Set(this.#owners.keys()),
      owners: new Set(this.#owners.values()),
      filtered: new WeakMap(),
    };
    return this.#shared;
  }
}

/** What one log entry did to one service. */
interface ServiceEvents {
  readonly nodes: Map<string, TreeNode | undefined>;
  /** The IDs of the nodes that ZooKeeper clients see created, so that they cannot leave a list. */
  readonly createdIds: Set<string>;
  hasNewSettings: boolean;
}

export class OmittedInstances implements ServiceIndex {
  readonly #state: Pick<State, 'tree'>;
  /** By the path of the service's node. */
  readonly #services = new Map<string, ServiceOmissions>();
  /** When each service stopped needing its routing, in Unix milliseconds, oldest first. */
  readonly #unusedSince = new Map<ServiceOmissions, number>();
  /** By namespace root: the last service that `prepareAll` has indexed, or undefined at the end. */
  readonly #cursors = new Map<string, string | undefined>();
  /** The root of each observer's namespace. */
  readonly #observers = new Map<OmissionObserver, string>();

  constructor(state: Pick<State, 'tree'>) {
    this.#state = state;
  }

  observe(root: string, observer: OmissionObserver): Cancel {
    this.#observers.set(observer, root);
    return () => void this.#observers.delete(observer);
  }

  /** Returns the index of the service whose node has this path, or undefined for any other path. */
  getService(path: string): ServiceOmissions | undefined {
    const service = this.#getOrCreate(path);
    service?.advance(Number.POSITIVE_INFINITY);
    return service;
  }

  getOmission(path: string): Omission {
    if (!isInstanceOrCopyPath(path)) return undefined;
    return this.getService(parentPath(path)!)?.getOmission(lastPathSegment(path));
  }

  /** Takes a short step to index the service of this path, if any. Returns true once it is done. */
  prepare(path: string): boolean {
    const service = this.#getOrCreate(isInstanceOrCopyPath(path) ? parentPath(path)! : path);
    const limit = INSTANCES_COUNTED_AT_ONCE_MAX;
    return service === undefined || service.advance(limit) < limit;
  }

  /** Like `prepare`, for all services of a namespace. */
  prepareAll(root: string): boolean {
    const after = this.#cursors.has(root) ? this.#cursors.get(root) : '';
    if (after === undefined) return true;
    const name = this.#state.tree.services({ root, after, limit: 1 }).services[0]?.name;
    if (name === undefined || this.prepare(servicePath(qualifyName(root, name))))
      this.#cursors.set(root, name);
    return name === undefined;
  }

  /** It reads the changed nodes from the tree, because the event of a hidden one is a deletion. */
  onApplied({ events, time }: AppliedEntry): void {
    if (this.#services.size === 0 && this.#observers.size === 0) return;
    for (const [path, changed] of this.#groupByService(events) ?? []) {
      const service = this.#services.get(path)!;
      const changes = service.update(changed.nodes, changed.hasNewSettings);
      if (!service.hasUnusedRouting) this.#unusedSince.delete(service);
      else if (!this.#unusedSince.has(service)) this.#unusedSince.set(service, time);
      for (const id of changed.createdIds) changes.delete(id);
      if (changes.size === 0) continue;
      const hasAddition = [...changes.keys(), ...changed.createdIds].some(
        (id) => service.getOmission(id) === undefined,
      );
      const { revision } = events[0]!;
      for (const [observer, root] of this.#observers)
        if (root === extractNamespaceRoot(path))
          observer({ servicePath: toClientPath(path), changes, hasAddition, revision });
    }
    for (const [service, since] of this.#unusedSince) {
      if (time - since < RELEASE_AFTER_MS) break;
      service.releaseRouting();
      this.#unusedSince.delete(service);
    }
  }

  reset(): void {
    this.#services.clear();
    this.#unusedSince.clear();
    this.#cursors.clear();
  }

  #getOrCreate(path: string): ServiceOmissions | undefined {
    if (!isServicePath(path)) return undefined;
    const { tree } = this.#state;
    if (!this.#services.has(path) && tree.stat(path) !== undefined)
      this.#services.set(path, new ServiceOmissions(tree, path));
    return this.#services.get(path);
  }

  /** Also indexes new services, which a client may be watching already, and drops deleted ones. */
  #groupByService(events: readonly TreeEvent[]): Map<string, ServiceEvents> | undefined {
    let groups: Map<string, ServiceEvents> | undefined;
    for (const event of events) {
      const isChild = isInstanceOrCopyPath(event.path);
      if (!isChild && !isServicePath(event.path)) continue;
      const path = isChild ? parentPath(event.path)! : event.path;
      if (!isChild && event.type === 'created') this.getService(path);
      if (!isChild && event.type === 'deleted') {
        this.#services.delete(path);
        groups?.delete(path);
      }
      if (!this.#services.has(path)) continue;
      groups ??= new Map();
      if (!groups.has(path))
        groups.set(path, { nodes: new Map(), createdIds: new Set(), hasNewSettings: false });
      const group = groups.get(path)!;
      if (!isChild) group.hasNewSettings = true;
      else {
        const id = lastPathSegment(event.path);
        group.nodes.set(id, this.#state.tree.get(event.path));
        if (visibleEventType(event) === 'created') group.createdIds.add(id);
      }
    }
    return groups;
  }
}
