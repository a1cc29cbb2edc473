/** Explains how the version policy of a service affects its instances, for `rollcall why`. */
import { routeByIpAddress } from '../catalog/ip-endpoints.js';
import { route } from '../catalog/routing.js';
import { count } from '../format/units.js';
import { describeInactive, getInactiveStatus } from '../format/version-policy.js';
import { groupBy } from '../lib/collections/group-by.js';
import type { Instance } from '../model/instance.js';
import type { VersionPolicy } from '../model/split.js';

const LISTED_IDS_MAX = 5;

export function explainVersion(
  instance: Instance,
  instances: readonly Instance[],
  policy: VersionPolicy | undefined,
): string[] {
  const isSame = ({ id }: Instance) => id === instance.id;
  const hasTraffic = route(instances, policy).endpoints.some(isSame);
  const text = describeInactive(instance, policy, hasTraffic);
  if (text === undefined) return [];
  if (hasTraffic || !routeByIpAddress(instances, policy).endpoints.some(isSame)) return [text];
  return [text, 'xDS clients call it nevertheless, because they can use no active instance.'];
}

/** Lists the instances that the policy holds back, by cause. */
export function explainServiceVersions(
  instances: readonly Instance[],
  policy: VersionPolicy | undefined,
): string[] {
  const groups = groupBy(instances, (instance) => {
    const status = getInactiveStatus(instance, policy);
    return status === undefined ? '' : `${status.label}, because ${status.cause}`;
  });
  return [...groups].flatMap(([text, group]) => {
    if (text === '') return [];
    const ids = group.slice(0, LISTED_IDS_MAX).map(({ id }) => id);
    const more = group.length > ids.length ? ', …' : '';
    return `${count(group.length, 'instance')} ${group.length === 1 ? 'is' : 'are'} ${text}: ${ids.join(', ')}${more}.`;
  });
}
