/**
 * Workload that reads watches too slowly for their small buffers, so that missed events must be
 * replaced by resync snapshots. After draining it reads at full speed, so anything that it still
 * has not received is the system's fault.
 */
import type { Machine } from './machine.js';
import type { Workload } from './program.js';
import { watchSlowly } from './recorded-watch.js';

export class SlowReader implements Workload {
  #isSlow = true;

  constructor(machine: Machine) {
    const { random } = machine;
    for (const path of ['/sdk/a', '/sdk/b']) {
      const slowMs = 50 + random.below(600);
      const everyMs = () => (this.#isSlow ? slowMs : 0);
      const buffer = random.pick([1, 2, 8]);
      const options = { session: 0, path, scope: 'children', from: 'snapshot' } as const;
      watchSlowly(machine, { ...options, buffer, everyMs });
    }
  }

  tick(): void {}

  drain(): void {
    this.#isSlow = false;
  }

  getViolations(): readonly string[] {
    return [];
  }
}
