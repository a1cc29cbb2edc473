/**
 * `rollcall why SERVICE[/ID]`: prints the member's explanation of whether an instance receives
 * traffic, and adds its checks and the cluster's record of recent deregistrations.
 */

import type {
  AuditView,
  BulkChangeEvent,
  Client,
  DepartureView,
  HealthChangeEvent,
  Host,
  Instance,
  InstanceExplanation,
  OverrideView,
  RememberedSuspect,
  TreeNode,
} from '../../client/index.js';
import { getFailingSince } from '../../common/catalog/state-since.js';
import { getVersionPolicy } from '../../common/catalog/version-policy.js';
import { summarizeVersions } from '../../common/catalog/version-summary.js';
import { instancePath } from '../../common/codec/instance.js';
import { validateInstanceUrl } from '../../common/codec/instance-address.js';
import { describeActor } from '../../common/format/actors.js';
import { describeSession, formatAddress } from '../../common/format/addresses-and-ids.js';
import {
  describeReason,
  getDepartureHint,
  leftOnTokenExpiry,
} from '../../common/format/deregistration-reasons.js';
import { describeAgentProblems } from '../../common/format/hosts.js';
import { describeUnchecked, isUnchecked } from '../../common/format/instance-health.js';
import { toTrafficSentences } from '../../common/format/traffic-reasons.js';
import { describeOmittedCanary } from '../../common/format/traffic-split.js';
import {
  count,
  describeAge,
  describeAgo,
  describeDuration,
  describeTime,
  describeUntil,
} from '../../common/format/units.js';
import {
  describeLocalRouting,
  describeShareDeviation,
} from '../../common/format/version-policy.js';
import { inlineCommand } from '../../common/lib/shell-quote.js';
import { isLoss } from '../../common/model/cluster-events.js';
import { getHostName } from '../../common/model/hosts.js';
import { getDisplayState } from '../../common/model/instance.js';
import { awaitsReclaim, hasReason } from '../../common/model/instance-status.js';
import { DEPARTURES_PER_SERVICE_MAX } from '../../common/model/limits.js';
import { getCopyRegion, LOCAL_ONLY, toOriginalId } from '../../common/model/regions.js';
import type { VersionPolicy, VersionSummary } from '../../common/model/split.js';
import { getCommandDeps, wallMs } from '../command-deps.js';
import type { Command, Flags } from '../command-helpers.js';
import { type Exit, Failure, UsageError } from '../errors.js';
import {
  describeLostTokens,
  fetchAuditEntries,
  fetchRejections,
  findLostTokens,
  REJECTED_HINT,
} from '../explain-authentication.js';
import { describeBulkChange, fetchBulkChange } from '../explain-bulk-departure.js';
import { explainHealth, explainServiceHealth, explainUnchecked } from '../explain-health.js';
import {
  describeAgentDown,
  describeEndpointSharers,
  describeHostDrain,
  explainServiceAgents,
  fetchDrainedHost,
  fetchEndpointSharers,
  fetchHost,
  getAgentHint,
  listNames,
} from '../explain-host.js';
import { describePastFailures, fetchCheckEvents } from '../explain-past-failures.js';
import {
  explainMissingPrimary,
  explainPrimary,
  explainServicePrimary,
} from '../explain-primary.js';
import { explainLockIfAny, explainQueue, parseKey } from '../explain-queue.js';
import { explainCopy, explainRegions } from '../explain-regions.js';
import { describeSuspect } from '../explain-suspect-instances.js';
import { explainUrlParts } from '../explain-url-parts.js';
import { explainXdsExclusion, explainXdsExclusions } from '../explain-xds-exclusions.js';
import { warnAboutDubboProviders } from '../hints/dubbo-providers.js';
import { instanceNotFoundError, serviceNotFoundError } from '../hints/not-found.js';
import {
  toEventJson,
  toInstanceJson,
  toIsoTime,
  toOverrideJson,
  withIsoTime,
} from '../json-output.js';
import {
  describeInstanceName,
  type InstanceName,
  isDataFormat,
  type Output,
  parseInstanceName,
  parseName,
  parsePath,
} from '../option-parsers.js';
import { printList, printObject, printText } from '../output.js';
import { readServiceSnapshot, readSettings, type ServiceSnapshot } from '../service-settings.js';

