/** Filters instances by tags, zone and state. */
import { decodeInstance } from '../codec/instance.js';
import type { Instance, InstanceFilter } from '../model/instance.js';
import type { TreeNode } from '../model/node.js';

export function matchesFilter(instance: Instance, filter: InstanceFilter | undefined): boolean {
  if (filter === undefined) return true;
  const { states, zone, tags } = filter;
  if (states !== undefined && states.length > 0 && !states.includes(instance.state)) return false;
  if (zone !== undefined && zone !== '' && instance.zone !== zone) return false;
  for (const key in tags) if (instance.tags[key] !== tags[key]) return false;
  return true;
}

/**
 * Decodes the instances that match the filter. Nodes without valid instance data, such as manually
 * written ones, are skipped.
 */
export function decodeInstances(nodes: readonly TreeNode[], filter?: InstanceFilter): Instance[] {
  const instances: Instance[] = [];
  for (const node of nodes) {
    const instance = decodeInstance(node);
    if (instance !== undefined && matchesFilter(instance, filter)) instances.push(instance);
  }
  return instances;
}

/** Returns a cache key that is equal for equivalent filters, and empty if there is no filter. */
export function toFilterKey(filter: InstanceFilter = {}): string {
  const { states = [], zone = '', tags = {} } = filter;
  const pairs = Object.entries(tags).sort(([a], [b]) => (a < b ? -1 : 1));
  if (states.length === 0 && zone === '' && pairs.length === 0) return '';
  return JSON.stringify([[...states].sort(), zone, pairs]);
}
