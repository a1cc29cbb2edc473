/**
 * The invariants that judge calls: A to D, J, and the part of E that concerns routing. Each rule
 * compares one observation of a caller with the ground truth. To add one, append it to `CALL_RULES`.
 */

import {
  awaitsSuccessor,
  hasExpiredAsCritical,
  hasNamesake,
  isBelowMinimumHealthy,
  isFaultHidden,
  isServedAsRestored,
  isUnservedSuspect,
  mayHaveHealthyInstance,
  mayLookHealthy,
  outranksIdleVersion,
  wasHealthy,
} from './exceptions.js';
import type { CallerSpec } from './scenario.js';
import { type Entry, hasEntryEnded, listHealthyEntries } from './truth/lease-registry.js';
import {
  getEndpoint,
  getName,
  getPeriod,
  respondToCall,
  type Server,
  type Service,
  TRAITS,
} from './truth/servers.js';
import { SETTLE_MS } from './truth/timing.js';
import type { Truth } from './truth/truth.js';
import type { Versions } from './truth/versions.js';

export type Invariant = 'A' | 'B' | 'C' | 'D' | 'E' | 'F' | 'G' | 'H' | 'I' | 'J';

export interface Violation {
  readonly invariant: Invariant;
  /**
   * Names the rule that was broken. A scenario is shrunk for as long as it breaks the same rule.
   */
  readonly rule: string;
  readonly text: string;
  readonly service?: string;
}

/** The endpoints to which a caller sends its calls at one moment. */
export interface Observation {
  readonly caller: CallerSpec;
  readonly startedAtMs: number;
  /** As ADDRESS:PORT. Empty if the caller found no instance. */
  readonly endpoints: readonly string[];
  /** True for a whole list, and false for a sample of picks. */
  readonly isComplete: boolean;
  /** False if the caller cannot reach a quorum, or has asked a member that is outside it. */
  readonly reachesQuorum: boolean;
  /** True if the caller can tell that one of the endpoints is not a suspect. */
  readonly hasConfirmedTarget?: boolean;
}

interface Call extends Observation {
  readonly truth: Truth;
  readonly service: Service;
  readonly versions: Versions;
  /** The servers of the service that have, or last had, the endpoints. */
  readonly targets: readonly Server[];
  /** The servers that match the caller's filter, and that nothing allows the cluster to omit. */
  readonly candidates: readonly Server[];
  /** The candidates that respond and pass their checks. */
  readonly eligible: readonly Server[];
}

interface CallRule {
  readonly invariant: Invariant;
  readonly rule: string;
  /**
   * What must have been unchanged for the settling time: the service and the cluster, only the
   * cluster, or nothing. With the first two, the caller must also reach a quorum.
   */
  readonly after: 'service' | 'cluster' | 'nothing';
  /** Describes the violation, with the caller as its subject. */
  check(call: Call): string | undefined;
}

const CALL_RULES: readonly CallRule[] = [
  { invariant: 'A', rule: 'failed-target', after: 'service', check: findFailedTarget },
  {
    invariant: 'A',
    rule: 'drained-target',
    after: 'service',
    check: (call) => call.eligible[0] && findDrainedTarget(call),
  },
  { invariant: 'B', rule: 'other-service', after: 'service', check: findOtherService },
  { invariant: 'C', rule: 'no-instance', after: 'service', check: findLostService },
  { invariant: 'C', rule: 'no-suspect', after: 'service', check: findLostSuspects },
  { invariant: 'C', rule: 'missing-instance', after: 'service', check: findMissingInstance },
  { invariant: 'C', rule: 'no-quorum', after: 'nothing', check: findLossWithoutQuorum },
  { invariant: 'D', rule: 'two-primaries', after: 'nothing', check: findSecondPrimary },
  { invariant: 'D', rule: 'displaced', after: 'cluster', check: findDisplacedPrimary },
  { invariant: 'E', rule: 'drain-ignored', after: 'cluster', check: findDrainedTarget },
  { invariant: 'E', rule: 'fail-open', after: 'service', check: findClosedFailOpen },
  { invariant: 'E', rule: 'idle-version', after: 'cluster', check: findIdleTarget },
  { invariant: 'J', rule: 'withheld-instance', after: 'service', check: findWithheldInstance },
  { invariant: 'J', rule: 'withheld-role', after: 'service', check: findWithheldRole },
  { invariant: 'J', rule: 'all-calls-fail', after: 'service', check: findAvoidableOutage },
];

