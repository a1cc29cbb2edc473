/** Runs `selectRegion` for the services that have imports, and annotates instances with the result. */
import {
  type RegionPolicy,
  type RegionSelection,
  selectRegion,
} from '../../catalog/region-selection.js';
import { isRoutable, type Routable } from '../../catalog/routing.js';
import { getVersionKey, parseVersionPolicy } from '../../catalog/version-policy.js';
import { getFailoverPolicy } from '../../codec/balancing-fields.js';
import { decodeInstance, isInstanceOrCopyPath } from '../../codec/instance.js';
import { decodeSettings } from '../../codec/service-settings.js';
import { groupBy } from '../../lib/collections/group-by.js';
import { lastPathSegment, parentPath } from '../../model/path.js';
import { getCopyRegion } from '../../model/regions.js';
import type { ApplyContext } from '../apply-context.js';
import { toTreeNode } from '../node-listing.js';
import { iterateChildren, type NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';

type Group = Routable & { readonly key: string; multiplicity: number };

/** A service's instances, grouped by what routing reads, so that an event costs constant time. */
class InstanceGroups {
  readonly #state: TreeState;
  readonly #policy: RegionPolicy;
  readonly #groups = new Map<string, Group>();
  readonly #groupByPath = new Map<string, Group>();

  constructor(state: TreeState, service: NodeRecord, policy: RegionPolicy) {
    this.#state = state;
    this.#policy = policy;
    for (const { path } of iterateChildren(service)) this.update(path);
  }

  update(path: string): void {
    const previous = this.#groupByPath.get(path);
    if (previous !== undefined && --previous.multiplicity === 0) this.#groups.delete(previous.key);
    this.#groupByPath.delete(path);
    const node = this.#state.nodes.get(path);
    const instance = node && decodeInstance(toTreeNode(node, this.#state));
    if (instance === undefined || !isRoutable(instance)) return;
    const { region, weight, suspect, restored } = instance;
    const key = [
      region,
      getVersionKey(instance, this.#policy.versions),
      weight > 0,
      suspect,
      restored,
    ].join();
    const group = this.#groups.get(key) ?? { ...instance, annotations: {}, key, multiplicity: 0 };
    group.multiplicity++;
    this.#groups.set(key, group);
    this.#groupByPath.set(path, group);
  }

  select(excluded: readonly NodeRecord[]): RegionSelection {
    const byGroup = groupBy(new Set(excluded), ({ path }) => this.#groupByPath.get(path));
    const groups = [...this.#groups.values()].map((group) => {
      return { ...group, multiplicity: group.multiplicity - (byGroup.get(group)?.length ?? 0) };
    });
    return selectRegion(
      groups.filter(({ multiplicity }) => multiplicity > 0),
      this.#policy,
    );
  }
}

/** By service node. It is derived from the tree, and null stands for a service without failover. */
const cache = new WeakMap<NodeRecord, InstanceGroups | null>();

/** Must be called when a service gets an import, because only such services are kept up to date. */
export function resetSelection(service: NodeRecord): void {
  cache.delete(service);
}

export function readRegionPolicy(state: TreeState, service: NodeRecord): RegionPolicy | undefined {
  const settings = decodeSettings(service.data);
  const policy = getFailoverPolicy(settings?.fields);
  return (
    policy && { ...policy, local: state.regions.localName, versions: parseVersionPolicy(settings) }
  );
}

/** Returns the selection if it is another region, assuming that `excluded` are drained. */
export function findFailover(
  state: TreeState,
  service: NodeRecord | undefined,
  excluded: readonly NodeRecord[] = [],
): RegionSelection | undefined {
  if (service === undefined || !state.regions.imports.has(service.path)) return undefined;
  if (!cache.has(service)) {
    const policy = readRegionPolicy(state, service);
    cache.set(service, policy ? new InstanceGroups(state, service, policy) : null);
  }
  const selection = cache.get(service)?.select(excluded);
  return selection?.region === state.regions.localName ? undefined : selection;
}

/** Returns the annotation of the node at this path, if its service has failed over to `region`. */
export function toFailoverAnnotation(path: string, region: string | undefined): string | undefined {
  return (getCopyRegion(lastPathSegment(path)) ?? region) === region ? region : undefined;
}

export function annotateFailover(context: ApplyContext): void {
  const { imports } = context.state.regions;
  if (imports.isEmpty) return;
  const pathsByService = groupBy(new Set(context.events.map(({ path }) => path)), (path) =>
    isInstanceOrCopyPath(path) ? parentPath(path)! : path,
  );
  for (const [service, paths] of pathsByService)
    if (imports.has(service)) annotateService(service, paths, context);
}

function annotateService(
  servicePath: string,
  changed: readonly string[],
  context: ApplyContext,
): void {
  const { state } = context;
  const service = state.nodes.get(servicePath);
  if (service === undefined) return;
  if (changed.includes(servicePath)) resetSelection(service);
  const paths = changed.filter((path) => path !== servicePath);
  for (const path of paths) cache.get(service)?.update(path);
  const region = findFailover(state, service)?.region;
  const { imports } = state.regions;
  const outdated = imports
    .at(servicePath)
    .filter((row) => row.selectedSince > 0 !== (row.region === region));
  for (const row of outdated)
    imports.set({ ...row, selectedSince: row.region === region ? Math.max(1, context.time) : 0 });
  const nodes =
    outdated.length > 0
      ? [...iterateChildren(service)]
      : paths.flatMap((path) => state.nodes.get(path) ?? []);
  for (const node of nodes)
    context.annotate(node, 'failover', toFailoverAnnotation(node.path, region));
}
