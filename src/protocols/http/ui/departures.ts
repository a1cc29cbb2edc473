/**
 * Lists the instances that have left a service, why, and whether they are back. A list that only
 * gets shorter would hide the cause.
 */

import { adviseOn, describeReason } from '../../../format/reasons.js';
import { asSentence } from '../../../format/sentence.js';
import type { Departure } from '../../../model/audit-records.js';
import type { GoneRow } from '../../../model/ui-views.js';
import type { Sight } from './data-source.js';

/** Returns the latest departure of each instance since the given time, newest first. */
export async function goneFrom(sight: Sight, service: string, since: number): Promise<GoneRow[]> {
  const found = await sight.glimpse({ type: 'departures', service, id: '' }, 'departures');
  const late = (found?.departures ?? []).filter(({ time }) => time >= since).reverse();
  if (late.length === 0) return [];
  const roll = await sight.roll(service);
  const present = new Set(roll.instances.map(({ id }) => id));
  const known = new Set<string>();
  return late.flatMap((departure) => {
    if (known.has(departure.id)) return [];
    known.add(departure.id);
    return [goneRow(sight, departure, present.has(departure.id))];
  });
}

export function goneRow(sight: Sight, departure: Departure, isBack: boolean): GoneRow {
  const { id, address, port, time, reason, actor, timeoutMs, member } = departure;
  const shown = { ...departure, sessionTimeoutMs: timeoutMs, member: sight.nameOfMember(member) };
  const text = `${asSentence(describeReason(shown))} ${asSentence(adviseOn(shown))}`;
  return { id, address, port, time, reason, text, who: actor, isBack };
}

export const LATELY_MS = 15 * 60_000;
