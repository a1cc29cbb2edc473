/**
 * Marks the copies that have the address and port of a local instance or suspect of any service.
 * The networks of two regions can overlap, and a call to such a copy would reach the local server.
 */
import { isCopyPath, isInstanceOrCopyPath } from '../../codec/instance.js';
import { lastPathSegment } from '../../model/path.js';
import { getCopyRegion } from '../../model/regions.js';
import { EndpointIndex } from '../annotations/endpoint-index.js';
import type { ApplyContext } from '../apply-context.js';
import { isCopy, isInstance, type NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';

/** Derived from the tree, and kept only while there are imports. */
interface Indexes {
  readonly local: EndpointIndex;
  readonly copies: EndpointIndex;
  /** The endpoints whose conflict is only with an unlisted suspect, which ends without an event. */
  readonly heldBySuspect: Set<string>;
}

const indexesByState = new WeakMap<TreeState, Indexes>();

export function annotateAddressConflicts(context: ApplyContext): void {
  const { state } = context;
  if (state.regions.imports.isEmpty) return void indexesByState.delete(state);
  const known = indexesByState.get(state);
  const indexes = known ?? {
    local: new EndpointIndex(state, isInstance),
    copies: new EndpointIndex(state, isCopy),
    heldBySuspect: new Set<string>(),
  };
  indexesByState.set(state, indexes);
  const { local, copies, heldBySuspect } = indexes;
  const endpoints = known === undefined ? copies.keys() : updateIndexes(indexes, context);
  for (const endpoint of [...endpoints].sort()) {
    heldBySuspect.delete(endpoint);
    const paths = [...copies.getUsers(endpoint).values()].flatMap((users) => [...users]);
    if (paths.length === 0) continue;
    const hasInstance = local.getUsers(endpoint).size > 0;
    if (!hasInstance && state.suspects.hasAddress(endpoint)) heldBySuspect.add(endpoint);
    for (const path of paths.sort())
      setConflict(state.nodes.get(path)!, hasInstance || heldBySuspect.has(endpoint), context);
  }
}

/** Applies the entry's events, and returns the endpoints whose conflicts may have changed. */
function updateIndexes({ local, copies, heldBySuspect }: Indexes, { events, state }: ApplyContext) {
  const endpoints = new Set([...heldBySuspect].filter((key) => !state.suspects.hasAddress(key)));
  for (const { type, path } of events) {
    if (type === 'healthChanged' || type === 'overridden' || !isInstanceOrCopyPath(path)) continue;
    const index = isCopyPath(path) ? copies : local;
    const previous = index.getKey(path);
    index.update(path);
    for (const key of [previous, index.getKey(path)]) if (key !== undefined) endpoints.add(key);
  }
  return endpoints;
}

export function hasConflict({ path }: NodeRecord, { extensions }: TreeState): boolean {
  return extensions.get(path)?.health.annotations?.addressConflict !== undefined;
}

function setConflict(node: NodeRecord, isConflict: boolean, context: ApplyContext): void {
  if (hasConflict(node, context.state) === isConflict) return;
  context.annotate(node, 'addressConflict', isConflict ? 'true' : undefined);
  const { imports } = context.state.regions;
  const row = imports.get(node.parent!.path, getCopyRegion(lastPathSegment(node.path))!)!;
  imports.set({ ...row, conflicts: row.conflicts + (isConflict ? 1 : -1) });
}
