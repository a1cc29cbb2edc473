/**
 * Merges the recent events of all members into one timeline, and formats them. All members apply
 * the same changes and so report the same bulk changes, but a member that started in the middle of
 * one has seen only the rest. Has no side effects.
 */
import type {
  AttributeName,
  AuditView,
  BulkChangeEvent,
  ClusterEvent,
  CommonAttribute,
  Instance,
  LeaderEvent,
  LogLineEvent,
  MemberEvents,
} from '../client/index.js';
import { unreachable } from '../lib/assert.js';
import { describeSession } from './names.js';
import { count, describeDuration } from './units.js';

/** The start of a member's process. */
export interface StartEvent {
  readonly type: 'start';
  readonly time: number;
  readonly member: string;
}

/** An operator action from the audit log. */
export interface ActEvent {
  readonly type: 'act';
  readonly time: number;
  readonly act: AuditView;
}

/** A warning or error from the members' logs. Repeats are merged into one event. */
export interface SaidEvent extends LogLineEvent {
  readonly members: readonly string[];
  readonly count: number;
  /** When the message was last logged. */
  readonly until: number;
}

/**
 * A bulk change with, where known, the number of instances that share each common attribute and
 * stayed registered.
 */
export interface ToldCrowd extends BulkChangeEvent {
  readonly stayed?: readonly CommonAttribute[];
}

/**
 * A leader change. `members` lists the members that lost contact with the leader, if the leader
 * itself noticed nothing.
 */
export interface ToldLeader extends LeaderEvent {
  readonly members?: readonly string[];
}

export type PastEvent = ToldCrowd | ToldLeader | SaidEvent | StartEvent | ActEvent;

export interface Past {
  readonly members: readonly MemberEvents[];
  readonly acts: readonly AuditView[];
  /** The start of the time range, in Unix milliseconds. */
  readonly since: number;
}

/** Merges the members' events and the audit entries into one list, oldest first. */
export function mergePast({ members, acts, since }: Past): PastEvent[] {
  const starts = members
    .filter((one) => one.since >= since)
    .map(({ member, since: time }): StartEvent => ({ type: 'start', time, member }));
  const told = acts
    .filter(({ time }) => time >= since)
    .map((act): ActEvent => ({ type: 'act', time: act.time, act }));
  const said = saidBy(members);
  const all = [...crowdsOf(members), ...leadersOf(members, since), ...said, ...starts, ...told];
  return all.sort((a, b) => a.time - b.time);
}

/**
 * Log lines closer together than this are merged. Members repeat the log line for an ongoing
 * rejection once a minute.
 */
const REPEAT_MS = 90_000;

function saidBy(members: readonly MemberEvents[]): SaidEvent[] {
  const lines = members.flatMap(({ member, events }) =>
    events.flatMap((event) => (event.type === 'log' ? [{ ...event, member }] : [])),
  );
  const rows: SaidEvent[] = [];
  /** The index of the latest row for each distinct message. */
  const places = new Map<string, number>();
  for (const { member, ...line } of lines.sort((a, b) => a.time - b.time)) {
    const key = `${line.event} ${line.text}`;
    const place = places.get(key) ?? -1;
    const row = rows[place];
    if (row === undefined || line.time - row.until > REPEAT_MS) {
      places.set(key, rows.length);
      rows.push({ ...line, members: [member], count: 1, until: line.time });
      continue;
    }
    const by = [...new Set([...row.members, member])].sort();
    rows[place] = { ...row, members: by, count: row.count + 1, until: line.time };
  }
  return rows;
}

/**
 * Deduplicates the bulk changes that members report. Among overlapping ones it keeps the largest,
 * which was observed in full.
 */
