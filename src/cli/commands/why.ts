/** `rollcall why SERVICE[/ID]`: who vanished, and why? From the record that the cluster keeps of departures. */
import type {
  AuditView,
  BulkChangeEvent,
  Client,
  DepartureView,
  Instance,
  LogLineEvent,
  MemberEvents,
  OverrideView,
  RememberedSuspect,
} from '../../client/index.js';
import { decodeInstance, instancePath } from '../../codec/instance.js';
import { placeProblem } from '../../codec/instance-address.js';
import { crowdsOf, describeCommon, describeSpan } from '../../format/cluster-events.js';
import { describeSession, place, shownState } from '../../format/names.js';
import { adviseOn, describeReason, leftOnTokenExpiry } from '../../format/reasons.js';
import {
  count,
  describeAge,
  describeAgo,
  describeDuration,
  describeTime,
  describeUntil,
} from '../../format/units.js';
import { hostOf } from '../../lib/net/address.js';
import { DEPARTURES_PER_SERVICE_MAX } from '../../model/limits.js';
import { askEach } from '../cluster-status.js';
import type { Command, Flags } from '../context.js';
import { type Exit, Failure } from '../errors.js';
import { noSuchInstance, noSuchService } from '../hints/not-found.js';
import { eventRow, instanceRow, isoTime, overrideRow, timedRow } from '../json-output.js';
import { printList, printObject, printText } from '../output.js';
import {
  describeInstanceName,
  type InstanceName,
  isDataFormat,
  type Output,
  parseInstanceName,
  parseName,
} from '../parse.js';
import { readSettings, type Served } from '../settings.js';
import { describeSuspect } from '../suspects.js';
import { takeFirst } from '../walk.js';

export function addWhy(program: Command): void {
  program
    .child('why', 'explain why an instance is registered or not, and how it left')
    .argument('<service[/id]>', 'the instance, or a service for all that left it', parseWhom)
    .output()
    .quickAction((client, whom: InstanceName | string, { output }: Flags) =>
      typeof whom === 'string' ? runAbsent(client, whom, output) : runWhy(client, whom, output),
    )
    .examples([
      ['web', 'which instances left, when and how'],
      ['web/host1-8080', 'how and when it left, through whom, and what to do'],
      ['web/host1-8080 -o json', 'with every recorded departure'],
      ["web/a -o json | jq -r '.departures[-1].reason'", 'for scripts'],
    ]);
}

/** A name alone is that of a service. */
function parseWhom(text: string): InstanceName | string {
  return text.includes('/') ? parseInstanceName(text) : parseName(text);
}

async function runAbsent(client: Client, service: string, output: Output): Promise<void> {
  const [{ instances }, departures] = await Promise.all([
    client.instances(service),
    client.admin.departures(service),
  ]);
  const suspects = instances.filter(({ suspect }) => suspect).length;
  const roll = { service, here: new Set(instances.map(({ id }) => id)), suspects, departures };
  const isEmpty = instances.length + departures.length === 0;
  if (isEmpty && !(await client.admin.service(service)).exists)
    throw await noSuchService(client, service);
  if (isDataFormat(output)) await printList(absentFrom(roll).map(timedRow), output);
  else for (const line of describeAbsent(roll, Date.now())) printText(line);
}

async function runWhy(client: Client, name: InstanceName, output: Output): Promise<void> {
  const facts = await readWhyFacts(client, name);
  if (!isKnown(facts)) throw await nothingKnown(client, facts);
  const now = Date.now();
  if (isDataFormat(output)) await printObject(whyRow(facts, now), output);
  else for (const line of describeWhy(facts, now)) printText(line);
}

async function nothingKnown(client: Client, facts: WhyFacts): Promise<Exit> {
  const { message, hint } = await noSuchInstance(client, facts, facts.record.ids);
  const reach = describeReach(facts.service, facts.record, Date.now());
  return new Failure(`${message}\n  ${reach}`, hint);
}

function whyRow(facts: WhyFacts, now: number): object {
  const { service, id, current, override, departures, crowd, record } = facts;
  return {
    service,
    id,
    onRoll: current !== undefined,
    instance: current === undefined ? null : instanceRow(current.instance),
    joinedTime: current === undefined ? null : isoTime(current.joinedTime),
    session: current?.session ?? null,
    suspect: facts.suspect === undefined ? null : suspectRow(facts.suspect.remembered),
    override: override === undefined ? null : overrideRow(override),
    explanation: describeWhy(facts, now),
    hint: adviceOf(facts, now) ?? null,
    flapping: flappingOf(departures, now) ?? null,
    departures: departures.map(timedRow),
    crowd: crowd === undefined ? null : eventRow(crowd),
    record: {
      departures: record.departures,
      oldestTime: record.oldestTime === undefined ? null : isoTime(record.oldestTime),
    },
  };
}

