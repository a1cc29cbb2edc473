/**
 * The invariants that judge the decisions of a rollout: G, and parts of E, F and H. To add one,
 * append it to `TRANSITION_RULES`.
 *
 * For versions, C, E, F and J also mean the following, from 3 s after a rollout's decision:
 *
 * - A version at 0 % gets no traffic while the other version of its split is healthy, nor does an
 *   unapproved one beside the approved one. Every other version gets traffic.
 * - `status` reports idle instances, and a finished rollout's split expires neither early nor late.
 * - A command for another version never ends a rollout.
 * - A paused rollout does not advance, and without `--force` none is rolled back to a version
 *   without healthy instances.
 * - A good version with enough instances and traffic is promoted if nothing disturbs it. One outage
 *   of both versions does not roll it back.
 * - At its progress deadline, a step has ended or is held. `status` and a metric show the phase,
 *   and `held` raises an alert.
 */
import { hasNamesake, isDefectHidden } from './exceptions.js';
import { isCandidate, isRegistered, type Violation } from './invariants.js';
import { getName, type Server, type Service } from './truth/servers.js';
import { PROGRESS_DEADLINE_MS, STEP_MS, VERSIONS_SETTLE_MS } from './truth/timing.js';
import type { Truth } from './truth/truth.js';
import type { Progress, Rollout, RolloutHistory } from './truth/versions.js';

const LOAD_RATIO_MAX = 2;
const UNHEALTHY_SHARE_MAX = 0.1;
/** A crash counts against its version for this long. */
const CRASH_WINDOW_MS = 30_000;

interface Transition {
  readonly truth: Truth;
  readonly service: Service;
  readonly previous: Rollout;
  readonly rollout: Rollout;
  readonly history: RolloutHistory;
  /** The servers that may be registered with the new version. */
  readonly servers: readonly Server[];
}

interface TransitionRule extends Omit<Violation, 'text'> {
  /** Describes the violation, with the new version as its subject. */
  check(transition: Transition): string | undefined;
}

const TRANSITION_RULES: readonly TransitionRule[] = [
  { invariant: 'E', rule: 'pause-ignored', check: findIgnoredPause },
  { invariant: 'E', rule: 'no-fallback', check: findRollbackWithoutTarget },
  { invariant: 'E', rule: 'good-version', check: findRejectedGoodVersion },
  { invariant: 'G', rule: 'defect-promoted', check: findPromotedDefect },
  { invariant: 'G', rule: 'unhealthy-promoted', check: findUnhealthyAdvance },
  { invariant: 'H', rule: 'overloading-step', check: findOverloadingStep },
];

export function checkTransition(
  truth: Truth,
  service: Service,
  previous: Rollout,
  rollout: Rollout,
): Violation[] {
  const history = truth.getVersions(service).history!;
  const servers = service.servers.filter((it) => it.versions.has(rollout.version) && !it.hasLeft);
  return TRANSITION_RULES.flatMap(({ check, ...rule }) => {
    const text = check({ truth, service, previous, rollout, history, servers });
    return text ? toViolation(rule, service, rollout, text) : [];
  });
}

export function checkProgress(truth: Truth, service: Service, rollout: Rollout): Violation[] {
  const waitedMs = truth.nowMs() - truth.getVersions(service).history!.waitingSinceMs;
  if (waitedMs <= STEP_MS + PROGRESS_DEADLINE_MS + VERSIONS_SETTLE_MS) return [];
  const text = `stays at ${rollout.weight} % beyond its progress deadline, and is not held`;
  return [toViolation({ invariant: 'F', rule: 'stuck-rollout' }, service, rollout, text)];
}

/** A version whose rollout disappears would keep its traffic without a verdict. */
export function checkReplacement(
  service: Service,
  running: Rollout | undefined,
  { rollout, split }: Progress,
): Violation[] {
  if (!running || rollout?.id === running.id || split?.version === running.version) return [];
  const text = 'loses its rollout to a command for another version';
  return [toViolation({ invariant: 'E', rule: 'rollout-lost' }, service, running, text)];
}

function toViolation(
  rule: Omit<Violation, 'text'>,
  { name }: Service,
  { version }: Rollout,
  text: string,
): Violation {
  return { ...rule, text: `version ${version} of ${name} ${text}`, service: name };
}

/** Returns false only if the cluster must know that the server is not healthy. */
export function mayBeHealthy(truth: Truth, server: Server): boolean {
  if (server.hasLeft) return false;
  if (server.reuse !== undefined || server.isRestored || hasNamesake(truth, server)) return true;
  const isPoweredOff = !server.host.isUp && truth.hasBeen(server, 'silent');
  return !isPoweredOff && !truth.hasBeen(server, 'gone', 'failing');
}

