/** Keeps the versions of the ground truth up to date, and has each change of a rollout judged. */
import { hasNamesake, mayForgetSize, mayLookRedeployed } from './exceptions.js';
import { isCandidate, isHealthy, isListed, isServing, type Violation } from './invariants.js';
import {
  checkProgress,
  checkReplacement,
  checkTransition,
  mayBeHealthy,
} from './rollout-invariants.js';
import { CALLER_HOSTS } from './scenario.js';
import { getPeriod, respondToCall, type Server, type Service } from './truth/servers.js';
import { NOTICE_MS, RETIREMENT_MS, SETTLE_MS, VERSIONS_SETTLE_MS } from './truth/timing.js';
import type { Truth } from './truth/truth.js';
import {
  hasThirdVersion,
  type Progress,
  type Retirement,
  type Rollout,
  type RolloutHistory,
} from './truth/versions.js';

/** How long a failed call can stay in the statistics from which a rollout takes its baseline. */
const BASELINE_MS = 150_000;
const RIVAL_WEIGHT_RATIO_MAX = 3;

/** Called at the moment at which the cluster commits a change of a split or a rollout. */
export function recordProgress(truth: Truth, service: Service, next: Progress): Violation[] {
  const versions = truth.getVersions(service);
  const [previous, { rollout }] = [versions.progress.rollout, next];
  const violations = updateVersions(truth, service);
  violations.push(...checkReplacement(service, versions.rolloutInProgress, next));
  if (rollout !== undefined && rollout.id !== previous?.id)
    versions.history = beginHistory(truth, service, rollout);
  else if (rollout !== undefined) {
    violations.push(...checkTransition(truth, service, previous!, rollout));
    if (rollout.weight !== previous!.weight) versions.history!.waitingSinceMs = truth.nowMs();
  }
  versions.advance(next, (version) => {
    const replaced = service.servers.filter(
      (server) =>
        (server.versions.has(version) && !server.hasLeft) ||
        versions.retired.get(version)?.servers?.has(server),
    );
    return new Map(replaced.map((it) => [it, it.version === version && isListed(truth, it)]));
  });
  return violations;
}

/** Called several times per second, so that it sees every fault. */
export function updateVersions(truth: Truth, service: Service): Violation[] {
  const { retired, rolloutInProgress: rollout, history } = truth.getVersions(service);
  for (const [version, retirement] of retired) {
    updateRetirement(truth, service, version, retirement);
    if (truth.nowMs() > retirement.possiblyUsedAtMs + RETIREMENT_MS + VERSIONS_SETTLE_MS)
      retired.delete(version);
  }
  updatePeak(truth, service);
  if (rollout === undefined) return [];
  updateHistory(truth, service, rollout, history!);
  return checkProgress(truth, service, rollout);
}

function updateRetirement(truth: Truth, service: Service, version: number, retirement: Retirement) {
  const [nowMs, { servers }] = [truth.nowMs(), retirement];
  retirement.mayHaveExpired ||= nowMs > retirement.usedAtMs + RETIREMENT_MS - VERSIONS_SETTLE_MS;
  // A member that starts, or installs a snapshot, counts the time anew.
  if (!truth.isClusterSettled) retirement.possiblyUsedAtMs = nowMs;
  for (const server of servers?.keys() ?? service.servers) {
    if (server.hasLeft) servers?.delete(server);
    if (server.hasLeft || !server.versions.has(version)) continue;
    if (mayLookRedeployed(truth, server)) servers?.set(server, false);
    // A retirement lists instance IDs, which the servers of a cloned host share.
    for (const other of service.servers)
      if (other !== server && other.id === server.id) servers?.set(other, false);
    if (isListed(truth, server) && server.version !== version) continue;
    retirement.possiblyUsedAtMs = nowMs;
    if (isListed(truth, server) && servers?.get(server) !== false) retirement.usedAtMs = nowMs;
  }
}

function updatePeak(truth: Truth, service: Service): void {
  const versions = truth.getVersions(service);
  const { split } = versions.progress;
  const isActive = (server: Server) =>
    versions.isIn(server, 'active') &&
    server.version !== split?.version &&
    isServing(truth, server);
  versions.peak = mayForgetSize(truth, versions)
    ? 0
    : Math.max(versions.peak, service.servers.filter(isActive).length);
}

