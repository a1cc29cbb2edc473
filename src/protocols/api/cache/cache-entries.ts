/**
 * Contents of the catalog cache's materialized views: one service with its recent changes, the
 * whole catalog, or only the names of its services.
 */

import type { CatalogState, ServiceState } from '../../../common/catalog/catalog-reader.js';
import type { InstanceChange } from '../../../common/catalog/instance-changes.js';
import { estimateInstanceBytes } from '../../../common/catalog/instance-size.js';
import {
  type NodeChange,
  ServiceNodes,
  ServiceView,
  type SettingsView,
} from '../../../common/catalog/service-view.js';
import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import {
  decodeHostPort,
  instancePath,
  isInstanceOrCopyPath,
  SERVICES_ROOT,
} from '../../../common/codec/instance.js';
import { readServiceNode } from '../../../common/codec/service-node.js';
import { Fifo } from '../../../common/lib/collections/queue.js';
import type { Steps } from '../../../common/lib/time/time-slicing.js';
import { HOSTS_SERVICE } from '../../../common/model/host-checks.js';
import type { Instance } from '../../../common/model/instance.js';
import { NAME_BYTES_MAX } from '../../../common/model/limits.js';
import type { TreeNode } from '../../../common/model/node.js';
import { lastPathSegment, parentPath } from '../../../common/model/path.js';
import type { VersionPolicy } from '../../../common/model/split.js';
import type { DecodedSnapshot, MaterializedView, WatchedChange } from './materializer.js';

/** The instance changes in the revision range from `after` (exclusive) to `until` (inclusive). */
interface ChangeRange {
  readonly after: number;
  readonly until: number;
  readonly changes: readonly InstanceChange[];
}

/** The unfiltered state of a service, before ACLs are applied for a client. */
export interface CachedServiceState extends ServiceState {
  /** Maps each non-default ACL ID to the latest retained change of an instance with that ACL. */
  readonly aclRevisions: ReadonlyMap<number, number>;
}

/** The ACL ID from an instance's latest watch event. The default ACL is not recorded. */
export const EVENT_ACL_IDS = new WeakMap<Instance, number>();

/**
 * Returns whether changes that a view does not list include an instance, which is then in another
 * region. It counts toward the last change, as it does on a member that loads the view later.
 */
function hasUnlistedChange(changes: readonly NodeChange[]): boolean {
  return changes.some(({ path, node }) => isInstanceOrCopyPath(path) && decodeHostPort(node.data));
}

/** A change also keeps its encodings for subscribers alive. */
function estimateChangeBytes({ instance }: InstanceChange): number {
  return 2 * estimateInstanceBytes(instance);
}

export class ServiceCacheEntry implements MaterializedView<CachedServiceState> {
  readonly depth = 1;
  readonly scope = 'subtree';
  readonly #nodes: ServiceNodes;
  readonly #clusterEpoch: string;
  /** Undefined from a change until the next read, because building the list takes linear time. */
  #instances: readonly Instance[] | undefined;
  readonly #changes = new Fifo<InstanceChange>();
  changeBytes = 0;
  #aclRevisions: ReadonlyMap<number, number> = new Map();
  /** All changes after this revision are retained. */
  #retainedFrom = 0;
  /**
   * Revision of the last instance change that is no longer in the retained change list. A client
   * that has seen this revision can still be updated incrementally.
   */
  #lastChangeBeforeRetained = 0;
  /** The state that all readers share until the next change. */
  #cachedState: CachedServiceState | undefined;
  #cachedRange: ChangeRange | undefined;
  #changeRevision = 1;

  constructor(service: string, clusterEpoch: string, region?: string) {
    this.#nodes = new ServiceNodes(service, { region });
    this.#clusterEpoch = clusterEpoch;
  }

  get path(): string {
    return this.#nodes.path;
  }

  get bytes(): number {
    return this.#nodes.view.bytes;
  }

  get changed(): number {
    return this.#changeRevision;
  }

