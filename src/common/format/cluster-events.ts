/**
 * Merges the recent events of all members into one timeline, and formats them. Every member reports
 * the same bulk changes (many instances joining or leaving at once), so duplicates are removed. Has
 * no side effects.
 */

import {
  type AttributeName,
  type BulkChangeEvent,
  type ClusterEvent,
  type CommonAttribute,
  getHealthEventKey,
  type HealthChangeEvent,
  type LeaderEvent,
  type LogLineEvent,
  type PrimaryChangeEvent,
  type RegionChangeEvent,
} from '../model/cluster-events.js';
import { getHostName } from '../model/hosts.js';
import type { Instance } from '../model/instance.js';
import type { AuditView, MemberEvents } from '../rpc/response-views.js';
import { describeActor } from './actors.js';
import { describeSession } from './addresses-and-ids.js';
import { toOneLine } from './instance-health.js';
import { describePrimaryStatus } from './primary-status.js';
import { describeRegionEvent } from './regions.js';
import { count, describeDuration } from './units.js';

/** The start of a member's process. */
export interface StartEvent {
  readonly type: 'start';
  readonly time: number;
  readonly member: string;
}

/** An operator action from the audit log. */
export interface AuditEvent {
  readonly type: 'audit';
  readonly time: number;
  readonly entry: AuditView;
}

/** A warning or error from the members' logs. Repeats are merged into one event. */
export interface MergedLogEvent extends LogLineEvent {
  readonly members: readonly string[];
  readonly count: number;
  /** When the message was last logged. */
  readonly until: number;
}

/**
 * An event in which many instances joined or left at once. `survivorAttributes` counts the
 * instances of the same services with the same zone, host or version that are still registered.
 */
export interface AnnotatedBulkChange extends BulkChangeEvent {
  readonly survivorAttributes?: readonly CommonAttribute[];
}

/**
 * A leader change event. If the leader itself saw no interruption, `members` lists the members that
 * lost contact with it.
 */
export interface AnnotatedLeaderEvent extends LeaderEvent {
  readonly members?: readonly string[];
}

export type TimelineEvent =
  | AnnotatedBulkChange
  | HealthChangeEvent
  | DecisionEvent
  | AnnotatedLeaderEvent
  | MergedLogEvent
  | StartEvent
  | AuditEvent;

export interface EventSources {
  readonly members: readonly MemberEvents[];
  readonly auditEntries: readonly AuditView[];
  /** The start of the time range, in Unix milliseconds. */
  readonly since: number;
}

/** Merges the members' events and the audit entries into one list, oldest first. */
export function mergeEvents({ members, auditEntries, since }: EventSources): TimelineEvent[] {
  const starts = members
    .filter((memberEvents) => memberEvents.since >= since)
    .map(({ member, since: time }): StartEvent => ({ type: 'start', time, member }));
  const auditEvents = auditEntries
    .filter(({ time }) => time >= since)
    .map((entry): AuditEvent => ({ type: 'audit', time: entry.time, entry }));
  const logEvents = mergeLogEvents(members);
  const timeline = [
    ...mergeBulkChanges(members),
    ...mergeHealthEvents(members),
    ...mergeDecisions(members),
    ...mergeLeaderEvents(members, since),
    ...logEvents,
    ...starts,
    ...auditEvents,
  ];
  return timeline.sort((a, b) => a.time - b.time);
}

/**
 * Identical log lines within this interval are merged into one event. It exceeds one minute, the
 * interval at which members repeat the log line for an ongoing problem.
 */
const LOG_MERGE_WINDOW_MS = 90_000;