function suspectRow({ source, served, timeoutMs, timedOutAt, expiresAt }: RememberedSuspect) {
  const [timeoutTime, expiryTime] = [isoTime(timedOutAt), isoTime(expiresAt)];
  return { source, served, timeoutMs, timeoutTime, expiryTime };
}

/** Who leaves this often within this time comes and goes. */
const FLAPS_MIN = 3;
const FLAP_WINDOW_MS = 3_600_000;

/** A restore gives servers their minute from the start of the member on. */
function describeKept({ why, until }: Kept, now: number): string {
  const when = until > now ? `in about ${describeDuration(until - now)}` : 'within a minute';
  return `It ${why}, and its server has not claimed its place since: without a claim it leaves the roll ${when}.`;
}

export function describeWhy(facts: WhyFacts, now: number): string[] {
  const last = facts.departures.at(-1);
  const { current, override, crowd, record } = facts;
  return [
    presence(facts, now),
    ...(current?.starting === undefined ? [] : [describeStarting(current.starting)]),
    ...(current === undefined ? [] : describeUnreachable(current)),
    ...(current?.kept === undefined ? [] : [describeKept(current.kept, now)]),
    // For an instance that has left, this follows how it left.
    ...(current === undefined && last !== undefined ? [] : describeSuspicion(facts, now)),
    ...(override === undefined ? [] : [describeOverride(override, now)]),
    ...(last === undefined ? [] : departure(last, facts, now)),
    ...(crowd === undefined ? [] : describeCrowd(crowd, now)),
    ...flapping(facts, now),
    ...(last === undefined ? [describeReach(facts.service, record, now)] : []),
  ];
}

function describeSuspicion({ suspect }: WhyFacts, now: number): string[] {
  return suspect === undefined ? [] : describeSuspect(suspect.remembered, suspect.service, now);
}

function presence({ service, id, current, override }: WhyFacts, now: number): string {
  const name = describeInstanceName({ service, id });
  if (current === undefined) return `${name} is not registered.`;
  const { instance, changedTime, session } = current;
  const held = session === 0 ? 'static' : `session ${describeSession(session)}`;
  const since = `for ${describeAge(changedTime, now)} (since ${describeTime(changedTime, now)})`;
  const where = place(instance);
  const isDrained = override?.action === 'drain';
  const state = isDrained
    ? `DRAINING by an operator at ${where}; its own state is ${instance.state}`
    : `${shownState(instance)} at ${where}`;
  return `${name} is registered: ${state}, ${since}, revision ${instance.revision}; ${held}.`;
}

function describeStarting({ refusal, registrar }: Starting): string {
  const seen =
    refusal === undefined
      ? 'its port accepts connections, so its health check fails, or the server did not say UP yet'
      : `its port does not accept connections from here (${refusal})`;
  const where = registrar === '' ? '' : `; see the output of "${registrar}"`;
  return `It is STARTING because it is not ready yet: ${seen}${where}.`;
}

/** The SDK and the members refuse such a place; other writers of the tree are not asked. */
function describeUnreachable({ instance }: CurrentInstance): string[] {
  const problem = instance.port > 0 ? placeProblem(instance) : 'port 0 is none';
  if (problem === undefined) return [];
  return [`It is DOWN because callers cannot reach what its node names: ${problem}.`];
}

function describeOverride(override: OverrideView, now: number): string {
  const { action, actor, reason, until, revision } = override;
  const does =
    action === 'drain'
      ? 'An operator drains it, whatever state it reports'
      : 'An operator keeps it from registering';
  const by = `${actor || 'unnamed'}${reason === '' ? '' : `, "${reason}"`}, revision ${revision}`;
  const lift = `undo it with \`rollcall undrain ${describeInstanceName(override)}\``;
  return `${does}, ${describeUntil(until, now)} (${by}); ${lift}.`;
}