export function addWhy(program: Command): void {
  program
    .child('why', 'explain whether an instance receives traffic, or who holds a lock or a key')
    .argument(
      '<service[/id]>',
      'an instance, a service to list its instances without traffic, or the path of a lock or group',
      parseTarget,
    )
    .option('--group-key <key>', 'explain this key of the group', parseKey)
    .output()
    .inspectAction(explainTarget)
    .examples([
      ['web', 'which instances get no traffic or left, and why'],
      ['web/host1-8080', 'why it gets no traffic, and what to do'],
      ['web/host1-8080 -o json', 'with every recorded departure'],
      ["web/a -o json | jq -r '.departures[-1].reason'", 'for scripts'],
      ['/locks/web/report', 'who holds the lock, who waits, and how its last run ended'],
      ['/groups/orders --group-key shard-7', 'who owns the key, or why it does not run'],
    ]);
}

function explainTarget(
  client: Client,
  target: InstanceName | string,
  flags: Flags & { readonly groupKey?: string },
): Promise<void> {
  if (typeof target === 'string' && target.startsWith('/'))
    return explainQueue(client, target, flags);
  if (flags.groupKey !== undefined)
    throw new UsageError('--group-key needs the path of a group', 'write it as in /groups/orders');
  return typeof target === 'string'
    ? explainService(client, target, flags.output)
    : explainInstance(client, target, flags.output);
}

/** Parses a path, SERVICE/ID as an instance, and a name without a slash as a service. */
function parseTarget(text: string): InstanceName | string {
  if (text.startsWith('/')) return parsePath(text);
  return text.includes('/') ? parseInstanceName(text) : parseName(text);
}

async function explainService(client: Client, service: string, output: Output): Promise<void> {
  const [{ instances }, departures] = await Promise.all([
    client.instances(service, LOCAL_ONLY),
    client.admin.departures(service),
  ]);
  const suspects = instances.filter(({ suspect }) => suspect).length;
  const serviceState = {
    service,
    registeredIds: new Set(instances.map(({ id }) => id)),
    suspects,
    departures,
  };
  const agentLines = await explainServiceAgents(client, service, listDeparted(serviceState));
  const regionLines = await explainRegions(client, service);
  const isEmpty =
    instances.length + departures.length + agentLines.length + regionLines.length === 0;
  if (isEmpty && !(await client.admin.service(service)).exists) {
    if (await explainLockIfAny(client, service, output)) return;
    // The cluster does not learn the service of an invalid container or service file.
    const { message, hint } = await serviceNotFoundError(client, service);
    const agentHint = "if an agent should register it, see `rollcall hosts` and the agent's log";
    throw new Failure(message, `${hint}; ${agentHint}`);
  }
  if (isDataFormat(output)) return printList(listDeparted(serviceState).map(withIsoTime), output);
  const settings = await readSettings(client, service);
  const traffic = await client.admin.explain(service);
  const lines = [
    ...describeServiceTraffic(service, traffic),
    ...explainShare(service, summarizeVersions(instances, settings.release), traffic),
    ...describeOmittedCanary(instances, getVersionPolicy(settings.release)),
    ...describeDeparted(serviceState, wallMs()),
    ...regionLines,
    ...agentLines,
    ...explainServiceHealth(instances, wallMs()),
    ...describePastFailures(await fetchCheckEvents(client, service), instances, wallMs()),
    ...(await explainUnchecked(client, service, instances)),
    ...explainServicePrimary(instances),
    ...(await explainMissingPrimary(client, service, instances)),
    ...explainUrlParts(instances),
    ...explainXdsExclusions(service, instances, getVersionPolicy(settings.release)),
  ];
  for (const line of lines) printText(line);
}

function explainShare(
  service: string,
  summary: VersionSummary | undefined,
  traffic: readonly InstanceExplanation[],
): string[] {
  const deviation = summary && describeShareDeviation(service, summary);
  const isFailedOver = traffic.some(
    ({ id, reasons }) => getCopyRegion(id) === undefined && reasons.includes('standby_region'),
  );
  return deviation === undefined ? [] : [`${describeLocalRouting(deviation, isFailedOver)}.`];
}