  getState(): CachedServiceState {
    const { settings, view } = this.#nodes;
    const { revision } = view;
    this.#instances ??= view.instances;
    const instances = this.#instances;
    const lastChangeRevision = this.#changeRevision;
    if (
      this.#cachedState?.revision === revision &&
      this.#cachedState.lastChangeRevision === lastChangeRevision
    )
      return this.#cachedState;
    const getChangesSince = (after: number) =>
      after > revision ? undefined : this.#changesSince(after, lastChangeRevision);
    this.#cachedState = {
      instances,
      settings,
      revision,
      lastChangeRevision,
      clusterEpoch: this.#clusterEpoch,
      since: getChangesSince,
      aclRevisions: this.#aclRevisions,
    };
    return this.#cachedState;
  }

  confirm(revision: number): void {
    this.#nodes.view.confirm(revision);
  }

  replace({ service, revision, childrenRevision, instances }: DecodedSnapshot): void {
    this.#nodes.replaceWith({ instances, service, revision });
    this.#instances = undefined;
    this.#cachedState = undefined;
    this.#cachedRange = undefined;
    this.#changeRevision = instances.reduce(
      (maxRevision, instance) => Math.max(maxRevision, instance.revision),
      Math.max(childrenRevision, service?.stat.modifyRevision ?? 1, 1),
    );
    this.#changes.clear();
    this.changeBytes = 0;
    this.#retainedFrom = revision;
    this.#lastChangeBeforeRetained = this.#changeRevision;
  }

  apply(changes: readonly WatchedChange[], revision: number): boolean {
    const { settings } = this.#nodes;
    const instanceChanges = this.#nodes.apply(changes, revision);
    const isUnchanged = instanceChanges.length === 0 && settings === this.#nodes.settings;
    if (isUnchanged && !hasUnlistedChange(changes)) return false;
    this.#changeRevision = Math.max(this.#changeRevision, revision);
    if (isUnchanged) return true;
    // Settings can affect routing, so copy the list to invalidate results that are memoized by its
    // identity.
    this.#instances = instanceChanges.length > 0 ? undefined : [...this.#nodes.view.instances];
    for (const change of instanceChanges) {
      this.#changes.push(change);
      this.changeBytes += estimateChangeBytes(change);
    }
    if (changes.some(({ aclId }) => aclId !== 0))
      this.#recordAcls(changes, instanceChanges, revision);
    return true;
  }

  #recordAcls(
    changes: readonly WatchedChange[],
    instanceChanges: readonly InstanceChange[],
    revision: number,
  ): void {
    const aclIds = new Map(changes.map(({ path, aclId }) => [path, aclId]));
    const aclRevisions = new Map(
      [...this.#aclRevisions].filter(([, at]) => at > this.#retainedFrom),
    );
    for (const { instance } of instanceChanges) {
      const aclId = aclIds.get(instancePath(instance.service, instance.id)) ?? 0;
      if (aclId === 0) continue;
      EVENT_ACL_IDS.set(instance, aclId);
      aclRevisions.set(aclId, revision);
    }
    this.#aclRevisions = aclRevisions;
  }

  compact(changesMax: number): void {
    while (this.#changes.length > changesMax) {
      const change = this.#changes.shift()!;
      this.changeBytes -= estimateChangeBytes(change);
      this.#retainedFrom = change.revision;
      this.#lastChangeBeforeRetained = this.#retainedFrom;
      this.#cachedRange = undefined;
    }
  }

  #changesSince(after: number, until: number): readonly InstanceChange[] | undefined {
    const isRetained = after >= this.#retainedFrom || after === this.#lastChangeBeforeRetained;
    if (!isRetained) return undefined;
    // Cache the last range, because all watchers ask for the same one.
    if (this.#cachedRange?.after === after && this.#cachedRange.until === until)
      return this.#cachedRange.changes;
    const isInRange = ({ revision }: InstanceChange) => revision > after && revision <= until;
    this.#cachedRange = { after, until, changes: [...this.#changes].filter(isInRange) };
    return this.#cachedRange.changes;
  }
}

export class CatalogCacheEntry implements MaterializedView<CatalogState> {
  readonly path = SERVICES_ROOT;
  readonly depth = 2;
  readonly scope = 'subtree';
  readonly #clusterEpoch: string;
  #services = new Map<string, ServiceView>();
  /** The instances of each view. They are sorted by name again only after a service was added. */
  #lists = new Map<string, readonly Instance[]>();
  #isSorted = false;
  /** Number of instances. */
  size = 0;
  bytes = 0;
  readonly #versionPolicies = new Map<string, VersionPolicy>();
  /** The settings from which `#versionPolicies` were parsed. */
  readonly #policySettings = new Map<string, SettingsView>();
  /** The state that all readers share until the next change. */
  #cachedState: CatalogState | undefined;
  #revision = 0;
  #changeRevision = 1;
  readonly #region: string | undefined;

  constructor(clusterEpoch: string, region?: string) {
    this.#region = region;
    this.#clusterEpoch = clusterEpoch;
  }

  get changed(): number {
    return this.#changeRevision;
  }

  get isInQuota(): boolean {
    return !this.#region;
  }

