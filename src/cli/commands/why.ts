/**
 * `rollcall why SERVICE[/ID]`: explains why an instance is or is not registered, based on the
 * cluster's record of departures.
 */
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
    .argument('<service[/id]>', 'an instance, or a service to list its departed instances', parseWhom)
    .output()
    .quickAction((client, whom: InstanceName | string, { output }: Flags) =>
      typeof whom === 'string' ? runAbsent(client, whom, output) : runWhy(client, whom, output),
    )
    .examples([
      ['web', 'which instances left, when and how'],
      ['web/host1-8080', 'when and why it left, and what to do'],
      ['web/host1-8080 -o json', 'with every recorded departure'],
      ["web/a -o json | jq -r '.departures[-1].reason'", 'for scripts'],
    ]);
}

/** Parses SERVICE/ID as an instance, and a name without a slash as a service. */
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

/** An instance is flapping if it leaves this many times within `FLAP_WINDOW_MS`. */
const FLAPS_MIN = 3;
const FLAP_WINDOW_MS = 3_600_000;

/**
 * Describes an instance restored from a backup. Its server has one minute from the member's start
 * to re-register.
 */
function describeKept({ why, until }: Kept, now: number): string {
  const when = until > now ? `in about ${describeDuration(until - now)}` : 'within a minute';
  return `It ${why}, and its server has not re-registered since: unless it does, it is deregistered ${when}.`;
}

export function describeWhy(facts: WhyFacts, now: number): string[] {
  const last = facts.departures.at(-1);
  const { current, override, crowd, record } = facts;
  return [
    presence(facts, now),
    ...(current?.starting === undefined ? [] : [describeStarting(current.starting)]),
    ...(current === undefined ? [] : describeUnreachable(current)),
    ...(current?.kept === undefined ? [] : [describeKept(current.kept, now)]),
    // For a departed instance, the suspect details are printed after its departure instead.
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
    ? `DRAINING (set by an operator) at ${where}; its self-reported state is ${instance.state}`
    : `${shownState(instance)} at ${where}`;
  return `${name} is registered: ${state}, ${since}, revision ${instance.revision}; ${held}.`;
}

function describeStarting({ refusal, registrar }: Starting): string {
  const seen =
    refusal === undefined
      ? 'its port accepts connections, so either its health check fails or the server has not reported UP yet'
      : `its port does not accept connections from this machine (${refusal})`;
  const where = registrar === '' ? '' : `; see the output of "${registrar}"`;
  return `It is STARTING because it is not ready yet: ${seen}${where}.`;
}

/**
 * Explains an instance with an invalid address or port. The SDK and the members reject these, but
 * direct writes to the tree are not validated.
 */
function describeUnreachable({ instance }: CurrentInstance): string[] {
  const problem = instance.port > 0 ? placeProblem(instance) : 'port 0 is not a valid port';
  if (problem === undefined) return [];
  return [`It is DOWN because callers cannot reach the address in its node: ${problem}.`];
}

function describeOverride(override: OverrideView, now: number): string {
  const { action, actor, reason, until, revision } = override;
  const does =
    action === 'drain'
      ? 'An operator has drained it, regardless of the state that it reports'
      : 'An operator has blocked it from registering';
  const by = `${actor || 'unknown actor'}${reason === '' ? '' : `, "${reason}"`}, revision ${revision}`;
  const lift = `undo it with \`rollcall undrain ${describeInstanceName(override)}\``;
  return `${does}, ${describeUntil(until, now)} (${by}); ${lift}.`;
}

/**
 * Returns a hint about the instance's last departure, or undefined if it has returned and is not
 * flapping.
 */
function adviceOf({ departures, current, refusals }: WhyFacts, now: number): string | undefined {
  const last = departures.at(-1);
  if (last === undefined) return undefined;
  // A replaced instance still needs a hint when its ID is registered: two processes may keep taking
  // the ID from each other.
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
    ...(advice === undefined ? [] : [`Hint: ${advice}.`]),
  ];
}

const RELISTED = 'The cluster relisted it as a suspect; its server has not registered again.';

/**
 * Returns whether the instance's node was created after it timed out, which means that the leader
 * relisted it and its server did not re-register.
 */
function isRelisted({ current, suspect }: WhyFacts): boolean {
  if (current === undefined || suspect === undefined) return false;
  return current.joinedTime >= suspect.remembered.timedOutAt;
}