/** What to do about its last departure; undefined: it is back, and does not come and go. */
function adviceOf({ departures, current, refusals }: WhyFacts, now: number): string | undefined {
  const last = departures.at(-1);
  if (last === undefined) return undefined;
  // Of two processes with one id each is back until the other comes.
  const isOver = current !== undefined && last.reason !== 'replaced';
  if (isOver && flappingOf(departures, now) === undefined) return undefined;
  return refusals.length > 0 && !leftOnTokenExpiry(last) ? REFUSED_ADVICE : adviseOn(last);
}

function departure(last: DepartureView, facts: WhyFacts, now: number): string[] {
  const { current, lostTokens, refusals } = facts;
  const advice = adviceOf(facts, now);
  const verb = last.reason === 'replaced' ? 'It was replaced' : 'It left';
  const when = `${describeAgo(last.time, now)}, revision ${last.revision}`;
  const refusedWhen = leftOnTokenExpiry(last) ? 'Around then' : 'Before that';
  const was = `It was at ${place(last)}, and had joined at revision ${last.createRevision}.`;
  return [
    `${verb} ${when}: ${describeReason(last)}.`,
    ...(current === undefined
      ? [was, ...describeSuspicion(facts, now)]
      : [isRelisted(facts) ? RELISTED : comeback(last, current, now)]),
    ...(refusals.length === 0
      ? []
      : [`${refusedWhen}, members refused a caller from its address: ${refusals.join('; ')}.`]),
    ...(lostTokens.length === 0 ? [] : [describeLostTokens(lostTokens)]),
    ...(advice === undefined ? [] : [`Advice: ${advice}.`]),
  ];
}

const RELISTED = 'The cluster put it back on the list: its server has not registered again.';

/** Whether its node was created after it timed out: by the leader, not by a registration. */
function isRelisted({ current, suspect }: WhyFacts): boolean {
  if (current === undefined || suspect === undefined) return false;
  return current.joinedTime >= suspect.remembered.timedOutAt;
}

function comeback(last: DepartureView, current: CurrentInstance, now: number): string {
  const { instance, joinedTime } = current;
  // Whoever took the id over kept its place, so it joined before.
  if (instance.createRevision < last.revision) return 'Its place in the order was kept.';
  const after = describeDuration(Math.max(0, joinedTime - last.time));
  return `It came back ${after} later, at ${describeTime(joinedTime, now)}.`;
}

/** Replacements keep the place: nobody saw it go. */
function flappingOf(departures: readonly DepartureView[], now: number) {
  const leaves = leavesOf(departures, now);
  if (leaves.length < FLAPS_MIN) return undefined;
  // Since the first of them.
  return { leaves: leaves.length, withinMs: Math.max(0, now - leaves[0]!.time) };
}

function leavesOf(departures: readonly DepartureView[], now: number): readonly DepartureView[] {
  return departures.filter(
    ({ reason, time }) => reason !== 'replaced' && time > now - FLAP_WINDOW_MS,
  );
}

function flapping({ departures }: WhyFacts, now: number): string[] {
  const found = flappingOf(departures, now);
  if (found === undefined) return [];
  const counts = new Map<string, number>();
  for (const { reason } of leavesOf(departures, now)) {
    counts.set(reason, (counts.get(reason) ?? 0) + 1);
  }
  const reasons = [...counts].map(([reason, times]) => `${times} ${reason}`).join(', ');
  const within = describeDuration(found.withinMs);
  return [`It flaps: it left ${found.leaves} times within ${within} (${reasons}).`];
}

/** How far back an answer can reach. */
function describeReach(service: string, record: RecordReach, now: number): string {
  const { departures, oldestTime } = record;
  if (oldestTime === undefined) return `No instance has left ${service} lately.`;
  const age = describeAge(oldestTime, now);
  return (
    `The record of ${service} keeps the last ${DEPARTURES_PER_SERVICE_MAX} registrations that ended; ` +
    `it holds ${departures}, the oldest of ${age} ago.`
  );
}

interface Roll {
  readonly service: string;
  /** Ids on the roll. */
  readonly here: ReadonlySet<string>;
  /** How many of those are suspects; default 0. */
  readonly suspects?: number;
  /** Oldest first. */
  readonly departures: readonly DepartureView[];
}

/** Of many that left, these say what there is to say. */
const SHOWN_MAX = 10;

/** Who was on the roll of a service and is not: the last departure of each, the latest first. */
function absentFrom({ here, departures }: Roll): DepartureView[] {
  const last = new Map(departures.map((departure) => [departure.id, departure]));
  return departures
    .filter((departure) => !here.has(departure.id) && last.get(departure.id) === departure)
    .reverse();
}

