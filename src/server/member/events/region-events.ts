/** Bounded history of recent failovers and changes of links, in the default namespace. */
import type { RegionChangeEvent } from '../../../common/model/cluster-events.js';
import { ROOT } from '../../../common/model/path.js';
import { getLinkState } from '../../../common/model/regions.js';
import type { Tree } from '../../state/state-machine.js';
import { REGION_EVENTS_MAX } from '../limits.js';

type Change = Pick<RegionChangeEvent, 'region' | 'service' | 'change'>;

export class RegionEvents {
  readonly #events: RegionChangeEvent[] = [];
  #latest: ReadonlyMap<string, Change> = new Map();
  #writeCount = 0;

  /** Replaces the known state, after the member has loaded a checkpoint. */
  reset({ regions }: Tree): void {
    const changes = regions.listLinks(ROOT).flatMap(({ region, imports }): Change[] => [
      { region, service: '', change: getLinkState({ imports }) },
      ...imports.map(
        ({ service, selectedSince }): Change => ({
          region,
          service,
          change: selectedSince > 0 ? 'failover' : 'failback',
        }),
      ),
    ]);
    this.#latest = new Map(changes.map((change) => [`${change.region}/${change.service}`, change]));
    this.#writeCount = regions.importWriteCount;
  }

  onApplied(tree: Tree, time: number): void {
    if (tree.regions.importWriteCount === this.#writeCount) return;
    const previous = this.#latest;
    this.reset(tree);
    for (const [key, change] of this.#latest)
      if (previous.has(key) && previous.get(key)!.change !== change.change)
        this.#events.push({ type: 'region', time, revision: tree.revision, ...change });
    this.#events.splice(0, this.#events.length - REGION_EVENTS_MAX);
  }

  /** Returns the events at `from` (Unix milliseconds) or later. */
  since(from: number): RegionChangeEvent[] {
    return this.#events.filter(({ time }) => time >= from);
  }
}
