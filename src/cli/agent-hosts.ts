/** Finds the hosts that run an agent, and their instances. */
import type { Client, Instance, SessionSummary } from '../client/index.js';
import { findSimilarNames, formatDidYouMean } from '../lib/did-you-mean.js';
import { groupAgentSessions } from '../model/hosts.js';
import { Failure } from './errors.js';
import { toInstanceNames } from './instance-actions.js';

export interface AgentHost {
  readonly host: string;
  /** The agent's sessions, oldest first. */
  readonly sessions: readonly SessionSummary[];
  readonly instances: readonly Instance[];
}

type GetInstances = (service: string) => Promise<readonly Instance[]>;

/** Returns all hosts, sorted by name. */
export async function listHosts(client: Client): Promise<AgentHost[]> {
  const sessionsByHost = await listAgentSessions(client);
  const getInstances = createInstanceReader(client);
  const hosts: AgentHost[] = [];
  for (const host of [...sessionsByHost.keys()].sort()) {
    const sessions = sessionsByHost.get(host)!;
    hosts.push({ host, sessions, instances: await readOwned(client, sessions, getInstances) });
  }
  return hosts;
}

/** Returns the instances of a host. Fails if it has no agent. */
export async function listHostInstances(client: Client, host: string): Promise<Instance[]> {
  const sessionsByHost = await listAgentSessions(client);
  const sessions = sessionsByHost.get(host);
  if (sessions !== undefined) return readOwned(client, sessions, createInstanceReader(client));
  const suggestion = formatDidYouMean(findSimilarNames(host, [...sessionsByHost.keys()]));
  throw new Failure(
    `no agent runs on host ${host}${suggestion}`,
    'list hosts with `rollcall hosts`',
  );
}

async function listAgentSessions(client: Client): Promise<Map<string, SessionSummary[]>> {
  const sessions: SessionSummary[] = [];
  for await (const session of client.admin.sessions()) sessions.push(session);
  return groupAgentSessions(sessions);
}

/** Returns a function that reads each service at most once. */
function createInstanceReader(client: Client): GetInstances {
  const lists = new Map<string, readonly Instance[]>();
  return async (service) => {
    if (!lists.has(service)) lists.set(service, (await client.instances(service)).instances);
    return lists.get(service)!;
  };
}

async function readOwned(
  client: Client,
  sessions: readonly SessionSummary[],
  getInstances: GetInstances,
): Promise<Instance[]> {
  const owners = sessions.filter(({ nodes }) => nodes > 0);
  const details = await Promise.all(owners.map(({ id }) => client.admin.session(id)));
  const paths = details.flatMap((session) => session?.paths ?? []).sort();
  const instances: Instance[] = [];
  for (const { service, id } of toInstanceNames(paths)) {
    const instance = (await getInstances(service)).find((candidate) => candidate.id === id);
    if (instance !== undefined) instances.push(instance);
  }
  return instances;
}
