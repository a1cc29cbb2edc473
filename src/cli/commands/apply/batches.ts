/** Groups the requests of `rollcall apply`, so that independent ones share a round trip. */
import { isBuiltInRole } from '../../../common/model/access.js';
import { hasPrimaryTag } from '../../../common/model/primary.js';
import { APPLY_BATCH_RESOURCES_MAX } from '../../limits.js';
import type { Change } from './plan.js';

/**
 * Splits a plan into batches of consecutive changes that do not depend on each other. A batch has
 * one action, kind and namespace, because a change may depend on earlier ones that differ in these.
 */
export function splitIntoBatches(changes: readonly Change[]): Change[][] {
  const batches: Change[][] = [];
  let previousKey: string | undefined;
  for (const change of changes) {
    const { kind, namespace } = change.resource;
    const key = isIndependent(change) ? `${change.action} ${kind} ${namespace}` : undefined;
    const batch = batches.at(-1);
    if (key !== undefined && key === previousKey && batch!.length < APPLY_BATCH_RESOURCES_MAX)
      batch!.push(change);
    else batches.push([change]);
    previousKey = key;
  }
  return batches;
}

/**
 * Returns false for a change that is checked against the result of the one before it: a claim to the
 * primary role, and a rule that may take a permission away.
 */
export function isIndependent({ action, resource, previous }: Change): boolean {
  switch (resource.kind) {
    case 'Service':
    case 'Quota':
      return true;
    case 'Instance':
      return ![resource, previous].some((it) => it?.kind === 'Instance' && hasPrimaryTag(it.tags));
    case 'Role':
      return action === 'create' && !isBuiltInRole(resource.name);
    case 'Namespace':
    case 'RoleBinding':
      return action === 'create';
    case 'StorageQuota':
    case 'Issuer':
      return false;
  }
}

/** Reads something for each item, a batch at a time. The results are in the order of the items. */
export async function readInBatches<Item, Result>(
  items: readonly Item[],
  read: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let start = 0; start < items.length; start += APPLY_BATCH_RESOURCES_MAX) {
    const batch = items.slice(start, start + APPLY_BATCH_RESOURCES_MAX);
    results.push(...(await Promise.all(batch.map((item) => read(item)))));
  }
  return results;
}

/** Returns a function that reads once for each key. */
export function shareReads<Result>(read: (key: string) => Result): (key: string) => Result {
  const results = new Map<string, Result>();
  return (key) => {
    if (!results.has(key)) results.set(key, read(key));
    return results.get(key)!;
  };
}
