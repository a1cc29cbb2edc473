/** Mirror source that reads another Rollcall cluster through a single watch on its catalog. */
import { connect } from '../../../client/index.js';
import { SERVICES_ROOT } from '../../../codec/instance.js';
import { shownState } from '../../../format/names.js';
import { madeOnce } from '../../../lib/collections/group-by.js';
import type { Instance, InstanceSpec } from '../../../model/instance.js';
import { type ReadList, RollNodes, type Source } from './source.js';

/**
 * How long the watch may stay stale before the source counts as unreachable. This tolerates a
 * leader election or a busy machine.
 */
const STALE_MS_MAX = 5_000;

/** Copies a suspect as DOWN. A registration has no suspect flag, so UP would mean healthy. */
const toCopy = madeOnce(
  (instance: Instance): InstanceSpec =>
    shownState(instance) === 'SUSPECT' ? { ...instance, state: 'DOWN' } : instance,
);

export class ClusterSource implements Source {
  readonly name: string;
  /** No grace period: the source cluster has already applied its own. */
  readonly graceMs = 0;
  readonly #endpoints: readonly string[];

  constructor(endpoints: readonly string[]) {
    this.name = `rollcall://${endpoints.join()}`;
    this.#endpoints = endpoints;
  }

  async *follow(signal: AbortSignal): AsyncGenerator<ReadList> {
    await using client = connect(this.#endpoints, { label: 'rollcall mirror' });
    // Start with a linearizable read, because a partitioned member would serve stale state.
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
        // Restart after a resync. The new snapshot may lack servers that are about to re-register,
        // and a restart gives them the longer grace period.
        if (event.type === 'snapshot' && isKnown) return;
        isKnown ||= event.type === 'snapshot';
        if (nodes.take(event)) yield read;
      }
    } finally {
      clearTimeout(doubt);
    }
    throw new Error('its members have not confirmed a leader recently');
  }
}
