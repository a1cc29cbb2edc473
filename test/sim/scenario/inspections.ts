/**
 * The invariants that judge reports: F, H, and the parts of E and I that concern listings. They run at
 * each quiet point, when everything has settled. To add one, append it to `INSPECTION_RULES`.
 */

import { readFileSync } from 'node:fs';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { METRIC_TABLE } from '../../../src/server/member/metrics/metric-definitions.js';
import { createSnapshotReader } from '../../../src/server/member/metrics/scrape-snapshot.js';
import { hasBeenHealthy, hasNamesake, isFaultHidden, isMinorCanary } from './exceptions.js';
import {
  describeCaller,
  isCallerBound,
  isHealthy,
  isListed,
  isServing,
  type Observation,
  type Violation,
} from './invariants.js';
import { isEstablished } from './operations/claims.js';
import { listPossibleRegions, mayBeUp } from './region-capacity.js';
import { followsFailover } from './region-invariants.js';
import { CALLER_HOSTS, type Region } from './scenario.js';
import { serveConsul } from './system/consul.js';
import { getCatalogName } from './system/registrants.js';
import type { System } from './system/system.js';
import { getEndpoint, getName, type Server, type Service } from './truth/servers.js';

/** The path is relative to the repository, which is the working directory of all test tools. */
const ALERT_RULES = readFileSync('cluster/prometheus/rollcall.rules.yaml', 'utf8');
/** The values of the label `reason` of `rollcall_service_health` on which an alert fires. */
const ALERTED_REASONS = new Set(
  [...ALERT_RULES.matchAll(/rollcall:service_health\{reason=~?"([^"]+)"\}(?! and on)/g)].flatMap(
    ([, reasons]) => reasons!.split('|'),
  ),
);

const ALERTS_ON_HELD_ROLLOUT = ALERT_RULES.includes('rollcall:rollout{phase="held"}');

/** An older observation is that of a caller which has stopped. */
const OBSERVATION_AGE_MS_MAX = 2_000;

interface Reports {
  /** The services that `rollcall status` lists as unhealthy. */
  readonly unhealthy: readonly string[];
  /** The services for which it reports idle instances or an unapproved version. */
  readonly idle: readonly string[];
  /** The instances that it lists as having registered into a drain, as SERVICE/ID. */
  readonly registeredIntoDrain: readonly string[];
  /** The reason in the health metric, by service. */
  readonly reasons: ReadonlyMap<string, string>;
  /** The number of instances that are UP in the metric, by service. */
  readonly upCounts: ReadonlyMap<string, number>;
  /** The phase of each service's rollout, in `rollcall status` and in the metric. */
  readonly phases: Readonly<Record<'status' | 'metric', ReadonlyMap<string, string>>>;
  /** The names that `rollcall hosts` lists. */
  readonly hosts: readonly string[];
  readonly consulNodes: readonly { readonly Node: string; readonly Address: string }[];
}

interface InspectionRule extends Omit<Violation, 'text'> {
  check(system: System, reports: Reports): string | undefined;
}

const INSPECTION_RULES: readonly InspectionRule[] = [
  { invariant: 'E', rule: 'host-not-listed', check: findUnlistedHost },
  { invariant: 'E', rule: 'host-listed-twice', check: findDuplicateHost },
  { invariant: 'F', rule: 'unreported-outage', check: findUnreportedOutage },
  { invariant: 'F', rule: 'unreported-claim', check: findUnreportedClaim },
  { invariant: 'F', rule: 'unreported-rollout', check: findUnreportedRollout },
  { invariant: 'J', rule: 'unreported-idle', check: findUnreportedIdle },
  { invariant: 'H', rule: 'unreported-shortage', check: findUnreportedShortage },
  { invariant: 'I', rule: 'unreported-failover', check: findUnreportedFailover },
  { invariant: 'I', rule: 'copy-as-capacity', check: findCountedCopy },
  { invariant: 'J', rule: 'unreported-drain', check: findUnreportedDrain },
];

/** The findings count only if `isUnchanged` still returns true when all reports have been read. */
export async function inspect(system: System, isUnchanged: () => boolean): Promise<void> {
  const reports = await readReports(system);
  if (reports === undefined || !isUnchanged()) return;
  system.world.count('inspections');
  for (const { invariant, rule, check } of INSPECTION_RULES) {
    const text = check(system, reports);
    if (text !== undefined) system.report({ invariant, rule, text });
  }
}

