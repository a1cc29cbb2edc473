/** Warns about the xDS clients that cannot be relied on to follow a traffic split. */
import type { Client } from '../client/index.js';
import { isRollcallError } from '../common/model/errors.js';
import { classifyXdsClient } from '../common/model/xds.js';
import { callEachMember } from './cluster-status.js';
import { note, printable } from './output.js';

const NAMED_CALLERS_MAX = 10;

/** A failed request is only a warning too, because the split has already been written. */
export async function warnOfUnweightedCallers(client: Client, service: string): Promise<void> {
  const warnOfGap = (reason: string) =>
    note(printable(`could not check whether all xDS callers follow the split: ${reason}`));
  try {
    if ((await client.status()).xdsPort === 0) return;
    const { responses, unreachableMembers } = await callEachMember(client, (options) =>
      client.admin.diagnosis.callers({ ...options, service }),
    );
    const names = responses
      .flatMap(({ callers }) => callers)
      .filter(
        ({ protocol, userAgent }) => protocol === 'xds' && classifyXdsClient(userAgent) === 'other',
      )
      .map(({ name, userAgent }) => `${name} (${userAgent || 'unknown library'})`);
    if (names.length > 0) note(printable(describeCallers([...new Set(names)].sort())));
    if (unreachableMembers.length > 0)
      warnOfGap(`no response from ${unreachableMembers.join(', ')}`);
    for (const { member, callers, counts } of responses)
      if (callers.length < counts.current + counts.behind + counts.stale)
        warnOfGap(`${member} lists only ${callers.length} of its callers`);
  } catch (error) {
    if (!isRollcallError(error)) throw error;
    warnOfGap(error.message);
  }
}

function describeCallers(names: readonly string[]): string {
  const rest =
    names.length > NAMED_CALLERS_MAX ? ` and ${names.length - NAMED_CALLERS_MAX} more` : '';
  return `these xDS callers may ignore the split and call all instances equally: ${names.slice(0, NAMED_CALLERS_MAX).join(', ')}${rest}. Send their calls through Envoy or the agent's proxy`;
}
