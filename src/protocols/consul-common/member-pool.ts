/** Reads the agents of the pool from a member's local state, without a leader. */
import type { Host } from '../../common/model/hosts.js';
import type { LocalClient } from '../api/local-client.js';
import { expectQueryResult } from '../api/operation.js';
import { type PoolMember, toPoolAgents } from './pool.js';

const HOSTS_QUERY = { type: 'hosts', recordsOnly: true, limit: 1_000 } as const;

/** Returns the agents that the client may see. A `name` that is not empty selects one host. */
export async function readPoolAgents(client: LocalClient, name: string): Promise<PoolMember[]> {
  const hosts: Pick<Host, 'name' | 'agents'>[] = [];
  let after: readonly [string, string] | undefined;
  do {
    const page = expectQueryResult(
      await client.read({ ...HOSTS_QUERY, name, after }, 'session'),
      'hosts',
    );
    hosts.push(...page.hosts);
    after = page.next;
  } while (after !== undefined);
  return toPoolAgents(hosts);
}
