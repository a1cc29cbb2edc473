/** Gathers what this member knows about a service, and evaluates its health. */

import { evaluateHealth } from '../../../common/catalog/service-health.js';
import type { Clock } from '../../../common/lib/environment.js';
import type { ServiceHealth } from '../../../common/model/service-health.js';
import type { VersionSummary } from '../../../common/model/split.js';
import type { ClusterCallCounts } from '../call-stats/cluster-call-counts.js';
import type { InstanceCounts } from '../indexes/instance-counts.js';
import type { PenaltyTable } from '../penalties/penalty-table.js';

interface HealthReaderDeps {
  readonly counts: Pick<InstanceCounts, 'getHealthInput'>;
  readonly callCounts: Pick<ClusterCallCounts, 'getWindow'>;
  readonly penalties: Pick<PenaltyTable, 'countFailing'>;
  readonly clock: Pick<Clock, 'wallMs'>;
}

/** Returns the health of a service, given its full name. */
export type HealthReader = (service: string) => ServiceHealth;

/** Summarizes the versions of a service, given its full name. */
export interface VersionReader {
  summarize(service: string): VersionSummary | undefined;
}

export function createHealthReader({
  counts,
  callCounts,
  penalties,
  clock,
}: HealthReaderDeps): HealthReader {
  return (service) =>
    evaluateHealth(
      counts.getHealthInput(service, clock.wallMs(), callCounts.getWindow(service)),
      penalties.countFailing(service),
    );
}
