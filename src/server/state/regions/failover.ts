/** Runs `selectRegion` for the services that have imports, and annotates instances with the result. */
import {
  type RegionPolicy,
  type RegionSelection,
  selectRegion,
} from '../../../common/catalog/region-selection.js';
import { lastPathSegment } from '../../../common/model/path.js';
import { getCopyRegion } from '../../../common/model/regions.js';
import type { ApplyContext } from '../apply-context.js';
import { iterateChildren, type NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';

export function readRegionPolicy(state: TreeState, service: NodeRecord): RegionPolicy | undefined {
  const { failover, versions } = state.services.getPolicy(service);
  return failover && { ...failover, versions, local: state.regions.localName };
}

/** Returns the selection if it is another region, assuming that `excluded` are drained. */
export function findFailover(
  state: TreeState,
  service: NodeRecord | undefined,
  excluded: readonly NodeRecord[] = [],
): RegionSelection | undefined {
  if (service === undefined || !state.regions.imports.has(service.path)) return undefined;
  const policy = readRegionPolicy(state, service);
  if (policy === undefined) return undefined;
  const counts = state.services.getCounts(service);
  const excludedByKey = Map.groupBy(new Set(excluded), ({ path }) => counts.getGroupKey(path));
  const groups = counts.listGroups().flatMap((group) => {
    const multiplicity = group.multiplicity - (excludedByKey.get(group.key)?.length ?? 0);
    return multiplicity > 0 ? { ...group, multiplicity } : [];
  });
  const selection = selectRegion(groups, policy);
  return selection.region === policy.local ? undefined : selection;
}

/** Returns the annotation of the node at this path, if its service has failed over to `region`. */
export function toFailoverAnnotation(path: string, region: string | undefined): string | undefined {
  return (getCopyRegion(lastPathSegment(path)) ?? region) === region ? region : undefined;
}

export function annotateFailover(
  service: NodeRecord,
  changed: ReadonlySet<string>,
  context: ApplyContext,
): void {
  const { state } = context;
  const { imports } = state.regions;
  if (!imports.has(service.path)) return;
  const region = findFailover(state, service)?.region;
  const outdated = imports.at(service.path).filter((row) => {
    const [wasSelected, isSelected] = [row.selectedSince > 0, row.region === region];
    return wasSelected !== isSelected;
  });
  for (const row of outdated)
    imports.set({ ...row, selectedSince: row.region === region ? Math.max(1, context.time) : 0 });
  const nodes =
    outdated.length > 0
      ? [...iterateChildren(service)]
      : [...changed].flatMap((path) =>
          path === service.path ? [] : (state.nodes.get(path) ?? []),
        );
  for (const node of nodes)
    context.annotate(node, 'failover', toFailoverAnnotation(node.path, region));
}
