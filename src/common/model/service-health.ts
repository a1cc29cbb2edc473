/** The health of a service, as `catalog/service-health.ts` evaluates it for the UI, the CLI and metrics. */

/** The overall health of a service. */
export type HealthStatus = 'healthy' | 'degraded' | 'down';

/** The status that each reason implies, the most severe reason first. */
export const HEALTH_REASONS = {
  /** No instance is UP, although some are expected, are DOWN or were lost recently. */
  none_up: 'down',
  /** No instance is UP, so clients are sent to suspects. */
  only_suspects: 'down',
  /** No instance has been UP for ten minutes, and one has been STARTING all that time. */
  start_stuck: 'down',
  /** Every instance is STARTING, DRAINING or in maintenance mode. */
  not_ready: 'down',
  /** No instance is registered: the last one deregistered recently, or was lost a while ago. */
  empty: 'down',
  /** Instances are UP, but callers that ask for the primary get none. */
  no_primary: 'down',
  /** Callers are sent to another region. A problem of the local primary takes precedence. */
  failed_over: 'degraded',
  /** Fewer than half of the instances are UP. */
  most_missing: 'degraded',
  /** Failures have taken most instances down three times, the last of them just now. */
  crash_loop: 'degraded',
  /** The active version has less than half of the earlier instances, and others are held back. */
  version_shortage: 'degraded',
  /** Callers report that too many calls fail. */
  calls_failing: 'degraded',
  /** A healthy instance has the primary tag without being the primary, and may accept writes. */
  primary_conflict: 'degraded',
  /** Suspects are served to clients alongside healthy instances. */
  suspects: 'degraded',
  /** Fewer instances are UP than the service's settings expect. */
  below_expected: 'degraded',
  /** Instances timed out or disconnected recently, and have not been replaced. */
  instances_lost: 'degraded',
  /** Some instances are DOWN. */
  instances_down: 'degraded',
  /** The service was scaled to zero, or has only settings. */
  idle: 'healthy',
  ok: 'healthy',
} as const satisfies Record<string, HealthStatus>;

/** Why a service has its health status. */
export type HealthReason = keyof typeof HEALTH_REASONS;

/** The health of a service, with its reason. */
export interface ServiceHealth {
  readonly health: HealthStatus;
  readonly reason: HealthReason;
  /** Instances that were lost recently and not replaced. 0 if the service has an expected count. */
  readonly lost: number;
  /** The share of recent calls that failed, from 0 to 1. 0 if no caller reports. */
  readonly failedShare: number;
}

/** Orders services by the severity of their health, the worst first. */
export function compareHealth(
  a: Pick<ServiceHealth, 'reason'>,
  b: Pick<ServiceHealth, 'reason'>,
): number {
  return severityRank(a.reason) - severityRank(b.reason);
}

const REASONS = Object.keys(HEALTH_REASONS);

/** Healthy services rank equally, whether they are idle or not. */
function severityRank(reason: HealthReason): number {
  return HEALTH_REASONS[reason] === 'healthy' ? REASONS.length : REASONS.indexOf(reason);
}