function mergeLogEvents(members: readonly MemberEvents[]): MergedLogEvent[] {
  const lines = members.flatMap(({ member, events }) =>
    events.flatMap((event) => (event.type === 'log' ? [{ ...event, member }] : [])),
  );
  const rows: MergedLogEvent[] = [];
  /** The index of the latest row for each distinct message. */
  const lastRowByKey = new Map<string, number>();
  for (const { member, ...line } of lines.sort((a, b) => a.time - b.time)) {
    const key = `${line.event} ${line.text}`;
    const index = lastRowByKey.get(key) ?? -1;
    const row = rows[index];
    if (row === undefined || line.time - row.until > LOG_MERGE_WINDOW_MS) {
      lastRowByKey.set(key, rows.length);
      rows.push({ ...line, members: [member], count: 1, until: line.time });
      continue;
    }
    const reporters = [...new Set([...row.members, member])].sort();
    rows[index] = { ...row, members: reporters, count: row.count + 1, until: line.time };
  }
  return rows;
}

/**
 * Deduplicates bulk changes (many instances joining or leaving at once) that several members
 * report. Of overlapping reports it keeps the largest, since a member that started midway saw only
 * a part.
 */
export function mergeBulkChanges(members: readonly MemberEvents[]): BulkChangeEvent[] {
  const distinctChanges: { readonly bulkChange: BulkChangeEvent; readonly member: string }[] = [];
  const reportedChanges = members.flatMap(({ member, events }) =>
    events.flatMap((event) => (isBulkChange(event) ? [{ bulkChange: event, member }] : [])),
  );
  for (const candidate of reportedChanges.sort((a, b) => b.bulkChange.count - a.bulkChange.count)) {
    const isDuplicate = distinctChanges.some(
      (existing) => existing.member !== candidate.member && isSameBulkChange(existing, candidate),
    );
    if (!isDuplicate) distinctChanges.push(candidate);
  }
  return distinctChanges.map(({ bulkChange }) => bulkChange);
}

/**
 * Deduplicates the changes of health that several members report, and returns them oldest first. Of
 * overlapping reports for one check it keeps the most recent, and then the most complete.
 */
export function mergeHealthEvents(members: readonly MemberEvents[]): HealthChangeEvent[] {
  const reports = members.flatMap(({ member, events }) =>
    events.flatMap((event) => (event.type === 'health' ? { member, event } : [])),
  );
  reports.sort(({ event: a }, { event: b }) => b.revision - a.revision || b.count - a.count);
  const keptByCheck = new Map<string, typeof reports>();
  const distinct = reports.filter((report) => {
    const kept = keptByCheck.getOrInsert(getHealthEventKey(report.event), []);
    const isDuplicate = kept.some(
      ({ member, event }) => member !== report.member && event.firstTime <= report.event.time,
    );
    if (!isDuplicate) kept.push(report);
    return !isDuplicate;
  });
  return distinct.map(({ event }) => event).reverse();
}

type DecisionEvent = PrimaryChangeEvent | RegionChangeEvent;

/** Deduplicates the decisions about primaries and regions that several members report. */
function mergeDecisions(members: readonly MemberEvents[]): DecisionEvent[] {
  const reports = members.flatMap(({ events }) =>
    events.filter((event) => event.type === 'primary' || event.type === 'region'),
  );
  return [...new Map(reports.map((event) => [getDecisionKey(event), event])).values()];
}

export function getDecisionKey(event: DecisionEvent): string {
  const { type, revision, service } = event;
  return `${type} ${revision} ${service}/${type === 'primary' ? event.id : event.region}`;
}

type ReportedBulkChange = { readonly bulkChange: BulkChangeEvent };

function isSameBulkChange(
  { bulkChange: a }: ReportedBulkChange,
  { bulkChange: b }: ReportedBulkChange,
): boolean {
  return a.type === b.type && a.time <= b.until && b.time <= a.until;
}

/**
 * Reports of a new leader in the same Raft term within this window count as one leader change. The
 * window allows for clock skew between members.
 */
const SAME_CHANGE_WINDOW_MS = 5_000;