export function crowdsOf(members: readonly MemberEvents[]): BulkChangeEvent[] {
  const kept: { readonly crowd: BulkChangeEvent; readonly member: string }[] = [];
  const all = members.flatMap(({ member, events }) =>
    events.flatMap((event) => (isCrowd(event) ? [{ crowd: event, member }] : [])),
  );
  for (const one of all.sort((a, b) => b.crowd.count - a.crowd.count)) {
    const isKnown = kept.some((known) => known.member !== one.member && isSame(known, one));
    if (!isKnown) kept.push(one);
  }
  return kept.map(({ crowd }) => crowd);
}

type Seen = { readonly crowd: BulkChangeEvent };

function isSame({ crowd: a }: Seen, { crowd: b }: Seen): boolean {
  return a.type === b.type && a.time <= b.until && b.time <= a.until;
}

/**
 * Observations of one term within this window are the same leader change. Members notice a new
 * leader within a heartbeat, but their clocks may differ by more.
 */
const TOGETHER_MS = 5_000;

interface Notice {
  readonly event: LeaderEvent;
  /** The members that observed a period without a leader, plus the leader itself. */
  readonly by: readonly string[];
  /**
   * Whether this is the first leader that a member found after starting. That leader may have been
   * elected long before.
   */
  readonly isFound: boolean;
}

/**
 * Merges the members' leader events. A "no leader" event is included only if no member knows of a
 * later leader.
 */
function leadersOf(members: readonly MemberEvents[], since: number): ToldLeader[] {
  const hasWitness = members.some((one) => one.since < since);
  const notices = members.flatMap((one) => noticesOf(one, since));
  const changes: Notice[] = [];
  for (const one of notices.sort(byWorth)) {
    const place = changes.findIndex((known) => isSameChange(known.event, one.event));
    if (place >= 0) changes[place] = joined(changes[place]!, one);
    else if (isNews(one, changes) && !(one.isFound && hasWitness)) changes.push(one);
  }
  const lasts = members.flatMap(({ events }) => events.findLast(isLeader) ?? []);
  const isLeaderless = lasts.length > 0 && lasts.every(({ leader }) => leader === '');
  const told = changes.map((change) => tellLeader(change, members));
  return [...told, ...(isLeaderless ? lasts.slice(0, 1) : [])];
}

function noticesOf({ member, since: startedAt, events }: MemberEvents, since: number): Notice[] {
  const leaders = events.filter(isLeader).filter(({ leader }) => leader !== '');
  return leaders.map((event, i) => {
    const by = event.leaderlessMs > 0 || event.leader === member ? [member] : [];
    return { event, by, isFound: i === 0 && startedAt >= since };
  });
}

/**
 * Orders observations by reliability: those from members that were already running come first, then
 * by time.
 */
function byWorth(a: Notice, b: Notice): number {
  return Number(a.isFound) - Number(b.isFound) || a.event.time - b.event.time;
}

function isSameChange(a: LeaderEvent, b: LeaderEvent): boolean {
  return a.term === b.term && Math.abs(a.time - b.time) <= TOGETHER_MS;
}

/**
 * Returns whether an observation is a new leader change. A leader that was paused or unreachable
 * returns in the same term, which counts as one.
 */
function isNews({ event, isFound }: Notice, changes: readonly Notice[]): boolean {
  if (event.leaderlessMs > 0 && !isFound) return true;
  return !changes.some((known) => known.event.term === event.term && known.event.time < event.time);
}

/**
 * Merges two observations of one change. The leaderless period starts when the first member lost
 * the leader and ends when the first found it; a member that was paused noticed only afterwards.
 */
function joined(a: Notice, b: Notice): Notice {
  const time = Math.min(a.event.time, b.event.time);
  const began = Math.min(...[a, b].map(({ event }) => event.time - event.leaderlessMs));
  return { ...a, event: { ...a.event, time, leaderlessMs: time - began }, by: [...a.by, ...b.by] };
}

/**
 * Adds the names of the members that lost the leader, if the leader saw no change itself. An
 * elected member always notices its election, so in that case the leader was paused or those
 * members were partitioned.
 */
