/** Explains an instance that left together with many others, for `rollcall why`. */

import type { BulkChangeEvent, Client, MemberEvents } from '../client/index.js';
import { describeCommon, describeSpan, mergeBulkChanges } from '../common/format/cluster-events.js';
import { count, describeAgo } from '../common/format/units.js';
import { inlineCommand } from '../common/lib/shell-quote.js';
import { callEachMember } from './cluster-status.js';
import { describeInstanceName, type InstanceName } from './option-parsers.js';

/**
 * Searches the members' recent events for one in which the instance left together with many others.
 * Those events cover more instances than the per-service deregistration record. Returns undefined
 * on any error, such as a missing permission, so that the rest of the explanation is still shown.
 */
export async function fetchBulkChange(
  client: Client,
  name: InstanceName,
): Promise<BulkChangeEvent | undefined> {
  const instance = describeInstanceName(name);
  const { diagnosis } = client.admin;
  const results = callEachMember(client, (options) => diagnosis.events({ ...options, instance }));
  const { responses } = await results.catch(() => ({ responses: [] }));
  return findBulkChange(responses);
}

/** Returns the latest of the bulk changes that the members report for one instance. */
export function findBulkChange(members: readonly MemberEvents[]): BulkChangeEvent | undefined {
  return mergeBulkChanges(members)
    .sort((a, b) => a.time - b.time)
    .at(-1);
}

const VERBS: Readonly<Record<BulkChangeEvent['type'], string>> = {
  joined: 'joined',
  lost: 'was lost',
  left: 'left',
  replaced: 'was replaced',
  suspect: 'became a suspect',
};

export function describeBulkChange(bulkChange: BulkChangeEvent, now: number): string[] {
  const { type, time, until, isPartial } = bulkChange;
  const minutes = Math.ceil(Math.max(0, now - time) / 60_000) + 1;
  const otherCount = bulkChange.count - 1;
  const othersText = `${isPartial ? 'at least ' : ''}${count(otherCount, 'other')}`;
  const othersSuffix = otherCount === 0 ? '' : `, with ${othersText}${describeSpan(until - time)}`;
  return [
    `It ${VERBS[type] ?? type} ${describeAgo(time, now)}${othersSuffix}: ${describeCommon(bulkChange)}.`,
    `For other events at that time, run ${inlineCommand`rollcall events --since ${minutes}m`}.`,
  ];
}