interface LeaderObservation {
  readonly event: LeaderEvent;
  /** The members that observed a period without a leader, plus the leader itself. */
  readonly reporters: readonly string[];
  /**
   * Whether this is the first leader that a member found after starting. That leader may have been
   * elected long before.
   */
  readonly isInitial: boolean;
}

/**
 * Merges the members' leader events. A "no leader" event is included only if no member knows of a
 * later leader.
 */
function mergeLeaderEvents(
  members: readonly MemberEvents[],
  since: number,
): AnnotatedLeaderEvent[] {
  const hasWitness = members.some((memberEvents) => memberEvents.since < since);
  const observations = members.flatMap((memberEvents) => toLeaderObservations(memberEvents, since));
  const changes: LeaderObservation[] = [];
  for (const observation of observations.sort(compareObservations)) {
    const index = changes.findIndex((existing) => isSameChange(existing.event, observation.event));
    if (index >= 0) changes[index] = mergeObservations(changes[index]!, observation);
    else if (isNewChange(observation, changes) && !(observation.isInitial && hasWitness))
      changes.push(observation);
  }
  const latestPerMember = members.flatMap(({ events }) => events.findLast(isLeader) ?? []);
  const isLeaderless =
    latestPerMember.length > 0 && latestPerMember.every(({ leader }) => leader === '');
  const leaderEvents = changes.map((change) => annotateLeaderEvent(change, members));
  return [...leaderEvents, ...(isLeaderless ? latestPerMember.slice(0, 1) : [])];
}

function toLeaderObservations(
  { member, since: startedAt, events }: MemberEvents,
  since: number,
): LeaderObservation[] {
  const leaders = events.filter(isLeader).filter(({ leader }) => leader !== '');
  return leaders.map((event, i) => {
    const reporters = event.leaderlessMs > 0 || event.leader === member ? [member] : [];
    return { event, reporters, isInitial: i === 0 && startedAt >= since };
  });
}

/**
 * Orders observations by reliability: those from members that were already running come first, then
 * by time.
 */
function compareObservations(a: LeaderObservation, b: LeaderObservation): number {
  return Number(a.isInitial) - Number(b.isInitial) || a.event.time - b.event.time;
}

function isSameChange(a: LeaderEvent, b: LeaderEvent): boolean {
  return a.term === b.term && Math.abs(a.time - b.time) <= SAME_CHANGE_WINDOW_MS;
}

/**
 * Returns whether a member's report describes a leader change that is not yet in `changes`. A
 * leader that returns in the same term after a pause or partition also counts as a change.
 */
function isNewChange(
  { event, isInitial }: LeaderObservation,
  changes: readonly LeaderObservation[],
): boolean {
  if (event.leaderlessMs > 0 && !isInitial) return true;
  return !changes.some(
    (existing) => existing.event.term === event.term && existing.event.time < event.time,
  );
}

/**
 * Merges two members' reports of the same leader change. The leaderless period runs from the
 * earliest loss of the leader to the earliest discovery of the new one, since a paused member
 * notices late.
 */
function mergeObservations(a: LeaderObservation, b: LeaderObservation): LeaderObservation {
  const time = Math.min(a.event.time, b.event.time);
  const gapStart = Math.min(...[a, b].map(({ event }) => event.time - event.leaderlessMs));
  return {
    ...a,
    event: { ...a.event, time, leaderlessMs: time - gapStart },
    reporters: [...a.reporters, ...b.reporters],
  };
}

/**
 * Adds to a leader event the names of the members that lost contact with the leader, if the leader
 * itself saw no interruption. That means no election took place: the leader was paused, or those
 * members were partitioned.
 */
function annotateLeaderEvent(
  { event, reporters }: LeaderObservation,
  members: readonly MemberEvents[],
): AnnotatedLeaderEvent {
  const { leader, time, leaderlessMs } = event;
  const wasLeaderRunning = members.some(
    (memberEvents) => memberEvents.member === leader && memberEvents.since < time,
  );
  if (leaderlessMs === 0 || !wasLeaderRunning || reporters.includes(leader)) return event;
  return { ...event, members: [...new Set(reporters)].sort() };
}