export function checkObservation(truth: Truth, observation: Observation): Violation[] {
  const call = toCall(truth, observation);
  const isBound = isCallerBound(truth, observation);
  const applies = {
    nothing: true,
    cluster: isBound,
    service: isBound && truth.isSettled(call.service),
  };
  return CALL_RULES.flatMap(({ invariant, rule, after, check }) => {
    const text = applies[after] ? check(call) : undefined;
    if (!text) return [];
    return {
      invariant,
      rule,
      text: `${describeCaller(call.caller)} ${text}`,
      service: call.service.name,
    };
  });
}

/** Returns whether the caller has reached the quorum of a settled cluster for the settling time. */
export function isCallerBound(truth: Truth, { reachesQuorum, startedAtMs }: Observation): boolean {
  return reachesQuorum && truth.isClusterSettled && truth.nowMs() >= startedAtMs + SETTLE_MS;
}

export function describeCaller({ service, via, host, version, role, from }: CallerSpec): string {
  const filter = role ?? (version && `version ${version}`);
  return `the ${via} caller of ${service}${from ? `@${from}` : ''}${filter ? ` (${filter})` : ''} on ${host}`;
}

/** Returns whether the cluster must know the server, and no operator has taken it out. */
export function isCandidate(truth: Truth, server: Server): boolean {
  return truth.drains.getServerState(server) === 'undrained' && isRegistered(truth, server);
}

/** Returns whether the server is certain to have its own registration, unless it has timed out. */
export function isRegistered(truth: Truth, server: Server): boolean {
  const isPending = TRAITS[server.kind].reporter === 'none' && server.acknowledged === undefined;
  if (server.isLeaving || (isPending && !truth.reachesQuorum(server.host))) return false;
  return !hasExpiredAsCritical(truth, server) && !hasNamesake(truth, server);
}

/** Returns whether the cluster is certain to list the running process as healthy, drains aside. */
export function isListed(truth: Truth, server: Server): boolean {
  const isPending = TRAITS[server.kind].reporter === 'none' && server.acknowledged === undefined;
  return (
    server.isRunning &&
    !isPending &&
    truth.hasBeen(server, 'passing') &&
    isRegistered(truth, server)
  );
}

/** Returns whether only its version can keep traffic from the server. */
export function isServing(truth: Truth, server: Server): boolean {
  return server.weight > 0 && isListed(truth, server) && isCandidate(truth, server);
}

export function isHealthy(server: Server): boolean {
  return getPeriod(server).condition === 'passing' && respondToCall(server) === 'ok';
}

export function matchesTags({ version, role }: Server, caller: CallerSpec): boolean {
  return version === (caller.version ?? version) && role === (caller.role ?? role);
}

function toCall(truth: Truth, observation: Observation): Call {
  const { caller, endpoints } = observation;
  const service = truth.getService(caller.service);
  const primary = truth.getPrimary(service).server;
  const mayBePrimary = (server: Server) =>
    primary === undefined
      ? !mayBeDesignated(truth, service) && !truth.getPrimary(service).mayBeSuperseded(server)
      : server === primary;
  const matches = (server: Server) =>
    matchesTags(server, caller) && (caller.role !== 'primary' || mayBePrimary(server));
  const candidates = service.servers.filter(
    (server) => matches(server) && isCandidate(truth, server),
  );
  return {
    ...observation,
    truth,
    service,
    versions: truth.getVersions(service),
    targets: truth.listTargets(service, endpoints),
    candidates,
    eligible: candidates.filter(isHealthy),
  };
}

