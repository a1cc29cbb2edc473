/**
 * Runs one caller per member, which reports call statistics to that member. The member's totals by
 * service, by instance and by minute are then compared with what was reported (T1).
 */

import { CallTimes } from '../../../../src/lib/latency-histogram.js';
import type { CallStatsRow } from '../../../../src/model/call-stats.js';
import { CALLS_MINUTES } from '../../../../src/model/limits.js';
import type { Sink } from '../../../../src/server/service.js';
import type { SimCluster } from '../../parts.js';
import type { Life } from '../../sim-member.js';
import { SeededRandom } from '../../world.js';
import { SERVICE } from './server.js';

const CALLER = { identities: ['ip:10.0.0.9'] };
const REPORT_MS = 700;
const CALLS_MAX = 50;
const LONGEST_MS = 2_000;
const DEAF: Sink = { deliver: () => {}, unsentBytes: () => 0 };

export class Callers {
  readonly #cluster: SimCluster;
  readonly #random = new SeededRandom(1);
  /** Enabled only in runs that include servers with TTL registrations. */
  isOn = false;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  begin(name: string, { member: service, process }: Life): void {
    const told = new CallTimes();
    process.every(REPORT_MS, () => {
      if (!this.isOn) return;
      const before = described(told);
      const instances = ['a', 'b'].map((id) => ({ id, times: this.#calls().row }));
      // Use a new connection for each report, because a member limits how often one connection may
      // report.
      const attachment = service.attach({ ...CALLER, ordered: false }, DEAF);
      attachment.submit([{ type: 'calls', services: [{ service: SERVICE, instances }] }]);
      attachment.close('peerClosed');
      const page = service.calls({ service: SERVICE, minutes: CALLS_MINUTES }, CALLER);
      // A member keeps no statistics for a service that it does not know yet.
      if (told.count === 0 && page.services.length === 0) return;
      for (const { times } of instances) told.merge(times);
      this.#cluster.world.count('reports of calls');
      const { services, instances: each, minutes } = page;
      for (const [what, rows] of Object.entries({ services, each, minutes })) {
        const said = described(sumOf(rows));
        if (said === described(told)) continue;
        this.#cluster.problem(
          `T1: ${name} returns ${said} summed over ${what}, but ${described(told)} were reported (previously ${before})`,
        );
      }
    });
  }

  #calls(): CallTimes {
    const times = new CallTimes();
    for (let left = 1 + this.#random.below(CALLS_MAX); left > 0; left--)
      times.add(this.#random.below(LONGEST_MS), this.#random.below(10) === 0);
    return times;
  }
}

function sumOf(rows: readonly CallStatsRow[]): CallTimes {
  const sum = new CallTimes();
  for (const { times } of rows) sum.merge(times);
  return sum;
}

function described({ count, failures, sumUs, steps }: CallTimes): string {
  return `${count} calls, ${failures} failed, ${sumUs} µs [${steps}]`;
}
