/**
 * The single definition of a service's health. A member evaluates it; the UI, the CLI and the alert
 * metrics only display the result. It describes the current state only: the alerting rules decide
 * how long a condition must last before an alert fires.
 */
import { DEPARTURES_PER_SERVICE_MAX } from '../model/limits.js';
import { HEALTH_REASONS, type HealthReason, type ServiceHealth } from '../model/service-health.js';
import { FAILING_REQUESTS_MIN } from '../model/shared-penalty.js';

/**
 * How long an instance's deregistration or timeout continues to affect the health of its service.
 */
export const DEPARTURE_WINDOW_MS = 15 * 60_000;
/** How long an instance may take to become UP before it counts as failed. */
export const START_TIMEOUT_MS = 10 * 60_000;
/** A service's calls count as failing when more than this fraction of them fail. */
export const FAILING_SHARE = 0.05;
/**
 * Minimum call rate for evaluating failures. Below it, a handful of failures would exceed the
 * threshold.
 */
const FAILING_CALLS_PER_SECOND_MIN = 0.5;
/**
 * Minimum number of failed instances before a service without an expected instance count gets the
 * health reason `most_missing`. It keeps one or two failures in a small service from being reported
 * that way.
 */
const MOST_MISSING_MIN = 3;

export interface CallWindow {
  readonly requests: number;
  readonly failures: number;
  readonly windowMs: number;
}

export interface HealthInput {
  /** The number of UP instances, excluding suspects. */
  readonly up: number;
  readonly starting: number;
  readonly draining: number;
  readonly down: number;
  /** The DOWN instances that are in maintenance mode, and have not failed. */
  readonly inMaintenance?: number;
  /** The DOWN instances that are new, and whose checks have not passed yet, as under an agent. */
  readonly awaitingChecks?: number;
  /** True if the start of an instance has timed out, and the UP count has not changed meanwhile. */
  readonly isStartStuck?: boolean;
  readonly isCrashLooping?: boolean;
  /** The failed instances that were not replaced. Unlike `lost`, it is local and has no limit. */
  readonly unreplaced?: number;
  /** The number of instances that are served although they are not healthy. */
  readonly suspect: number;
  /** The expected number of UP instances, or 0 if not set. */
  readonly expected: number;
  /** Instances that timed out or disconnected within the departure window and were not replaced. */
  readonly lost: number;
  /** `isLoss` is false if the instance was stopped on purpose. */
  readonly lastDeparture: { readonly ageMs: number; readonly isLoss: boolean } | undefined;
  /** True if the service has a primary record or a claimant, and no primary receives traffic. */
  readonly lacksPrimary: boolean;
  /** True if the primary is served as a suspect. */
  readonly hasSuspectPrimary?: boolean;
  /**
   * The number of instances that have the primary tag without being the primary: the healthy ones,
   * every standby beside a primary that has gained the tag, and every former primary.
   */
  readonly conflictingClaims: number;
  /** True if the leader has recorded that most active instances are gone beside idle ones. */
  readonly hasVersionShortage: boolean;
  /** The state of the copies to which the service has failed over, if it has. */
  readonly failover?: 'healthy' | 'suspect' | undefined;
  /** The calls that callers reported to all members. */
  readonly calls: CallWindow;
}

/** `avoided` is the number of instances that callers avoid because their requests fail. */
export function evaluateHealth(input: HealthInput, avoided = 0): ServiceHealth {
  // Ignore recently lost instances if the service has an expected instance count. Health then
  // depends only on how many instances are UP now.
  const lostCount = input.expected > 0 ? 0 : input.lost;
  const reason = getReason({
    ...input,
    lost: lostCount,
    calls: addAvoidedFailures(input, avoided),
  });
  const { requests, failures } = input.calls;
  const failedShare = requests === 0 ? 0 : failures / requests;
  return { health: HEALTH_REASONS[reason], reason, lost: lostCount, failedShare };
}