/** Counts the instances that receive traffic, and explains the others once for each cause. */
function describeServiceTraffic(service: string, all: readonly InstanceExplanation[]): string[] {
  const excluded = all.filter(({ receivesTraffic }) => !receivesTraffic);
  const toKey = ({ id, explanation, hints }: InstanceExplanation) =>
    explanation + hints.join().replaceAll(`${service}/${toOriginalId(id)}`, '');
  const groups = [...Map.groupBy(excluded, toKey).values()];
  const served = all.length - excluded.length;
  const omitted = groups.slice(LISTED_MAX).flatMap((group) => group.map(({ id }) => id));
  return [
    `${served} of ${count(all.length, 'instance')} of ${service} ${served === 1 ? 'receives' : 'receive'} traffic.`,
    ...groups.slice(0, LISTED_MAX).flatMap(([first, ...others]) => {
      const [verdict, hint] = toTrafficSentences(`${service}/${first!.id}`, first!);
      const ids = listNames(others.map(({ id }) => id));
      return [`${verdict}${ids && ` The same applies to ${ids}.`}`, `  ${hint}`];
    }),
    ...all
      .filter(({ penalty }) => penalty !== undefined)
      .slice(0, LISTED_MAX)
      .flatMap((avoided) => toTrafficSentences(`${service}/${avoided.id}`, avoided)),
    ...(omitted.length === 0 ? [] : [`Other causes apply to ${listNames(omitted)}.`]),
  ];
}

async function explainInstance(client: Client, name: InstanceName, output: Output): Promise<void> {
  if (getCopyRegion(name.id) !== undefined) return explainCopy(client, name, output);
  const details = await fetchInstanceDetails(client, name);
  if (!isKnown(details)) {
    if (await explainLockIfAny(client, `${name.service}/${name.id}`, output)) return;
    throw await createUnknownInstanceError(client, details);
  }
  const now = wallMs();
  if (isDataFormat(output)) return printObject(toWhyJson(details, now), output);
  const regionLines = await explainRegions(client, name.service);
  for (const line of [...describeWhy(details, now), ...regionLines]) printText(line);
  if (details.traffic?.receivesTraffic === false) await warnAboutDubboProviders(client, [name]);
}

async function createUnknownInstanceError(client: Client, details: InstanceDetails): Promise<Exit> {
  const { message, hint } = await instanceNotFoundError(client, details, details.record.ids);
  const coverage = describeRecordCoverage(details.service, details.record, wallMs());
  const agentLines = await explainServiceAgents(client, details.service);
  return new Failure([message, coverage, ...agentLines].join('\n  '), hint);
}

function toWhyJson(details: InstanceDetails, now: number): object {
  const { service, id, traffic, current, override, departures, bulkChange, record } = details;
  return {
    service,
    id,
    receivesTraffic: traffic?.receivesTraffic ?? false,
    reasons: traffic?.reasons ?? ['not_registered'],
    hints: traffic?.hints ?? [],
    registered: current !== undefined,
    instance: current === undefined ? null : toInstanceJson(current.instance),
    joinedTime: current === undefined ? null : toIsoTime(current.joinedTime),
    session: current?.session ?? null,
    suspect: details.suspect === undefined ? null : toSuspectJson(details.suspect),
    override: override === undefined ? null : toOverrideJson(override),
    explanation: describeWhy(details, now),
    hint: chooseHint(details, now) ?? null,
    flapping: detectFlapping(departures, now) ?? null,
    departures: departures.map(withIsoTime),
    bulkChange: bulkChange === undefined ? null : toEventJson(bulkChange),
    record: {
      departures: record.departures,
      oldestTime: record.oldestTime === undefined ? null : toIsoTime(record.oldestTime),
    },
  };
}

function toSuspectJson({ source, served, timeoutMs, timedOutAt, expiresAt }: RememberedSuspect) {
  const [timeoutTime, expiryTime] = [toIsoTime(timedOutAt), toIsoTime(expiresAt)];
  return { source, served, timeoutMs, timeoutTime, expiryTime };
}

/** An instance is flapping if it leaves this many times within `FLAP_WINDOW_MS`. */
const FLAPS_MIN = 3;
const FLAP_WINDOW_MS = 3_600_000;
/** The cause of a departure that has not recurred for this long is described as past. */
const RECENT_MS = 15 * 60_000;

function isRecent({ time }: DepartureView, now: number): boolean {
  return now - time < RECENT_MS;
}

