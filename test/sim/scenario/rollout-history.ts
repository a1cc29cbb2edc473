/** Keeps the versions of the ground truth up to date, and has each change of a rollout judged. */
import { hasNamesake, mayForgetSize } from './exceptions.js';
import { isCandidate, isHealthy, isListed, isServing, type Violation } from './invariants.js';
import {
  checkProgress,
  checkReplacement,
  checkTransition,
  mayBeHealthy,
} from './rollout-invariants.js';
import { CALLER_HOSTS } from './scenario.js';
import { getPeriod, respondToCall, type Server, type Service } from './truth/servers.js';
import { NOTICE_MS, SETTLE_MS, SPLIT_EXPIRY_MS, VERSIONS_SETTLE_MS } from './truth/timing.js';
import type { Truth } from './truth/truth.js';
import {
  hasThirdVersion,
  type Progress,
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
  if (rollout !== undefined && next.split === undefined)
    violations.push(...checkExpiry(truth, service));
  versions.advance(next);
  return violations;
}

/** Called several times per second, so that it sees every fault. */
export function updateVersions(truth: Truth, service: Service): Violation[] {
  const { rolloutInProgress: rollout, history } = truth.getVersions(service);
  updatePeak(truth, service);
  if (rollout === undefined) return updateFinishedSplit(truth, service);
  updateHistory(truth, service, rollout, history!);
  return checkProgress(truth, service, rollout);
}

/** A split that should have expired is no setting in force, so J would not accept it. */
function updateFinishedSplit(truth: Truth, service: Service): Violation[] {
  const [nowMs, { finishedSplit: split, uses }] = [truth.nowMs(), truth.getVersions(service)];
  if (split === undefined) return [];
  return (['old', 'new'] as const).flatMap((side) => {
    const named = side === 'new' ? [split.version] : split.oldVersions;
    const use = uses.get(side) ?? { usedAtMs: nowMs, possiblyUsedAtMs: nowMs };
    uses.set(side, use);
    // A member that starts, or installs a snapshot, counts the time anew.
    if (!truth.acceptsCommands) use.possiblyUsedAtMs = nowMs;
    for (const server of service.servers) {
      if (server.hasLeft || !named.some((version) => server.versions.has(version))) continue;
      if (!isListed(truth, server)) use.possiblyUsedAtMs = nowMs;
      else if (named.includes(server.version)) use.usedAtMs = use.possiblyUsedAtMs = nowMs;
    }
    if (nowMs <= use.possiblyUsedAtMs + SPLIT_EXPIRY_MS + VERSIONS_SETTLE_MS) return [];
    const text = `the split of ${service.name} stays, although its ${side} version is gone`;
    return { invariant: 'J', rule: 'unexpired-split', text, service: service.name } as const;
  });
}

/** Judges the leader's removal of a finished split. */
function checkExpiry(truth: Truth, service: Service): Violation[] {
  const { finishedSplit: split, uses, approved } = truth.getVersions(service);
  if (split === undefined) return [];
  const winners = split.weight === 0 ? split.oldVersions : [split.version];
  if (approved !== undefined && !winners.includes(approved)) return [];
  const sinceMs = truth.nowMs() - SPLIT_EXPIRY_MS + VERSIONS_SETTLE_MS;
  if ([...uses.values()].some(({ usedAtMs }) => usedAtMs < sinceMs)) return [];
  const text = `the split of ${service.name} expires, although both versions have had instances`;
  return [{ invariant: 'E', rule: 'early-expiry', text, service: service.name }];
}

function updatePeak(truth: Truth, service: Service): void {
  const versions = truth.getVersions(service);
  const { split } = versions.progress;
  const isActive = (server: Server) =>
    versions.isActive(server) &&
    (server.version !== split?.version || split.weight === 100) &&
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
    versions.isActive(server) &&
    isServing(truth, server) &&
    truth.drains.isUndrainedSince(server, nowMs - SETTLE_MS);
  const hadOutage = versions.outageEndsAtMs > nowMs - BASELINE_MS;
  return {
    startedAtMs: nowMs,
    oldCount: {
      min: old.filter(wasCounted).length,
      max: old.filter((server) => mayBeHealthy(truth, server)).length,
    },
    remainingOld: new Set(old.filter(wasCounted)),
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
  for (const server of history.remainingOld)
    if (!isServing(truth, server)) history.remainingOld.delete(server);
  const hasFailed = (version: number) =>
    (versions.failedAtMs.get(version) ?? -Infinity) > nowMs - BASELINE_MS;
  const isReference = (server: Server) =>
    rollout.oldVersions.includes(server.version) &&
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
