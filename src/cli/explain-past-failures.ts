/**
 * Explains failures of checks that have ended, for `rollcall why`. The catalog has only the current
 * results, so they come from the members' recent events.
 */

import type { Client, HealthChangeEvent, Instance } from '../client/index.js';
import { mergeHealthEvents } from '../common/format/cluster-events.js';
import { toOneLine } from '../common/format/instance-health.js';
import { describeAgo, describeDuration } from '../common/format/units.js';
import { getHealthEventKey } from '../common/model/cluster-events.js';
import { wallMs } from './command-deps.js';
import { describeInstanceName } from './option-parsers.js';

/** How far the explanation of an instance looks back, and that of a whole service. */
const INSTANCE_WINDOW_MS = 24 * 3_600_000;
const SERVICE_WINDOW_MS = 3_600_000;
/** It is short, so that a member that does not respond hardly delays the explanation. */
const TIMEOUT_MS = 1_000;
const LISTED_MAX = 5;

/**
 * Returns the recent changes of the checks of a service, or of its instance `id`, oldest first. It
 * asks every member, because one that has restarted lacks the earlier events. An error, such as a
 * missing permission, does not hide the rest of the explanation.
 */
export async function fetchCheckEvents(
  client: Client,
  service: string,
  id?: string,
): Promise<HealthChangeEvent[]> {
  const since = wallMs() - (id === undefined ? SERVICE_WINDOW_MS : INSTANCE_WINDOW_MS);
  const find = id && describeInstanceName({ service, id });
  const members = await client.members().catch(() => []);
  const responses = await Promise.all(
    members.map(({ name: member }) =>
      client.admin.diagnosis.events({ member, since, find, timeoutMs: TIMEOUT_MS }).catch(() => []),
    ),
  );
  return mergeHealthEvents(responses.flat()).filter(
    (event) => event.service === service && event.check !== '' && event.id === (id ?? event.id),
  );
}

/** Describes the latest failures among `events` that `instances` no longer have, with their times. */
export function describePastFailures(
  events: readonly HealthChangeEvent[],
  instances: readonly Instance[],
  now: number,
): string[] {
  const failures = [...Map.groupBy(events, getHealthEventKey).values()].flatMap((changes) =>
    changes.flatMap((event, i) => {
      const next = changes[i + 1];
      const isCurrent = next === undefined && hasStatus(instances, event);
      const isDescribed = i > 0 && isRecovery(event, changes[i - 1]!);
      return event.count === 1 && (isCurrent || isDescribed) ? [] : { event, next };
    }),
  );
  const lines = failures
    .sort((a, b) => a.event.revision - b.event.revision)
    .slice(-LISTED_MAX)
    .map(({ event, next }) => {
      const subject = `The check "${event.check}" of ${describeInstanceName(event)}`;
      const ending = event.output === '' ? '.' : `: ${toOneLine(event.output)}`;
      return `${subject} ${describeChange(event, next, now)}${ending}`;
    });
  const hint = 'For earlier failures, run `rollcall events --since 24h`.';
  return failures.length > LISTED_MAX ? [...lines, hint] : lines;
}

function describeChange(
  event: HealthChangeEvent,
  next: HealthChangeEvent | undefined,
  now: number,
): string {
  const { count, status, firstTime, time } = event;
  const ago = describeAgo(time, now);
  if (count > 1) return `changed ${count} times from ${describeAgo(firstTime, now)} until ${ago}`;
  if (status === 'passing') return `had failed until ${ago}`;
  const recovery =
    next && isRecovery(next, event)
      ? `, and recovered ${describeDuration(next.time - time)} later`
      : '';
  return `got status ${status} ${ago}${recovery}`;
}

function isRecovery(event: HealthChangeEvent, failure: HealthChangeEvent): boolean {
  const areSingle = event.count === 1 && failure.count === 1;
  return areSingle && event.status === 'passing' && event.output === failure.output;
}

/** Returns whether the event's check still has the failure that the event reports. */
function hasStatus(instances: readonly Instance[], event: HealthChangeEvent): boolean {
  const instance = instances.find(({ id }) => id === event.id);
  const check = instance?.checks?.find(({ id }) => id === event.check);
  return event.status !== 'passing' && check?.status === event.status && !check.pending;
}