/** Describes an instance that was restored from a backup and has not timed out yet. */
function describeRestored({ instance, session, restored }: CurrentInstance): string[] {
  if (hasReason(instance, 'restored') && session === 0)
    return [
      'It is a suspect: it was restored from a backup, and none of its checks has had a response or a heartbeat since.',
    ];
  if (restored === undefined) return [];
  return [
    `It ${restored.label}, and its server has not re-registered since: unless it does, it times out within ${describeDuration(restored.timeoutMs)} of the first registration in this cluster.`,
  ];
}

export function describeWhy(details: InstanceDetails, now: number): string[] {
  const lastDeparture = details.departures.at(-1);
  const { traffic, current, override, bulkChange, record } = details;
  return [
    ...(traffic === undefined ? [] : toTrafficSentences(describeInstanceName(details), traffic)),
    describePresence(details, now),
    ...explainShare(details.service, current?.versionSummary, traffic ? [traffic] : []),
    ...describeOmittedCanary(current?.serviceInstances ?? [], current?.versions, details.id),
    ...(current === undefined ? [] : explainHealth(current.instance, now)),
    ...describePastFailures(details.checkEvents ?? [], current ? [current.instance] : [], now),
    ...(current && isUnchecked(current.instance, current.session) ? [describeUnchecked('it')] : []),
    ...(current === undefined ? [] : explainPrimary(current.instance, current.serviceInstances)),
    ...(current?.starting === undefined ? [] : [describeStarting(current.starting)]),
    ...(current === undefined ? [] : describeAddressError(current.instance)),
    ...explainUrlParts(current === undefined ? [] : [current.instance]),
    ...explainXdsExclusion(current?.serviceInstances ?? [], current?.versions, details.id),
    ...describeEndpointSharers(current?.endpointSharers),
    ...(current === undefined ? [] : describeRestored(current)),
    // If it has left, this follows the description of how it left.
    ...(current || !lastDeparture ? describeSuspicion(details, now) : []),
    ...(override === undefined ? [] : [describeOverride(override, now)]),
    ...describeHostDrain(details.drainedHost, now),
    ...describeAgentDown(details.host, now),
    ...(details.host === undefined ? [] : describeAgentProblems(details.host, details.service)),
    ...(lastDeparture === undefined ? [] : describeLastDeparture(lastDeparture, details, now)),
    ...(bulkChange === undefined ? [] : describeBulkChange(bulkChange, now)),
    ...describeFlapping(details, now),
    ...(lastDeparture === undefined ? [describeRecordCoverage(details.service, record, now)] : []),
  ];
}

function describeSuspicion({ suspect, traffic }: InstanceDetails, now: number): string[] {
  if (suspect === undefined || traffic === undefined) return [];
  return describeSuspect(suspect, suspect.service, traffic.receivesTraffic, now);
}

function describePresence({ service, id, current, traffic }: InstanceDetails, now: number): string {
  const name = describeInstanceName({ service, id });
  if (current === undefined)
    return traffic
      ? 'It is not registered.'
      : `${name} receives no traffic, because it is not registered.`;
  const { instance, changedTime, session } = current;
  const owner = session === 0 ? 'no session' : `session ${describeSession(session)}`;
  const since = getFailingSince({
    ...instance,
    checks: instance.checks?.filter(({ pending }) => !pending) ?? [],
  });
  // A write does not date the state: the end of maintenance mode or of a drain leaves no timestamp.
  const sinceText =
    since === undefined
      ? `, last written ${describeAge(changedTime, now)} ago (${describeTime(changedTime, now)})`
      : `, failing for ${describeAge(since, now)} (since ${describeTime(since, now)})`;
  const host = getHostName(instance);
  const location = formatAddress(instance) + (host === instance.address ? '' : ` on host ${host}`);
  return `It is registered: ${getDisplayState(instance)} at ${location}${sinceText}, revision ${instance.revision}; ${owner}.`;
}

function describeStarting({ connectError, registrar }: StartingDetails): string {
  const cause =
    connectError === undefined
      ? 'its port accepts connections, so either its health check fails or the server has not reported UP yet'
      : `its port does not accept connections from this machine (${connectError})`;
  const outputHint = registrar === '' ? '' : `; see the output of "${registrar}"`;
  return `It is STARTING because it is not ready yet: ${cause}${outputHint}.`;
}

