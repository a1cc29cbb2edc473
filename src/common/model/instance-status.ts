/**
 * The status of an instance: what its own stored facts say about it. It does not depend on other
 * instances; `catalog/fallback.ts` and `catalog/routing.ts` decide the rest. Pure.
 */
import { type HealthCheck, hasNoResponse, type InstanceHealth } from './health-check.js';
import { hasCriticalHostCheck } from './host-checks.js';
import type { Override } from './node.js';

/** The lifecycle state of an instance. Only UP instances receive new requests. */
export type InstanceState = 'STARTING' | 'UP' | 'DRAINING' | 'DOWN';

/** All reasons, the most significant first. */
const CONDITION_BY_REASON = {
  drained: 'excluded',
  host_drained: 'excluded',
  invalid_address: 'excluded',
  reported_starting: 'excluded',
  reported_draining: 'excluded',
  reported_down: 'excluded',
  maintenance: 'excluded',
  no_port: 'excluded',
  session_timeout: 'timed_out',
  check_timeout: 'timed_out',
  remote_suspect: 'timed_out',
  no_response: 'excluded',
  no_result: 'excluded',
  check_failed: 'failing',
  host_check_failed: 'failing',
  restored: 'unconfirmed',
  stale_copy: 'unconfirmed',
} as const;

/** Why an instance is not healthy. */
export type StatusReason = keyof typeof CONDITION_BY_REASON;

export type Condition = (typeof CONDITION_BY_REASON)[StatusReason] | 'healthy';

export const STATUS_REASONS = Object.keys(CONDITION_BY_REASON) as readonly StatusReason[];

/** The health of an instance, which does not say by itself whether it receives traffic. */
export interface InstanceStatus {
  /** UP if the instance is healthy, lacks only a port, or is served in spite of its reasons. */
  readonly state: InstanceState;
  /** Why the instance is not healthy, the most significant reason first. Absent if it is healthy. */
  readonly reasons?: readonly StatusReason[];
  /**
   * True if the instance is listed although it may be dead: it timed out, its service fails open, it
   * was restored from a backup, or it is a stale copy. `reasons` tells which.
   */
  readonly suspect?: true;
}

type Reasons = Pick<InstanceStatus, 'reasons'>;

/** Why the cluster has kept a registration: its session or a probe timed out, or it was restored. */
export type SuspectMarker = 'session' | 'probe' | 'restored';

export interface InstanceFacts {
  readonly reportedState: InstanceState;
  readonly hasPort: boolean;
  /** Clients such as Curator write catalog nodes directly, without validation. */
  readonly hasValidAddress: boolean;
  readonly isCopy: boolean;
  readonly marker: SuspectMarker | undefined;
  /** True if it is from a backup and has timed out without registering again. */
  readonly isUnreclaimed: boolean;
  readonly override: Pick<Override, 'host'> | undefined;
  readonly health: Omit<InstanceHealth, 'revision'> | undefined;
}

const HEALTHY: InstanceStatus = { state: 'UP' };

const REASON_BY_STATE = {
  STARTING: 'reported_starting',
  DRAINING: 'reported_draining',
  DOWN: 'reported_down',
} as const;

export function computeStatus(facts: InstanceFacts): InstanceStatus {
  const found = listReasons(facts);
  if (found.length === 0) return HEALTHY;
  const reasons = parseReasons(found);
  const failsOpen = facts.health?.annotations?.failOpen !== undefined;
  const isSuspect = facts.marker !== undefined || failsOpen || reasons.includes('stale_copy');
  return {
    state: toState(facts, reasons, failsOpen),
    reasons,
    ...(isSuspect && { suspect: true }),
  };
}

function listReasons(facts: InstanceFacts): StatusReason[] {
  const { reportedState, marker, override, health } = facts;
  const reasons: StatusReason[] = [];
  if (override) reasons.push(override.host ? 'host_drained' : 'drained');
  if (!facts.hasValidAddress) reasons.push('invalid_address');
  if (reportedState !== 'UP') reasons.push(REASON_BY_STATE[reportedState]);
  if (!facts.hasPort) reasons.push('no_port');
  if (marker === 'session') reasons.push(facts.isCopy ? 'remote_suspect' : 'session_timeout');
  if (marker === 'probe') reasons.push('check_timeout');
  if (marker === 'restored' || (marker === 'session' && facts.isUnreclaimed))
    reasons.push('restored');
  if (health === undefined) return reasons;
  if (override && health.annotations?.drainedHost) reasons.push('host_drained');
  if (health.maintenance.length > 0) reasons.push('maintenance');
  for (const check of health.checks)
    if (check.status === 'critical') reasons.push(toCheckReason(check, marker));
  if (hasCriticalHostCheck(health)) reasons.push('host_check_failed');
  if (health.annotations?.staleSince) reasons.push('stale_copy');
  return reasons;
}

function toCheckReason(check: HealthCheck, marker: SuspectMarker | undefined): StatusReason {
  if (check.timedOut && marker === 'probe') return 'check_timeout';
  if (hasNoResponse(check)) return 'no_response';
  return check.pending ? 'no_result' : 'check_failed';
}

function toState(
  { override, hasValidAddress, reportedState }: InstanceFacts,
  reasons: readonly StatusReason[],
  failsOpen: boolean,
): InstanceState {
  if (override) return 'DRAINING';
  if (!hasValidAddress) return 'DOWN';
  if (reportedState !== 'UP') return reportedState;
  return reasons.includes('maintenance') || (hasFailure({ reasons }) && !failsOpen) ? 'DOWN' : 'UP';
}

/** Returns the condition of the first reason. A timeout never hides a known failure. */
export function getCondition(status: Reasons): Condition {
  const first = status.reasons?.[0];
  // For a reason that only a newer member knows, the state decides.
  const condition = (first && CONDITION_BY_REASON[first]) ?? 'healthy';
  return condition === 'timed_out' && hasFailure(status) ? 'excluded' : condition;
}

export function hasReason({ reasons }: Reasons, reason: StatusReason): boolean {
  return reasons?.includes(reason) === true;
}

/** Returns whether any reason is a timeout, whatever the condition. */
export function hasTimeout({ reasons }: Reasons): boolean {
  return reasons?.some((reason) => CONDITION_BY_REASON[reason] === 'timed_out') === true;
}

/** Returns whether the instance is from a backup, and its server still has time to confirm it. */
export function awaitsReclaim(status: Reasons): boolean {
  return hasReason(status, 'restored') && !hasTimeout(status);
}

const FAILURE_REASONS: readonly StatusReason[] = [
  'no_response',
  'no_result',
  'check_failed',
  'host_check_failed',
];

/** Returns whether a critical check makes the instance DOWN, unless its service fails open. */
function hasFailure({ reasons = [] }: Reasons): boolean {
  return reasons.some((reason) => FAILURE_REASONS.includes(reason));
}

/** Returns the known reasons among the values, in order and without duplicates. */
export function parseReasons(values: readonly unknown[]): readonly StatusReason[] {
  return STATUS_REASONS.filter((reason) => values.includes(reason));
}