function isBulkChange(event: ClusterEvent): event is BulkChangeEvent {
  return 'commonAttributes' in event;
}

function isLeader(event: ClusterEvent): event is LeaderEvent {
  return event.type === 'leader';
}

/**
 * The minimum percentage of the instances in an event that must share a zone, host or version for
 * that attribute to be reported as common to them.
 */
const COMMON_PERCENT = 80;

/** Returns the event's kind as one word, for the kind column. */
export function getEventKind(event: TimelineEvent): string {
  if (event.type === 'log') return event.level === 'warn' ? 'warning' : 'error';
  return event.type === 'audit' ? event.entry.action : event.type;
}

/**
 * Describes an event in one line. For a bulk change, the attributes that its instances have in
 * common come first.
 */
export function describeEvent(event: TimelineEvent): string {
  switch (event.type) {
    case 'start':
      return `${event.member} started`;
    case 'audit':
      return describeAuditEvent(event);
    case 'log':
      return describeLogEvent(event);
    case 'leader':
      return describeLeader(event);
    case 'health':
      return describeHealthEvent(event);
    case 'region':
      return describeRegionEvent(event);
    case 'primary':
      return `${event.service}/${event.id} ${describePrimaryStatus(event.status)}`;
    default:
      // This includes the kinds of bulk change that only a newer member knows.
      return describeBulkChange(event);
  }
}

function describeHealthEvent(event: HealthChangeEvent): string {
  const { service, id, check, status, output } = event;
  const changes = `${count(event.count, 'change')}${describeSpan(event.time - event.firstTime)}`;
  const withOutput = (text: string) => (output === '' ? text : `${text}: ${toOneLine(output)}`);
  if (id === '')
    return withOutput(`${service}: other checks (${changes})${output && ', latest failure'}`);
  const repeats = event.count > 1 ? ` (${changes})` : '';
  const isPassing = status === 'passing';
  if (check === '')
    return withOutput(`${service}/${id}: maintenance ${isPassing ? 'ended' : 'began'}${repeats}`);
  const subject = `${service}/${id}: check ${check}`;
  if (!isPassing) return withOutput(`${subject} is ${status}${repeats}`);
  // The check may have passed, or have been removed.
  return withOutput(`${subject} no longer fails${repeats}${output && ', after'}`);
}

function describeLogEvent({ members, text, count: times, time, until }: MergedLogEvent): string {
  const message = `${members.join(', ')}: ${text}`;
  // Omit the count if each member logged the message once, since the names already show that.
  if (times === members.length) return message;
  return `${message} (${times} times${describeSpan(until - time)})`;
}

/** Formats a time span as " within 5s", or returns an empty string if it is under a second. */
export function describeSpan(ms: number): string {
  return ms >= 1_000 ? ` within ${describeDuration(ms)}` : '';
}

function describeAuditEvent({ entry }: AuditEvent): string {
  const actorText = entry.actor === '' ? 'by the cluster' : `by ${describeActor(entry.actor)}`;
  const reasonText = entry.reason === '' ? '' : `"${entry.reason}"`;
  return withChanges(
    [describeAuditSubject(entry), actorText, reasonText].filter((part) => part !== '').join(' '),
    entry,
  );
}

/** Appends the old and new values of an audit entry, if it has any. */
export function withChanges(text: string, { changes }: AuditView): string {
  return changes ? `${text}: ${changes}` : text;
}

/** Formats the subject of an audit entry as other commands display it. */
export function describeAuditSubject({
  action,
  subject,
}: Pick<AuditView, 'action' | 'subject'>): string {
  return action === 'revoke' ? `session ${describeSession(Number(subject))}` : subject;
}

