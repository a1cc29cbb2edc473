/** What the agent's local APIs report about the cluster: its members, agents and access mode. */
import * as v from 'valibot';
import { SERVICES_ROOT } from '../../common/codec/instance.js';
import { extractHost } from '../../common/lib/net/address.js';
import { toPoolAgents } from '../../protocols/consul-common/pool.js';
import type { AgentCatalog } from '../catalog/agent-catalog.js';
import { CALL_OPTIONS, createCachedReader } from '../catalog/cached-reader.js';
import type { AgentContext } from '../context.js';

const POOL = v.array(
  v.object({
    name: v.string(),
    address: v.string(),
    port: v.number(),
    isServer: v.boolean(),
    isReachable: v.boolean(),
  }),
);

export type ClusterInfo = ReturnType<typeof createClusterInfo>;

type Catalog = Pick<AgentCatalog, 'availability' | 'regions'>;

const infoByCatalog = new WeakMap<Catalog, ClusterInfo>();

/** The listeners of one catalog share the results, and so their files. */
export function getClusterInfo(context: AgentContext, catalog: Catalog): ClusterInfo {
  if (!infoByCatalog.has(catalog)) infoByCatalog.set(catalog, createClusterInfo(context, catalog));
  return infoByCatalog.get(catalog)!;
}

/** Each function resolves to undefined if the cluster has never responded, and never rejects. */
function createClusterInfo(context: AgentContext, catalog: Catalog) {
  const { client } = context;
  const cache = <Value>(
    name: string,
    schema: v.GenericSchema<Value>,
    fetch: () => Promise<Value>,
  ) => createCachedReader(context, () => catalog.availability, { name, schema, fetch }).read;
  return {
    regions: catalog.regions,
    getServers: cache('members', POOL, async () =>
      (await client.members(CALL_OPTIONS)).map(({ name, address, role }) => {
        const isReachable = role !== 'unreachable' && role !== 'fenced';
        return { name, address: extractHost(address), port: 0, isServer: true, isReachable };
      }),
    ),
    getAgents: cache('agents', POOL, async () =>
      toPoolAgents(await client.admin.hosts({ ...CALL_OPTIONS, recordsOnly: true })),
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