async function readReports(system: System): Promise<Reports | undefined> {
  const { truth, operator, members, world } = system;
  const [name] = truth.quorum;
  const member = name && members.get(name).member;
  if (!member) return undefined;
  const host = truth.hosts.get(CALLER_HOSTS[0]!)!;
  const [status, hosts, nodes, snapshot] = await Promise.all([
    operator.run('status -o json'),
    operator.run('hosts -o json'),
    members.request(host, name, ({ consul }) =>
      serveConsul(consul, { route: 'GET /v1/catalog/nodes' }, host.address),
    ),
    // Virtual time stands still, so the scrape ends within its first slice.
    system.run.outsideTime(
      createSnapshotReader(member, {
        ...systemTime,
        nowMs: () => world.nowMs(),
        wallMs: () => world.wallMs(),
      }),
    ),
  ]);
  // `status` fails while a member is down, but prints its report.
  const {
    unhealthy,
    rollouts,
    registeredIntoDrain,
    versions,
  }: Record<string, { service: string; id?: string }[] | null> = JSON.parse(status.stdout || '{}');
  if (!unhealthy || hosts.outcome !== 'ok') return undefined;
  const samples = METRIC_TABLE.service_health!.values(snapshot);
  const toPhases = (rows: readonly Record<string, unknown>[]) =>
    new Map(rows.map(({ service, phase }) => [String(service), String(phase)]));
  return {
    phases: {
      status: toPhases(rollouts ?? []),
      metric: toPhases(METRIC_TABLE.rollout!.values(snapshot).map(({ labels }) => labels!)),
    },
    unhealthy: unhealthy.map(({ service }) => service),
    idle: versions!.map(({ service }) => service),
    registeredIntoDrain: (registeredIntoDrain ?? []).map(({ service, id }) => `${service}/${id}`),
    reasons: new Map(
      samples.map(({ labels }) => [String(labels!.service), String(labels!.reason)]),
    ),
    upCounts: new Map(
      METRIC_TABLE.instances!.values(snapshot)
        .filter(({ labels }) => labels!.state === 'UP')
        .map(({ labels, value }) => [String(labels!.service), value]),
    ),
    hosts: JSON.parse(hosts.stdout).map(({ host }: { host: string }) => host),
    consulNodes: nodes?.status === 200 ? JSON.parse(String(nodes.body)) : [],
  };
}

function findUnlistedHost({ truth }: System, { hosts }: Reports): string | undefined {
  // A machine that ran for a while may not have reached the cluster, or be newer than a backup.
  const host = [...truth.hosts.values()].find(
    ({ agentName, isClone, isUp, launchedAtMs }) =>
      agentName && !isClone && (isUp || launchedAtMs === undefined) && !hosts.includes(agentName),
  );
  return host && `rollcall hosts does not list ${host.name}`;
}

function findDuplicateHost({ truth }: System, { hosts, consulNodes }: Reports): string | undefined {
  for (const {
    name,
    agentName,
    address,
    isClone,
    predecessor,
    successor,
  } of truth.hosts.values()) {
    // Two machines have had the address, and the record of the first one stays.
    if ((predecessor ?? successor) !== undefined) continue;
    if (isClone || hasNamesake(truth, { host: truth.hosts.get(name)! })) continue;
    const names = new Set([
      ...hosts.filter((listed) => listed === agentName || listed === address),
      ...consulNodes.filter(({ Address }) => Address === address).map(({ Node }) => Node),
    ]);
    if (names.size > 1)
      return `rollcall hosts and Consul's nodes list ${name} as ${[...names].join(' and ')}`;
  }
  return undefined;
}

/** Omits the callers whose calls may be, or may just have been, another region's to report. */
function listCurrentObservations({ truth, observations }: System) {
  const isLocal = (observation: Observation): boolean => {
    const { caller, endpoints } = observation;
    if (!followsFailover(observation)) return caller.from === undefined;
    const isSteady = (region: Region) =>
      region === truth.region || truth.links.get(region)!.state === 'stale';
    const regions = listPossibleRegions(truth, truth.getService(caller.service));
    return regions.every(isSteady) && endpoints.every((it) => truth.locate(it) === truth);
  };
  return [...observations.values()].filter(
    (it) =>
      it.atMs > truth.nowMs() - OBSERVATION_AGE_MS_MAX && isCallerBound(truth, it) && isLocal(it),
  );
}

function findSilence({ name }: Service, { unhealthy, reasons }: Reports): string | undefined {
  if (!unhealthy.includes(name)) return `rollcall status does not list ${name}`;
  const reason = reasons.get(name) ?? 'none';
  return ALERTED_REASONS.has(reason) ? undefined : `no alert fires for its health, ${reason}`;
}

/**
 * A caller finds no server that responds. A filter is the caller's own matter, except `primary`.
 */
function findUnreportedOutage(system: System, reports: Reports): string | undefined {
  const { truth } = system;
  for (const observation of listCurrentObservations(system)) {
    const { caller, endpoints } = observation;
    const service = truth.getService(caller.service);
    if (caller.version !== undefined || caller.role === 'replica') continue;
    if (endpoints.some((endpoint) => truth.respond(endpoint, 'call') === 'ok')) continue;
    if (endpoints.length > 0 && (!observation.isComplete || service.servers.some(isFaultHidden)))
      continue;
    // Without a record, nothing remains of a primary whose registration has ended.
    const isForgotten = (server: Server) =>
      caller.role === 'primary' &&
      truth.getPrimary(service).record !== 'present' &&
      !isEstablished(truth, server) &&
      !truth.hasBeen(server, 'failing');
    const isWanted = service.servers.some(
      (server) =>
        !server.isLeaving &&
        !isForgotten(server) &&
        server.role === (caller.role ?? server.role) &&
        hasBeenHealthy(truth, server),
    );
    const silence = isWanted && findSilence(service, reports);
    if (silence) return `all calls of ${describeCaller(caller)} fail, but ${silence}`;
  }
  return undefined;
}