/** Returns whether an operator's record or an owner's gain of the tag may hold the primary role back. */
function mayBeDesignated(truth: Truth, service: Service): boolean {
  const { record, challengers } = truth.getPrimary(service);
  const mayHoldRole = (server: Server) =>
    !hasEntryEnded(truth, server) && !(isListed(truth, server) && isCandidate(truth, server));
  return record !== 'absent' || [...challengers].some(mayHoldRole);
}

function describeServer(server: Server): string {
  const { condition } = getPeriod(server);
  return `${getName(server)} (${server.kind} on ${server.host.name}, ${condition})`;
}

function findFailedTarget({
  truth,
  service,
  versions,
  targets,
  eligible,
}: Call): string | undefined {
  const healthy = service.servers.filter(
    (server) => isHealthy(server) && isCandidate(truth, server),
  );
  const active = healthy.filter((server) => versions.isActive(server));
  if (eligible.length === 0 || isBelowMinimumHealthy(service, active.length)) return undefined;
  const hasFailed = (server: Server) =>
    respondToCall(server) !== 'ok' || getPeriod(server).condition === 'failing';
  const isExcused = (server: Server) =>
    isFaultHidden(server) ||
    outranksIdleVersion(truth, server, healthy) ||
    isServedAsRestored(server) ||
    awaitsSuccessor(truth, server) ||
    hasNamesake(truth, server);
  const target = targets.find((server) => hasFailed(server) && !isExcused(server));
  return target && `calls ${describeServer(target)}, although ${getName(eligible[0]!)} is healthy`;
}

function findDrainedTarget({ truth, targets }: Call): string | undefined {
  const target = targets.find(
    (server) => truth.drains.getServerState(server) === 'drained' && !hasNamesake(truth, server),
  );
  return target && `calls ${describeServer(target)}, which a command has reported as drained`;
}

function findIdleTarget({ truth, versions, targets, eligible }: Call): string | undefined {
  const target = targets.find((server) => versions.isInactive(server) && isListed(truth, server));
  const active =
    target &&
    eligible.find((server) => versions.idlesOthers(server.version) && isListed(truth, server));
  return (
    active &&
    `calls ${describeServer(target)} of the idle version ${target.version}, although ${getName(active)} is healthy`
  );
}

function findOtherService({ truth, service, endpoints, targets }: Call): string | undefined {
  for (const endpoint of endpoints) {
    const target = targets.find((server) => getEndpoint(server) === endpoint);
    if (target === undefined) return `calls ${endpoint}, where the service has never run`;
    const listener = truth.findListener(endpoint);
    if (listener === undefined || listener.service === service) continue;
    if (!isFaultHidden(target) && !awaitsSuccessor(truth, target))
      return `reaches ${getName(listener)} at the address of ${describeServer(target)}`;
  }
  return undefined;
}

function findLostService(call: Call): string | undefined {
  const { endpoints } = call;
  const [server] = call.eligible;
  if (endpoints.length > 0 || server === undefined) return undefined;
  return `finds no instance, although ${describeServer(server)} responds`;
}

/** A primary is never served as a suspect, because D outranks C. */
function findLostSuspects({
  truth,
  versions,
  caller,
  endpoints,
  candidates,
}: Call): string | undefined {
  if (endpoints.length > 0 || caller.role === 'primary') return undefined;
  const server = candidates.find(
    (other) =>
      respondToCall(other) === 'ok' &&
      !isUnservedSuspect(truth, other) &&
      (caller.version === undefined || versions.isActive(other)),
  );
  return server && `finds no instance, although ${describeServer(server)} has only timed out`;
}

function findMissingInstance(call: Call): string | undefined {
  const { caller, versions, isComplete, targets, eligible } = call;
  if (!isComplete || targets.length === 0 || caller.role === 'primary') return undefined;
  const server = eligible.find(
    (other) =>
      other.weight > 0 &&
      versions.isActive(other) &&
      !targets.includes(other) &&
      !mayBeSmallCanary(call, other),
  );
  return server && `does not find ${describeServer(server)}`;
}

