/** Builds the web UI's list of recent events, worded as in `rollcall events`. */

import {
  describeEvent,
  kindOf,
  mergePast,
  type PastEvent,
  subjectOf,
  tellStayed,
} from '../../../format/cluster-events.js';
import type { ShownAct } from '../../../model/audit-records.js';
import { NO_INDEX } from '../../../model/ids.js';
import { PAGE_ROWS_MAX } from '../../../model/limits.js';
import type { EventsView, Happening } from '../../../model/ui-views.js';
import { eventFrom } from '../../../rpc/timeline.js';
import type { Sight } from './data-source.js';
import { numberOf, placeOf, type Query } from './query.js';

export interface Past {
  /** Newest first. */
  readonly events: readonly PastEvent[];
  /** The time since which every responding member has a complete record. */
  readonly seenSince: number;
  /** The members that did not respond. */
  readonly silent: readonly string[];
  /** A sentence on what the user may not see, or empty if nothing is hidden. */
  readonly unseen: string;
}

/** Returns the events of all members since `since`, in Unix milliseconds. */
export async function pastSince(sight: Sight, since: number): Promise<Past> {
  // Round down to the minute for the other members, so that their responses can be cached. The
  // excess is filtered out below.
  const from = Math.floor(since / 60_000) * 60_000;
  const [own, others, acts] = await Promise.all([
    sight.own('Events', { since }),
    sight.others('Events', { since: from }),
    actsSince(sight, since),
  ]);
  const members = [...(own === undefined ? [] : [own]), ...others.answers].map((one) => {
    const events = one.events.flatMap(eventFrom).filter(({ time }) => time >= since);
    return { member: one.member, since: one.since, events };
  });
  const merged = mergePast({ members, acts: acts ?? [], since });
  const events = await tellStayed(async (service) => (await sight.roll(service)).instances, merged);
  const hasAll = own !== undefined && acts !== undefined;
  return {
    // Sort by last occurrence. Otherwise an instance that left and returned during a bulk change
    // would appear to be gone.
    events: events.reverse().sort((a, b) => endOf(b) - endOf(a)),
    seenSince: Math.max(0, ...members.map((one) => one.since)),
    silent: own === undefined ? [] : others.silent,
    unseen: hasAll ? '' : UNSEEN,
  };
}

const UNSEEN =
  'Instance and member events are shown only in the default namespace, to cluster operators.';

/** Returns the audit entries since the given time, or undefined if the user may not see them. */
async function actsSince(sight: Sight, since: number): Promise<ShownAct[] | undefined> {
  const acts: ShownAct[] = [];
  let before = NO_INDEX;
  for (;;) {
    const asked = { type: 'audit', before, limit: 0, withValues: true } as const;
    const page = await sight.glimpse(asked, 'audit');
    if (page === undefined) return undefined;
    const fresh = page.entries.filter(({ time }) => time >= since);
    acts.push(...fresh);
    if (!page.more || fresh.length < page.entries.length) return acts;
    before = page.entries.at(-1)!.revision;
  }
}

/**
 * Returns the time of an event's last occurrence. A bulk change grows for up to a minute, and a log
 * event can repeat.
 */
export function endOf(event: PastEvent): number {
  return 'until' in event ? event.until : event.time;
}

export function asHappening(event: PastEvent): Happening {
  const time = endOf(event);
  const kind = kindOf(event);
  const [who, why] = event.type === 'act' ? [event.act.actor, event.act.reason] : ['', ''];
  const text = event.type === 'act' ? subjectOf(event.act) : describeEvent(event);
  return { id: keyOf(event), time, kind, text, who, why, place: whereSeen(event) };
}

function keyOf(event: PastEvent): string {
  const { type, time } = event;
  if (type === 'act') return `act ${event.act.revision} ${event.act.action} ${event.act.subject}`;
  if (type === 'start') return `start ${time} ${event.member}`;
  if (type === 'log') return `log ${time} ${event.event}`;
  return type === 'leader' ? `leader ${event.term} ${time}` : `${type} ${event.revision}`;
}

/** Operator actions on instances, whose subject is "service/id". */
const ON_INSTANCES = new Set(['drain', 'undrain', 'deregister', 'overrideExpired']);
const ON_VALUES = new Set(['change', 'delete', 'forget', 'quota']);

function whereSeen(event: PastEvent): string {
  if (event.type === 'act') {
    const { action, subject } = event.act;
    if (ON_INSTANCES.has(action)) return placeOf(subject.split('/')[0]!);
    if (action === 'settings') return `${placeOf(subject)}?tab=settings`;
    return ON_VALUES.has(action) ? placeOfValue(subject) : 'cluster';
  }
  if (event.type === 'leader' || event.type === 'log' || event.type === 'start') return 'cluster';
  const services = event.commonAttributes.filter(({ name }) => name === 'service');
  const only = services.length === 1 && services[0]!.count === event.sample;
  const tab = event.type === 'joined' ? '' : '?tab=left';
  return only ? `${placeOf(services[0]!.value)}${tab}` : '';
}

/**
 * Returns the UI route of a node. Path segments are encoded because they may contain URL
 * metacharacters.
 */
function placeOfValue(path: string): string {
  return `values${path.split('/').map(encodeURIComponent).join('/')}`;
}

const OF_MEMBERS: ReadonlySet<PastEvent['type']> = new Set(['leader', 'log', 'start']);

const KINDS: Readonly<Record<string, (event: PastEvent) => boolean>> = {
  people: ({ type }) => type === 'act',
  members: ({ type }) => OF_MEMBERS.has(type),
  instances: ({ type }) => type !== 'act' && !OF_MEMBERS.has(type),
};

export async function eventsView(sight: Sight, query: Query): Promise<Omit<EventsView, 'frame'>> {
  const { kind = '', find = '' } = query;
  const before = numberOf(query.before) || Number.POSITIVE_INFINITY;
  const past = await pastSince(sight, 0);
  const isKind = KINDS[kind] ?? (() => true);
  const text = find.toLowerCase();
  const found = past.events
    .filter((event) => endOf(event) < before && isKind(event))
    .map(asHappening)
    .filter((one) => `${one.kind} ${one.text} ${one.who} ${one.why}`.toLowerCase().includes(text));
  return {
    happenings: found.slice(0, PAGE_ROWS_MAX),
    hasMore: found.length > PAGE_ROWS_MAX,
    silent: past.silent,
    since: past.seenSince,
    unseen: past.unseen,
  };
}
