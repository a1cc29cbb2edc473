/** Checks the incrementally derived state of regions against a computation from scratch. */
import { applyFilter, decodeInstances } from '../../../src/common/catalog/instance-filter.js';
import { selectRegion } from '../../../src/common/catalog/region-selection.js';
import { assert } from '../../../src/common/lib/assert.js';
import { ALL_REGIONS } from '../../../src/common/model/regions.js';
import { toTreeNode } from '../../../src/server/state/instance-nodes.js';
import { isCopy, iterateChildren, type NodeRecord } from '../../../src/server/state/node-table.js';
import {
  readRegionPolicy,
  toFailoverAnnotation,
} from '../../../src/server/state/regions/failover.js';
import type { TreeState } from '../../../src/server/state/state-tables.js';

export function checkRegions(state: TreeState): void {
  const { regions, nodes } = state;
  const rows = regions.imports.all();
  const copies = [...nodes.values()].filter(isCopy);
  assert(
    copies.length === rows.reduce((sum, row) => sum + row.copies, 0),
    'copy without an import',
  );
  for (const row of rows)
    assert(regions.links.get(row.root, row.region) !== undefined, 'import without a link');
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