export function areCallsFailing({ requests, failures, windowMs }: CallWindow): boolean {
  const hasEnoughCalls = requests >= (FAILING_CALLS_PER_SECOND_MIN * windowMs) / 1_000;
  return hasEnoughCalls && failures > FAILING_SHARE * requests;
}

/**
 * A shared penalty must not hide a failing instance, so its share of the calls counts as failed. Slow
 * requests can raise the penalty too, so callers must have lost enough calls to explain it.
 */
function addAvoidedFailures({ calls, up }: HealthInput, avoided: number): CallWindow {
  if (avoided === 0 || calls.failures < FAILING_REQUESTS_MIN * avoided) return calls;
  return {
    ...calls,
    failures: Math.max(calls.failures, (calls.requests * avoided) / Math.max(up, 1)),
  };
}

export function isMostMissing(up: number, expected: number, failed: number): boolean {
  return expected > 0 ? 2 * up < expected : failed >= MOST_MISSING_MIN && up < failed;
}

function getReason(input: HealthInput): HealthReason {
  if (input.failover === 'suspect') return 'only_suspects';
  if (input.failover === 'healthy') return reasonDuringFailover(input);
  return input.up === 0 ? reasonWithNoneUp(input) : reasonWithSomeUp(input);
}

/** The primary stays local, so a planned failover must not hide its problems. */
function reasonDuringFailover(input: HealthInput): HealthReason {
  const { up, lacksPrimary, hasSuspectPrimary, conflictingClaims } = input;
  if (lacksPrimary) return 'no_primary';
  if (hasSuspectPrimary && up === 0) return 'only_suspects';
  if (conflictingClaims > 0) return 'primary_conflict';
  return hasSuspectPrimary ? 'suspects' : 'failed_over';
}

function reasonWithNoneUp(input: HealthInput): HealthReason {
  const { starting, draining, down, suspect, expected, lost, lastDeparture, calls } = input;
  if (suspect > 0) return 'only_suspects';
  const { inMaintenance = 0 } = input;
  if (expected > 0 || down > inMaintenance || lost > 0 || areCallsFailing(calls)) return 'none_up';
  // The outage of a service with few calls must not end just because the loss is old.
  if (lastDeparture?.isLoss && calls.failures > 0) return 'none_up';
  const isRecent = lastDeparture !== undefined && lastDeparture.ageMs < DEPARTURE_WINDOW_MS;
  // A server in a crash loop is STARTING most of the time.
  if (starting > 0 && hasRecentLoss(input)) return 'none_up';
  if (input.isStartStuck) return 'start_stuck';
  if (starting + draining + down > 0) return 'not_ready';
  return isRecent || lastDeparture?.isLoss ? 'empty' : 'idle';
}

function countFailed(input: HealthInput): number {
  const { down, suspect, lost, inMaintenance = 0, awaitingChecks = 0, unreplaced = 0 } = input;
  // The replacement of a crashed container also awaits its checks, and that is no scale-out.
  const isScaleOut = !hasRecentLoss(input);
  const failed = down - inMaintenance - (isScaleOut ? awaitingChecks : 0) + suspect + lost;
  return lost < DEPARTURES_PER_SERVICE_MAX ? failed : Math.max(failed, unreplaced);
}

function hasRecentLoss({ lastDeparture }: HealthInput): boolean {
  return lastDeparture?.isLoss === true && lastDeparture.ageMs < DEPARTURE_WINDOW_MS;
}

function reasonWithSomeUp(input: HealthInput): HealthReason {
  const { up, down, suspect, expected, lost, calls, lacksPrimary, conflictingClaims } = input;
  if (lacksPrimary) return 'no_primary';
  if (isMostMissing(up, expected, countFailed(input))) return 'most_missing';
  if (input.isCrashLooping) return 'crash_loop';
  if (input.hasVersionShortage) return 'version_shortage';
  if (areCallsFailing(calls)) return 'calls_failing';
  if (conflictingClaims > 0) return 'primary_conflict';
  if (suspect > 0) return 'suspects';
  if (up < expected) return 'below_expected';
  if (lost > 0) return 'instances_lost';
  return down > 0 ? 'instances_down' : 'ok';
}
