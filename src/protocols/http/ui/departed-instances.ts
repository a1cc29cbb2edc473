/**
 * Builds the web UI's list of instances that have left a service, with the reason and whether they
 * have registered again.
 */

import { describeActor } from '../../../common/format/actors.js';
import { describeReason, getDepartureHint } from '../../../common/format/deregistration-reasons.js';
import { asSentence } from '../../../common/format/sentence-case.js';
import type { Departure } from '../../../common/model/audit-records.js';
import { isLoss } from '../../../common/model/cluster-events.js';
import type { Instance } from '../../../common/model/instance.js';
import type { DepartedInstanceRow, OverrideRow } from '../../../common/model/ui-views.js';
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
  const instancesById = new Map(serviceState.instances.map((instance) => [instance.id, instance]));
  const listedIds = new Set<string>();
  return recentDepartures.flatMap((departure) => {
    if (listedIds.has(departure.id)) return [];
    listedIds.add(departure.id);
    return [toDepartureRow(source, departure, instancesById.get(departure.id))];
  });
}

/** Returns the drains and blocks of the service's instance IDs. */
export async function listOverrides(
  source: ViewDataSource,
  service: string,
): Promise<OverrideRow[]> {
  const rows: OverrideRow[] = [];
  for (let after = ''; ;) {
    const page = await source.read({ type: 'overrides', service, after, limit: 0 }, 'overrides');
    for (const { id, override } of page.overrides) rows.push({ id, override });
    if (!page.more) return rows;
    after = `${service}/${page.overrides.at(-1)!.id}`;
  }
}

/** `listed` is the instance that now has the departure's ID, if there is one. */
export function toDepartureRow(
  source: ViewDataSource,
  departure: Departure,
  listed?: Instance,
): DepartedInstanceRow {
  const { id, address, port, time, reason, actor, timeoutMs, member } = departure;
  const details = {
    ...departure,
    host: departure.host ?? '',
    sessionTimeoutMs: timeoutMs,
    member: source.nameOfMember(member),
  };
  const cause = describeReason(details);
  // A name must not begin the sentence, which would capitalize it.
  const subject = actor !== '' && cause.startsWith(describeActor(actor)) ? 'the operator ' : '';
  const text = `${asSentence(subject + cause)} ${asSentence(getDepartureHint(details))}`;
  const presence = listed === undefined ? 'absent' : listed.suspect ? 'suspect' : 'registered';
  return { id, address, port, time, reason, text, actor, isLoss: isLoss(departure), presence };
}

export const RECENT_WINDOW_MS = 15 * 60_000;