function comeback(last: DepartureView, current: CurrentInstance, now: number): string {
  const { instance, joinedTime } = current;
  // A takeover keeps the existing node, so its create revision is older than the departure.
  if (instance.createRevision < last.revision) return 'It kept its position in the join order.';
  const after = describeDuration(Math.max(0, joinedTime - last.time));
  return `It registered again ${after} later, at ${describeTime(joinedTime, now)}.`;
}

/**
 * Returns flapping statistics, or undefined if the instance is not flapping. Replacements do not
 * count, because subscribers never see the instance leave.
 */
function flappingOf(departures: readonly DepartureView[], now: number) {
  const leaves = leavesOf(departures, now);
  if (leaves.length < FLAPS_MIN) return undefined;
  // The period is measured from the first of these departures.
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
  return [`It is flapping: it left ${found.leaves} times within ${within} (${reasons}).`];
}

/** Describes how far back the service's departure record goes. */
function describeReach(service: string, record: RecordReach, now: number): string {
  const { departures, oldestTime } = record;
  if (oldestTime === undefined) return `No instance has left ${service} recently.`;
  const age = describeAge(oldestTime, now);
  return (
    `The cluster records the last ${DEPARTURES_PER_SERVICE_MAX} departures of ${service}; ` + `it has ${departures}, the oldest from ${age} ago.`
  );
}

interface Roll {
  readonly service: string;
  /** IDs of the registered instances. */
  readonly here: ReadonlySet<string>;
  /** Number of registered instances that are suspects. Defaults to 0. */
  readonly suspects?: number;
  /** The service's recorded departures, oldest first. */
  readonly departures: readonly DepartureView[];
}

/** Maximum number of departed instances to list individually. */
const SHOWN_MAX = 10;

/** Returns the last departure of each instance that has not registered again, newest first. */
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
      roll.departures.length === 0 ? 'no instance has left recently' : 'all departed instances have registered again';
    return [`${present}; ${left}.`];
  }
  const lines = absent.slice(0, SHOWN_MAX).map((departure) => {
    const name = describeInstanceName(departure);
    return `${name} left ${describeAgo(departure.time, now)}: ${describeReason(departure)}.`;
  });
  const isFull = roll.departures.length >= DEPARTURES_PER_SERVICE_MAX;
  const others = `${isFull ? 'at least ' : ''}${count(absent.length, 'other')}`;
  const next = `For details and hints, run \`rollcall why ${describeInstanceName(absent[0]!)}\`.`;
  return [`${present}; ${others} left:`, ...lines, ...describeRest(absent, now), next];
}

function describeRest(absent: readonly DepartureView[], now: number): string[] {
  const rest = absent.length - SHOWN_MAX;
  if (rest <= 0) return [];
  const first = describeAgo(absent.at(-1)!.time, now);
  return [
    `${rest} more left, the first ${first}: \`rollcall events\` shows what they have in common.`,
  ];
}

/** Timeout of the TCP probe of a STARTING instance's port. */
const ACCEPT_MS_MAX = 1_000;

export interface WhyFacts extends InstanceName {
  /** The current registration, or undefined if the instance is not registered. */
  readonly current: CurrentInstance | undefined;
  readonly override: OverrideView | undefined;
  /** Set while the instance is tracked as a suspect after a timeout. */
  readonly suspect?: SuspectFacts | undefined;
  /** The instance's recorded departures, oldest first. */
  readonly departures: readonly DepartureView[];
  /**
   * The bulk change in which the instance last left. Set only if none of its departures is still
   * recorded.
   */
  readonly crowd?: BulkChangeEvent | undefined;
  readonly record: RecordReach;
  /**
   * Tokens that were revoked or replaced before the instance last left, if that could be the cause.
   */
  readonly lostTokens: readonly AuditView[];
  /** Reasons why members rejected clients from the instance's address shortly before it left. */
  readonly refusals: readonly string[];
}

interface SuspectFacts {
  readonly remembered: RememberedSuspect;
  /** The state of the service, used to explain why the suspect is or is not served. */
  readonly service: Served;
}

/** Diagnostics for an instance that has not reported UP yet. */
interface Starting {
  /**
   * The error from connecting to its port from this machine, or undefined if the connection
   * succeeded.
   */
  readonly refusal: string | undefined;
  /** The label of the session that registered it. Empty if it is static or its session is gone. */
  readonly registrar: string;
}

