/** Warns about the callers that do not follow a traffic split: some Consul and xDS clients, and other regions. */
import type { Client } from '../client/index.js';
import { route } from '../common/catalog/routing.js';
import { formatVersionTag } from '../common/catalog/traffic-split.js';
import { isRollcallError } from '../common/model/errors.js';
import type { Instance } from '../common/model/instance.js';
import { LINK_LABEL } from '../common/model/regions.js';
import type { Split } from '../common/model/split.js';
import { classifyXdsClient } from '../common/model/xds.js';
import { callEachMember } from './cluster-status.js';
import { note, printable } from './output.js';

const NAMED_CALLERS_MAX = 10;

/** A failed request is only a warning too, because the split has already been written. */
export async function warnOfUnweightedCallers(
  client: Client,
  service: string,
  { instances, split }: { readonly instances: readonly Instance[]; readonly split: Split },
): Promise<void> {
  const consulWarning = describeConsulShare(instances, split);
  if (consulWarning !== undefined) note(printable(consulWarning));
  // Listing callers always fails outside the default namespace. Report that only if xDS is enabled.
  let hasXds = true;
  const warnOfGap = (reason: string) => {
    if (hasXds) note(printable(`could not check whether all callers follow the split: ${reason}`));
  };
  try {
    hasXds = (await client.status()).xdsPort !== 0;
    const { responses, unreachableMembers } = await callEachMember(client, (options) =>
      client.admin.diagnosis.subscribers({ ...options, service }),
    );
    const allSubscribers = responses.flatMap(({ subscribers }) => subscribers);
    if (allSubscribers.some(({ label }) => label === LINK_LABEL)) note(describeImport(service));
    const names = allSubscribers
      .filter(
        ({ protocol, userAgent }) => protocol === 'xds' && classifyXdsClient(userAgent) === 'other',
      )
      .map(({ name, userAgent }) => `${name} (${userAgent || 'unknown library'})`);
    if (names.length > 0) note(printable(describeCallers([...new Set(names)].sort())));
    if (unreachableMembers.length > 0)
      warnOfGap(`no response from ${unreachableMembers.join(', ')}`);
    for (const { member, subscribers, counts } of responses)
      if (subscribers.length < counts.current + counts.behind + counts.stale)
        warnOfGap(`${member} lists only ${subscribers.length} of its callers`);
  } catch (error) {
    if (!isRollcallError(error)) throw error;
    warnOfGap(error.message);
  }
}

/** Warns if equal balancing exceeds the split's weight. Members do not track Consul's clients. */
function describeConsulShare(instances: readonly Instance[], split: Split): string | undefined {
  const { endpoints, sides } = route(instances, { split });
  const percent = Math.round((100 * (sides?.new.length ?? 0)) / endpoints.length);
  if (!(percent > split.weight)) return undefined;
  return `any Consul clients that ignore weights, such as Traefik and Spring Cloud, send ${percent} % of their calls to ${formatVersionTag(split)}, not ${split.weight} %. Send their calls through Envoy or the agent's proxy`;
}

function describeImport(service: string): string {
  return `another region imports ${service}. While it is failed over to this one, all of its callers move to the new version at once above 50 %, and no rollout sees their failures: check \`rollcall regions\` there, and wait for its return or test its requests with --verify COMMAND`;
}

function describeCallers(names: readonly string[]): string {
  const rest =
    names.length > NAMED_CALLERS_MAX ? ` and ${names.length - NAMED_CALLERS_MAX} more` : '';
  return `these xDS callers may ignore the split and call all instances equally: ${names.slice(0, NAMED_CALLERS_MAX).join(', ')}${rest}. Send their calls through Envoy or the agent's proxy`;
}
