/**
 * Invariant I, which judges the region that calls reach. To add a rule, append it to `REGION_RULES`.
 * Within that region, its own ground truth judges the calls by the rules in `invariants.ts`.
 *
 * The invariant also means the following:
 *
 * - At any time, a caller uses one region, which is its own or one that it imports from directly.
 *   A primary is local unless the lookup names a region.
 * - Over a working link, A, B, D and E hold for copies. Departed instances have none, and the
 *   smaller side of a remote split gets no calls while both of its versions are healthy.
 * - Without a route to a remote quorum, the copies stay listed as suspects, as a last resort.
 * - Copies do not count as local instances, and `status` lists a service that has failed over.
 */
import { hasNamesake, isFaultHidden } from './exceptions.js';
import {
  checkObservation,
  describeCaller,
  isCallerBound,
  isCandidate,
  isListed,
  matchesTags,
  type Observation,
  type Violation,
} from './invariants.js';
import {
  hasSmallerShare,
  isPolicyChanging,
  listCapacities,
  listExported,
  listPossibleRegions,
} from './region-capacity.js';
import type { Region } from './scenario.js';
import type { Link } from './truth/links.js';
import { getName, getPeriod, type Server, type Service } from './truth/servers.js';
import { SETTLE_MS } from './truth/timing.js';
import type { Truth } from './truth/truth.js';

interface RegionCall extends Observation {
  readonly truth: Truth;
  readonly service: Service;
  /** The regions of the endpoints. */
  readonly reached: readonly Region[];
  /** The regions in which a bound caller's endpoints may be. */
  readonly possible: readonly Region[];
}

/** A call that has reached, or must have reached, another region. */
interface RemoteCall extends RegionCall {
  readonly link: Link;
  readonly targets: readonly Server[];
}

/** Describes the violation, with the caller as its subject. */
type Rules<Call> = Readonly<Record<string, (call: Call) => string | undefined>>;

const REGION_RULES = {
  always: {
    'two-regions': ({ reached }) =>
      reached.length > 1 ? `calls both ${reached.join(' and ')}` : undefined,
    transitive: findUnimportedTarget,
    'remote-primary': findRemotePrimary,
  } satisfies Rules<RegionCall>,
  /** For callers that reach the quorum of a settled cluster, as are the following ones. */
  bound: { 'wrong-region': findWrongRegion, 'no-failover': findMissingFailover },
  /** By the state of the link. */
  current: {
    'departed-copy': findDepartedCopy,
    'missing-copy': findMissingCopy,
    'remote-canary': findRemoteCanary,
  },
  stale: { 'not-stale': findConfirmedCopy, 'lost-copies': findLostCopies },
  unknown: {},
};

/** Judges an observation by all rules for calls. */
export function checkCall(truth: Truth, observation: Observation): Violation[] {
  if (truth.peers.length === 0) return checkObservation(truth, observation);
  const call = toRegionCall(truth, observation);
  const { caller, service, reached, possible } = call;
  const isBound = isCallerBound(truth, observation);
  const violations = applyRules(REGION_RULES.always, call);
  if (isBound) violations.push(...applyRules(REGION_RULES.bound, call));
  if (violations.length > 0) return violations;
  // The region is selected before the filter, which may match nothing there.
  const mayBeElsewhere =
    isFiltered(call) && followsFailover(call) && service.settings.failover !== undefined;
  const isCertain = possible.length === 1 && (isBound || !mayBeElsewhere);
  const region =
    reached[0] ?? (isCertain ? possible[0] : isFiltered(call) ? undefined : truth.region);
  if (region === truth.region) return checkObservation(truth, observation);
  const link = region && truth.links.get(region);
  if (!link || !isBound) return [];
  const targets = link.remote.listTargets(link.remote.getService(service.name), call.endpoints);
  violations.push(...applyRules(REGION_RULES[link.state], { ...call, link, targets }));
  if (link.state !== 'current' || targets.length === 0) return violations;
  // The remote region has routed the service without the caller's filter.
  const { version: _, role, ...fields } = caller;
  const remoteCaller = { ...fields, ...(role === 'primary' && { role }) };
  const found = checkObservation(link.remote, {
    ...observation,
    caller: remoteCaller,
    isComplete: false,
  });
  return [...violations, ...found.map((it) => ({ ...it, text: `${it.text} in ${region}` }))];
}

function toRegionCall(truth: Truth, observation: Observation): RegionCall {
  const { caller, endpoints } = observation;
  const service = truth.getService(caller.service);
  const reached = [...new Set(endpoints.map((endpoint) => truth.locate(endpoint).region))].sort();
  const possible = followsFailover(observation)
    ? listPossibleRegions(truth, service)
    : [caller.from ?? truth.region];
  return { ...observation, truth, service, reached, possible };
}

