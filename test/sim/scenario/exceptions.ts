/**
 * The exceptions to the invariants of docs/internals/guarantees.md, as predicates over the ground
 * truth. Each names the invariants that it limits, and its reason. `OUTAGE_EXCEPTIONS` in
 * `invariants.ts` has those of J.
 */

import type { Defect } from './scenario.js';
import {
  DEREGISTER_AFTER_MS,
  getEndpoint,
  getPeriod,
  respondToCall,
  respondToCheck,
  type Server,
  type Service,
  TRAITS,
} from './truth/servers.js';
import { NOTICE_MS, SETTLE_MS } from './truth/timing.js';
import type { Truth } from './truth/truth.js';
import { hasThirdVersion, type Rollout, type Versions } from './truth/versions.js';

const BURST_MIN = 3;
const BURST_WINDOW_MS = 60_000;

/**
 * Exception to A, B and F: no session or check can show that the server does not respond, as for a
 * static instance, or another service has taken the address of a probed instance. A probe cannot
 * tell which process responds, and one process may serve two services.
 */
export function isFaultHidden(server: Server): boolean {
  const isPassing = getPeriod(server).condition === 'passing';
  const isServedRegardless = server.reuse !== undefined && server.service.settings.failOpen;
  return (
    server.reuse === 'unnoticed' ||
    isServedRegardless ||
    (isPassing && respondToCall(server) !== 'ok')
  );
}

/**
 * Exception to A and B: the server may be a suspect, and another service has just started at its
 * address and is still registering. Only that registration shows that another process responds.
 */
export function awaitsSuccessor(truth: Truth, server: Server): boolean {
  const successor = truth.findListener(getEndpoint(server));
  if (successor === undefined || successor.service === server.service) return false;
  const hasTimedOut = server.history.slice(-2).some(({ condition }) => condition === 'silent');
  const isRegistering = truth.nowMs() < successor.history[0]!.sinceMs + NOTICE_MS;
  return hasTimedOut && isRegistering;
}

/**
 * Exception to A: fewer instances are healthy than `--minimum-healthy`, by which the operator
 * prefers suspects to overloading the rest.
 */
export function isBelowMinimumHealthy({ servers, settings }: Service, healthy: number): boolean {
  // Once its session has expired, an owner has nothing to deregister, and the suspect stays.
  const mayStaySuspect = ({ kind, history }: Server) =>
    (kind === 'ttl' || kind === 'agent-consul') &&
    history.some(({ condition }) => condition === 'silent');
  const known = servers.filter((it) => it.acknowledged !== 'deregistration' || mayStaySuspect(it));
  return healthy * 100 < settings.minimumHealthy * known.length;
}

/**
 * Exception to A: a restore has brought the server back, and the TTL of its check has not elapsed
 * since. It may be alive and report that rarely.
 */
export function isServedAsRestored({ isRestored }: Server): boolean {
  return isRestored;
}

/**
 * Exception to C: the server has timed out, and another one is healthy, even outside the caller's
 * filter. The timeout is then more likely real. `--minimum-healthy` serves it.
 */
export function isUnservedSuspect(truth: Truth, server: Server): boolean {
  return !isSuspect(truth, server) || mayHaveHealthyInstance(truth, server.service);
}

/** Returns whether a suspect is served although another region has stale copies. */
export function outranksStaleCopies(truth: Truth, server: Server): boolean {
  const { servers, settings } = server.service;
  if (isUnservedSuspect(truth, server)) return false;
  if (settings.minimumHealthy > 0) return true;
  const isSimultaneous = (other: Server) =>
    Math.abs(getPeriod(other).sinceMs - getPeriod(server).sinceMs) <
    BURST_WINDOW_MS / 2 - SETTLE_MS;
  const burst = servers.filter((other) => isSuspect(truth, other) && isSimultaneous(other));
  return burst.length >= BURST_MIN;
}

/**
 * Exception to C: the server has registered in a new session, and has passed no check since. It may
 * be a process that hangs at its start.
 */
export function awaitsFirstCheck(server: Server): boolean {
  const hasSession = server.kind === 'session-check' || TRAITS[server.kind].reporter === 'agent';
  return hasSession && getPeriod(server).contact === 'regained';
}

/** Returns whether the cluster may take one of the service's instances for healthy. */
export function mayHaveHealthyInstance(truth: Truth, { servers }: Service): boolean {
  return servers.some(
    (server) => mayLookHealthy(truth, server) && truth.drains.getServerState(server) !== 'drained',
  );
}

export function mayLookHealthy(truth: Truth, server: Server): boolean {
  // The only member that has a route may be the one that probes the server.
  const mayPassProbe =
    server.kind === 'consul-probe' &&
    truth.reachesQuorum(server.host) &&
    respondToCheck(server) === 'ok';
  return (
    getPeriod(server).condition === 'passing' ||
    mayPassProbe ||
    isFaultHidden(server) ||
    server.isRestored
  );
}

/** Returns whether the server timed out while it was healthy, within the suspect timeout. */
function isSuspect(truth: Truth, server: Server): boolean {
  const { condition, sinceMs, hasExited } = getPeriod(server);
  const isRecent = truth.nowMs() < sinceMs + server.service.settings.suspectTimeoutMs;
  const hadQuorum = sinceMs > truth.quorumChangedAtMs + SETTLE_MS;
  const isUndrained = truth.drains.isUndrainedSince(server, sinceMs - SETTLE_MS);
  // Any registration at its address and port ends a suspect.
  const hasSuccessor = server.reuse !== undefined || server.sharedAtMs > sinceMs - SETTLE_MS;
  const isRegistered = !server.isLeaving && !hasSuccessor && !awaitsFirstCheck(server);
  // A ZooKeeper session outlives its connection, but a closed connection never creates a suspect.
  const hasDisconnected = server.kind === 'zookeeper' && hasExited;
  return (
    condition === 'silent' &&
    !hasDisconnected &&
    wasHealthy(server) &&
    isRecent &&
    hadQuorum &&
    isUndrained &&
    isRegistered
  );
}

