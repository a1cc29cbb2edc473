/**
 * A materialized view of one service for one subscriber. It consumes watch events for catalog nodes
 * and produces joins, changes and leaves, plus the instance list in registration order. Pure.
 * Invariant: the list always corresponds to one revision, and applying the emitted changes to the
 * previous list yields the new list.
 */
import { decodeInstance, servicePath } from '../codec/instance.js';
import { readServiceNode } from '../codec/service-node.js';
import type { Cause, EventType } from '../model/event.js';
import type { Instance, InstanceFilter } from '../model/instance.js';
import { compareByCreation, type TreeNode } from '../model/node.js';
import { lastPathSegment, parentPath } from '../model/path.js';
import { EMPTY_SERVICE_NODE, type ReleaseView } from '../model/release.js';
import type { ServiceSettings, WriteStamp } from '../model/settings.js';
import { getClusterId } from './epoch-compare.js';
import { classifyChange, type InstanceChange } from './instance-changes.js';
import { applyFilter, decodeInstances } from './instance-filter.js';
import { estimateInstanceBytes, estimateListBytes } from './instance-size.js';
import { isEqualInstance } from './list-diff.js';

/** The revision of a full snapshot, and the token of the cluster epoch that it belongs to. */
export interface SnapshotInfo {
  readonly revision: number;
  readonly clusterEpoch?: string | undefined;
}

interface InstanceSnapshot extends SnapshotInfo {
  readonly instances: readonly Instance[];
}

/** A watch event for one node. */
export interface NodeChange {
  readonly type: EventType;
  readonly path: string;
  /** The node after the change. For a deleted node, its last state. */
  readonly node: TreeNode;
  readonly cause: Cause;
}

export class ServiceView {
  readonly #filter: InstanceFilter | undefined;
  #list = new InstanceList();
  #revision = 0;
  #clusterEpoch = '';
  /** The field that every instance gets once the cluster is known. */
  #clusterTag: { readonly cluster: string } | undefined;

  constructor(filter?: InstanceFilter) {
    this.#filter = filter;
  }

  /**
   * The instances in registration order. The array is immutable and is replaced after each change.
   */
  get instances(): readonly Instance[] {
    return this.#list.instances;
  }

  /** Estimated memory of the instances. */
  get bytes(): number {
    return this.#list.bytes;
  }

  get revision(): number {
    return this.#revision;
  }

  get clusterEpoch(): string {
    return this.#clusterEpoch;
  }