/**
 * Explains an instance with an invalid address or port. The SDK and the members reject these, but
 * direct writes to the tree are not validated.
 */
function describeAddressError(instance: Instance): string[] {
  const error = validateInstanceUrl(instance);
  return error === undefined ? [] : [`Callers cannot reach the address in its node: ${error}.`];
}

function describeOverride(override: OverrideView, now: number): string {
  const { action, actor, reason, until, revision } = override;
  const effect =
    action === 'drain'
      ? 'An operator has drained it, regardless of the state that it reports'
      : 'An operator has blocked it from registering';
  const attribution = `${describeActor(actor) || 'unknown actor'}${reason === '' ? '' : `, "${reason}"`}, revision ${revision}`;
  const undoHint = `undo it with ${inlineCommand`rollcall undrain ${describeInstanceName(override)}`}`;
  return `${effect}, ${describeUntil(until, now)} (${attribution}); ${undoHint}.`;
}

/**
 * Returns a troubleshooting hint for the instance's last deregistration, or undefined if it has
 * registered again and the cause is not current.
 */
function chooseHint(
  { departures, current, rejections, host, suspect }: InstanceDetails,
  now: number,
): string | undefined {
  const lastDeparture = departures.at(-1);
  if (lastDeparture === undefined) return undefined;
  // A replaced instance still needs a hint when its ID is registered: two processes may keep taking
  // the ID from each other.
  const mayRecur =
    lastDeparture.reason === 'replaced' || detectFlapping(departures, now) !== undefined;
  if (current !== undefined && !(mayRecur && isRecent(lastDeparture, now))) return undefined;
  if (leftOnTokenExpiry(lastDeparture)) return getDepartureHint(lastDeparture);
  if (rejections.length > 0) return REJECTED_HINT;
  const hasLostSession = isLoss(lastDeparture) && lastDeparture.session !== 0;
  const lossTime = suspect?.timedOutAt ?? lastDeparture.time;
  const agentHint = hasLostSession ? getAgentHint(host, lossTime) : undefined;
  return agentHint ?? getDepartureHint(lastDeparture);
}

function describeLastDeparture(
  lastDeparture: DepartureView,
  details: InstanceDetails,
  now: number,
): string[] {
  const { current, lostTokens, rejections } = details;
  const hint = chooseHint(details, now);
  const verb = lastDeparture.reason === 'replaced' ? 'It was replaced' : 'It left';
  const departureTimeText = `${describeAgo(lastDeparture.time, now)}, revision ${lastDeparture.revision}`;
  const rejectedWhen = leftOnTokenExpiry(lastDeparture) ? 'Around then' : 'Before that';
  const previousAddress = `It was at ${formatAddress(lastDeparture)}, and had joined at revision ${lastDeparture.createRevision}.`;
  return [
    `${verb} ${departureTimeText}: ${describeReason(lastDeparture)}.`,
    ...(current === undefined
      ? [previousAddress, ...describeSuspicion(details, now)]
      : [isRelisted(details) ? RELISTED_MESSAGE : describeReturn(lastDeparture, current, now)]),
    ...(rejections.length === 0
      ? []
      : [`${rejectedWhen}, members rejected a client from its address: ${rejections.join('; ')}.`]),
    ...(lostTokens.length === 0 || (hint === undefined && !isRelisted(details))
      ? []
      : [describeLostTokens(lostTokens)]),
    ...(hint === undefined ? [] : [`Hint: ${hint}.`]),
  ];
}

const RELISTED_MESSAGE =
  'The cluster relisted it as a suspect; its server has not registered again.';

/** Returns whether the leader has listed the instance again as a suspect. */
function isRelisted({ current, suspect }: InstanceDetails): boolean {
  if (current === undefined || suspect === undefined) return false;
  return current.joinedTime >= suspect.timedOutAt;
}

function describeReturn(
  lastDeparture: DepartureView,
  current: CurrentInstance,
  now: number,
): string {
  const { instance, joinedTime } = current;
  // A takeover keeps the existing node, so its create revision is older than the departure.
  if (instance.createRevision < lastDeparture.revision)
    return 'It kept its position in the join order.';
  const absenceText = describeDuration(Math.max(0, joinedTime - lastDeparture.time));
  return `It registered again ${absenceText} later, at ${describeTime(joinedTime, now)}.`;
}

