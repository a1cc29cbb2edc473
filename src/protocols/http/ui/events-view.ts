/** Builds the web UI's list of recent events, worded as in `rollcall events`. */

import { classifySettingsEntry } from '../../../common/catalog/settings-changes.js';
import {
  annotateSurvivors,
  describeAuditSubject,
  describeEvent,
  getDecisionKey,
  getEventKind,
  mergeEvents,
  type TimelineEvent,
  withChanges,
} from '../../../common/format/cluster-events.js';
import {
  type DisplayedAuditEntry,
  HOST_AUDIT_ACTIONS,
} from '../../../common/model/audit-records.js';
import { getHealthEventKey } from '../../../common/model/cluster-events.js';
import { NO_INDEX } from '../../../common/model/id-types.js';
import type { EventRow, EventsView } from '../../../common/model/ui-views.js';
import { decodeClusterEvent } from '../../../common/rpc/cluster-events.js';
import { UI_ROWS_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';
import {
  parseChoice,
  parseCount,
  parseSearchText,
  type Query,
  toServiceRoute,
} from './query-params.js';

export interface RecentEvents {
  /** Newest first. */
  readonly events: readonly TimelineEvent[];
  /** The time since which every responding member has a complete record. */
  readonly seenSince: number;
  /** The members that did not respond. */
  readonly unreachableMembers: readonly string[];
  /**
   * A notice that tells the web UI user which events their permissions hide, or empty if none are
   * hidden.
   */
  readonly hiddenNotice: string;
}

/**
 * Returns the events of all members since `since`, in Unix milliseconds. A bulk change names those
 * of its instances that match `find`.
 */
export async function getEventsSince(
  source: ViewDataSource,
  since: number,
  find = '',
): Promise<RecentEvents> {
  // Round down to the minute for the other members, so that their responses can be cached. The
  // excess is filtered out below.
  const roundedSince = Math.floor(since / 60_000) * 60_000;
  const [localResponse, peerResults, auditEntries] = await Promise.all([
    source.queryLocalMember('Events', { since, find }),
    source.queryOtherMembers('Events', { since: roundedSince, find }),
    readAuditSince(source, since),
  ]);
  const members = [
    ...(localResponse === undefined ? [] : [localResponse]),
    ...peerResults.responses,
  ].map((response) => {
    const events = response.events.flatMap(decodeClusterEvent).filter(({ time }) => time >= since);
    return { member: response.member, since: response.since, events };
  });
  const mergedEvents = mergeEvents({ members, auditEntries: auditEntries?.reverse() ?? [], since });
  const events = await annotateSurvivors(
    async (service) => (await source.getServiceState(service)).instances,
    mergedEvents,
  );
  const canSeeAllEvents = localResponse !== undefined && auditEntries !== undefined;
  return {
    // Sort events by their last occurrence. Otherwise an instance that left and rejoined during a
    // long-running group event would appear to be gone.
    events: events.reverse().sort((a, b) => getLastOccurrence(b) - getLastOccurrence(a)),
    seenSince: Math.max(0, ...members.map((response) => response.since)),
    unreachableMembers: localResponse === undefined ? [] : peerResults.unreachableMembers,
    hiddenNotice: canSeeAllEvents ? '' : HIDDEN_EVENTS_NOTICE,
  };
}

const HIDDEN_EVENTS_NOTICE =
  'Instance and member events are shown only in the default namespace, with the grant "operate /".';

/** Returns the audit entries since the given time, or undefined if the user may not see them. */
async function readAuditSince(
  source: ViewDataSource,
  since: number,
): Promise<DisplayedAuditEntry[] | undefined> {
  const auditEntries: DisplayedAuditEntry[] = [];
  let beforeRevision = NO_INDEX;
  for (;;) {
    const request = { type: 'audit', before: beforeRevision, limit: 0, withValues: true } as const;
    const page = await source.readIfAllowed(request, 'audit');
    if (page === undefined) return undefined;
    const recentEntries = page.entries.filter(({ time }) => time >= since);
    auditEntries.push(...recentEntries);
    if (!page.more || recentEntries.length < page.entries.length) return auditEntries;
    beforeRevision = page.entries.at(-1)!.revision;
  }
}

/**
 * Returns the time of an event's last occurrence. An event can span time: it may group instances
 * that joined or left over a minute, or repeated log lines.
 */
function getLastOccurrence(event: TimelineEvent): number {
  return 'until' in event ? event.until : event.time;
}

export function toEventRow(event: TimelineEvent): EventRow {
  const time = getLastOccurrence(event);
  const kind = getEventLabel(event);
  const [actor, reason] =
    event.type === 'audit' ? [event.entry.actor, event.entry.reason] : ['', ''];
  const text =
    event.type === 'audit'
      ? withChanges(describeAuditSubject(event.entry), event.entry)
      : describeEvent(event);
  const row = {
    id: getEventKey(event),
    time,
    kind,
    text,
    actor,
    reason,
    route: getEventRoute(event),
  };
  // An event without an instance ID sums several checks, of which some may still fail.
  const isRecovery = event.type === 'health' && event.id !== '' && event.status === 'passing';
  return isRecovery ? { ...row, isRecovery } : row;
}

/** Returns the event's kind in words, such as "host drain" for the action `hostDrain`. */
function getEventLabel(event: TimelineEvent): string {
  if (event.type === 'audit' && event.entry.action === 'settings')
    return classifySettingsEntry(event.entry);
  return getEventKind(event).replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}

function getEventKey(event: TimelineEvent): string {
  const { type, time } = event;
  if (type === 'audit')
    return `act ${event.entry.revision} ${event.entry.action} ${event.entry.subject}`;
  if (type === 'start') return `start ${time} ${event.member}`;
  if (type === 'health') {
    // Several events of a check can begin in one millisecond, and a merge changes the revision.
    const detail = event.count === 1 ? event.revision : event.output;
    return `health ${event.firstTime} ${getHealthEventKey(event)} ${detail}`;
  }
  if (type === 'primary' || type === 'region') return getDecisionKey(event);
  if (type === 'log') return `log ${time} ${event.event}`;
  return type === 'leader' ? `leader ${event.term} ${time}` : `${type} ${event.revision}`;
}

/** Operator actions on instances, whose subject is "service/id". */
export const INSTANCE_ACTIONS = new Set([
  'drain',
  'undrain',
  'block',
  'deregister',
  'overrideExpired',
]);
const HOST_ACTIONS = new Set<string>(HOST_AUDIT_ACTIONS);
const PRIMARY_ACTIONS = new Set(['promote', 'resetPrimary']);
const NODE_ACTIONS = new Set(['forget', 'quota']);

function getEventRoute(event: TimelineEvent): string {
  if (event.type === 'audit') {
    const { action, subject, revision, path } = event.entry as DisplayedAuditEntry;
    if (path !== undefined)
      return toNodeRoute(path) + (action === 'delete' ? `?deleted=${revision}` : '');
    if (INSTANCE_ACTIONS.has(action) || PRIMARY_ACTIONS.has(action))
      return toServiceRoute(subject.split('/')[0]!);
    if (action === 'hostRemove') return 'hosts';
    if (HOST_ACTIONS.has(action)) return `hosts/${encodeURIComponent(subject)}`;
    if (action === 'settings')
      return toServiceRoute(subject) + (getEventLabel(event) === 'settings' ? '?tab=settings' : '');
    return NODE_ACTIONS.has(action) ? toNodeRoute(subject) : 'cluster';
  }
  if (event.type === 'leader' || event.type === 'log' || event.type === 'start') return 'cluster';
  if (event.type === 'region') return event.service ? toServiceRoute(event.service) : 'cluster';
  if (event.type === 'health' || event.type === 'primary') return toServiceRoute(event.service);
  const services = event.commonAttributes.filter(({ name }) => name === 'service');
  const isSingleService = services.length === 1 && services[0]!.count === event.sample;
  const tab = event.type === 'joined' ? '' : '?tab=departures';
  return isSingleService ? `${toServiceRoute(services[0]!.value)}${tab}` : '';
}

/**
 * Returns the UI route of a node. Path segments are encoded because they may contain URL
 * metacharacters.
 */
export function toNodeRoute(path: string): string {
  return `tree${path.split('/').map(encodeURIComponent).join('/')}`;
}

const MEMBER_EVENT_TYPES: ReadonlySet<TimelineEvent['type']> = new Set(['leader', 'log', 'start']);

const KIND_FILTERS: Readonly<Record<string, (event: TimelineEvent) => boolean>> = {
  audit: ({ type }) => type === 'audit',
  members: ({ type }) => MEMBER_EVENT_TYPES.has(type),
  instances: ({ type }) => type !== 'audit' && !MEMBER_EVENT_TYPES.has(type),
};

export async function buildEventsView(
  source: ViewDataSource,
  query: Query,
): Promise<Omit<EventsView, 'frame'>> {
  const text = parseSearchText(query.find);
  const recentEvents = await getEventsSince(source, 0, text);
  const isKind = parseChoice(KIND_FILTERS, query.kind) ?? (() => true);
  const rows = skipEarlierPages(recentEvents.events, query)
    .filter(isKind)
    .map(toEventRow)
    .filter((row) =>
      `${row.kind} ${row.text} ${row.actor} ${row.reason}`.toLowerCase().includes(text),
    );
  return {
    events: rows.slice(0, UI_ROWS_MAX),
    hasMore: rows.length > UI_ROWS_MAX,
    unreachableMembers: recentEvents.unreachableMembers,
    since: recentEvents.seenSince,
    accessNotice: recentEvents.hiddenNotice,
  };
}

/**
 * Skips the events up to the last one of the previous page. Its time alone does not identify it,
 * because many events can share a millisecond. If it has gone, that millisecond is repeated.
 */
function skipEarlierPages(
  events: readonly TimelineEvent[],
  query: Query,
): readonly TimelineEvent[] {
  const before = parseCount(query.before);
  if (before === 0) return events;
  const remaining = events.filter((event) => getLastOccurrence(event) <= before);
  const isLast = (event: TimelineEvent) =>
    getLastOccurrence(event) === before && getEventKey(event) === query.after;
  return remaining.slice(remaining.findIndex(isLast) + 1);
}
