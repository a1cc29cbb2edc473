/**
 * A materialized view of one service for one subscriber. It consumes watch events for catalog nodes
 * and produces joins, changes and leaves, plus the instance list in registration order. Pure.
 * Invariant: the list always corresponds to one revision, and applying the emitted changes to the
 * previous list yields the new list.
 */
import { decodeInstance, servicePath } from '../codec/instance.js';
import { decodeSettings } from '../codec/settings.js';
import type { Cause, EventType } from '../model/event.js';
import type { Instance, InstanceFilter } from '../model/instance.js';
import { byCreation, type TreeNode } from '../model/node.js';
import { nameOf, parentPath } from '../model/path.js';
import { NO_SETTINGS, type ServiceSettings } from '../model/settings.js';
import { changeOf, type RollChange } from './changes.js';
import { clusterOf } from './epoch-compare.js';
import { instancesOf, passes } from './filter.js';

/** The revision of a full snapshot, and the token of the cluster epoch that it belongs to. */
export interface Whole {
  readonly revision: number;
  readonly clusterEpoch?: string | undefined;
}

interface Read extends Whole {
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

export class RollView {
  readonly #filter: InstanceFilter | undefined;
  #list = new RollList();
  #revision = 0;
  #history = '';

  constructor(filter?: InstanceFilter) {
    this.#filter = filter;
  }

  /**
   * The instances in registration order. The array is immutable and is replaced after each change.
   */
  get instances(): readonly Instance[] {
    return this.#list.instances;
  }

  get revision(): number {
    return this.#revision;
  }

  get clusterEpoch(): string {
    return this.#history;
  }