function enters({ previous, rollout }: Transition, state: Rollout['state']): boolean {
  return rollout.state === state && previous.state !== state;
}

/** Returns undefined unless the new version gains traffic or is promoted. */
function describeAdvance(transition: Transition): string | undefined {
  const { previous, rollout } = transition;
  if (enters(transition, 'done')) return 'is promoted';
  return rollout.weight > previous.weight ? `advances to ${rollout.weight} %` : undefined;
}

function findIgnoredPause(transition: Transition): string | undefined {
  const advance = describeAdvance(transition);
  return advance && transition.previous.state === 'paused' ? `${advance} while paused` : undefined;
}

function findRollbackWithoutTarget(transition: Transition): string | undefined {
  const { truth, service, previous } = transition;
  if (!enters(transition, 'rolled_back') || previous.weight === 0) return undefined;
  const mayTakeOver = (server: Server) =>
    [...server.versions].some((version) => version !== previous.version) &&
    mayBeHealthy(truth, server);
  if (truth.getVersions(service).forcedUndoCount > 0 || service.servers.some(mayTakeOver))
    return undefined;
  return 'is rolled back without --force, although no other version has a healthy server';
}

/** One outage of all versions may hold a rollout, but only a `--verify` command may fail for it. */
function findRejectedGoodVersion(transition: Transition): string | undefined {
  const { rollout, history } = transition;
  const { isDisturbed, hasFaultyBaseline, outages } = history;
  if (isDisturbed) return undefined;
  if (rollout.isHeld && outages === 0) return `is good, but is held: ${rollout.reason}`;
  const outagesMax = rollout.requiresVerify || hasFaultyBaseline ? 0 : 1;
  if (!enters(transition, 'rolled_back') || outages > outagesMax) return undefined;
  return rollout.reason === UNDO_REASON
    ? undefined
    : `is good, but is rolled back: ${rollout.reason}`;
}

/** The `--reason` of every `rollout undo`. */
export const UNDO_REASON = 'test';

function findPromotedDefect(transition: Transition): string | undefined {
  const { truth, service, servers, rollout } = transition;
  const defect = servers[0]?.defect;
  if (!enters(transition, 'done') || defect === undefined) return undefined;
  // Another process may have responded at a server's address.
  if (servers.some((server) => server.defect !== defect || server.reuse)) return undefined;
  if (isDefectHidden(truth, service, rollout, defect)) return undefined;
  return `is promoted, although it is ${defect}`;
}

function findUnhealthyAdvance(transition: Transition): string | undefined {
  const { truth, service, servers, history, rollout } = transition;
  const advance = describeAdvance(transition);
  if (advance === undefined) return undefined;
  // A new server stands in for one that has crashed, and an operator may then take it out.
  const areCrashesKnown =
    !history.mayLackReports &&
    service.servers.every(
      (server) =>
        !server.versions.has(rollout.version) ||
        (server.version === rollout.version &&
          isRegistered(truth, server) &&
          truth.drains.isUndrainedSince(server, history.startedAtMs - VERSIONS_SETTLE_MS)),
    );
  const hasCrashed = (server: Server) =>
    areCrashesKnown && truth.nowMs() < (history.crashes.get(server) ?? -Infinity) + CRASH_WINDOW_MS;
  const isFailing = (server: Server) =>
    server.version === rollout.version &&
    truth.hasBeen(server, 'failing') &&
    isCandidate(truth, server);
  const unhealthy = servers.filter((server) => isFailing(server) || hasCrashed(server));
  if (unhealthy.length <= UNHEALTHY_SHARE_MAX * servers.length) return undefined;
  return `${advance}, despite failed checks or crashes of ${unhealthy.map(getName).join(', ')}`;
}

function findOverloadingStep(transition: Transition): string | undefined {
  const { truth, servers, history, rollout } = transition;
  const advance = describeAdvance(transition);
  const isDrained = (server: Server) =>
    truth.isClusterSettled &&
    truth.drains.getServerState(server) === 'drained' &&
    !hasNamesake(truth, server);
  const { length } = servers.filter((server) => mayBeHealthy(truth, server) && !isDrained(server));
  const min = history.remainingOld.size;
  if (!advance || rollout.weight * min <= 100 * LOAD_RATIO_MAX * length) return undefined;
  return `${advance} with ${length} servers, in place of ${min} old ones`;
}
