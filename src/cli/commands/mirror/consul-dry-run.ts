/** Lists what a running Consul has that a migration to Rollcall does not carry over. */

import { shellQuote } from '../../../common/lib/shell-quote.js';
import { isRollcallError, messageWithoutCode } from '../../../common/model/errors.js';
import { HOSTS_SERVICE } from '../../../common/model/host-checks.js';
import { CHECKS_PER_INSTANCE_MAX } from '../../../common/model/limits.js';
import { keyToText, normalizeKey, textToKey } from '../../../protocols/consul/kv/keys.js';
import { type ConsulClient, type ConsulHealthEntry, ConsulStatusError } from './consul-client.js';
import { NO_ACL_STATUSES } from './consul-identity.js';

/** The types of checks that an agent runs. Consul's own checks have no type. */
const SUPPORTED_CHECK_TYPES = ['', 'http', 'tcp', 'grpc', 'ttl', 'maintenance'];
const MESH_ENTRY_KINDS = ['service-router', 'service-splitter', 'service-resolver'];

type Fields = Readonly<Record<string, string>>;

export async function listConsulGaps(
  consul: ConsulClient,
  entries: readonly ConsulHealthEntry[],
  signal: AbortSignal,
): Promise<readonly string[]> {
  const gaps = new Set(entries.flatMap(describeInstanceGaps).sort());
  const inspect = async <Item = Fields>(path: string, describe: (item: Item) => string | false) => {
    try {
      const items = await consul.find<Item[] | null>(`/v1/${path}`, signal, NO_ACL_STATUSES);
      for (const gap of (items ?? []).map(describe)) if (gap) gaps.add(gap);
    } catch (error) {
      if (!(error instanceof ConsulStatusError)) throw error;
      gaps.add(
        `/v1/${path}: not examined, because of status ${error.status}; use a management token`,
      );
    }
  };
  await inspect('health/state/any', describeCheckGap);
  await inspect('kv/?keys', describeKeyGap);
  await inspect<string>(
    'catalog/datacenters',
    (name) =>
      name !== 'dc1' &&
      `datacenter ${name}: start its cluster with --region ${shellQuote(name.toLowerCase())}; only services can be read from other regions`,
  );
  await inspect(
    'session/list',
    ({ ID, Name, Node }) =>
      `session ${Name || ID} on ${Node}: locks are not shared; move all users of a lock together`,
  );
  await inspect(
    'query',
    ({ ID, Name }) => `prepared query ${Name || ID}: not supported; look up the service`,
  );
  await inspect(
    'connect/intentions',
    ({ SourceName, DestinationName }) =>
      `intention ${SourceName} to ${DestinationName}: Connect is not supported`,
  );
  for (const kind of MESH_ENTRY_KINDS)
    await inspect(`config/${kind}`, ({ Name }) => `${kind} ${Name}: Connect is not supported`);
  await inspect(
    'acl/tokens',
    ({ AccessorID, Description }) =>
      `token ${AccessorID} (${Description}): not copied; give its programs a Rollcall token`,
  );
  return [...gaps];
}

function describeInstanceGaps({ Node, Service, Checks }: ConsulHealthEntry): readonly string[] {
  const checks = Checks ?? [];
  const checkCount = checks.filter(({ ServiceID }) => ServiceID).length;
  const reasons = [
    (Service.Kind || Service.Connect?.Native) && 'Connect is not supported',
    !checks.some(({ CheckID }) => CheckID === 'serfHealth') &&
      'its node has no agent; send its catalog/register request to Rollcall',
    checkCount > CHECKS_PER_INSTANCE_MAX &&
      `it has ${checkCount} checks; keep at most ${CHECKS_PER_INSTANCE_MAX}`,
  ];
  return reasons
    .filter(Boolean)
    .map((reason) => `service ${Service.ID} on ${Node.Node}: ${reason}`);
}

function describeCheckGap({ CheckID, Node, ServiceID, Type = '' }: Fields): string | false {
  if (Type === 'ttl' && !ServiceID)
    return `node check ${CheckID} on ${Node}: its program needs "register ${HOSTS_SERVICE}"; remove it from Consul when the host moves`;
  const reason =
    Type === 'script'
      ? 'a script check works only in a service file, and runs as the user of the agent'
      : `${Type} checks are not supported; use an HTTP, TCP, gRPC, TTL or script check`;
  return !SUPPORTED_CHECK_TYPES.includes(Type) && `check ${CheckID} on ${Node}: ${reason}`;
}

function describeKeyGap(text: string): string | false {
  try {
    const stored = keyToText(normalizeKey(textToKey(text)));
    return stored !== text && `key ${text}: it would be stored as ${stored}; rename it`;
  } catch (error) {
    if (!isRollcallError(error)) throw error;
    return `key ${text}: ${messageWithoutCode(error)}`;
  }
}