  getState(): CatalogState {
    const [revision, changeRevision] = [this.#revision, this.#changeRevision];
    if (this.#cachedState?.revision === revision) return this.#cachedState;
    const services =
      this.#cachedState?.lastChangeRevision === changeRevision
        ? this.#cachedState.services
        : this.#sortedServices();
    const versionPolicies = new Map(this.#versionPolicies);
    this.#cachedState = {
      services,
      versionPolicies,
      revision,
      lastChangeRevision: changeRevision,
      clusterEpoch: this.#clusterEpoch,
    };
    return this.#cachedState;
  }

  confirm(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  replace(snapshot: DecodedSnapshot): void {
    for (const _ of this.replaceInSteps(snapshot));
  }

  *replaceInSteps({ revision, instances, services, childrenRevision }: DecodedSnapshot): Steps {
    // Derive the last-change revision from the data, so that it is equal on all members. Otherwise
    // a blocking query that alternates between members would never block.
    let changeRevision = Math.max(childrenRevision, 1);
    const byService = new Map<string, Instance[]>();
    for (const instance of instances) {
      changeRevision = Math.max(changeRevision, instance.revision);
      if (!byService.get(instance.service)?.push(instance))
        byService.set(instance.service, [instance]);
      yield;
    }
    const views = new Map<string, ServiceView>();
    let bytes = 0;
    for (const [service, list] of byService) {
      const view = new ServiceView({ region: this.#region });
      view.replaceWith({ instances: list, revision });
      if (view.instances.length > 0) views.set(service, view);
      bytes += view.bytes;
      yield;
    }
    this.#services = views;
    this.#lists.clear();
    this.size = 0;
    this.bytes = bytes;
    for (const [service, view] of views) this.#setList(service, view.instances);
    this.#versionPolicies.clear();
    this.#policySettings.clear();
    for (const service of services) this.#updateVersionPolicy(service.path, service);
    this.#cachedState = undefined;
    this.#revision = revision;
    this.#changeRevision = changeRevision;
  }

  apply(changes: readonly NodeChange[], revision: number): boolean {
    if (revision <= this.#revision) return false;
    this.#revision = revision;
    const instanceNodeChanges = changes.filter(
      ({ path }) => parentPath(parentPath(path) ?? '') === this.path,
    );
    const serviceNodeChanges = changes.filter(({ path }) => parentPath(path) === this.path);
    for (const { type, path, node } of serviceNodeChanges)
      this.#updateVersionPolicy(path, type === 'deleted' ? undefined : node);
    let hasChanged = serviceNodeChanges.length > 0;
    for (const [service, serviceChanges] of Map.groupBy(instanceNodeChanges, ({ path }) =>
      lastPathSegment(parentPath(path)!),
    )) {
      const view = this.#getOrCreateView(service);
      this.bytes -= view.bytes;
      if (view.apply(serviceChanges, revision).length > 0) hasChanged = true;
      this.bytes += view.bytes;
      this.#setList(service, view.instances);
    }
    hasChanged ||= hasUnlistedChange(changes);
    if (hasChanged) this.#changeRevision = revision;
    return hasChanged;
  }

  /** Returns the settings of the services that have a version policy. */
  getPolicySettings(): ReadonlyMap<string, SettingsView> {
    return new Map(this.#policySettings);
  }

  setSettings(service: string, settings: SettingsView): void {
    const versions = getVersionPolicy(settings.release);
    if (versions === undefined) {
      this.#versionPolicies.delete(service);
      this.#policySettings.delete(service);
    } else {
      this.#versionPolicies.set(service, versions);
      this.#policySettings.set(service, settings);
    }
  }

  #setList(service: string, instances: readonly Instance[]): void {
    const previous = this.#lists.get(service);
    this.size += instances.length - (previous?.length ?? 0);
    this.#isSorted &&= previous !== undefined;
    this.#lists.set(service, instances);
    if (instances.length > 0) return;
    this.#lists.delete(service);
    this.#services.delete(service);
  }

  #sortedServices(): CatalogState['services'] {
    if (!this.#isSorted)
      this.#lists = new Map([...this.#lists].sort(([a], [b]) => (a < b ? -1 : 1)));
    this.#isSorted = true;
    return new Map(this.#lists);
  }

  /** Updates the service's version policy from its node. */
  #updateVersionPolicy(path: string, service: TreeNode | undefined): void {
    this.setSettings(lastPathSegment(path), readServiceNode(service));
  }

  #getOrCreateView(service: string): ServiceView {
    return this.#services.getOrInsertComputed(
      service,
      () => new ServiceView({ region: this.#region }),
    );
  }
}

/** The names of all services. The set keeps its identity until a service is added or removed. */
export class ServiceNamesEntry implements MaterializedView<ReadonlySet<string>> {
  readonly path = SERVICES_ROOT;
  readonly depth = 2;
  readonly scope = 'children';
  #names = new Set<string>();
  /** True while a reader may hold `#names`, which must then be copied before it changes. */
  #isShared = false;
  changed = 1;

  get bytes(): number {
    return this.#names.size * NAME_BYTES_MAX;
  }

  getState(): ReadonlySet<string> {
    this.#isShared = true;
    return this.#names;
  }

  confirm(): void {}

  replace({ services, childrenRevision }: DecodedSnapshot): void {
    this.#names = new Set(services.map(({ path }) => lastPathSegment(path)));
    this.#names.delete(HOSTS_SERVICE);
    this.changed = Math.max(childrenRevision, 1);
  }

  apply(changes: readonly NodeChange[], revision: number): boolean {
    for (const { type, path } of changes) {
      const name = lastPathSegment(path);
      if (name === HOSTS_SERVICE) continue;
      if (parentPath(path) !== this.path || this.#names.has(name) === (type !== 'deleted'))
        continue;
      if (this.#isShared) this.#names = new Set(this.#names);
      this.#isShared = false;
      if (type === 'deleted') this.#names.delete(name);
      else this.#names.add(name);
      this.changed = revision;
    }
    return this.changed === revision;
  }
}