/** A drained claimant is no conflict, because not even a tag filter routes to it. */
function findUnreportedClaim({ truth }: System, reports: Reports): string | undefined {
  for (const service of truth.services.values()) {
    const isClaiming = service.servers.filter(
      (server) =>
        server.role === 'primary' &&
        isEstablished(truth, server) &&
        isHealthy(server) &&
        truth.drains.getServerState(server) === 'undrained',
    );
    const silence = isClaiming.length > 1 && findSilence(service, reports);
    if (silence)
      return `${isClaiming.map(getName).join(' and ')} claim to be the primary, but ${silence}`;
  }
  return undefined;
}

/** A new machine that is subject to the drain of its predecessor must be reported. */
function findUnreportedDrain({ truth }: System, reports: Reports): string | undefined {
  const server = truth.servers.find(
    (it) =>
      [it, it.host].every((own) => truth.drains.getState(own) === 'undrained') &&
      isListed(truth, it) &&
      truth.drains.getServerState(it) === 'drained' &&
      !reports.registeredIntoDrain.includes(getCatalogName(it)),
  );
  return server && `${getName(server)} has registered into a drain, but rollcall status omits it`;
}

function findUnreportedRollout({ truth }: System, { phases }: Reports): string | undefined {
  for (const service of truth.services.values()) {
    const rollout = truth.getVersions(service).rolloutInProgress;
    const unheld = rollout?.state === 'running' && rollout.reason ? 'waiting' : rollout?.state;
    const expected = rollout?.isHeld ? 'held' : unheld;
    const subject = `the rollout of ${service.name} is ${expected ?? 'over'}`;
    for (const [source, byService] of Object.entries(phases))
      if (byService.get(service.name) !== expected)
        return `${subject}, but the ${source} says ${byService.get(service.name) ?? 'nothing'}`;
    if (expected === 'held' && !ALERTS_ON_HELD_ROLLOUT) return `${subject}, but no alert fires`;
  }
  return undefined;
}

function findUnreportedIdle({ truth }: System, { idle }: Reports): string | undefined {
  for (const service of truth.services.values()) {
    const versions = truth.getVersions(service);
    if (versions.rolloutInProgress || idle.includes(service.name)) continue;
    const serving = service.servers.filter((server) => isServing(truth, server));
    const server = serving.find((it) => versions.isInactive(it));
    if (server && serving.some(({ version }) => versions.idlesOthers(version)))
      return `${getName(server)} is idle, but rollcall status does not say so`;
  }
  return undefined;
}

/** A caller uses fewer than half of the earlier number of servers, and leaves out a healthy one. */
function findUnreportedShortage(system: System, reports: Reports): string | undefined {
  const { truth } = system;
  for (const { caller, endpoints, isComplete } of listCurrentObservations(system)) {
    const service = truth.getService(caller.service);
    const versions = truth.getVersions(service);
    const { peak } = versions;
    if (!isComplete || caller.version || caller.role || 2 * endpoints.length >= peak) continue;
    const idle = service.servers.find(
      (server) =>
        isServing(truth, server) &&
        !endpoints.includes(getEndpoint(server)) &&
        !(caller.via === 'consul' && isMinorCanary(versions, server, endpoints.length)),
    );
    const silence = idle && findSilence(service, reports);
    if (silence)
      return `${endpoints.length} servers have the load of ${peak} while ${getName(idle)} is idle, but ${silence}`;
  }
  return undefined;
}

function findUnreportedFailover(
  { truth }: System,
  { unhealthy, reasons }: Reports,
): string | undefined {
  for (const service of truth.services.values()) {
    const [{ name }, regions] = [service, listPossibleRegions(truth, service)];
    if (!regions.includes(truth.region) && !unhealthy.includes(name))
      return `${name} has failed over, but rollcall status does not list it`;
    if (regions.join() === truth.region && reasons.get(name) === 'failed_over')
      return `${name} has not failed over, but its health says so`;
  }
  return undefined;
}

function findCountedCopy({ truth }: System, { upCounts }: Reports): string | undefined {
  for (const name of new Set([...truth.links.values()].flatMap(({ services }) => services))) {
    const { length } = truth.getService(name).servers.filter((server) => mayBeUp(truth, server));
    const count = upCounts.get(name) ?? 0;
    if (count > length)
      return `the metric has ${count} instances of ${name} UP, but the region has at most ${length}`;
  }
  return undefined;
}