/**
 * Returns flapping statistics, or undefined if the instance is not flapping. Replacements do not
 * count, because subscribers never see the instance leave.
 */
function detectFlapping(departures: readonly DepartureView[], now: number) {
  const leaves = recentLeaves(departures, now);
  if (leaves.length < FLAPS_MIN) return undefined;
  // Measure the flapping period from the earliest recent deregistration.
  return { leaves: leaves.length, withinMs: Math.max(0, now - leaves[0]!.time) };
}

function recentLeaves(departures: readonly DepartureView[], now: number): readonly DepartureView[] {
  return departures.filter(
    ({ reason, time }) => reason !== 'replaced' && time > now - FLAP_WINDOW_MS,
  );
}

function describeFlapping({ departures, record }: InstanceDetails, now: number): string[] {
  const flapStats = detectFlapping(departures, now);
  if (flapStats === undefined) return [];
  const counts = new Map<string, number>();
  for (const { reason } of recentLeaves(departures, now)) {
    counts.set(reason, (counts.get(reason) ?? 0) + 1);
  }
  const reasons = [...counts].map(([reason, times]) => `${times} ${reason}`).join(', ');
  const periodText = describeDuration(flapStats.withinMs);
  const last = recentLeaves(departures, now).at(-1)!;
  const state = isRecent(last, now)
    ? 'is flapping'
    : `was flapping until ${describeAgo(last.time, now)}`;
  const isCutOff =
    record.departures >= DEPARTURES_PER_SERVICE_MAX && record.oldestTime! > now - FLAP_WINDOW_MS;
  const times = `${isCutOff ? 'at least ' : ''}${flapStats.leaves} times`;
  return [`It ${state}: it left ${times} within ${periodText} (${reasons}).`];
}

/** Describes how far back the cluster's record of the service's deregistrations goes. */
function describeRecordCoverage(service: string, record: RecordCoverage, now: number): string {
  const { departures, oldestTime } = record;
  if (oldestTime === undefined) return `No instance has left ${service} recently.`;
  const age = describeAge(oldestTime, now);
  return (
    `The cluster records the last ${DEPARTURES_PER_SERVICE_MAX} departures of ${service}; ` +
    `it has ${departures}, the oldest from ${age} ago.`
  );
}

interface ServiceDepartures {
  readonly service: string;
  /** IDs of the registered instances. */
  readonly registeredIds: ReadonlySet<string>;
  /** Number of registered instances that are suspects. Default: 0. */
  readonly suspects?: number;
  /** The service's recorded departures, oldest first. */
  readonly departures: readonly DepartureView[];
}

/** Maximum number of departed instances to list individually. */
const LISTED_MAX = 10;

/** Returns the last departure of each instance that has not registered again, newest first. */
function listDeparted({ registeredIds, departures }: ServiceDepartures): DepartureView[] {
  const lastDepartureById = new Map(departures.map((departure) => [departure.id, departure]));
  return departures
    .filter(
      (departure) =>
        !registeredIds.has(departure.id) && lastDepartureById.get(departure.id) === departure,
    )
    .reverse();
}

export function describeDeparted(serviceState: ServiceDepartures, now: number): string[] {
  const { service, registeredIds, suspects = 0 } = serviceState;
  const departed = listDeparted(serviceState);
  const verb = registeredIds.size === 1 ? 'is' : 'are';
  const suspectSuffix = suspects === 0 ? '' : `, ${suspects} of them only as SUSPECT`;
  const registeredSummary = `${count(registeredIds.size, 'instance')} of ${service} ${verb} registered${suspectSuffix}`;
  const isFull = serviceState.departures.length >= DEPARTURES_PER_SERVICE_MAX;
  if (departed.length === 0) {
    if (suspects > 0)
      return [`${registeredSummary}; see ${inlineCommand`rollcall instances ${service}`}.`];
    const departureSummary =
      serviceState.departures.length === 0
        ? 'no instance has left recently'
        : `${isFull ? `the instances of the last ${DEPARTURES_PER_SERVICE_MAX} departures` : 'all departed instances'} have registered again`;
    return [`${registeredSummary}; ${departureSummary}.`];
  }
  const lines = departed.slice(0, LISTED_MAX).map((departure) => {
    const name = describeInstanceName(departure);
    return `${name} left ${describeAgo(departure.time, now)}: ${describeReason(departure)}.`;
  });
  const departedCountText = `${isFull ? 'at least ' : ''}${count(departed.length, 'other')}`;
  const nextStep = `For details and hints, run ${inlineCommand`rollcall why ${describeInstanceName(departed[0]!)}`}.`;
  return [
    `${registeredSummary}; ${departedCountText} left:`,
    ...lines,
    ...describeOmitted(departed, isFull, now),
    nextStep,
  ];
}