function beginHistory(truth: Truth, service: Service, rollout: Rollout): RolloutHistory {
  const [nowMs, versions] = [truth.nowMs(), truth.getVersions(service)];
  const old = service.servers.filter((it) => rollout.oldVersions.some((v) => it.versions.has(v)));
  // The command has read the instances a moment ago.
  const wasCounted = (server: Server) =>
    rollout.oldVersions.includes(server.version) &&
    versions.isIn(server, 'active') &&
    isServing(truth, server) &&
    truth.drains.isUndrainedSince(server, nowMs - SETTLE_MS);
  const hadOutage = versions.outageEndsAtMs > nowMs - BASELINE_MS;
  return {
    startedAtMs: nowMs,
    oldCount: {
      min: old.filter(wasCounted).length,
      max: old.filter((server) => mayBeHealthy(truth, server)).length,
    },
    waitingSinceMs: nowMs,
    isDisturbed: hadOutage,
    mayLackReports: false,
    hasFaultyBaseline: hadOutage,
    outages: 0,
    crashes: new Map(),
  };
}

function updateHistory(truth: Truth, service: Service, rollout: Rollout, history: RolloutHistory) {
  const [nowMs, versions] = [truth.nowMs(), truth.getVersions(service)];
  if (rollout.isHeld || rollout.state === 'paused' || !truth.acceptsCommands)
    history.waitingSinceMs = nowMs;
  history.mayLackReports ||=
    !truth.isClusterIntact ||
    nowMs < versions.failedOverAtMs + SETTLE_MS ||
    CALLER_HOSTS.map((name) => truth.hosts.get(name)!).some(
      ({ isAgentRunning, changedAtMs }) => !isAgentRunning || nowMs < changedAtMs + SETTLE_MS,
    );
  const hasFailed = (version: number) =>
    (versions.failedAtMs.get(version) ?? -Infinity) > nowMs - BASELINE_MS;
  const isReference = (server: Server) =>
    rollout.oldVersions.includes(server.version) &&
    !versions.retired.get(server.version)?.servers?.has(server) &&
    server.weight > 0 &&
    isHealthy(server) &&
    isCandidate(truth, server);
  // A rollout whose only step is 100 % has nothing to compare with but the calls before its start.
  const mayLackBaseline =
    rollout.weight === 0 && (history.mayLackReports || history.oldCount.min === 0);
  history.hasFaultyBaseline ||=
    nowMs < versions.failedOverAtMs + SETTLE_MS ||
    mayLackBaseline ||
    rollout.oldVersions.some(hasFailed) ||
    !service.servers.some(isReference);
  // Old servers with weight 0 cannot share the traffic with the new ones.
  const mayBeWeightless =
    !service.servers.some(isReference) && service.servers.some(({ weight }) => weight === 0);
  history.isDisturbed ||=
    mayBeWeightless ||
    history.mayLackReports ||
    hasFailed(rollout.version) ||
    !(rollout.requiresVerify ? versions.verifierCount : versions.loads.size) ||
    !isSoundAndSufficient(truth, service, rollout, history);
  for (const server of service.servers)
    if (server.version === rollout.version && isCrashNoticed(truth, server, history))
      history.crashes.set(server, getPeriod(server).sinceMs);
}

/** Returns whether the new servers have been healthy since before the rollout, and are enough. */
function isSoundAndSufficient(
  truth: Truth,
  service: Service,
  rollout: Rollout,
  { startedAtMs, oldCount }: RolloutHistory,
): boolean {
  const { version } = rollout;
  const servers = service.servers.filter((it) => it.versions.has(version) && !it.hasLeft);
  const isSound = (server: Server) =>
    server.version === version &&
    server.defect === undefined &&
    isHealthy(server) &&
    isCandidate(truth, server) &&
    getPeriod(server).sinceMs <= startedAtMs - NOTICE_MS;
  const weighted = servers.filter(({ weight }) => weight > 0);
  // At 100 %, a third version may leave the new one too few requests.
  const rivals = service.servers.filter((server) => hasThirdVersion(server, rollout));
  if (sumWeights(rivals) > RIVAL_WEIGHT_RATIO_MAX * sumWeights(servers)) return false;
  return servers.every(isSound) && 2 * weighted.length >= Math.max(1, oldCount.max);
}

function sumWeights(servers: readonly Server[]): number {
  return servers.reduce((sum, { weight }) => sum + weight, 0);
}

function isCrashNoticed(truth: Truth, server: Server, history: RolloutHistory): boolean {
  const [previous, current] = server.history.slice(-2);
  if (current === undefined || previous!.condition !== 'passing') return false;
  if (respondToCall(server) !== 'refused' || server.reuse || hasNamesake(truth, server))
    return false;
  const { sinceMs } = current;
  const wasUp = sinceMs >= previous!.sinceMs + NOTICE_MS && sinceMs > history.startedAtMs;
  return wasUp && server.host.changedAtMs < sinceMs && truth.nowMs() >= sinceMs + NOTICE_MS;
}
