/**
 * Cluster-wide counts of recent requests and failures for each service. Each client reports its
 * calls to one member, and members exchange their counts in periodic status messages, so any member
 * can compute the total locally.
 */
import type { CallWindow } from '../../../common/catalog/service-health.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import type { Clock } from '../../../common/lib/environment.js';
import type { CallCount } from '../../../common/model/peer-messages.js';
import { CALL_COUNTS_SHARED_MAX } from '../limits.js';
import type { Peers } from '../peers.js';
import type { CallStatsStore } from './call-stats.js';

interface CallCountsDeps {
  readonly calls: Pick<CallStatsStore, 'recent' | 'recentServices'>;
  readonly peers: Pick<Peers, 'statuses' | 'isReachable'>;
  readonly clock: Clock;
}

export class ClusterCallCounts {
  readonly #deps: CallCountsDeps;
  readonly #getServiceIndex = memoizeWeak(
    (counts: readonly CallCount[]) => new Map(counts.map((count) => [count.service, count])),
  );
  #sharedCounts: readonly CallCount[] = [];

  constructor(deps: CallCountsDeps) {
    this.#deps = deps;
  }

  /**
   * The per-service request and failure counts that this member sends to its peers, as of the last
   * `refresh`.
   */
  get shared(): readonly CallCount[] {
    return this.#sharedCounts;
  }

  /**
   * Recomputes the per-service call counts that this member sends to its peers. If not all services
   * fit, it keeps those with the most failures cluster-wide, because peers would overestimate their
   * error rate without this member's successful calls.
   */
  refresh(): void {
    const { calls } = this.#deps;
    const services = calls.recentServices();
    const failureCounts = services.map((service) => ({
      service,
      failures: this.getWindow(service).failures,
    }));
    this.#sharedCounts = failureCounts
      .sort((a, b) => b.failures - a.failures)
      .slice(0, CALL_COUNTS_SHARED_MAX)
      .map(({ service }) => {
        const { requests, failures } = calls.recent(service);
        return { service, requests, failures };
      });
  }

  /**
   * Returns the cluster-wide call counts of a service, given its full name. Unreachable members are
   * excluded, because their counts would never expire.
   */
  getWindow(service: string): CallWindow {
    const { calls, peers, clock } = this.#deps;
    let { requests, failures, windowMs } = calls.recent(service);
    for (const [id, { status }] of peers.statuses) {
      if (!peers.isReachable(id, clock.nowMs())) continue;
      const count = this.#getServiceIndex(status.callCounts).get(service);
      requests += count?.requests ?? 0;
      failures += count?.failures ?? 0;
    }
    return { requests, failures, windowMs };
  }
}