function tellLeader({ event, by }: Notice, members: readonly MemberEvents[]): ToldLeader {
  const { leader, time, leaderlessMs } = event;
  const wasThere = members.some((one) => one.member === leader && one.since < time);
  if (leaderlessMs === 0 || !wasThere || by.includes(leader)) return event;
  return { ...event, members: [...new Set(by)].sort() };
}

function isCrowd(event: ClusterEvent): event is BulkChangeEvent {
  return event.type !== 'leader' && event.type !== 'log';
}

function isLeader(event: ClusterEvent): event is LeaderEvent {
  return event.type === 'leader';
}

/**
 * An attribute shared by at least this percentage of the instances is unlikely to be a coincidence.
 */
const COMMON_PERCENT = 80;

/** Returns the event's kind as one word, for the kind column. */
export function kindOf(event: PastEvent): string {
  if (event.type === 'log') return event.level === 'warn' ? 'warning' : 'error';
  return event.type === 'act' ? event.act.action : event.type;
}

/**
 * Describes an event in one line. For a bulk change, the attributes that its instances have in
 * common come first.
 */
export function describeEvent(event: PastEvent): string {
  switch (event.type) {
    case 'start':
      return `${event.member} started`;
    case 'act':
      return describeAct(event);
    case 'log':
      return describeSaid(event);
    case 'leader':
      return describeLeader(event);
    case 'joined':
    case 'lost':
    case 'left':
    case 'replaced':
    case 'suspect':
      return describeCrowd(event);
    default:
      return unreachable(event);
  }
}

function describeSaid({ members, text, count: times, time, until }: SaidEvent): string {
  const said = `${members.join(', ')}: ${text}`;
  // Omit the count if each member logged the message once, since the names already show that.
  if (times === members.length) return said;
  return `${said} (${times} times${describeSpan(until - time)})`;
}

/** Formats a time span as " within 5s", or returns an empty string if it is under a second. */
export function describeSpan(ms: number): string {
  return ms >= 1_000 ? ` within ${describeDuration(ms)}` : '';
}

function describeAct({ act }: ActEvent): string {
  const by = act.actor === '' ? 'by the cluster' : `by ${act.actor}`;
  const why = act.reason === '' ? '' : `"${act.reason}"`;
  return [subjectOf(act), by, why].filter((part) => part !== '').join(' ');
}

/** Formats the subject of an audit entry as other commands display it. */
export function subjectOf({ action, subject }: Pick<AuditView, 'action' | 'subject'>): string {
  return action === 'revoke' ? `session ${describeSession(Number(subject))}` : subject;
}

function describeLeader({ leader, term, leaderlessMs, members }: ToldLeader): string {
  if (leader === '') return 'no leader since then';
  const without =
    leaderlessMs > 0 ? `, after ${describeDuration(leaderlessMs)} without a leader` : '';
  const by = members === undefined ? '' : `${members.join(', ')}: `;
  return `${by}${leader} is leader, term ${term}${without}`;
}

function describeCrowd(crowd: ToldCrowd): string {
  const { names, time, until, isPartial } = crowd;
  const atLeast = isPartial && crowd.count > 1 ? 'at least ' : '';
  const span = describeSpan(until - time);
  const who = crowd.count === 1 ? names[0] : `${atLeast}${crowd.count} instances${span}`;
  const common = describeCommon(crowd);
  return common === '' ? `${who}` : `${who}: ${common}`;
}

/**
 * Describes what the instances of a bulk change have in common, such as "all of zone b; version 4
 * (100 others stayed); expired; web 120, api 80".
 */