function describeLeader({ leader, term, leaderlessMs, members }: AnnotatedLeaderEvent): string {
  if (leader === '') return 'no leader since then';
  const leaderlessNote =
    leaderlessMs > 0 ? `, after ${describeDuration(leaderlessMs)} without a leader` : '';
  const memberPrefix = members === undefined ? '' : `${members.join(', ')}: `;
  return `${memberPrefix}${leader} is leader, term ${term}${leaderlessNote}`;
}

function describeBulkChange(bulkChange: AnnotatedBulkChange): string {
  const { names, time, until, isPartial } = bulkChange;
  const atLeast = isPartial && bulkChange.count > 1 ? 'at least ' : '';
  const span = describeSpan(until - time);
  const subject =
    bulkChange.count === 1 ? names[0] : `${atLeast}${bulkChange.count} instances${span}`;
  const matches = bulkChange.count > 1 ? bulkChange.matches : undefined;
  const including = matches === undefined ? '' : `, including ${matches.join(', ')}`;
  const common = describeCommon(bulkChange);
  return `${subject}${including}${common && `: ${common}`}`;
}

/**
 * Describes what the instances of a bulk change have in common, such as "zone b; version 4 (100
 * others of these services are still registered); expired; web 120, api 80".
 */
export function describeCommon({
  commonAttributes,
  survivorAttributes,
  sample,
  count: instanceCount,
}: AnnotatedBulkChange): string {
  const withAttribute = (attributeName: AttributeName): readonly CommonAttribute[] =>
    commonAttributes.filter((attribute) => attribute.name === attributeName);
  const scope = withAttribute('service').length === 1 ? 'this service' : 'these services';
  const commonParts = (['zone', 'host', 'version', 'member'] as const).flatMap((attributeName) => {
    const [topValue] = withAttribute(attributeName);
    if (topValue === undefined || topValue.count * 100 < sample * COMMON_PERCENT) return [];
    const survivorCount = survivorAttributes?.find(
      (survivors) => survivors.name === attributeName && survivors.value === topValue.value,
    )?.count;
    const parts = [
      ...(topValue.count === sample ? [] : [`${topValue.count} of ${sample}`]),
      ...(survivorCount === undefined ? [] : [describeSurvivors(survivorCount, scope)]),
    ];
    const label = `${attributeName === 'member' ? 'attached through' : attributeName} ${topValue.value}`;
    return [`${label}${parts.length ? ` (${parts.join('; ')})` : ''}`];
  });
  const services = instanceCount === 1 ? [] : [formatBreakdown(withAttribute('service'), sample)];
  const text = [...commonParts, formatBreakdown(withAttribute('reason'), sample), ...services]
    .filter((part) => part !== '')
    .join('; ');
  return text !== '' && sample < instanceCount ? `${text} (in a sample of ${sample})` : text;
}

function describeSurvivors(survivorCount: number, scope: string): string {
  if (survivorCount === 0) return `no other of ${scope} stayed`;
  return `${count(survivorCount, 'other')} of ${scope} ${survivorCount === 1 ? 'is' : 'are'} still registered`;
}

/**
 * Lists the most frequent values with their counts. A single value that covers all instances is
 * given without a count.
 */
function formatBreakdown(attributeCounts: readonly CommonAttribute[], sampleSize: number): string {
  if (attributeCounts.length === 1 && attributeCounts[0]!.count === sampleSize)
    return attributeCounts[0]!.value;
  const unlistedCount =
    sampleSize - attributeCounts.reduce((sum, attribute) => sum + attribute.count, 0);
  const parts = attributeCounts.map((attribute) => `${attribute.value} ${attribute.count}`);
  return [
    ...parts,
    ...(unlistedCount > 0 && parts.length > 0 ? [count(unlistedCount, 'other')] : []),
  ].join(', ');
}

/**
 * Reads a service's instances. It may reject, because a user who can see events may not have
 * permission to read the service.
 */