export function describeAbsent(roll: Roll, now: number): string[] {
  const { service, here, suspects = 0 } = roll;
  const absent = absentFrom(roll);
  const verb = here.size === 1 ? 'is' : 'are';
  const ofThem = suspects === 0 ? '' : `, ${suspects} of them only as SUSPECT`;
  const present = `${count(here.size, 'instance')} of ${service} ${verb} registered${ofThem}`;
  if (absent.length === 0) {
    if (suspects > 0) return [`${present}; see \`rollcall instances ${service}\`.`];
    const left =
      roll.departures.length === 0 ? 'no instance has left lately' : 'whoever left is back';
    return [`${present}; ${left}.`];
  }
  const lines = absent.slice(0, SHOWN_MAX).map((departure) => {
    const name = describeInstanceName(departure);
    return `${name} left ${describeAgo(departure.time, now)}: ${describeReason(departure)}.`;
  });
  const isFull = roll.departures.length >= DEPARTURES_PER_SERVICE_MAX;
  const others = `${isFull ? 'at least ' : ''}${count(absent.length, 'other')}`;
  const next = `What to do about one: \`rollcall why ${describeInstanceName(absent[0]!)}\`.`;
  return [`${present}; ${others} left:`, ...lines, ...describeRest(absent, now), next];
}

function describeRest(absent: readonly DepartureView[], now: number): string[] {
  const rest = absent.length - SHOWN_MAX;
  if (rest <= 0) return [];
  const first = describeAgo(absent.at(-1)!.time, now);
  return [
    `${rest} more left, the first ${first}: \`rollcall events\` says what they have in common.`,
  ];
}

/** For its port to accept a connection, or to be taken for one that does not. */
const ACCEPT_MS_MAX = 1_000;

export interface WhyFacts extends InstanceName {
  /** undefined: it is not on the roll. */
  readonly current: CurrentInstance | undefined;
  readonly override: OverrideView | undefined;
  /** Set while it is remembered after a timeout. */
  readonly suspect?: SuspectFacts | undefined;
  /** Its registrations that ended, oldest first. */
  readonly departures: readonly DepartureView[];
  /** With whom it left last, where the record has none of its departures any more. */
  readonly crowd?: BulkChangeEvent | undefined;
  readonly record: RecordReach;
  /** Tokens that were revoked or replaced before it last left, if that may be why. */
  readonly lostTokens: readonly AuditView[];
  /** What members had against callers from its address then. */
  readonly refusals: readonly string[];
}

interface SuspectFacts {
  readonly remembered: RememberedSuspect;
  /** Explains why it is served, or not. */
  readonly service: Served;
}

/** Of an instance that has not said yet that it is ready. */
interface Starting {
  /** Why its port accepts no connection from here; undefined: it does. */
  readonly refusal: string | undefined;
  /** Who registered it, as its session says; empty: it is static, or has left. */
  readonly registrar: string;
}

interface CurrentInstance {
  readonly instance: Instance;
  /** Milliseconds since 1970, the leader's stamps. */
  readonly joinedTime: number;
  readonly changedTime: number;
  /** 0: it is static. */
  readonly session: number;
  /** Only while it is STARTING. */
  readonly starting?: Starting | undefined;
  /** Only while it is a suspect that came back with a backup. */
  readonly kept?: Kept | undefined;
}

/** Nobody has heard of its server. */
interface Kept {
  /** As the session says that keeps it. */
  readonly why: string;
  /** When it leaves at the latest, about; milliseconds since 1970. */
  readonly until: number;
}

/** How much is remembered of the service. */
interface RecordReach {
  readonly departures: number;
  /** Of the oldest; undefined: nothing is remembered. */
  readonly oldestTime: number | undefined;
  /** Of all that left, whatever became of them. */
  readonly ids: readonly string[];
}

