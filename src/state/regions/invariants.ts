/** Checks the incrementally derived state of regions against a computation from scratch. */
import { applyFilter, decodeInstances } from '../../catalog/instance-filter.js';
import { selectRegion } from '../../catalog/region-selection.js';
import { assert } from '../../lib/assert.js';
import { ALL_REGIONS } from '../../model/regions.js';
import { toTreeNode } from '../node-listing.js';
import { isCopy, isInstance, iterateChildren, type NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';
import { addressKey } from '../suspect-instances.js';
import { hasConflict } from './address-conflicts.js';
import { readRegionPolicy, toFailoverAnnotation } from './failover.js';

export function checkRegions(state: TreeState): void {
  const { regions, nodes, suspects } = state;
  const rows = regions.imports.all();
  const copies = [...nodes.values()].filter(isCopy);
  assert(
    copies.length === rows.reduce((sum, row) => sum + row.copies, 0),
    'copy without an import',
  );
  if (rows.length === 0) return;
  const localEndpoints = new Set([...nodes.values()].filter(isInstance).map(addressKey));
  for (const copy of copies) {
    const isInUse = localEndpoints.has(addressKey(copy)) || suspects.hasAddress(addressKey(copy));
    assert(hasConflict(copy, state) === isInUse, 'address conflict of a copy is outdated');
  }
  for (const row of rows) {
    assert(regions.links.get(row.root, row.region) !== undefined, 'import without a link');
    const conflicts = regions.listNodes(row).filter((node) => hasConflict(node, state));
    assert(row.conflicts === conflicts.length, 'import has a wrong count of conflicts');
  }
  for (const service of regions.imports.paths().flatMap((path) => nodes.get(path) ?? []))
    checkSelection(service, state);
}

function checkSelection(service: NodeRecord, state: TreeState): void {
  const children = [...iterateChildren(service)].map((node) => toTreeNode(node, state));
  const instances = applyFilter(decodeInstances(children), { region: ALL_REGIONS });
  const policy = readRegionPolicy(state, service);
  const selected = policy && selectRegion(instances, policy).region;
  const region = selected === state.regions.localName ? undefined : selected;
  for (const { path, extension } of children)
    assert(
      extension?.health.annotations?.failover === toFailoverAnnotation(path, region),
      'instance is annotated with another region than the selected one',
    );
}
