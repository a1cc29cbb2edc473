/**
 * Builds the web UI's list of instances that have left a service, with the reason and whether they
 * have registered again.
 */

import { describeReason, getDepartureHint } from '../../../common/format/deregistration-reasons.js';
import { asSentence } from '../../../common/format/sentence-case.js';
import type { Departure } from '../../../common/model/audit-records.js';
import { isLoss } from '../../../common/model/cluster-events.js';
import type { DepartedInstanceRow } from '../../../common/model/ui-views.js';
import type { ViewDataSource } from './data-source.js';

/**
 * Returns the latest deregistration of each of the service's instances since the given time, newest
 * first.
 */
export async function listDepartures(
  source: ViewDataSource,
  service: string,
  since: number,
): Promise<DepartedInstanceRow[]> {
  const result = await source.readIfAllowed({ type: 'departures', service, id: '' }, 'departures');
  const recentDepartures = (result?.departures ?? []).filter(({ time }) => time >= since).reverse();
  if (recentDepartures.length === 0) return [];
  const serviceState = await source.getServiceState(service);
  const registeredIds = new Set(serviceState.instances.map(({ id }) => id));
  const listedIds = new Set<string>();
  return recentDepartures.flatMap((departure) => {
    if (listedIds.has(departure.id)) return [];
    listedIds.add(departure.id);
    return [toDepartureRow(source, departure, registeredIds.has(departure.id))];
  });
}

export function toDepartureRow(
  source: ViewDataSource,
  departure: Departure,
  hasReturned: boolean,
): DepartedInstanceRow {
  const { id, address, port, time, reason, actor, timeoutMs, member } = departure;
  const details = {
    ...departure,
    sessionTimeoutMs: timeoutMs,
    member: source.nameOfMember(member),
  };
  const text = `${asSentence(describeReason(details))} ${asSentence(getDepartureHint(details))}`;
  return { id, address, port, time, reason, text, actor, isLoss: isLoss(departure), hasReturned };
}

export const RECENT_WINDOW_MS = 15 * 60_000;