export async function readWhyFacts(client: Client, name: InstanceName): Promise<WhyFacts> {
  const { service, id } = name;
  const [node, overrides, all, suspect] = await Promise.all([
    client.get(instancePath(service, id)),
    client.admin.overrides({ service }),
    client.admin.departures(service),
    readSuspect(client, name),
  ]);
  const instance = node === undefined ? undefined : decodeInstance(node);
  // It left between two of the answers.
  if (all.some((left) => left.id === id && left.incarnation === instance?.incarnation))
    return readWhyFacts(client, name);
  const current =
    node === undefined || instance === undefined
      ? undefined
      : {
          instance,
          joinedTime: node.stat.createTime,
          changedTime: node.stat.modifyTime,
          session: node.stat.owner,
          starting: await startingOf(client, instance, node.stat.owner),
          kept: instance.restored ? await keptOf(client, node.stat.owner) : undefined,
        };
  const departures = all.filter((departure) => departure.id === id);
  const last = departures.at(-1);
  // Whoever is refused cannot say that he leaves.
  const isSilent = last !== undefined && ['expired', 'disconnected'].includes(last.reason);
  const isTokenExpiry = last !== undefined && leftOnTokenExpiry(last);
  return {
    service,
    id,
    current,
    suspect,
    override: overrides.find((override) => override.id === id),
    departures,
    crowd: last === undefined ? await readCrowd(client, name) : undefined,
    lostTokens: isSilent && !isTokenExpiry ? lostTokens(await actsOf(client), last) : [],
    // Any reader of the service sees the departure, so only the refusals name an expired token.
    refusals: isSilent || isTokenExpiry ? await findRefusals(client, last) : [],
    record: {
      departures: all.length,
      oldestTime: all[0]?.time,
      ids: [...new Set(all.map((departure) => departure.id))],
    },
  };
}

async function readSuspect(
  client: Client,
  { service, id }: InstanceName,
): Promise<SuspectFacts | undefined> {
  const suspects = await client.admin.suspects(service);
  const remembered = suspects.find(({ instance }) => instance.id === id);
  if (remembered === undefined) return undefined;
  const [settings, { instances }] = await Promise.all([
    readSettings(client, service),
    client.instances(service),
  ]);
  return { remembered, service: { service, settings, instances, suspects } };
}

async function keptOf(client: Client, owner: number): Promise<Kept | undefined> {
  const session = await client.admin.session(owner);
  return session && { why: session.label, until: session.openedAt + session.timeoutMs };
}

async function startingOf(
  client: Client,
  { state, address, port }: Instance,
  owner: number,
): Promise<Starting | undefined> {
  if (state !== 'STARTING') return undefined;
  const { probe } = await import('../check/probe.js');
  const [refusal, session] = await Promise.all([
    probe({ type: 'tcp', host: address, port }, AbortSignal.timeout(ACCEPT_MS_MAX)).catch(
      ({ message }: Error) => message,
    ),
    owner === 0 ? undefined : client.admin.session(owner),
  ]);
  return { refusal, registrar: session?.label ?? '' };
}

/** None for whoever may not read the audit. */
const actsOf = (client: Client) => takeFirst(client.admin.audit(), ENTRIES_MAX).catch(() => []);

/** Whether there is anything to explain. */
function isKnown({ current, override, departures, crowd, suspect }: WhyFacts): boolean {
  return [current, suspect, override, departures[0], crowd].some((fact) => fact !== undefined);
}

/**
 * With whom an instance left, as members remember it: more than the record, which keeps the last of each service, and
 * less of each. It never hides the answer that is there without it. Undefined also for whoever may not ask: that takes
 * more than reading the service.
 */
async function readCrowd(client: Client, name: InstanceName): Promise<BulkChangeEvent | undefined> {
  const instance = describeInstanceName(name);
  const { diagnosis } = client.admin;
  const asked = askEach(client, (options) => diagnosis.events({ ...options, instance }));
  const { answers } = await asked.catch(() => ({ answers: [] }));
  return crowdOf(answers);
}

