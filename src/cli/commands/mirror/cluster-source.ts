/** Mirror source that reads another Rollcall cluster through a single watch on its catalog. */
import { connect } from '../../../client/index.js';
import { SERVICES_ROOT } from '../../../codec/instance.js';
import { getDisplayState } from '../../../format/addresses-and-ids.js';
import { memoizeWeak } from '../../../lib/collections/group-by.js';
import type { Instance, InstanceSpec } from '../../../model/instance.js';
import { CatalogReplica, type MirrorSource, type SourceListReader } from './source-interface.js';

/**
 * How long the watch may stay stale before the source counts as unreachable. This tolerates a
 * leader election or a busy machine.
 */
const STALE_MS_MAX = 5_000;

/**
 * Returns the spec to mirror for an instance. A suspect (timed out, but possibly alive) is copied
 * as DOWN, because a registration cannot be marked as suspect.
 */
const toMirroredSpec = memoizeWeak(
  (instance: Instance): InstanceSpec =>
    getDisplayState(instance) === 'SUSPECT' ? { ...instance, state: 'DOWN' } : instance,
);

export class ClusterSource implements MirrorSource {
  readonly name: string;
  /**
   * Instances that leave the source cluster are removed at once, because that cluster has already
   * applied its own grace period.
   */
  readonly graceMs = 0;
  readonly #endpoints: readonly string[];

  constructor(endpoints: readonly string[]) {
    this.name = `rollcall://${endpoints.join()}`;
    this.#endpoints = endpoints;
  }

  async *watch(signal: AbortSignal): AsyncGenerator<SourceListReader> {
    await using client = connect(this.#endpoints, { label: 'rollcall mirror' });
    // Start with a linearizable read, because a partitioned member would serve stale state.
    await client.get(SERVICES_ROOT, { signal });
    const nodes = new CatalogReplica();
    const readList = () => ({
      instances: [...nodes.instances.values()].map(toMirroredSpec),
      unusable: [],
    });
    const watch = client.watch(SERVICES_ROOT, { scope: 'subtree', signal });
    let hasSnapshot = false;
    let staleTimer: NodeJS.Timeout | undefined;
    try {
      for await (const event of watch) {
        clearTimeout(staleTimer);
        if (event.type === 'stale') staleTimer = setTimeout(() => void watch.close(), STALE_MS_MAX);
        // A second snapshot means that the watch missed events. End the watch, so that the mirror
        // restarts it and gives missing instances the longer grace period, since they may be about
        // to re-register.
        if (event.type === 'snapshot' && hasSnapshot) return;
        hasSnapshot ||= event.type === 'snapshot';
        if (nodes.applyEvent(event)) yield readList;
      }
    } finally {
      clearTimeout(staleTimer);
    }
    throw new Error('its members have not confirmed a leader recently');
  }
}
