/** Estimates the memory of decoded instances, for the budgets of `model/memory-budgets.ts`. Pure. */
import type { Instance } from '../model/instance.js';
import { compareByCreation } from '../model/node.js';

/** Measured memory besides the characters of strings, including an entry in a list and an index. */
const OVERHEAD_BYTES = { instance: 560, field: 48, check: 160 } as const;
/** Memory of an entry in a list, and in the lists that are derived from it. */
const LIST_ENTRY_BYTES = 32;

export function estimateInstanceBytes(instance: Instance): number {
  const { id, url, zone, host, tags, ports, checks, extension } = instance;
  let bytes = OVERHEAD_BYTES.instance + id.length + url.length + zone.length + host.length;
  for (const key in tags) bytes += OVERHEAD_BYTES.field + key.length + tags[key]!.length;
  for (const key in ports) bytes += OVERHEAD_BYTES.field + key.length;
  bytes += extension?.protocolData?.json.length ?? 0;
  if (checks !== undefined)
    for (const check of checks) bytes += OVERHEAD_BYTES.check + check.output.length;
  return bytes;
}

export function estimateListBytes(instances: Iterable<Instance>): number {
  let bytes = 0;
  for (const instance of instances) bytes += estimateInstanceBytes(instance);
  return bytes;
}

/**
 * Estimates the memory that `list` holds in addition to `current`. It is too high unless both are
 * in registration order.
 */
export function estimateOutdatedBytes(
  list: readonly Instance[],
  current: readonly Instance[],
): number {
  let bytes = list.length * LIST_ENTRY_BYTES;
  let next = 0;
  for (const instance of list) {
    while (next < current.length && compareByCreation(current[next]!, instance) < 0) next++;
    if (current[next] === instance) next++;
    else bytes += estimateInstanceBytes(instance);
  }
  return bytes;
}
