/** Mirror source that reads another Rollcall cluster through a single watch on its catalog. */

import { connectInternal } from '../../../client/connect.js';
import { findTls } from '../../../client/find-endpoints.js';
import type { Client, ClientOptions } from '../../../client/index.js';
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import { isOwnIdentity } from '../../../common/model/access.js';
import { getDisplayState, type Instance } from '../../../common/model/instance.js';
import { SILENT_LOGGER } from '../../command-deps.js';
import {
  CatalogReplica,
  type MirrorSource,
  readProtocolData,
  type SourceInstance,
  type SourceListReader,
} from './source-interface.js';
import { readSourceToken } from './source-token.js';

/**
 * How long the watch may stay stale before the source counts as unreachable. This tolerates a
 * leader election or a busy machine.
 */
const STALE_MS_MAX = 5_000;

/**
 * Returns the spec to mirror for an instance. A suspect is copied as DOWN, because a registration
 * cannot be marked as suspect.
 */
function toMirroredSpec(instance: Instance, withData: SourceInstance): SourceInstance {
  const state = getDisplayState(instance) === 'SUSPECT' ? 'DOWN' : instance.state;
  return { ...withData, state, host: instance.annotations?.host ?? instance.host };
}

/** Sets every option for which `connect` would use the variables of the mirror's own cluster. */
function toSourceOptions(env: NodeJS.ProcessEnv): ClientOptions {
  const token = readSourceToken(env, 'ROLLCALL_SOURCE_TOKEN');
  const tls = findTls({
    ROLLCALL_CA: env.ROLLCALL_SOURCE_CA,
    ROLLCALL_CERT: env.ROLLCALL_SOURCE_CERT,
    ROLLCALL_KEY: env.ROLLCALL_SOURCE_KEY,
  });
  return {
    label: 'rollcall mirror',
    logger: SILENT_LOGGER,
    token: () => token,
    tls: tls ?? false,
    insecure: token === '' || env.ROLLCALL_SOURCE_INSECURE === 'true',
    namespace: env.ROLLCALL_SOURCE_NAMESPACE ?? '',
  };
}

/** Omits the client's address, which differs for a standby. */
async function readIdentity(client: Client, { namespace }: ClientOptions, signal: AbortSignal) {
  const request = { verb: 'read', path: SERVICES_ROOT } as const;
  const { identities } = await client.admin.access.explain(request, { signal });
  const names = identities.filter((name) => name !== 'anonymous' && isOwnIdentity(name));
  return `${names.sort().join(' and ') || 'anonymous'}${namespace && ` in namespace ${namespace}`}`;
}

export class ClusterSource implements MirrorSource {
  readonly name: string;
  /**
   * Instances that leave the source cluster are removed at once, because that cluster has already
   * applied its own grace period.
   */
  readonly graceMs = 0;
  readonly #endpoints: readonly string[];
  readonly #env: NodeJS.ProcessEnv;

  constructor(endpoints: readonly string[], env: NodeJS.ProcessEnv = process.env) {
    this.#env = env;
    this.name = `rollcall://${endpoints.join()}`;
    this.#endpoints = endpoints;
  }

  async *watch(signal: AbortSignal): AsyncGenerator<SourceListReader> {
    const options = toSourceOptions(this.#env);
    await using client = connectInternal(this.#endpoints, options);
    // Start with a linearizable read, because a partitioned member would serve stale state.
    await client.get(SERVICES_ROOT, { signal });
    const identity = await readIdentity(client, options, signal);
    const nodes = new CatalogReplica();
    const specs = new Map<string, SourceInstance>();
    const readList = () => ({ instances: [...specs.values()], unusable: [], identity });
    const watch = client.watch(SERVICES_ROOT, { scope: 'subtree', signal });
    let hasSnapshot = false;
    let staleTimer: NodeJS.Timeout | undefined;
    // A confirmation can wait behind a large snapshot, which a new watch would start again.
    const closeUnlessLoading = () =>
      void (client.isLoading() ? staleTimer?.refresh() : watch.close());
    try {
      for await (const event of watch) {
        clearTimeout(staleTimer);
        if (event.type === 'stale') staleTimer = setTimeout(closeUnlessLoading, STALE_MS_MAX);
        // A second snapshot means that the watch missed events. End the watch, so that the mirror
        // restarts it and gives missing instances the longer grace period, since they may be about
        // to re-register.
        if (event.type === 'snapshot' && hasSnapshot) return;
        hasSnapshot ||= event.type === 'snapshot';
        if (!nodes.applyEvent(event)) continue;
        const paths =
          event.type === 'change'
            ? event.changes.map(({ path }) => path)
            : [...nodes.instances.keys()];
        const changed = paths.flatMap((path) => nodes.instances.get(path) ?? []);
        const withData = await readProtocolData(client, changed, signal);
        for (const path of paths) {
          const instance = nodes.instances.get(path);
          if (instance === undefined) specs.delete(path);
          else specs.set(path, toMirroredSpec(instance, withData.get(instance)!));
        }
        yield readList;
      }
    } finally {
      clearTimeout(staleTimer);
    }
    throw new Error('its members have not confirmed a leader recently');
  }
}