export function describeCommon({
  commonAttributes,
  stayed,
  sample,
  count: all,
}: ToldCrowd): string {
  const of = (trait: AttributeName): readonly CommonAttribute[] =>
    commonAttributes.filter((share) => share.name === trait);
  const shared = (['zone', 'host', 'version', 'member'] as const).flatMap((trait) => {
    const [most] = of(trait);
    if (most === undefined || most.count * 100 < sample * COMMON_PERCENT) return [];
    const others = stayed?.find((one) => one.name === trait && one.value === most.value)?.count;
    const parts = [
      ...(most.count === sample ? [] : [`${most.count} of ${sample}`]),
      ...(others ? [`${count(others, 'other')} stayed`] : []),
    ];
    const what = `${trait === 'member' ? 'attached through' : trait} ${most.value}`;
    return [
      `${others === 0 ? 'all of ' : ''}${what}${parts.length ? ` (${parts.join('; ')})` : ''}`,
    ];
  });
  const services = all === 1 ? [] : [listed(of('service'), sample)];
  return [...shared, listed(of('reason'), sample), ...services]
    .filter((part) => part !== '')
    .join('; ');
}

/**
 * Lists the most frequent values with their counts. A single value that covers all instances is
 * given without a count.
 */
function listed(shares: readonly CommonAttribute[], sample: number): string {
  if (shares.length === 1 && shares[0]!.count === sample) return shares[0]!.value;
  const rest = sample - shares.reduce((sum, share) => sum + share.count, 0);
  const parts = shares.map((share) => `${share.value} ${share.count}`);
  return [...parts, ...(rest > 0 && parts.length > 0 ? [count(rest, 'other')] : [])].join(', ');
}

/**
 * Reads a service's instances. It may reject, because a user who can see events may not have
 * permission to read the service.
 */
export type ReadRoll = (service: string) => Promise<readonly Instance[]>;

/** Getters for the common attributes that can be read from an instance itself. */
const SHOWN = {
  zone: ({ zone }: Instance) => zone,
  host: ({ address }: Instance) => address,
  version: ({ tags }: Instance) => tags.version,
} as const;

/**
 * The event types in which instances leave the catalog. A replaced instance is still registered.
 */
const GONE = new Set(['lost', 'left']);

/**
 * Adds to each bulk departure how many instances with the same attributes stayed, where that can be
 * determined. This shows whether an attribute explains the departure: zone b does if no instance of
 * zone b stayed, and version 4 does not if a hundred others stayed. Each service is read once.
 */
export async function tellStayed(
  readRoll: ReadRoll,
  events: readonly PastEvent[],
): Promise<PastEvent[]> {
  const rolls = new Map<string, Promise<readonly Instance[] | undefined>>();
  const read = (service: string) => {
    const roll = rolls.get(service) ?? readRoll(service).catch(() => undefined);
    rolls.set(service, roll);
    return roll;
  };
  return Promise.all(
    events.map(async (event) => {
      const services = isLoss(event) ? servicesOf(event) : undefined;
      if (!isLoss(event) || services === undefined) return event;
      const found = (await Promise.all(services.map(read))).filter((roll) => roll !== undefined);
      if (found.length < services.length) return event;
      return { ...event, stayed: stayedOf(event, found.flat()) };
    }),
  );
}

function isLoss(event: PastEvent): event is BulkChangeEvent {
  return GONE.has(event.type) && (event as BulkChangeEvent).count > 1;
}

/**
 * Returns the services affected by a bulk change, or undefined if the event does not name all of
 * them.
 */
function servicesOf({ commonAttributes, sample }: BulkChangeEvent): string[] | undefined {
  const services = commonAttributes.filter(({ name }) => name === 'service');
  const named = services.reduce((sum, { count }) => sum + count, 0);
  return named === sample ? services.map(({ value }) => value) : undefined;
}

function stayedOf(
  { commonAttributes, revision }: BulkChangeEvent,
  instances: readonly Instance[],
): CommonAttribute[] {
  const before = instances.filter((one) => one.createRevision < revision && !one.suspect);
  return commonAttributes.flatMap(({ name, value }) => {
    if (!(name in SHOWN)) return [];
    const read = SHOWN[name as keyof typeof SHOWN];
    return [{ name, value, count: before.filter((one) => read(one) === value).length }];
  });
}