interface CurrentInstance {
  readonly instance: Instance;
  /** Milliseconds since the Unix epoch, by the leader's clock. */
  readonly joinedTime: number;
  readonly changedTime: number;
  /** ID of the owning session, or 0 for a static registration. */
  readonly session: number;
  /** Set only while the instance is STARTING. */
  readonly starting?: Starting | undefined;
  /** Set only while the instance is a suspect that was restored from a backup. */
  readonly kept?: Kept | undefined;
}

/** The placeholder session of a restored instance whose server has not re-registered yet. */
interface Kept {
  /** The label of the placeholder session, which says why the instance is retained. */
  readonly why: string;
  /** Approximate time at which the instance is removed, in milliseconds since the Unix epoch. */
  readonly until: number;
}

/** The extent of a service's departure record. */
interface RecordReach {
  readonly departures: number;
  /** Time of the oldest recorded departure, or undefined if there is none. */
  readonly oldestTime: number | undefined;
  /** IDs of all instances with a recorded departure, including those that registered again. */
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
  // The instance left between the concurrent reads, so the results are inconsistent. Read again.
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
  // A server whose requests are rejected cannot deregister cleanly, so look for authentication
  // problems if it timed out or disconnected.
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

/** Returns recent audit entries, or none if the client may not read the audit log. */
const actsOf = (client: Client) => takeFirst(client.admin.audit(), ENTRIES_MAX).catch(() => []);

/** Returns whether the cluster has any information about the instance. */
function isKnown({ current, override, departures, crowd, suspect }: WhyFacts): boolean {
  return [current, suspect, override, departures[0], crowd].some((fact) => fact !== undefined);
}

/**
 * Finds the bulk change in which an instance left, from the members' recent events. These cover
 * more instances than the departure record, which keeps only the last few per service, but in less
 * detail. Errors yield undefined, so that they do not hide the rest of the explanation; the query
 * needs more than read permission on the service.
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
    `For other events at that time, run \`rollcall events --since ${minutes}m\`.`,
  ];
}

/** Maximum number of audit entries to search. */
const ENTRIES_MAX = 1_000;
/** Maximum number of lost tokens to report. A longer list would not help to find the cause. */
const TOKENS_MAX = 5;
const TOKEN = 'token ';
const REMOVED = ' removed';

/**
 * Returns the audit entries of tokens that were revoked or replaced while the instance was
 * registered. A server that loses its token times out just like one on a hung machine, and the
 * token that it used is not recorded, so this is only a hint. Input and output are newest first.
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

/**
 * Returns whether an audit entry revoked or replaced a token. A creation counts only if a token of
 * that name already existed.
 */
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
    return `${token} ${what} (by ${actor || 'an unknown actor'}, revision ${revision})`;
  });
  return (
    `Its token may have been rejected: while it was registered, ${each.join(', ')}. ` + 'If its server uses that token, give it a new one.'
  );
}

/** Members log repeats of the same rejection at most once per minute. */
const REPEAT_MS = 60_000;
/** Maximum number of rejections to report. A longer list would not help to find the cause. */
const REFUSALS_MAX = 3;
const REFUSALS: ReadonlySet<string> = new Set(['access.login_failed', 'client.refused']);

/**
 * Fetches the rejections that may explain a departure. Returns none if the client may not read the
 * members' events.
 */
async function findRefusals(client: Client, departure: DepartureView): Promise<readonly string[]> {
  const { diagnosis } = client.admin;
  const since = beginOf(departure);
  const asked = askEach(client, (options) => diagnosis.events({ ...options, since }));
  const { answers } = await asked.catch(() => ({ answers: [] }));
  return refusalsOf(answers, departure);
}

/**
 * Returns the distinct reasons why members rejected clients from the instance's address, newest
 * first. A rejected server times out just like one on a hung machine, and members know a rejected
 * client only by its address, so this is only a hint.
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

/**
 * Extracts the host and the reason from a rejection log line: "… (peer HOST, problem REASON)" for a
 * failed login, or "…: REASON (peer HOST:PORT)" for a failed TLS handshake.
 */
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
  'if that client was its server, give it a valid token or certificate; it then re-registers automatically';
