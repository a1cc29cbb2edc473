/**
 * Simulated readers that poll each member for a service's instance list, like HTTP long-polling
 * clients. Each result is compared with the ground truth at its revision (K4).
 */

import type { ServiceState } from '../../../../src/common/catalog/catalog-reader.js';
import { isRollcallError } from '../../../../src/common/model/errors.js';
import { CatalogCache } from '../../../../src/protocols/api/cache/catalog-cache.js';
import { createFaultHandler } from '../../../../src/protocols/api/fault-isolation.js';
import { SharedTicker } from '../../../../src/protocols/api/shared-ticker.js';
import { listEras } from '../../checkers/steps.js';
import { createProcessTime } from '../../clock.js';
import type { SimCluster } from '../../interfaces.js';
import type { Boot } from '../../sim-member.js';
import { THROWING_LOGGER } from '../net/listener.js';
import { formatInstanceList, InstanceListTruth } from '../sdk/instance-list-truth.js';
import { SERVICE } from './server.js';

const READER = { identities: ['ip:10.0.0.8'] };
const POLL_MS = 170;
const WAIT_MS = 120;

interface PollResult extends Pick<ServiceState, 'revision' | 'clusterEpoch'> {
  readonly instanceList: string;
  readonly member: string;
}

export class Pollers {
  readonly #cluster: SimCluster;
  readonly #results: PollResult[] = [];
  /** Enabled only in runs that include servers with TTL registrations. */
  isEnabled = false;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  checkResults(): void {
    const { problem } = this.#cluster;
    for (const { truth, history } of listEras(this.#cluster)) {
      const expected = new InstanceListTruth(truth, SERVICE);
      for (const result of this.#results.filter((candidate) => candidate.clusterEpoch === history))
        if (result.instanceList !== expected.at(result.revision))
          problem(
            `K4: ${result.member} returned [${result.instanceList}] at revision ${result.revision}, but the instances were [${expected.at(result.revision)}]`,
          );
    }
  }

  begin(member: string, { member: service, process }: Boot): void {
    const { world } = this.#cluster;
    const clock = { nowMs: () => world.nowMs(), wallMs: () => world.wallMs(), rate: 1 };
    const deps = createProcessTime(process, clock);
    const catalogCache = new CatalogCache({
      service,
      deps,
      onFault: createFaultHandler(THROWING_LOGGER),
      ticker: new SharedTicker(deps),
    });
    let after: number | undefined;
    process.every(POLL_MS, () => {
      if (!this.isEnabled) return;
      const response =
        after === undefined
          ? catalogCache.read(SERVICE, READER, 'inspection')
          : catalogCache.waitForChange(SERVICE, READER, { after, waitMs: WAIT_MS });
      response.then(
        ({ revision, clusterEpoch, instances, lastChangeRevision }) => {
          after = lastChangeRevision;
          world.count('poll responses');
          this.#results.push({
            revision,
            clusterEpoch,
            instanceList: formatInstanceList(instances),
            member,
          });
        },
        (error) => {
          if (!isRollcallError(error)) throw error;
          world.note(`poll at ${member} ${error.code}`);
        },
      );
    });
  }
}
