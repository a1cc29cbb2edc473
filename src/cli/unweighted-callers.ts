/** Warns about the callers that do not follow a traffic split: some xDS clients, and other regions. */
import type { Client } from '../client/index.js';
import { isRollcallError } from '../common/model/errors.js';
import { LINK_LABEL } from '../common/model/regions.js';
import { classifyXdsClient } from '../common/model/xds.js';
import { callEachMember } from './cluster-status.js';
import { note, printable } from './output.js';

const NAMED_CALLERS_MAX = 10;

/** A failed request is only a warning too, because the split has already been written. */
export async function warnOfUnweightedCallers(client: Client, service: string): Promise<void> {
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

function describeImport(service: string): string {
  return `another region imports ${service}. While it is failed over to this one, all of its callers move to the new version at once above 50 %, and no rollout sees their failures: check \`rollcall regions\` there, and wait for its return or test its requests with --verify COMMAND`;
}

function describeCallers(names: readonly string[]): string {
  const rest =
    names.length > NAMED_CALLERS_MAX ? ` and ${names.length - NAMED_CALLERS_MAX} more` : '';
  return `these xDS callers may ignore the split and call all instances equally: ${names.slice(0, NAMED_CALLERS_MAX).join(', ')}${rest}. Send their calls through Envoy or the agent's proxy`;
}
