/**
 * Simulated readers that poll each member for a service's instance list, like HTTP long-polling
 * clients. Each result is compared with the ground truth at its revision (K4).
 */

import { CatalogCache } from '../../../../src/api/cache/catalog-cache.js';
import { createFaultHandler } from '../../../../src/api/fault-isolation.js';
import { SharedTicker } from '../../../../src/api/shared-ticker.js';
import type { ServiceState } from '../../../../src/catalog/catalog-reader.js';
import { isRollcallError } from '../../../../src/model/errors.js';
import { erasOf } from '../../checkers/steps.js';
import { timeOf } from '../../clock.js';
import type { SimCluster } from '../../parts.js';
import type { Life } from '../../sim-member.js';
import { FAULTS } from '../net/door.js';
import { RollTruth, rollOf } from '../sdk/roll-truth.js';
import { SERVICE } from './server.js';

const READER = { identities: ['ip:10.0.0.8'] };
const POLL_MS = 170;
const WAIT_MS = 120;

interface Shown extends Pick<ServiceState, 'revision' | 'clusterEpoch'> {
  readonly roll: string;
  readonly member: string;
}

export class Polls {
  readonly #cluster: SimCluster;
  readonly #shown: Shown[] = [];
  /** Enabled only in runs that include servers with TTL registrations. */
  isOn = false;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  judge(): void {
    const { problem } = this.#cluster;
    for (const { truth, history } of erasOf(this.#cluster)) {
      const roll = new RollTruth(truth, SERVICE);
      for (const shown of this.#shown.filter((each) => each.clusterEpoch === history))
        if (shown.roll !== roll.at(shown.revision))
          problem(
            `K4: ${shown.member} returned [${shown.roll}] at revision ${shown.revision}, but the instances were [${roll.at(shown.revision)}]`,
          );
    }
  }

  begin(member: string, { member: service, process }: Life): void {
    const { world } = this.#cluster;
    const clock = { nowMs: () => world.nowMs(), wallMs: () => world.wallMs(), rate: 1 };
    const deps = timeOf(process, clock);
    const rolls = new CatalogCache({
      service,
      deps,
      onFault: createFaultHandler(FAULTS),
      ticker: new SharedTicker(deps),
    });
    let after: number | undefined;
    process.every(POLL_MS, () => {
      if (!this.isOn) return;
      const asked =
        after === undefined
          ? rolls.read(SERVICE, READER)
          : rolls.waitForChange(SERVICE, READER, { after, waitMs: WAIT_MS });
      asked.then(
        ({ revision, clusterEpoch, instances, lastChangeRevision }) => {
          after = lastChangeRevision;
          world.count('polls answered');
          this.#shown.push({ revision, clusterEpoch, roll: rollOf(instances), member });
        },
        (error) => {
          if (!isRollcallError(error)) throw error;
          world.note(`poll at ${member} ${error.code}`);
        },
      );
    });
  }
}
