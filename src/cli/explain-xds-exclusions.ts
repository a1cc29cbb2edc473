/** Explains why xDS clients do not call an instance that is UP, for `rollcall why`. */

import type { Instance } from '../client/index.js';
import {
  type Exclusion,
  partitionByIpAddress,
  routeByIpAddress,
} from '../common/catalog/ip-endpoints.js';
import { route } from '../common/catalog/routing.js';
import { count } from '../common/format/units.js';
import type { VersionPolicy } from '../common/model/split.js';
import { describeInstanceName } from './option-parsers.js';

/** Maximum number of instances, or of named ports, to list individually. */
const LISTED_MAX = 10;

/** Explains the instance's exclusion from the service, or else from any of its named ports. */
export function explainXdsExclusion(
  instances: readonly Instance[],
  versions: VersionPolicy | undefined,
  id: string,
): string[] {
  const exclusion = partitionByIpAddress(instances, versions).excluded.get(id);
  if (exclusion !== undefined) return [`xDS clients do not call it: ${describe(exclusion)}.`];
  const endpoint = routeByIpAddress(instances, versions).endpoints.find((it) => it.id === id);
  if (endpoint !== undefined && route(instances, versions).isIdle(endpoint))
    return ['xDS clients call it nevertheless, because they can use no active instance.'];
  const portNames = new Set(instances.flatMap(({ ports }) => Object.keys(ports)));
  return [...portNames].slice(0, LISTED_MAX).flatMap((name) => {
    const portExclusion = partitionByIpAddress(instances, versions, name).excluded.get(id);
    if (portExclusion === undefined) return [];
    return [`xDS clients of the port "${name}" do not call it: ${describe(portExclusion)}.`];
  });
}

/** Lists the instances whose main port xDS clients do not call. */
export function explainXdsExclusions(
  service: string,
  instances: readonly Instance[],
  versions: VersionPolicy | undefined,
): string[] {
  const excluded = [...partitionByIpAddress(instances, versions).excluded];
  const lines = excluded.slice(0, LISTED_MAX).map(([id, exclusion]) => {
    const name = describeInstanceName({ service, id });
    return `xDS clients do not call ${name}: ${describe(exclusion)}.`;
  });
  if (excluded.length <= LISTED_MAX) return lines;
  return [...lines, `xDS clients also skip ${count(excluded.length - LISTED_MAX, 'other')}.`];
}

function describe(exclusion: Exclusion): string {
  switch (exclusion.reason) {
    case 'host-name':
      return 'its address is a host name, and they need an IP address';
    case 'no-port':
      return 'it has no such port';
    case 'duplicate':
      return `${exclusion.preferredId} has the same address and port, and takes precedence`;
  }
}