/** A service that was settled when the quorum was lost keeps its instances. */
function findLossWithoutQuorum(call: Call): string | undefined {
  const { truth, service, endpoints, candidates, startedAtMs } = call;
  if (endpoints.length > 0 || truth.quorum.length > 0 || truth.clusterChanges > 0) return undefined;
  const settledAtMs = truth.quorumChangedAtMs - SETTLE_MS;
  if (Math.max(service.changedAtMs, startedAtMs) > settledAtMs || !truth.wasSettledAtQuorumLoss)
    return undefined;
  const server = candidates.find(
    (other) =>
      getPeriod(other).sinceMs === truth.quorumChangedAtMs &&
      wasHealthy(other) &&
      truth.drains.isUndrainedSince(other, settledAtMs),
  );
  return server && `has lost ${describeServer(server)} with the quorum`;
}

function findSecondPrimary({ caller, targets }: Call): string | undefined {
  if (caller.role !== 'primary' || targets.length < 2) return undefined;
  return `calls both ${getName(targets[0]!)} and ${getName(targets[1]!)}`;
}

function findDisplacedPrimary({ truth, service, caller, targets }: Call): string | undefined {
  const primary = truth.getPrimary(service).server;
  if (caller.role !== 'primary' || primary === undefined) return undefined;
  const target = targets.find((server) => server !== primary);
  return target && `calls ${describeServer(target)}, although ${getName(primary)} is the primary`;
}

function findClosedFailOpen(call: Call): string | undefined {
  const { truth, service, caller, endpoints, targets, candidates } = call;
  if (!service.settings.failOpen || caller.role === 'primary') return undefined;
  const server = candidates.find(
    (other) => getPeriod(other).condition === 'failing' && wasHealthy(other),
  );
  if (server === undefined || mayHaveHealthyInstance(truth, service)) return undefined;
  if (endpoints.length === 0) return `finds no instance, although the service fails open`;
  const target = targets.find(
    (other) => getPeriod(other).condition === 'gone' && wasHealthy(other),
  );
  return target && `calls ${describeServer(target)}, although ${getName(server)} responds`;
}

/**
 * Returns the healthy entries of a plain lease registry that match the caller's filter, except those
 * that a drain in force excludes.
 */
function listOwedEntries({ truth, service, caller }: Call): Entry[] {
  const isOwed = (server: Server) =>
    matchesTags(server, caller) && truth.drains.getServerState(server) === 'undrained';
  return listHealthyEntries(truth, service).filter((entry) => entry.every(isOwed));
}

/** Returns whether a split that applies, or an available approved version, may exclude the server. */
function mayBeIdle({ truth, service, versions, targets }: Call, server: Server): boolean {
  if (!versions.isInactive(server)) return !versions.isSettled;
  // The catalog may still have an earlier version of a server that is not certain to be listed.
  const listVersions = (it: Server) => (isListed(truth, it) ? [it.version] : [...it.versions]);
  if (versions.approved !== undefined)
    return targets
      .flatMap(listVersions)
      .some(
        (it) => it !== server.version && (it === versions.approved || versions.idlesOthers(it)),
      );
  const mayBeAvailable = (it: Server) =>
    targets.includes(it) || (!it.hasLeft && (it.weight === 0 || mayLookHealthy(truth, it)));
  return service.servers
    .filter(mayBeAvailable)
    .flatMap(listVersions)
    .some((version) => versions.idlesOthers(version));
}

/** Consul's lists omit the new version of a split while it would exceed a share of up to 50 %. */
function mayBeSmallCanary(call: Call, { version }: Server): boolean {
  const { caller, service, versions, targets, endpoints } = call;
  const { split } = versions.progress;
  if (caller.via !== 'consul' || split?.version !== version || split.weight > 50) return false;
  const hasOldTarget = targets.some((it) => [...it.versions].some((other) => other !== version));
  const count = service.servers.filter((it) => [...it.versions].includes(version)).length;
  return hasOldTarget && 100 * count > split.weight * (count + endpoints.length);
}

