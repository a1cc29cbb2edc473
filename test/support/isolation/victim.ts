/** The service `vault`, on which the tokens under test have no permission to write, and its data. */
import { randomBytes } from 'node:crypto';
import { ignoreErrorCodes } from '../../../src/common/model/errors.js';
import { sendRaw } from '../protocols/http/raw-request.js';
import type { IsolationCluster } from './cluster.js';

/** These markers are in the victim's instances and values, and in no request under test. */
export const INSTANCE_MARKER = 'unreadable-instance';
export const VALUE_MARKER = 'unreadable-value';

/** An instance of the victim for each way in which an instance gets its host. */
export const LOCATIONS = {
  agentUp: { id: 'v1', host: 'agent-up', address: '127.0.0.5' },
  agentDown: { id: 'v2', host: 'agent-down', address: '10.0.0.2' },
  catalogNode: { id: 'v3', host: 'catalog-node', address: '10.0.0.3' },
  addressOnly: { id: 'v4', host: '10.0.0.4', address: '10.0.0.4' },
  sourceAddress: { id: 'v5', host: '127.0.0.1', address: '127.0.0.1' },
} as const;

export const PORT = 8200;
export const KEY = 'config/vault/leader';

/** The arguments of a request. */
export interface Target {
  readonly service: string;
  readonly id: string;
  readonly host: string;
  readonly address: string;
  readonly path: string;
  readonly session: number;
  readonly uuid: string;
}

export type VictimSessions = Pick<Target, 'session' | 'uuid'>;

export type TargetGroup = keyof ReturnType<typeof listTargets>;

/** Addresses and host names are claimed separately, because one claim can hide the other's effect. */
export function listTargets(sessions: VictimSessions) {
  const paths = [
    `/kv/${KEY}`,
    '/config/vault',
    '/config/vault/new',
    '/services/vault/v4',
    '/services/vault',
  ];
  const victim = Object.values(LOCATIONS).map(
    (location, i): Target => ({ ...location, ...sessions, service: 'vault', path: paths[i]! }),
  );
  const own = victim.map((target) => ({ ...target, service: 'shop', path: '/services/shop/v4' }));
  return {
    victim,
    addresses: own.map((target) => ({ ...target, host: `other-${target.id}` })),
    names: own.map((target, i) => ({ ...target, address: `10.9.9.${i + 1}` })),
    hostChecks: [{ ...victim[0]!, service: '_hosts', path: '/services/_hosts/disk' }],
  };
}

/** Sends a request such as "PUT /v1/txn" with the victim's token, and throws unless it succeeds. */
export async function sendAsVictim(
  cluster: IsolationCluster,
  address: string,
  request: string,
  body?: object,
): Promise<string> {
  const [method, path] = request.split(' ') as [string, string];
  const headers = { authorization: `Bearer ${cluster.tokens.victim}` };
  const response = await sendRaw(address, path, { method, headers, body: JSON.stringify(body) });
  if (response.status >= 300) throw new Error(`${request}: ${response.body}`);
  return response.body;
}

/** Announces the host whose agent is down as that agent does, and leaves again. */
export async function restartAgent({ harness, tokens }: IsolationCluster): Promise<void> {
  const stream = harness.stream(harness.client, { authorization: `Bearer ${tokens.agent}` });
  const { host, address } = LOCATIONS.agentDown;
  for (const [seq, operation] of [
    { open: { secret: randomBytes(16), timeoutMs: 600_000 } },
    { announceHost: { host, address, agentId: 'first' } },
    { close: {} },
  ].entries()) {
    stream.send({ operations: [{ id: seq + 1, seq, ...operation }] });
    const { error } = await stream.response(seq + 1);
    if (error) throw new Error(error.message);
  }
  stream.cancel();
}

/** Registers the victim through each protocol, and writes its values. It can be repeated. */
export async function createVictim(cluster: IsolationCluster): Promise<VictimSessions> {
  const { admin, member, loopback } = cluster;
  const { agentUp, agentDown, catalogNode, addressOnly, sourceAddress } = LOCATIONS;
  const send = sendAsVictim.bind(undefined, cluster);
  const tags = { note: INSTANCE_MARKER, role: 'primary' };
  for (const [service, id, location] of [
    ['vault', agentDown.id, { host: agentDown.host, address: agentDown.address }],
    ['vault', INSTANCE_MARKER, { address: agentDown.address }],
    [INSTANCE_MARKER, 'a', { address: agentUp.address }],
  ] as const)
    await send(member.http, `PUT /api/v1/services/${service}/instances/${id}?ttl=10m`, {
      ...location,
      port: PORT + id.length,
      tags,
      takeover: true,
    });
  for (const [address, { id }] of [
    [loopback.consul, agentUp],
    [member.consul, sourceAddress],
  ] as const) {
    const Check = {
      CheckID: `service:${id}`,
      TTL: '1h',
      Status: 'passing',
      Notes: INSTANCE_MARKER,
    };
    await send(address, 'PUT /v1/agent/service/register', {
      Name: 'vault',
      ID: id,
      Port: PORT,
      Meta: tags,
      Check,
    });
  }
  await send(member.consul, 'PUT /v1/catalog/register', {
    Node: catalogNode.host,
    Address: catalogNode.address,
    NodeMeta: { note: INSTANCE_MARKER },
    Service: { Service: 'vault', ID: catalogNode.id, Port: PORT, Meta: tags },
  });
  await send(member.eureka, 'POST /eureka/apps/vault', {
    instance: {
      instanceId: addressOnly.id,
      ipAddr: addressOnly.address,
      port: PORT,
      metadata: tags,
      leaseInfo: { durationInSecs: 600 },
    },
  });
  await admin.admin.drain('vault', 'absent', { reason: INSTANCE_MARKER, force: true });
  await admin.delete('/config/vault/new').catch(ignoreErrorCodes('NO_NODE'));
  for (const version of [1, 2])
    await send(member.http, 'PUT /api/v1/nodes/config/vault?parents=true', [VALUE_MARKER, version]);
  const { ID: uuid } = JSON.parse(
    await send(loopback.consul, 'PUT /v1/session/create', { Name: VALUE_MARKER, LockDelay: '1ms' }),
  );
  await send(member.consul, `PUT /v1/kv/${KEY}?acquire=${uuid}`, [VALUE_MARKER]);
  const node = await admin.get(`/services/vault/${agentDown.id}`);
  return { session: node!.stat.owner, uuid };
}
