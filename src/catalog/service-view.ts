/**
 * A service as one reader sees it: pure. Watch events over the nodes of the catalog go in; joins, changes and
 * leaves come out, and the list in the order of joining. Invariant: the list is always that of one revision, and
 * applying what came out to the list before gives the list after.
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

/** The whole at one revision; `history`: whose that is. */
export interface Whole {
  readonly revision: number;
  readonly clusterEpoch?: string | undefined;
}

interface Read extends Whole {
  readonly instances: readonly Instance[];
}

/** What happened to a node. */
export interface NodeChange {
  readonly type: EventType;
  readonly path: string;
  /** After the change; a deleted one as it was before. */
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

  /** In the order of joining; a new array after each change, never altered. */
  get instances(): readonly Instance[] {
    return this.#list.instances;
  }

  get revision(): number {
    return this.#revision;
  }

  get clusterEpoch(): string {
    return this.#history;
  }

  /** Everything up to this revision is in the view. */
  confirm(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  /**
   * Replaces the view; returns how it differs, by rising revision. A view that was read is newer than what a
   * watch of the same history may yet have to tell.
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

  /** The changes of one revision, unless they are in the view already. */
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

/** Under one id, the stay that ended comes before the one that followed it. */
function byRevision(a: RollChange, b: RollChange): number {
  return a.revision - b.revision || rank(a) - rank(b);
}

function rank({ type }: RollChange): number {
  return type === 'leave' ? 0 : 1;
}

/**
 * What the nodes of one service say, as a watch of them tells it: who is on the roll, and the service's settings. How far
 * that can be trusted is decided elsewhere.
 */
export class ServiceNodes {
  readonly path: string;
  readonly roll: RollView;
  #settings: SettingsView = SILENT;

  constructor(service: string, filter?: InstanceFilter) {
    this.path = servicePath(service);
    this.roll = new RollView(filter);
  }

  /** Another object after each change of the service's own node. */
  get settings(): SettingsView {
    return this.#settings;
  }

  /** True when there is nobody, not even instances that the filter leaves out. */
  replace(whole: Whole & { readonly nodes: readonly TreeNode[] }): boolean {
    const instances = whole.nodes.filter(({ path }) => this.#isInstance(path));
    const service = whole.nodes.find(({ path }) => path === this.path);
    this.#settings = settingsOf(service);
    this.roll.replace({ ...whole, nodes: instances });
    return instances.length === 0 && !service?.stat.childCount;
  }

  /** The same of instances that were read from their nodes before, a few at a time. */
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

  /** What stands below an instance says nothing here. */
  #isInstance(path: string): boolean {
    return parentPath(path) === this.path;
  }
}

/**
 * The instances of a service by their ids, and in the order of joining. Invariant: a list that was handed out is
 * never altered, and the next one is the same array unless something has changed.
 */
export class RollList {
  #byId: Map<string, Instance>;
  /** The one that joined last, while the map is in the order of joining: as it nearly always is. */
  #newest: Instance | undefined;
  #isInOrder = false;
  #list: readonly Instance[] | undefined;

  constructor(instances: readonly Instance[] = []) {
    this.#byId = new Map(instances.map((instance) => [instance.id, instance]));
  }

  /** In the order of joining. */
  get instances(): readonly Instance[] {
    this.#list ??= this.#isInOrder ? [...this.#byId.values()] : this.#sorted();
    return this.#list;
  }

  get(id: string): Instance | undefined {
    return this.#byId.get(id);
  }

  /** Who stays keeps its place in the map; a newcomer is last there, which is where it belongs. */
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

/** The same stay on the roll, not one that left and came back under its id. */
function isSameStay(a: Instance, b: Instance | undefined): boolean {
  return b !== undefined && byCreation(a, b) === 0 && a.cluster === b.cluster;
}

function isBefore(a: Instance, b: Instance | undefined): boolean {
  return b !== undefined && byCreation(a, b) < 0;
}

export interface SettingsView extends ServiceSettings {
  readonly version: number;
  /** Of the last change; 0: they were never set. */
  readonly revision: number;
}

export const SILENT: SettingsView = { ...NO_SETTINGS, version: 0, revision: 0 };

/**
 * What a service says to its callers, as its own node holds it. A node that is not there, or that holds nothing
 * that can be read, says nothing.
 */
export function settingsOf(node: TreeNode | undefined): SettingsView {
  if (node === undefined) return SILENT;
  const { version, modifyRevision } = node.stat;
  const wasSet = version > 0 || node.data.length > 0;
  const settings = decodeSettings(node.data) ?? NO_SETTINGS;
  return { ...settings, version, revision: wasSet ? modifyRevision : 0 };
}