  /** Records that the view contains all changes up to this revision. */
  confirm(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  /**
   * Replaces the view with a snapshot and returns the differences in revision order. An older
   * snapshot of the same cluster epoch is ignored, because a direct read can be ahead of the watch.
   */
  replace(whole: Whole & { readonly nodes: readonly TreeNode[] }): RollChange[] {
    const { revision, clusterEpoch = '' } = whole;
    if (clusterEpoch === this.#history && revision < this.#revision) return [];
    return this.replaceWith({ instances: instancesOf(whole.nodes), revision, clusterEpoch });
  }

  replaceWith(whole: Read): RollChange[] {
    const { instances, revision, clusterEpoch = '' } = whole;
    const before = this.#list;
    this.#history = clusterEpoch;
    const passing = instances.filter((instance) => passes(instance, this.#filter));
    this.#list = new RollList(passing.map((instance) => this.#owned(instance)));
    this.#revision = revision;
    return differences(before, this.#list, revision);
  }

  /** Applies the changes of one revision, unless the view already contains them. */
  apply(changes: readonly NodeChange[], revision: number): RollChange[] {
    if (revision <= this.#revision) return [];
    const seen: RollChange[] = [];
    for (const change of changes) {
      const found = this.#applyOne(change, revision);
      if (found !== undefined) seen.push(found);
    }
    this.confirm(revision);
    return seen;
  }

  #applyOne({ type, path, node, cause }: NodeChange, revision: number): RollChange | undefined {
    const id = nameOf(path);
    const found = type === 'deleted' ? undefined : decodeInstance(node);
    const turn = { type, cause, revision, before: this.#list.get(id), now: this.#owned(found) };
    const change = changeOf(turn, this.#filter);
    if (change === undefined) return undefined;
    if (change.type === 'leave') this.#list.delete(id);
    else this.#list.set(change.instance);
    return change;
  }

  #owned<Found extends Instance | undefined>(instance: Found): Found {
    if (instance === undefined || this.#history === '') return instance;
    return { ...instance, cluster: clusterOf(this.#history) };
  }
}

function differences(before: RollList, after: RollList, revision: number): RollChange[] {
  const changes: RollChange[] = [];
  for (const instance of before.instances) {
    const now = after.get(instance.id);
    if (isSameStay(instance, now)) continue;
    const leftBy = now?.createRevision ?? revision;
    changes.push({ type: 'leave', instance, revision: leftBy, reason: 'unknown' });
  }
  for (const instance of after.instances) {
    const old = before.get(instance.id);
    if (!isSameStay(instance, old)) {
      changes.push({ type: 'join', instance, revision: instance.createRevision });
    } else if (old!.revision !== instance.revision) {
      changes.push({ type: 'change', instance, revision: instance.revision });
    }
  }
  return changes.sort(byRevision);
}

/**
 * Orders changes by revision. Within one revision, leaves come first, so that an id's old
 * registration ends before its new one starts.
 */
function byRevision(a: RollChange, b: RollChange): number {
  return a.revision - b.revision || rank(a) - rank(b);
}

function rank({ type }: RollChange): number {
  return type === 'leave' ? 0 : 1;
}

/**
 * The instances and settings of one service, maintained from a watch on its nodes. Whether the data
 * is fresh is decided elsewhere.
 */
export class ServiceNodes {
  readonly path: string;
  readonly roll: RollView;
  #settings: SettingsView = SILENT;

  constructor(service: string, filter?: InstanceFilter) {
    this.path = servicePath(service);
    this.roll = new RollView(filter);
  }

  /** The service's settings. The object is replaced after each change to the service's node. */
  get settings(): SettingsView {
    return this.#settings;
  }

  /**
   * Replaces the contents with a snapshot. Returns true if the service has no instances at all,
   * including those that the filter excludes.
   */
  replace(whole: Whole & { readonly nodes: readonly TreeNode[] }): boolean {
    const instances = whole.nodes.filter(({ path }) => this.#isInstance(path));
    const service = whole.nodes.find(({ path }) => path === this.path);
    this.#settings = settingsOf(service);
    this.roll.replace({ ...whole, nodes: instances });
    return instances.length === 0 && !service?.stat.childCount;
  }

  /** Replaces the contents with instances that were already decoded from their nodes in batches. */
  replaceWith(whole: Read & { readonly service: TreeNode | undefined }): void {
    this.#settings = settingsOf(whole.service);
    this.roll.replaceWith(whole);
  }

  apply(changes: readonly NodeChange[], revision: number): readonly RollChange[] {
    for (const { type, path, node } of changes)
      if (path === this.path) this.#settings = settingsOf(type === 'deleted' ? undefined : node);
    const ofInstances = changes.filter(({ path }) => this.#isInstance(path));
    return this.roll.apply(ofInstances, revision);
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
export class RollList {
  #byId: Map<string, Instance>;
  /**
   * The most recently registered instance. It is valid while the map is in registration order,
   * which is almost always.
   */
  #newest: Instance | undefined;
  #isInOrder = false;
  #list: readonly Instance[] | undefined;

  constructor(instances: readonly Instance[] = []) {
    this.#byId = new Map(instances.map((instance) => [instance.id, instance]));
  }

  /** The instances in registration order. */
  get instances(): readonly Instance[] {
    this.#list ??= this.#isInOrder ? [...this.#byId.values()] : this.#sorted();
    return this.#list;
  }

  get(id: string): Instance | undefined {
    return this.#byId.get(id);
  }

  /**
   * Adds or updates an instance. An update keeps its position in the map, and a new instance is
   * appended, which is normally its sorted position.
   */
  set(instance: Instance): void {
    const before = this.#byId.get(instance.id);
    this.#byId.set(instance.id, instance);
    this.#list = undefined;
    if (isSameStay(instance, before)) return;
    const isLast = before === undefined && !isBefore(instance, this.#newest);
    this.#isInOrder &&= isLast;
    if (isLast) this.#newest = instance;
  }

  delete(id: string): void {
    if (this.#byId.delete(id)) this.#list = undefined;
  }

  #sorted(): readonly Instance[] {
    const list = [...this.#byId.values()].sort(byCreation);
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
function isSameStay(a: Instance, b: Instance | undefined): boolean {
  return b !== undefined && byCreation(a, b) === 0 && a.cluster === b.cluster;
}

function isBefore(a: Instance, b: Instance | undefined): boolean {
  return b !== undefined && byCreation(a, b) < 0;
}

export interface SettingsView extends ServiceSettings {
  readonly version: number;
  /** The revision at which the settings last changed, or 0 if they were never set. */
  readonly revision: number;
}

export const SILENT: SettingsView = { ...NO_SETTINGS, version: 0, revision: 0 };

/**
 * Decodes a service's settings from its node. A missing node or malformed data yields empty
 * settings.
 */
export function settingsOf(node: TreeNode | undefined): SettingsView {
  if (node === undefined) return SILENT;
  const { version, modifyRevision } = node.stat;
  const wasSet = version > 0 || node.data.length > 0;
  const settings = decodeSettings(node.data) ?? NO_SETTINGS;
  return { ...settings, version, revision: wasSet ? modifyRevision : 0 };
}