  /** Records that the cached instance list is up to date as of this revision. */
  confirm(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  /**
   * Replaces the cached instance list with a snapshot and returns the differences in revision
   * order. A snapshot older than the cache (in the same cluster epoch) is ignored; this happens
   * when a direct read was ahead of the watch.
   */
  replace(snapshot: SnapshotInfo & { readonly nodes: readonly TreeNode[] }): InstanceChange[] {
    const { revision, clusterEpoch = '' } = snapshot;
    if (clusterEpoch === this.#clusterEpoch && revision < this.#revision) return [];
    return this.replaceWith({ instances: decodeInstances(snapshot.nodes), revision, clusterEpoch });
  }

  replaceWith(snapshot: InstanceSnapshot): InstanceChange[] {
    const { instances, revision, clusterEpoch = '' } = snapshot;
    const previousList = this.#list;
    this.#clusterEpoch = clusterEpoch;
    const tag = clusterEpoch === '' ? undefined : { cluster: getClusterId(clusterEpoch) };
    this.#clusterTag = tag;
    const matchingInstances = applyFilter(instances, this.#filter);
    this.#list = new InstanceList(
      tag ? matchingInstances.map((instance) => ({ ...instance, ...tag })) : matchingInstances,
    );
    this.#revision = revision;
    return diffInstanceLists(previousList, this.#list, revision);
  }

  /** Applies the changes of one revision, unless the view already contains them. */
  apply(changes: readonly NodeChange[], revision: number): InstanceChange[] {
    if (revision <= this.#revision) return [];
    const instanceChanges: InstanceChange[] = [];
    for (const change of changes) {
      const instanceChange = this.#applyOne(change, revision);
      if (instanceChange !== undefined) instanceChanges.push(instanceChange);
    }
    this.confirm(revision);
    return instanceChanges;
  }

  #applyOne({ type, path, node, cause }: NodeChange, revision: number): InstanceChange | undefined {
    const id = lastPathSegment(path);
    const decodedInstance = type === 'deleted' ? undefined : decodeInstance(node);
    const transition = {
      type,
      cause,
      revision,
      before: this.#list.get(id),
      current: decodedInstance && Object.assign(decodedInstance, this.#clusterTag),
    };
    const change = classifyChange(transition, this.#filter);
    if (change === undefined) return undefined;
    if (change.type === 'leave') this.#list.delete(id);
    else this.#list.set(change.instance);
    return change;
  }
}

function diffInstanceLists(
  previousList: InstanceList,
  newList: InstanceList,
  revision: number,
): InstanceChange[] {
  const changes: InstanceChange[] = [];
  for (const instance of previousList.instances) {
    const currentInstance = newList.get(instance.id);
    if (isSameRegistration(instance, currentInstance)) continue;
    const leaveRevision = currentInstance?.createRevision ?? revision;
    changes.push({ type: 'leave', instance, revision: leaveRevision, reason: 'unknown' });
  }
  for (const instance of newList.instances) {
    const previousInstance = previousList.get(instance.id);
    if (!isSameRegistration(instance, previousInstance)) {
      changes.push({ type: 'join', instance, revision: instance.createRevision });
    } else if (!isEqualInstance(instance, previousInstance)) {
      // The revision at which an override ended is not recorded.
      const isNewer = instance.revision > previousInstance!.revision;
      changes.push({ type: 'change', instance, revision: isNewer ? instance.revision : revision });
    }
  }
  return changes.sort(compareByRevision);
}

/**
 * Orders changes by revision. Within one revision, leaves come first, so that an id's old
 * registration ends before its new one starts.
 */
function compareByRevision(a: InstanceChange, b: InstanceChange): number {
  return a.revision - b.revision || rank(a) - rank(b);
}

function rank({ type }: InstanceChange): number {
  return type === 'leave' ? 0 : 1;
}

/**
 * The instances and settings of one service, maintained from a watch on its nodes. Whether the data
 * is fresh is decided elsewhere.
 */
export class ServiceNodes {
  readonly path: string;
  readonly view: ServiceView;
  #settings: SettingsView = UNSET_SETTINGS;

  constructor(service: string, filter?: InstanceFilter) {
    this.path = servicePath(service);
    this.view = new ServiceView(filter);
  }

  /** The service's settings. The object is replaced after each change to the service's node. */
  get settings(): SettingsView {
    return this.#settings;
  }

  /**
   * Replaces the contents with a snapshot. Returns true if the service has no instances at all,
   * including those that the filter excludes.
   */
  replace(snapshot: SnapshotInfo & { readonly nodes: readonly TreeNode[] }): boolean {
    const instances = snapshot.nodes.filter(({ path }) => this.#isInstance(path));
    const service = snapshot.nodes.find(({ path }) => path === this.path);
    this.#settings = readServiceNode(service);
    this.view.replace({ ...snapshot, nodes: instances });
    return instances.length === 0 && !service?.stat.childCount;
  }

  /** Replaces the contents with instances that were already decoded from their nodes in batches. */
  replaceWith(snapshot: InstanceSnapshot & { readonly service: TreeNode | undefined }): void {
    this.#settings = readServiceNode(snapshot.service);
    this.view.replaceWith(snapshot);
  }

  apply(changes: readonly NodeChange[], revision: number): readonly InstanceChange[] {
    for (const { type, path, node } of changes)
      if (path === this.path)
        this.#settings = readServiceNode(type === 'deleted' ? undefined : node);
    const instanceChanges = changes.filter(({ path }) => this.#isInstance(path));
    return this.view.apply(instanceChanges, revision);
  }

  /**
   * Returns whether the path is a direct child of the service. Nodes below an instance are ignored.
   */
  #isInstance(path: string): boolean {
    return parentPath(path) === this.path;
  }
}

/**
 * The instances of a service, indexed by id and listed in registration order. Invariant: a returned
 * array is never modified, and the same array is returned until something changes.
 */
export class InstanceList {
  #byId: Map<string, Instance>;
  /**
   * The most recently registered instance, used to check whether appending another keeps the map
   * sorted. It is valid only while `#isInOrder` is true.
   */
  #newest: Instance | undefined;
  #isInOrder = false;
  #list: readonly Instance[] | undefined;
  /** Undefined until it is first read, so that the SDK does not pay for it. */
  #bytes: number | undefined;

  constructor(instances: readonly Instance[] = []) {
    this.#byId = new Map(instances.map((instance) => [instance.id, instance]));
  }

  /** The instances in registration order. */
  get instances(): readonly Instance[] {
    this.#list ??= this.#isInOrder ? [...this.#byId.values()] : this.#sortAndReindex();
    return this.#list;
  }

  /** Estimated memory of the instances. */
  get bytes(): number {
    this.#bytes ??= estimateListBytes(this.#byId.values());
    return this.#bytes;
  }

  get(id: string): Instance | undefined {
    return this.#byId.get(id);
  }

  /**
   * Adds or updates an instance. An update keeps its position in the map, and a new instance is
   * appended, which is normally its sorted position.
   */
  set(instance: Instance): void {
    const previousInstance = this.#byId.get(instance.id);
    this.#byId.set(instance.id, instance);
    this.#addBytes(previousInstance, -1);
    this.#addBytes(instance, 1);
    this.#list = undefined;
    if (isSameRegistration(instance, previousInstance)) return;
    const isLast = previousInstance === undefined && !isBefore(instance, this.#newest);
    this.#isInOrder &&= isLast;
    if (isLast) this.#newest = instance;
  }

  delete(id: string): void {
    this.#addBytes(this.#byId.get(id), -1);
    if (this.#byId.delete(id)) this.#list = undefined;
  }

  #addBytes(instance: Instance | undefined, sign: 1 | -1): void {
    if (instance !== undefined && this.#bytes !== undefined)
      this.#bytes += sign * estimateInstanceBytes(instance);
  }

  #sortAndReindex(): readonly Instance[] {
    const list = [...this.#byId.values()].sort(compareByCreation);
    this.#byId = new Map(list.map((instance) => [instance.id, instance]));
    this.#newest = list.at(-1);
    this.#isInOrder = true;
    return list;
  }
}

/**
 * Returns whether both are the same registration, as opposed to an instance that deregistered and
 * registered again under the same id.
 */
function isSameRegistration(a: Instance, b: Instance | undefined): boolean {
  return b !== undefined && compareByCreation(a, b) === 0 && a.cluster === b.cluster;
}

function isBefore(a: Instance, b: Instance | undefined): boolean {
  return b !== undefined && compareByCreation(a, b) < 0;
}

/** A service's settings and release state. `version` and `revision` are those of the settings. */
export interface SettingsView extends ServiceSettings, WriteStamp {
  readonly release: ReleaseView;
}

export const UNSET_SETTINGS: SettingsView = EMPTY_SERVICE_NODE;
