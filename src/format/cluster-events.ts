/**
 * One past out of what each member remembers. All apply the same changes, so they tell of the same crowds, but one that
 * started in the middle of it has seen only the rest. And the past in words. Pure.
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

/** A member's process began. */
export interface StartEvent {
  readonly type: 'start';
  readonly time: number;
  readonly member: string;
}

/** What an operator did. */
export interface ActEvent {
  readonly type: 'act';
  readonly time: number;
  readonly act: AuditView;
}

/** A warning or an error in the logs of members: one row while it goes on. */
export interface SaidEvent extends LogLineEvent {
  readonly members: readonly string[];
  readonly count: number;
  /** When it was said last. */
  readonly until: number;
}

/** With how many others who have the same in common stayed, where that is known. */
export interface ToldCrowd extends BulkChangeEvent {
  readonly stayed?: readonly CommonAttribute[];
}

/** `members`: who missed a leader, when the leader itself noticed nothing. */
export interface ToldLeader extends LeaderEvent {
  readonly members?: readonly string[];
}

export type PastEvent = ToldCrowd | ToldLeader | SaidEvent | StartEvent | ActEvent;

export interface Past {
  readonly members: readonly MemberEvents[];
  readonly acts: readonly AuditView[];
  /** Milliseconds since 1970. */
  readonly since: number;
}

/** Oldest first. */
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

/** Members repeat a refusal that goes on once a minute. */
const REPEAT_MS = 90_000;

function saidBy(members: readonly MemberEvents[]): SaidEvent[] {
  const lines = members.flatMap(({ member, events }) =>
    events.flatMap((event) => (event.type === 'log' ? [{ ...event, member }] : [])),
  );
  const rows: SaidEvent[] = [];
  /** Where the last row of each text stands. */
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

/** Of crowds that overlap, the largest was seen whole. */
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

/** Members notice a new leader within a heartbeat; their clocks may differ by more. */
const TOGETHER_MS = 5_000;

interface Notice {
  readonly event: LeaderEvent;
  /** Who missed a leader, and the leader itself. */
  readonly by: readonly string[];
  /** The first leader that a process found when it started may have led for long. */
  readonly isFound: boolean;
}

/** That there is none counts only where no member knows a later one. */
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

/** Those who were there first, then in the order of time. */
function byWorth(a: Notice, b: Notice): number {
  return Number(a.isFound) - Number(b.isFound) || a.event.time - b.event.time;
}

function isSameChange(a: LeaderEvent, b: LeaderEvent): boolean {
  return a.term === b.term && Math.abs(a.time - b.time) <= TOGETHER_MS;
}

/** A leader that hung, or was out of reach, comes back in the same term. */
function isNews({ event, isFound }: Notice, changes: readonly Notice[]): boolean {
  if (event.leaderlessMs > 0 && !isFound) return true;
  return !changes.some((known) => known.event.term === event.term && known.event.time < event.time);
}

/**
 * The gap ends with the first that found the leader, and began with the first that missed one: who was asleep itself
 * noticed it only when it was over.
 */
function joined(a: Notice, b: Notice): Notice {
  const time = Math.min(a.event.time, b.event.time);
  const began = Math.min(...[a, b].map(({ event }) => event.time - event.leaderlessMs));
  return { ...a, event: { ...a.event, time, leaderlessMs: time - began }, by: [...a.by, ...b.by] };
}

/**
 * Whoever is elected notices it. One that did not has led all the time, as it sees it: it was asleep, or those who missed
 * it were cut off. So they are named.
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

/** What so many per cent have in common explains more than chance. */
const COMMON_PERCENT = 80;

/** In a word, as the column shows it. */
export function kindOf(event: PastEvent): string {
  if (event.type === 'log') return event.level === 'warn' ? 'warning' : 'error';
  return event.type === 'act' ? event.act.action : event.type;
}

/** What instances that came or went together have in common comes first. */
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
  // Each once: the names say as much.
  if (times === members.length) return said;
  return `${said} (${times} times${describeSpan(until - time)})`;
}

/** Empty: at once. */
export function describeSpan(ms: number): string {
  return ms >= 1_000 ? ` within ${describeDuration(ms)}` : '';
}

function describeAct({ act }: ActEvent): string {
  const by = act.actor === '' ? 'by the members themselves' : `by ${act.actor}`;
  const why = act.reason === '' ? '' : `"${act.reason}"`;
  return [subjectOf(act), by, why].filter((part) => part !== '').join(' ');
}

/** As the other commands name it. */
export function subjectOf({ action, subject }: Pick<AuditView, 'action' | 'subject'>): string {
  return action === 'revoke' ? `session ${describeSession(Number(subject))}` : subject;
}

function describeLeader({ leader, term, leaderlessMs, members }: ToldLeader): string {
  if (leader === '') return 'there has been no leader since';
  const without =
    leaderlessMs > 0 ? `, after ${describeDuration(leaderlessMs)} without a leader` : '';
  const by = members === undefined ? '' : `${members.join(', ')}: `;
  return `${by}${leader} leads, term ${term}${without}`;
}

function describeCrowd(crowd: ToldCrowd): string {
  const { names, time, until, isPartial } = crowd;
  const atLeast = isPartial && crowd.count > 1 ? 'at least ' : '';
  const span = describeSpan(until - time);
  const who = crowd.count === 1 ? names[0] : `${atLeast}${crowd.count} instances${span}`;
  const common = describeCommon(crowd);
  return common === '' ? `${who}` : `${who}: ${common}`;
}

/** "all of zone b; version 4 (100 others stayed); expired; web 120, api 80". */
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

/** The largest with their numbers, unless there is only one. */
function listed(shares: readonly CommonAttribute[], sample: number): string {
  if (shares.length === 1 && shares[0]!.count === sample) return shares[0]!.value;
  const rest = sample - shares.reduce((sum, share) => sum + share.count, 0);
  const parts = shares.map((share) => `${share.value} ${share.count}`);
  return [...parts, ...(rest > 0 && parts.length > 0 ? [count(rest, 'other')] : [])].join(', ');
}

/** Rejects where it cannot be seen: whoever may see events need not be allowed to see this. */
export type ReadRoll = (service: string) => Promise<readonly Instance[]>;

/** Of the traits that an instance shows by itself. */
const SHOWN = {
  zone: ({ zone }: Instance) => zone,
  host: ({ address }: Instance) => address,
  version: ({ tags }: Instance) => tags.version,
} as const;

/** Those who are gone: whoever was replaced is there. */
const GONE = new Set(['lost', 'left']);

/**
 * Whether what vanished instances have in common explains why: zone b does when nobody of zone b stayed, and version 4
 * does not when a hundred others of version 4 did. Adds who stayed where that can be said. The rolls are read once each.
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

/** Undefined: there were more than are named, so nobody can say who stayed. */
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
