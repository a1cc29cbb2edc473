/** Filters instances by tags, zone and state. */

import { decodeInstance } from '../codec/instance.js';
import type { Instance, InstanceFilter } from '../model/instance.js';
import type { TreeNode } from '../model/node.js';
import { viewInRegion } from './region-view.js';

/** It ignores `region`, which `viewInRegion` applies when a list is decoded. */
export function matchesFilter(instance: Instance, filter: InstanceFilter | undefined): boolean {
  if (filter === undefined) return true;
  const { states, zone, tags } = filter;
  if (states !== undefined && states.length > 0 && !states.includes(instance.state)) return false;
  if (zone !== undefined && zone !== '' && instance.zone !== zone) return false;
  for (const key in tags) if (instance.tags[key] !== tags[key]) return false;
  return true;
}

/** Decodes the instances of all regions. Nodes without valid instance data are skipped. */
export function decodeInstances(nodes: readonly TreeNode[]): Instance[] {
  const instances: Instance[] = [];
  for (const node of nodes) {
    const instance = decodeInstance(node);
    if (instance !== undefined) instances.push(instance);
  }
  return instances;
}

/** Returns what a lookup with this filter lists of the instances of all regions. */
export function applyFilter(
  instances: readonly Instance[],
  filter: InstanceFilter | undefined,
): Instance[] {
  const listed: Instance[] = [];
  for (const stored of instances) {
    const instance = viewInRegion(stored, filter?.region);
    if (instance !== undefined && matchesFilter(instance, filter)) listed.push(instance);
  }
  return listed;
}

/** Returns a cache key that is equal for equivalent filters, and empty if there is no filter. */
export function toFilterKey(filter: InstanceFilter = {}): string {
  const { states = [], zone = '', tags = {}, region } = filter;
  const pairs = Object.entries(tags).sort(([a], [b]) => (a < b ? -1 : 1));
  if (states.length === 0 && zone === '' && pairs.length === 0 && !region) return '';
  return JSON.stringify([[...states].sort(), zone, pairs, ...(region ? [region] : [])]);
}
