/** Gathers what this member knows about a service, and evaluates its health. */
import { evaluateHealth } from '../../catalog/service-health.js';
import type { Clock } from '../../lib/environment.js';
import type { ServiceHealth } from '../../model/service-health.js';
import type { ClusterCallCounts } from './call-counts.js';
import type { RollCounts } from './instance-counts.js';

interface HealthDeps {
  readonly counts: Pick<RollCounts, 'healthInputOf'>;
  readonly callCounts: Pick<ClusterCallCounts, 'of'>;
  readonly clock: Pick<Clock, 'wallMs'>;
}

/** Returns the health of a service, given its full name. */
export type HealthReader = (service: string) => ServiceHealth;

export function createHealthReader({ counts, callCounts, clock }: HealthDeps): HealthReader {
  return (service) =>
    evaluateHealth({
      ...counts.healthInputOf(service, clock.wallMs()),
      calls: callCounts.of(service),
    });
}
