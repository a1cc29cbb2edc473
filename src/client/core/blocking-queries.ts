/**
 * Sends the blocking queries that an agent forwards. The holder of a lock learns of a partition only
 * from its blocking query, so that query ends as soon as its member stops responding.
 */
import type { ForwardConsulRequest, ForwardConsulResponse } from '../../common/gen/agent.js';
import { sleep } from '../../common/lib/time/timeout.js';
import { internalServices, services } from '../../common/rpc/service-definitions.js';
import type { Channel } from './channel.js';
import { onAbort } from './deadline.js';
import type { UnaryOptions } from './unary-calls.js';

const PROBE_INTERVAL_MS = 1_000;
const PROBE_TIMEOUT_MS = 2_000;

export class BlockingQueries {
  readonly #deps: Pick<UnaryOptions, 'clientState' | 'time'>;
  readonly #pending = new Map<Channel, Set<AbortController>>();

  constructor(deps: Pick<UnaryOptions, 'clientState' | 'time'>) {
    this.#deps = deps;
  }

  /** Makes one attempt. Resolves to undefined if it fails, or if no member has been selected. */
  async send(
    request: ForwardConsulRequest,
    { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ): Promise<ForwardConsulResponse | undefined> {
    const { clientState } = this.#deps;
    const channel = clientState.getActiveChannel();
    if (typeof channel === 'number' || !clientState.isClusterVerified || signal.aborted)
      return undefined;
    const query = new AbortController();
    const queries = this.#pending.get(channel) ?? new Set();
    queries.add(query);
    if (!this.#pending.has(channel)) void this.#monitor(channel, queries);
    const { clusterEpoch } = clientState.cluster;
    const onTransfer = (ageMs: number): void => clientState.recordTransfer(channel, ageMs);
    const options = { timeoutMs, clusterEpoch, onTransfer, signal: query.signal };
    const removeListener = onAbort(signal, () => query.abort());
    const response = await channel
      .callUnary(internalServices.Agent.ForwardConsul, request, options)
      .catch(() => undefined);
    removeListener();
    queries.delete(query);
    return response;
  }

  /** Probes the member for as long as it has queries. */
  async #monitor(channel: Channel, queries: Set<AbortController>): Promise<void> {
    const { time, clientState } = this.#deps;
    this.#pending.set(channel, queries);
    while (queries.size > 0) {
      await sleep(time, PROBE_INTERVAL_MS);
      await channel
        .callUnary(services.Cluster.Status, {}, { timeoutMs: PROBE_TIMEOUT_MS })
        .catch(() => {
          // The probe may be waiting behind a large response.
          if (clientState.isTransferring(channel)) return;
          for (const query of queries) query.abort();
          clientState.probe(channel);
        });
    }
    this.#pending.delete(channel);
  }
}