function describeOmitted(
  departed: readonly DepartureView[],
  isFull: boolean,
  now: number,
): string[] {
  const omittedCount = departed.length - LISTED_MAX;
  if (omittedCount <= 0) return [];
  const oldestDepartureAge = describeAgo(departed.at(-1)!.time, now);
  return [
    `${isFull ? 'At least ' : ''}${omittedCount} more left, the first ${isFull ? 'on record ' : ''}${oldestDepartureAge}: \`rollcall events\` shows what they have in common.`,
  ];
}

/** Timeout of the TCP probe of a STARTING instance's port. */
const PROBE_TIMEOUT_MS = 1_000;

export interface InstanceDetails extends InstanceName {
  /** Undefined if the instance is neither registered nor a suspect. */
  readonly traffic?: InstanceExplanation | undefined;
  /** The current registration, or undefined if the instance is not registered. */
  readonly current: CurrentInstance | undefined;
  readonly override: OverrideView | undefined;
  /** The host on which the instance runs, or last ran. */
  readonly host?: Host | undefined;
  /** The host whose drain covers the instance. */
  readonly drainedHost?: Host | undefined;
  /** Set while the instance is tracked as a suspect after a timeout. */
  readonly suspect?: (RememberedSuspect & { readonly service: ServiceSnapshot }) | undefined;
  /** The instance's recorded departures, oldest first. */
  readonly departures: readonly DepartureView[];
  /**
   * The event in which the instance left together with many others. Set only if no individual
   * record of its deregistration remains.
   */
  readonly bulkChange?: BulkChangeEvent | undefined;
  readonly record: RecordCoverage;
  /** The recent changes of its checks, oldest first. */
  readonly checkEvents?: readonly HealthChangeEvent[];
  /**
   * Audit entries of tokens that were revoked or replaced while the instance was registered. They
   * may explain why it timed out.
   */
  readonly lostTokens: readonly AuditView[];
  /** Reasons why members rejected clients from the instance's address shortly before it left. */
  readonly rejections: readonly string[];
}

/** Diagnostics for an instance that has not reported UP yet. */
interface StartingDetails {
  /**
   * The error from connecting to its port from this machine, or undefined if the connection
   * succeeded.
   */
  readonly connectError: string | undefined;
  /** The label of the session that registered it. Empty if it is static or its session is gone. */
  readonly registrar: string;
}

interface CurrentInstance {
  readonly instance: Instance;
  /** All instances of the service, including this one. */
  readonly serviceInstances?: readonly Instance[];
  readonly versions?: VersionPolicy | undefined;
  readonly versionSummary?: VersionSummary;
  /** The other services at its address and port. Set only if it has probes. */
  readonly endpointSharers?: readonly string[];
  /** When the instance registered, in Unix milliseconds by the leader's clock. */
  readonly joinedTime: number;
  readonly changedTime: number;
  /** ID of the owning session, or 0 for a static or managed instance. */
  readonly session: number;
  /** Set only while the instance is STARTING. */
  readonly starting?: StartingDetails | undefined;
  /** The placeholder session that keeps a restored instance listed. Its label says why. */
  readonly restored?: { label: string; timeoutMs: number } | undefined;
}

/**
 * Describes how many deregistrations of a service the cluster has on record, and how far back they
 * go.
 */
interface RecordCoverage {
  readonly departures: number;
  /** Time of the oldest recorded departure, or undefined if there is none. */
  readonly oldestTime: number | undefined;
  /** IDs of all instances with a recorded departure, including those that registered again. */
  readonly ids: readonly string[];
}

/** An instance that keeps leaving and joining is described from the last of this many reads. */
const READ_ATTEMPTS_MAX = 5;

