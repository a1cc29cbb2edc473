/** Gathers what this member knows about a service, and evaluates its health. */
import { evaluateHealth } from '../../roll/service-health.js';
import type { Clock } from '../../types/ports.js';
import type { ServiceHealth } from '../../types/service-health.js';
import type { ClusterCallCounts } from './call-counts.js';
import type { RollCounts } from './roll-counts.js';

interface HealthDeps {
  readonly counts: Pick<RollCounts, 'healthInputOf'>;
  readonly callCounts: Pick<ClusterCallCounts, 'of'>;
  readonly clock: Pick<Clock, 'wallMs'>;
}

/** `service` is a full name. */
export type HealthReader = (service: string) => ServiceHealth;

export function createHealthReader({ counts, callCounts, clock }: HealthDeps): HealthReader {
  return (service) =>
    evaluateHealth({
      ...counts.healthInputOf(service, clock.wallMs()),
      calls: callCounts.of(service),
    });
}
