/** Formats the health of a service, for the CLI and the UI alike. */

import { FAILING_SHARE } from '../catalog/service-health.js';
import type { HealthReason } from '../model/service-health.js';
import type { ServiceSummary } from '../rpc/response-views.js';
import { describeStates } from './instance-counts.js';

type Summary = Omit<
  ServiceSummary,
  'service' | 'instances' | 'missing' | 'since' | 'rollout' | 'versions'
>;

const REASONS: Readonly<Record<HealthReason, (summary: Summary) => string>> = {
  none_up: () => 'no instance is UP',
  only_suspects: () => 'only suspects are served',
  start_stuck: () => 'the instances have been starting for over ten minutes',
  not_ready: ({ down }) =>
    `all instances are ${down > 0 ? 'in maintenance mode, ' : ''}starting or draining`,
  empty: () => 'the last instance has left',
  no_primary: () => 'no primary is UP',
  failed_over: () => 'failed over to another region',
  most_missing: () => 'fewer than half of the instances are UP',
  crash_loop: () => 'the instances keep failing and restarting',
  version_shortage: () =>
    'fewer than half of the earlier instances serve while healthy ones are idle or exceed the share of their split, or no approved version is available',
  calls_failing: ({ failedShare }) =>
    failedShare > FAILING_SHARE
      ? `${Math.round(100 * failedShare)} % of the calls fail`
      : 'callers avoid an instance whose calls fail',
  primary_conflict: () => 'an instance that is not the primary has the primary tag',
  suspects: () => 'suspects are served',
  below_expected: () => 'fewer instances are UP than expected',
  instances_lost: () => 'instances timed out or disconnected',
  instances_down: () => 'some instances are DOWN',
  idle: () => 'scaled to zero',
  ok: () => '',
};

/**
 * Describes the reason for a service's health, such as "30 % of the calls fail". Empty for a
 * healthy service that has instances. A reason that only a newer member knows is returned as it is.
 */
export function describeHealthReason(summary: Summary): string {
  return REASONS[summary.reason]?.(summary) ?? summary.reason;
}

/** Describes a service's health with its reason, such as "degraded, 30 % of the calls fail". */
export function describeHealth(summary: Summary): string {
  const reason = describeHealthReason(summary);
  return reason === '' ? summary.health : `${summary.health}, ${reason}`;
}

/**
 * Describes a service's health in full, such as "web is degraded: 30 % of the calls fail (3 UP)".
 */
export function describeServiceHealth(service: string, summary: Summary): string {
  const reason = describeHealthReason(summary);
  const suffix = reason === '' ? '' : `: ${reason}`;
  return `${service} is ${summary.health}${suffix} (${describeStates(summary)})`;
}