/** A weight of 0 and a version policy are settings, which exclude an instance beside another one. */
function findWithheldInstance(call: Call): string | undefined {
  const { caller, targets, isComplete } = call;
  if (caller.role === 'primary' || (targets.length > 0 && !isComplete)) return undefined;
  const isExcluded = (server: Server) =>
    targets.length > 0 &&
    (server.weight === 0 || mayBeIdle(call, server) || mayBeSmallCanary(call, server));
  const entry = listOwedEntries(call).find(
    (servers) => !servers.some((server) => targets.includes(server) || isExcluded(server)),
  );
  return entry && `does not find ${describeServer(entry[0]!)}, which a lease registry lists`;
}

function findWithheldRole(call: Call): string | undefined {
  const { truth, service, caller, endpoints } = call;
  if (caller.role !== 'primary' || endpoints.length > 0) return undefined;
  const entries = mayBeDesignated(truth, service) ? [] : listOwedEntries(call);
  const primary = truth.getPrimary(service);
  const entry = entries.find((servers) => !servers.some((it) => primary.mayBeSuperseded(it)));
  return entry && `finds no primary, although a lease registry lists ${describeServer(entry[0]!)}`;
}

/**
 * The reasons for which a caller may fail all its calls beside a server that would respond. No other
 * setting is one. The selected region is another: `checkCall` judges a call only within its region.
 */
const OUTAGE_EXCEPTIONS: Readonly<Record<string, (call: Call, server: Server) => boolean>> = {
  drain: ({ truth }, server) => truth.drains.getServerState(server) !== 'undrained',
  // A split omits a small canary only until the failure of the old version can have been noticed.
  splitOrApprovedVersion: (call, server) =>
    mayBeIdle(call, server) ||
    (mayBeSmallCanary(call, server) && call.targets.some((it) => mayLookHealthy(call.truth, it))),
  record: ({ truth, service, caller }) =>
    caller.role === 'primary' && truth.getPrimary(service).record !== 'absent',
  // Without a record, a claimant that has gained the tag keeps the role while it is DOWN.
  gainedTag: ({ truth, service, caller }) =>
    caller.role === 'primary' && mayBeDesignated(truth, service),
  superseded: ({ truth, service, caller }, server) =>
    caller.role === 'primary' && truth.getPrimary(service).mayBeSuperseded(server),
  // A role has one holder, even if its calls fail and no check reveals that.
  roleHolder: ({ truth, caller, targets }) =>
    caller.role === 'primary' && targets.some((it) => mayLookHealthy(truth, it)),
  zeroWeight: ({ targets }, { weight }) => weight === 0 && targets.some((it) => it.weight > 0),
};

/** All calls fail, although most of the entries of a plain lease registry would serve them. */
function findAvoidableOutage(call: Call): string | undefined {
  const { truth, service, caller, targets, isComplete } = call;
  // A sample of picks can miss the servers that respond, unless there is at most one endpoint.
  if (!isComplete && targets.length > 0 && caller.role !== 'primary') return undefined;
  const serves = (server: Server) => respondToCall(server) === 'ok' && server.defect !== 'failing';
  if (targets.some(serves)) return undefined;
  const listed = service.servers.filter(
    (it) => matchesTags(it, caller) && !it.hasLeft && mayLookHealthy(truth, it),
  );
  const serving = listHealthyEntries(truth, service).filter((entry) =>
    entry.every((it) => matchesTags(it, caller) && serves(it)),
  );
  if (2 * serving.length <= listed.length) return undefined;
  const isExcused = (server: Server) =>
    Object.values(OUTAGE_EXCEPTIONS).some((applies) => applies(call, server));
  const entry = serving.find((servers) => !servers.some(isExcused));
  return (
    entry &&
    `fails all calls, although ${serving.length} of the ${listed.length} servers in a lease registry respond, such as ${describeServer(entry[0]!)}`
  );
}