function applyRules<Call extends RegionCall>(rules: Rules<Call>, call: Call): Violation[] {
  const { caller } = call;
  return Object.entries(rules).flatMap(([rule, check]) => {
    const text = check(call);
    return text
      ? { invariant: 'I', rule, text: `${describeCaller(caller)} ${text}`, service: caller.service }
      : [];
  });
}

export function followsFailover({ caller }: Observation): boolean {
  return caller.from === undefined && caller.role !== 'primary';
}

function isFiltered({ caller }: Observation): boolean {
  return caller.version !== undefined || caller.role !== undefined;
}

function findUnimportedTarget({ truth, caller, reached }: RegionCall): string | undefined {
  const region = reached.find(
    (it) => it !== (caller.from ?? it) || !truth.canLookUp(caller.service, it),
  );
  return region && `calls ${region}, which it has not asked for or which has no link`;
}

function findRemotePrimary({ truth, caller, reached }: RegionCall): string | undefined {
  if (caller.role !== 'primary' || caller.from !== undefined) return undefined;
  const region = reached.find((it) => it !== truth.region);
  return region && `calls a primary in ${region}`;
}

function findWrongRegion({ reached, possible }: RegionCall): string | undefined {
  const region = reached.find((it) => !possible.includes(it));
  return region && `calls ${region}, although the traffic belongs to ${possible.join(' or ')}`;
}

function findMissingFailover(call: RegionCall): string | undefined {
  const { truth, service, endpoints } = call;
  if (
    endpoints.length > 0 ||
    isFiltered(call) ||
    !followsFailover(call) ||
    isPolicyChanging(truth, service)
  )
    return undefined;
  const healthy = listCapacities(truth, service).find(
    ({ region, min }) => region !== truth.region && min > 0,
  );
  return healthy && `finds no instance, although ${healthy.region} is healthy`;
}

function findDepartedCopy({ link: { remote }, targets }: RemoteCall): string | undefined {
  const target = targets.find((it) => it.hasLeft && !isFaultHidden(it) && !hasNamesake(remote, it));
  return target && `calls ${getName(target)}, which has left ${remote.region}`;
}

function findMissingCopy({
  link: { remote },
  caller,
  targets,
  isComplete,
}: RemoteCall): string | undefined {
  if (targets.length > 0 && !isComplete) return undefined;
  if (caller.role === 'primary' || !remote.isSettled(remote.getService(caller.service)))
    return undefined;
  const server = listExported(remote, caller.service).find(
    (it) => matchesTags(it, caller) && !targets.includes(it),
  );
  return server && `does not find ${getName(server)} of ${remote.region}`;
}

function findRemoteCanary({ link: { remote }, caller, targets }: RemoteCall): string | undefined {
  const target = targets.find((it) => hasSmallerShare(remote, it) && isListed(remote, it));
  if (target === undefined || listExported(remote, caller.service).length === 0) return undefined;
  // A split applies only while its old version is available.
  const { oldVersions } = remote.getVersions(target.service).progress.split!;
  const old = target.service.servers.filter(({ version }) => oldVersions.includes(version));
  if (!old.some((it) => isListed(remote, it) && isCandidate(remote, it))) return undefined;
  return `calls ${getName(target)}, whose version has the smaller share in ${remote.region}`;
}

function findConfirmedCopy({ link, hasConfirmedTarget }: RemoteCall): string | undefined {
  return hasConfirmedTarget
    ? `takes the copies from ${link.remote.region} for current, although nothing confirms them`
    : undefined;
}

/** A server that has been unchanged since before a cut keeps its copy, unless a restore loses it. */
function findLostCopies(call: RemoteCall): string | undefined {
  const { truth, caller, endpoints, link } = call;
  const { remote } = link;
  if (endpoints.length > 0 || isFiltered(call)) return undefined;
  const sinceMs = link.confirmedAtMs - SETTLE_MS;
  const { changedAtMs } = remote.getVersions(remote.getService(caller.service));
  if (
    Math.max(changedAtMs, truth.quorumChangedAtMs, remote.clusterSettlesAtMs - SETTLE_MS) > sinceMs
  )
    return undefined;
  const server = listExported(remote, caller.service).find(
    (it) => getPeriod(it).sinceMs <= sinceMs && remote.drains.isUndrainedSince(it, sinceMs),
  );
  return server && `has lost ${getName(server)} with the link to ${remote.region}`;
}