/**
 * Returns whether the server had been passing for the settling time before its current condition.
 */
export function wasHealthy({ history }: Server): boolean {
  const [previous, current] = history.slice(-2);
  if (current === undefined || previous!.condition !== 'passing') return false;
  return current.sinceMs >= previous!.sinceMs + SETTLE_MS;
}

/** Returns whether the server has been passing for the settling time since it last started. */
export function hasBeenHealthy(truth: Truth, { history }: Server): boolean {
  return history.some(
    ({ condition, sinceMs }, i) =>
      condition === 'passing' && (history[i + 1]?.sinceMs ?? truth.nowMs()) >= sinceMs + SETTLE_MS,
  );
}

/**
 * Exception to C: a check has failed for its `DeregisterCriticalServiceAfter`, or timed out for the
 * suspect timeout beyond that. The owner asked for the removal, and does not register again.
 */
export function hasExpiredAsCritical(truth: Truth, server: Server): boolean {
  const { kind, history, service, sharedAtMs } = server;
  if (kind !== 'consul-probe') return false;
  let outage: { sinceMs: number; hasFailed: boolean } | undefined;
  for (const [i, { condition, sinceMs }] of history.entries()) {
    const endMs = history[i + 1]?.sinceMs ?? truth.nowMs();
    if (condition === 'passing') {
      // A short recovery may go unnoticed.
      if (endMs - sinceMs >= SETTLE_MS) outage = undefined;
      continue;
    }
    outage ??= { sinceMs, hasFailed: false };
    outage.hasFailed ||= condition !== 'silent';
    // A registration at its address and port ends the additional time.
    const hasExtraTime = !outage.hasFailed && sharedAtMs < outage.sinceMs;
    const limitMs = DEREGISTER_AFTER_MS + (hasExtraTime ? service.settings.suspectTimeoutMs : 0);
    if (endMs - outage.sinceMs >= limitMs - SETTLE_MS) return true;
  }
  return false;
}

/**
 * Exception to A, C, D and E: another machine reports the same host name and the same instance IDs,
 * or has done so while this one's agent still cannot reclaim them. They compete for the same
 * registrations, and a copied disk has the same agent ID. `rollcall hosts` warns of it.
 */
export function hasNamesake(truth: Truth, { host }: Pick<Server, 'host'>): boolean {
  if (host.agentName === undefined) return false;
  const canReclaim =
    host.isAgentRunning &&
    truth.reachesQuorum(host) &&
    truth.nowMs() >= host.changedAtMs + NOTICE_MS;
  const hadNamesake = () =>
    [...truth.hosts.values()].some(
      (other) => other !== host && other.isClone && other.agentName === host.agentName,
    );
  return truth.getNamesakes(host).length > 0 || (!canReclaim && hadNamesake());
}

/**
 * Exception to A: the server may be a suspect, and the only healthy versions are at 0 % or await
 * their rollout. A partition must not release an untested or failed version.
 */
export function outranksIdleVersion(
  truth: Truth,
  server: Server,
  healthy: readonly Server[],
): boolean {
  const versions = truth.getVersions(server.service);
  const mayBeSuspect = getPeriod(server).condition !== 'failing' && !server.hasLeft;
  const { split } = versions.progress;
  const isProven = (other: Server) =>
    versions.isActive(other) || (versions.isSettled && split?.oldVersions.includes(other.version));
  return mayBeSuspect && !healthy.some(isProven) && !server.service.servers.every(isProven);
}

/**
 * Exception to G: the old version was no better or has no results, or a `--verify` command that
 * tests nothing has passed while callers' reports are absent, late or inconclusive. A version is
 * judged against its predecessor, and the operator has declared the command to be evidence.
 */
export function isDefectHidden(
  truth: Truth,
  service: Service,
  rollout: Rollout,
  defect: Defect,
): boolean {
  const versions = truth.getVersions(service);
  const { mayLackReports, hasFaultyBaseline, outages } = versions.history!;
  if (!rollout.requiresVerify) return hasFaultyBaseline && defect !== 'failing';
  const lacksEvidence =
    versions.loads.size === 0 || mayLackReports || hasFaultyBaseline || outages > 0;
  // Callers that have ejected the new version can avoid it even at 100 %, if there is a third one.
  const mayBeAvoided = service.servers.some((server) => hasThirdVersion(server, rollout));
  return versions.hasBlindVerifier && (lacksEvidence || mayBeAvoided);
}

/**
 * Exception to H: members count instances in memory, and only while the service routes by version,
 * so they miss those that left earlier or before a restart. `--expect` states the number
 * permanently.
 */
export function mayForgetSize(truth: Truth, versions: Versions): boolean {
  const hasPolicy = versions.progress.split || versions.approved;
  return !hasPolicy || !truth.hasAllMembers;
}

/**
 * Exception to H: the new version of a split has no more servers than the caller uses. Clients with
 * weights give it its share, and it could not make up for a scale-in.
 */
export function isMinorCanary(versions: Versions, server: Server, used: number): boolean {
  const { split } = versions.progress;
  if (split?.version !== server.version || split.weight === 0 || split.weight > 50) return false;
  const peers = server.service.servers.filter((it) => it.version === server.version);
  return (
    peers.filter((it) => it.weight > 0 && getPeriod(it).condition === 'passing').length <= used
  );
}
