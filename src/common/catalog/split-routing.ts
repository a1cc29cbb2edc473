/**
 * Reduces a traffic split to the data with which a caller pins keys and labels its call reports, so
 * that an SDK in another language needs none of the routing rules. Pure.
 */

import { memoizeWeak } from '../lib/collections/memoize.js';
import type { InstanceFilter } from '../model/instance.js';
import { getStageKey, type Split } from '../model/split.js';
import type { ServiceState } from './catalog-reader.js';
import { registeredView } from './effective-instances.js';
import { memoizeByService, route } from './routing.js';
import { getKeyHashing, type KeyHashing } from './traffic-split.js';
import { getVersionPolicy, isShared } from './version-policy.js';

export interface SplitRouting extends KeyHashing {
  readonly tag: string;
  readonly newVersion: string;
  readonly oldVersions: readonly string[];
  readonly stage: string;
  /** True while both sides receive traffic. */
  readonly pinsKeys: boolean;
}

const hasBothSides = memoizeByService(
  (instances, versions) => route(instances, versions).sides !== undefined,
);

const describeSplit = memoizeWeak((split: Split) => {
  const { tag, value: newVersion, oldValues: oldVersions } = split;
  const fields = { tag, newVersion, oldVersions, stage: getStageKey(split) };
  const unpinned: SplitRouting = { ...fields, ...getKeyHashing(split), pinsKeys: false };
  return { unpinned, pinned: { ...unpinned, pinsKeys: true } };
});

/**
 * Returns undefined if the service has no split. The result keeps its identity while the split and
 * `pinsKeys` stay the same.
 */
export function getSplitRouting(
  service: ServiceState,
  filter: InstanceFilter | undefined,
): SplitRouting | undefined {
  const { release } = service.settings;
  if (release.split === undefined) return undefined;
  const { pinned, unpinned } = describeSplit(release.split);
  if (!isShared(release.split)) return unpinned;
  const { instances } = filter === undefined ? service : registeredView(service, filter);
  return hasBothSides(instances, getVersionPolicy(release)) ? pinned : unpinned;
}
