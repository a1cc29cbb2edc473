/** Another cluster of Rollcall, followed by one watch over its catalog. */
import { connect } from '../../../client/index.js';
import { SERVICES_ROOT } from '../../../codec/instance.js';
import { shownState } from '../../../format/names.js';
import { madeOnce } from '../../../lib/collections/group-by.js';
import type { Instance, InstanceSpec } from '../../../model/instance.js';
import { type ReadList, RollNodes, type Source } from './source.js';

/** A change of leaders, or a busy machine, is no news. */
const STALE_MS_MAX = 5_000;

/** Copies a suspect as DOWN. A registration has no suspect flag, so UP would mean healthy. */
const toCopy = madeOnce(
  (instance: Instance): InstanceSpec =>
    shownState(instance) === 'SUSPECT' ? { ...instance, state: 'DOWN' } : instance,
);

export class ClusterSource implements Source {
  readonly name: string;
  /** Its servers had theirs already. */
  readonly graceMs = 0;
  readonly #endpoints: readonly string[];

  constructor(endpoints: readonly string[]) {
    this.name = `rollcall://${endpoints.join()}`;
    this.#endpoints = endpoints;
  }

  async *follow(signal: AbortSignal): AsyncGenerator<ReadList> {
    await using client = connect(this.#endpoints, { label: 'rollcall mirror' });
    // Linearizable: a member that has lost the others would show what it remembers.
    await client.get(SERVICES_ROOT, { signal });
    const nodes = new RollNodes();
    const read = () => ({ instances: [...nodes.instances.values()].map(toCopy), unusable: [] });
    const watch = client.watch(SERVICES_ROOT, { scope: 'subtree', signal });
    let isKnown = false;
    let doubt: NodeJS.Timeout | undefined;
    try {
      for await (const event of watch) {
        clearTimeout(doubt);
        if (event.type === 'stale') doubt = setTimeout(() => void watch.close(), STALE_MS_MAX);
        // What is shown after a gap may be that of a cluster whose servers are about to come back.
        if (event.type === 'snapshot' && isKnown) return;
        isKnown ||= event.type === 'snapshot';
        if (nodes.take(event)) yield read;
      }
    } finally {
      clearTimeout(doubt);
    }
    throw new Error('its members have confirmed no leader lately');
  }
}