export async function fetchInstanceDetails(
  client: Client,
  name: InstanceName,
  attemptsLeft = READ_ATTEMPTS_MAX,
): Promise<InstanceDetails> {
  const { service, id } = name;
  const [node, snapshot, [traffic], overrides, serviceDepartures] = await Promise.all([
    client.get(instancePath(service, id)),
    readServiceSnapshot(client, service, readSettings),
    client.admin.explain(service, { id }),
    client.admin.overrides({ service }),
    client.admin.departures(service),
  ]);
  const instance = node && snapshot.instances.find((it) => it.id === id);
  const suspectRecord = snapshot.suspects.find((it) => it.instance.id === id);
  const suspect = suspectRecord && { ...suspectRecord, service: snapshot };
  const isEnd = (it: DepartureView) => it.id === id && it.revision > instance!.revision;
  // The instance left or joined between the concurrent reads, so they are inconsistent. Read again.
  if (instance && (traffic === undefined || serviceDepartures.some(isEnd)) && attemptsLeft > 1)
    return fetchInstanceDetails(client, name, attemptsLeft - 1);
  const currentInstance =
    node && instance && (await fetchCurrentInstance(client, node, instance, snapshot));
  const knownInstance = instance ?? suspect?.instance;
  const departures = serviceDepartures.filter((departure) => departure.id === id);
  const lastDeparture = departures.at(-1);
  // A server whose requests are rejected cannot deregister cleanly, so look for authentication
  // problems if it timed out or disconnected.
  const isUnresponsive =
    lastDeparture !== undefined && ['expired', 'disconnected'].includes(lastDeparture.reason);
  const isTokenExpiry = lastDeparture !== undefined && leftOnTokenExpiry(lastDeparture);
  return {
    service,
    id,
    traffic,
    current: currentInstance,
    suspect,
    override: overrides.find((override) => override.id === id),
    host: await fetchHost(
      client,
      knownInstance ? getHostName(knownInstance) : lastDeparture?.host || lastDeparture?.address,
    ),
    drainedHost: await fetchDrainedHost(client, knownInstance),
    departures,
    checkEvents: await fetchCheckEvents(client, service, id),
    bulkChange: lastDeparture === undefined ? await fetchBulkChange(client, name) : undefined,
    lostTokens:
      isUnresponsive && !isTokenExpiry
        ? findLostTokens(await fetchAuditEntries(client), lastDeparture)
        : [],
    // Also fetch the members' rejection logs after a token expiry, because only they name the
    // token. The deregistration record omits it, since any reader of the service can see that
    // record.
    rejections: isUnresponsive || isTokenExpiry ? await fetchRejections(client, lastDeparture) : [],
    record: {
      departures: serviceDepartures.length,
      oldestTime: serviceDepartures[0]?.time,
      ids: [...new Set(serviceDepartures.map((departure) => departure.id))],
    },
  };
}

async function fetchCurrentInstance(
  client: Client,
  node: TreeNode,
  instance: Instance,
  { instances, settings }: ServiceSnapshot,
): Promise<CurrentInstance> {
  const { createTime, modifyTime, owner } = node.stat;
  return {
    instance,
    serviceInstances: instances,
    versions: getVersionPolicy(settings.release),
    versionSummary: summarizeVersions(instances, settings.release),
    endpointSharers: await fetchEndpointSharers(client, instance),
    joinedTime: createTime,
    changedTime: modifyTime,
    session: owner,
    starting: await diagnoseStarting(client, instance, owner),
    restored: awaitsReclaim(instance) && owner ? await client.admin.session(owner) : undefined,
  };
}

async function diagnoseStarting(
  client: Client,
  { reasons, address, port }: Instance,
  owner: number,
): Promise<StartingDetails | undefined> {
  if (!reasons?.includes('reported_starting')) return undefined;
  const [connectError, session] = await Promise.all([
    getCommandDeps().findConnectError({ host: address, port }, PROBE_TIMEOUT_MS),
    owner === 0 ? undefined : client.admin.session(owner),
  ]);
  return { connectError, registrar: session?.label ?? '' };
}

/** Returns whether the cluster has any information about the instance. */
function isKnown({ current, override, departures, bulkChange, suspect }: InstanceDetails): boolean {
  return [current, suspect, override, departures[0], bulkChange].some(
    (detail) => detail !== undefined,
  );
}
