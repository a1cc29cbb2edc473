/**
 * What the agent's local APIs report about the cluster itself: its members, agents and access mode.
 * No watch covers these, so they are fetched on demand. An outage leaves the last result, which is
 * stored for a restart.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as v from 'valibot';
import { SERVICES_ROOT } from '../../codec/instance.js';
import { writeFileAtomic } from '../../lib/fs/atomic-write.js';
import { PRIVATE_FILE_MODE } from '../../lib/fs/directories.js';
import { extractHost } from '../../lib/net/address.js';
import { toPoolAgents } from '../../protocols/consul/pool.js';
import type { AgentCatalog } from '../catalog/agent-catalog.js';
import type { AgentContext } from '../context.js';

/** How long a result is reused. */
const TTL_MS = 1_000;
const CALL_OPTIONS = { timeoutMs: 2_000 };

const POOL = v.array(
  v.object({
    name: v.string(),
    address: v.string(),
    port: v.number(),
    isServer: v.boolean(),
    isReachable: v.boolean(),
  }),
);

interface Source<Value> {
  readonly name: string;
  readonly schema: v.GenericSchema<Value>;
  fetch(): Promise<Value>;
}

export type ClusterInfo = ReturnType<typeof createClusterInfo>;

type Catalog = Pick<AgentCatalog, 'getStaleAgeMs'>;

const infoByCatalog = new WeakMap<Catalog, ClusterInfo>();

/** The listeners of one catalog share the results, and so their files. */
export function getClusterInfo(context: AgentContext, catalog: Catalog): ClusterInfo {
  const isOutage = () => catalog.getStaleAgeMs() !== undefined;
  if (!infoByCatalog.has(catalog)) infoByCatalog.set(catalog, createClusterInfo(context, isOutage));
  return infoByCatalog.get(catalog)!;
}

/** Each function resolves to undefined if the cluster has never responded, and never rejects. */
function createClusterInfo(context: AgentContext, isOutage: () => boolean) {
  const { client } = context;
  const cache = <Value>(
    name: string,
    schema: v.GenericSchema<Value>,
    fetch: () => Promise<Value>,
  ) => createCachedReader(context, isOutage, { name, schema, fetch });
  return {
    getServers: cache('members', POOL, async () =>
      (await client.members(CALL_OPTIONS)).map(({ name, address, role }) => {
        const isReachable = role !== 'unreachable' && role !== 'fenced';
        return { name, address: extractHost(address), port: 0, isServer: true, isReachable };
      }),
    ),
    getAgents: cache('agents', POOL, async () =>
      toPoolAgents(await client.admin.hostRecords(CALL_OPTIONS)),
    ),
    getLeaderName: cache(
      'leader',
      v.string(),
      async () => (await client.status(CALL_OPTIONS)).leader,
    ),
    getAccessMode: cache('access-mode', v.string(), async () => {
      const query = { verb: 'read', path: SERVICES_ROOT } as const;
      return (await client.admin.access.explain(query, CALL_OPTIONS)).mode;
    }),
  };
}

function createCachedReader<Value>(
  context: AgentContext,
  isOutage: () => boolean,
  { name, schema, fetch }: Source<Value>,
): () => Promise<Value | undefined> {
  const { client, time, settings, network, logger } = context;
  // The listeners for other machines have another token, which may see less.
  const getPath = () => join(settings.dataDir, `${network ? 'listen' : 'cluster'}-${name}.json`);
  let value: Value | undefined;
  let storedText: string | undefined;
  let request: Promise<void> | undefined;
  let isStoring = false;
  let hasFailed = false;
  let expiresAtMs = Number.NEGATIVE_INFINITY;
  const load = async () => v.parse(schema, JSON.parse(await readFile(getPath(), 'utf8')));
  const store = async (text: string) => {
    isStoring = true;
    storedText = text;
    await writeFileAtomic(getPath(), PRIVATE_FILE_MODE, (file) => file.writeFile(text)).catch(
      ({ message }: Error) =>
        logger.error(
          { event: 'agent.state_write_failed' },
          `cannot write ${getPath()}: ${message}; free disk space, or check the permissions`,
        ),
    );
    isStoring = false;
  };
  const refresh = async () => {
    const result = await fetch().catch(() => undefined);
    hasFailed = result === undefined;
    value = result ?? value;
    const text = JSON.stringify(value);
    if (text !== storedText && !isStoring) void store(text);
    expiresAtMs = time.nowMs() + TTL_MS;
    request = undefined;
  };
  return async () => {
    if (time.nowMs() >= expiresAtMs) request ??= refresh();
    // Heartbeats and local queries must not wait for a cluster that is known to be down.
    if (!hasFailed && !isOutage() && client.state !== 'DEGRADED') await request;
    return value ?? load().catch(() => undefined);
  };
}