export type ReadInstances = (service: string) => Promise<readonly Instance[]>;

/** Functions that read an instance's zone, host and version, by attribute name. */
const ATTRIBUTE_GETTERS = {
  zone: ({ zone }: Instance) => zone,
  host: getHostName,
  version: ({ tags }: Instance) => tags.version,
} as const;

/**
 * The event types in which instances leave the catalog. A replaced instance is still registered.
 */
const DEPARTURE_TYPES = new Set(['lost', 'left']);
const SUSPECT_DELAY_MS = 10_000;

/**
 * For each event in which many instances left at once, adds how many instances of their services
 * with the same zone, host or version are still registered. This points to the cause: if none in
 * zone b stayed, the zone probably failed. Each service is read once. `events` must reach to the
 * present, because a count of 0 says nothing about an event if more instances may have left since.
 */
export async function annotateSurvivors(
  readInstances: ReadInstances,
  events: readonly TimelineEvent[],
): Promise<TimelineEvent[]> {
  const instancesByService = new Map<string, Promise<readonly Instance[] | undefined>>();
  const readInstancesCached = (service: string) => {
    const instances =
      instancesByService.get(service) ?? readInstances(service).catch(() => undefined);
    instancesByService.set(service, instances);
    return instances;
  };
  return Promise.all(
    events.map(async (event) => {
      const services = isBulkDeparture(event) ? getAffectedServices(event) : undefined;
      if (!isBulkDeparture(event) || services === undefined) return event;
      const instanceLists = (await Promise.all(services.map(readInstancesCached))).filter(
        (instances) => instances !== undefined,
      );
      if (instanceLists.length < services.length) return event;
      const isLatest = !events.some((other) => isLaterDeparture(other, event, services));
      const survivors = countSurvivors(event, instanceLists.flat());
      return { ...event, survivorAttributes: survivors.filter((it) => isLatest || it.count > 0) };
    }),
  );
}

/** Returns whether `other` may have removed instances of `services` that outlasted `event`. */
function isLaterDeparture(
  other: TimelineEvent,
  event: BulkChangeEvent,
  services: readonly string[],
): boolean {
  if (!('commonAttributes' in other) || other.revision <= event.revision) return false;
  // The instances that were lost in `event` are listed as suspects at about the same time.
  const isLaterTimeout = other.type === 'suspect' && other.time > event.until + SUSPECT_DELAY_MS;
  if (!DEPARTURE_TYPES.has(other.type) && !isLaterTimeout) return false;
  return getAffectedServices(other)?.some((service) => services.includes(service)) ?? true;
}

function isBulkDeparture(event: TimelineEvent): event is BulkChangeEvent {
  return DEPARTURE_TYPES.has(event.type) && (event as BulkChangeEvent).count > 1;
}

/**
 * Returns the services affected by a bulk change, or undefined if the event does not name all of
 * them.
 */
function getAffectedServices({ commonAttributes, sample }: BulkChangeEvent): string[] | undefined {
  const services = commonAttributes.filter(({ name }) => name === 'service');
  const namedCount = services.reduce((sum, { count }) => sum + count, 0);
  return namedCount === sample ? services.map(({ value }) => value) : undefined;
}

function countSurvivors(
  { commonAttributes, revision }: BulkChangeEvent,
  instances: readonly Instance[],
): CommonAttribute[] {
  const preexisting = instances.filter(
    (instance) => instance.createRevision < revision && !instance.suspect,
  );
  return commonAttributes.flatMap(({ name, value }) => {
    if (!(name in ATTRIBUTE_GETTERS)) return [];
    const getAttribute = ATTRIBUTE_GETTERS[name as keyof typeof ATTRIBUTE_GETTERS];
    return [
      {
        name,
        value,
        count: preexisting.filter((instance) => getAttribute(instance) === value).length,
      },
    ];
  });
}