/** Returns the latest of the bulk changes that the members report for one instance. */
export function crowdOf(members: readonly MemberEvents[]): BulkChangeEvent | undefined {
  return crowdsOf(members)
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

function describeCrowd(crowd: BulkChangeEvent, now: number): string[] {
  const { type, time, until, isPartial } = crowd;
  const minutes = Math.ceil(Math.max(0, now - time) / 60_000) + 1;
  const others = crowd.count - 1;
  const many = `${isPartial ? 'at least ' : ''}${count(others, 'other')}`;
  const company = others === 0 ? '' : `, with ${many}${describeSpan(until - time)}`;
  return [
    `It ${VERBS[type]} ${describeAgo(time, now)}${company}: ${describeCommon(crowd)}.`,
    `What else happened then: \`rollcall events --since ${minutes}m\`.`,
  ];
}

/** Further back nothing is looked for. */
const ENTRIES_MAX = 1_000;
/** More would not help to find the right one. */
const TOKENS_MAX = 5;
const TOKEN = 'token ';
const REMOVED = ' removed';

/**
 * To the cluster a server whose token was revoked or replaced fell silent, like one whose machine is stuck. Which token
 * it used is not recorded, so this is a hint. Taken away while the instance was registered. Both newest first. Pure.
 */
export function lostTokens(
  entries: readonly AuditView[],
  { createRevision, revision }: Pick<DepartureView, 'createRevision' | 'revision'>,
): AuditView[] {
  const lost = entries.filter((entry, i) => {
    const isMeanwhile = entry.revision > createRevision && entry.revision < revision;
    return isMeanwhile && isTokenLoss(entry, entries.slice(i + 1));
  });
  return lost.slice(0, TOKENS_MAX);
}

/** One that is made is no loss, unless there was one of that name. */
function isTokenLoss({ action, subject }: AuditView, before: readonly AuditView[]): boolean {
  if (action !== 'access' || !subject.startsWith(TOKEN)) return false;
  if (subject.endsWith(REMOVED)) return true;
  const former = before.find((entry) => [subject, subject + REMOVED].includes(entry.subject));
  return former?.subject === subject;
}

function describeLostTokens(lost: readonly AuditView[]): string {
  const each = lost.map(({ subject, revision, actor }) => {
    const isRemoved = subject.endsWith(REMOVED);
    const token = isRemoved ? subject.slice(0, -REMOVED.length) : subject;
    const what = isRemoved ? 'was revoked' : 'was replaced or changed';
    return `${token} ${what} (by ${actor || 'unnamed'}, revision ${revision})`;
  });
  return (
    `Perhaps it was refused for its token: while it was registered, ${each.join(', ')}. ` +
    'If its server shows that one, give it a new one.'
  );
}

/** Members say of the same refusal once a minute. */
const REPEAT_MS = 60_000;
/** More would not help to find the right one. */
const REFUSALS_MAX = 3;
const REFUSALS: ReadonlySet<string> = new Set(['access.login_failed', 'client.refused']);

/** None for whoever may not ask members what they remember. */
async function findRefusals(client: Client, departure: DepartureView): Promise<readonly string[]> {
  const { diagnosis } = client.admin;
  const since = beginOf(departure);
  const asked = askEach(client, (options) => diagnosis.events({ ...options, since }));
  const { answers } = await asked.catch(() => ({ answers: [] }));
  return refusalsOf(answers, departure);
}

/**
 * To the cluster a server that members refuse fell silent, like one whose machine is stuck. They know whom they refused
 * by its address alone, so this is a hint. What was wrong, each once, the latest first. Pure.
 */
function refusalsOf(members: readonly MemberEvents[], departure: DepartureView): string[] {
  const since = beginOf(departure);
  // Under enforced rules the leader ends the session at the expiry, before the next heartbeat.
  const until = departure.time + (leftOnTokenExpiry(departure) ? departure.sessionTimeoutMs : 0);
  const problems = members
    .flatMap(({ events }) => events)
    .filter((event) => event.type === 'log' && REFUSALS.has(event.event))
    .filter(({ time }) => time >= since && time <= until)
    .sort((a, b) => b.time - a.time)
    .map((event) => toldIn(event as LogLineEvent))
    .flatMap(({ host, problem }) => (host === departure.address ? [problem] : []));
  return [...new Set(problems)].slice(0, REFUSALS_MAX);
}

/** "refused a caller (peer HOST, problem WHY)", and of a handshake "refused a client: WHY (peer HOST:PORT)". */
function toldIn({ event, text }: LogLineEvent): {
  readonly host: string;
  readonly problem: string;
} {
  const [, peer = ''] = /\(peer ([^\s,)]+)/.exec(text) ?? [];
  const [, problem = ''] = /, problem (.*?)\)?$/.exec(text) ?? /: (.*) \(peer/.exec(text) ?? [];
  const host = event === 'client.refused' ? hostOf(peer) : peer;
  return { host: host.replace('::ffff:', ''), problem };
}

function beginOf({ time, sessionTimeoutMs }: Pick<DepartureView, 'time' | 'sessionTimeoutMs'>) {
  return time - sessionTimeoutMs - REPEAT_MS;
}

const REFUSED_ADVICE =
  'if that was its server, give it a valid token or certificate: it registers again by itself';
