/**
 * A token affects only what its rules name. Every operation of the route and command tables runs
 * with each kind of narrow token, and with the victim's names, IDs, addresses and hosts as its
 * arguments. No response about the victim may change, and nothing unreadable may be returned.
 */
import { expect, test } from 'vitest';
import { AGENT_ROUTES } from '../../../src/agent/apis/http-routes.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { ROUTES } from '../../../src/protocols/http/routes/route-table.js';
import { type IsolationCluster, startIsolationCluster } from '../../support/isolation/cluster.js';
import {
  listConsulRoutes,
  listEurekaRoutes,
  listRestRoutes,
  listViews,
} from '../../support/isolation/http-operations.js';
import {
  listCommands,
  listRpcs,
  listStreamOperations,
} from '../../support/isolation/native-operations.js';
import { createObserver } from '../../support/isolation/observer.js';
import type { Operation } from '../../support/isolation/operation.js';
import {
  defineContainerStart,
  listDnsQueries,
  listXdsOperations,
  listZooKeeperOperations,
} from '../../support/isolation/other-operations.js';
import {
  createVictim,
  INSTANCE_MARKER,
  LOCATIONS,
  listTargets,
  restartAgent,
  sendAsVictim,
  type Target,
  type TargetGroup,
  VALUE_MARKER,
} from '../../support/isolation/victim.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

interface NarrowToken {
  readonly grants: readonly string[];
  readonly groups: readonly TargetGroup[];
  /** The operations by which the grants allow it to change the victim. */
  readonly permitted?: RegExp;
}

const TOKENS: readonly NarrowToken[] = [
  { grants: ['read *'], groups: ['victim'] },
  // `admin` includes every other verb.
  {
    grants: ['admin shop', 'admin /kv/config/shop'],
    groups: ['victim', 'addresses', 'names', 'hostChecks'],
  },
  // This rule names the victim's service, but not the checks of another agent's host.
  {
    grants: ['register *'],
    groups: ['hostChecks'],
    permitted: /agent\/maintenance|setHostMaintenance/,
  },
];

/** Reads are sent only about the victim. Any other operation counts as a write. */
const READ = /^(GET|query|ADS|DNS)/;

/** The agent lists its own instances to every loopback client, even to one without a token. */
const LOOPBACK_READ = 'agent: GET /v1/agent/';

/**
 * The operations that need more than the victim's names, with the error that an administrator
 * gets. Consul's health routes report the maintenance that an earlier route has started.
 */
const PRECONDITIONS: Readonly<Record<string, string>> = {
  'GET /v1/agent/health/service/id/:id{.+}': 'maintenance',
  'GET /v1/agent/health/service/name/:name': 'maintenance',
  attach: 'WRONG_SECRET',
  'Sessions.Touch': 'NO_SESSION',
  // CloseRegistration precedes it, and has ended the stream.
  'Catalog.AnswerPing': 'NO_NODE',
  updateInstance: 'REPLACED',
  'command attachSession': 'WRONG_SECRET',
  'command updateInstance': 'REPLACED',
  'command openLockSession': 'NODE_EXISTS',
  'command closeSession': 'NO_SESSION',
  'command announceHost': 'NO_SESSION',
  'command reportCheck': 'NO_NODE',
  'command removeCheck': 'NO_NODE',
  'command forget': 'NO_NODE',
  'command removeRule': 'NO_NODE',
  'command removeNamespace': 'NO_NODE',
  'command setRelease': 'BAD_VERSION',
  'command updateImports': 'BAD_VERSION',
  'command raiseVersion': 'INVALID_ARGUMENT',
  'command upgrade': 'INVALID_ARGUMENT',
  'command cancel': 'TIMEOUT',
  'command refuse': 'DENIED',
};

function listOperations(
  cluster: IsolationCluster,
  user: 'client' | 'victim',
): Record<string, Operation[]> {
  const { member, loopback, listen } = cluster;
  const token = cluster.tokens[user];
  const listAgentOperations = (addresses: typeof listen, token?: string) => [
    ...listXdsOperations(addresses.xds, token),
    ...listRestRoutes({ address: addresses.http, token }, AGENT_ROUTES),
    ...listConsulRoutes({ address: addresses.consul, token }),
  ];
  return {
    agent: [defineContainerStart(cluster), ...listAgentOperations(loopback, token)],
    '--listen': [...listDnsQueries(listen.dns), ...listAgentOperations(listen)],
    '--listen with a token': listAgentOperations(listen, token),
    DNS: listDnsQueries(member.dns),
    xDS: listXdsOperations(member.xds, token),
    Consul: listConsulRoutes({ address: member.consul, token }),
    Eureka: listEurekaRoutes({ address: member.eureka, token }),
    ZooKeeper: listZooKeeperOperations(member.zookeeper, user),
    stream: listStreamOperations(cluster, token),
    REST: listRestRoutes({ address: member.http, token }, ROUTES),
    gRPC: listRpcs(cluster, token),
    UI: listViews({ address: member.http, token }),
    member: listCommands(cluster, `token:${user}`),
  };
}

function describeChanges(before: Map<string, string>, after: Map<string, string>): string[] {
  return [...after].flatMap(([name, text]) => {
    const old = before.get(name)!;
    if (text === old) return [];
    const start = Math.max(0, [...text].findIndex((character, i) => character !== old[i]) - 20);
    return `changed ${name} from ${old.slice(start, start + 60)} to ${text.slice(start, start + 60)}`;
  });
}

/** Stops the agents, so that they send the load reports that they have collected. */
async function countReportedCalls({ agents, harness, tokens }: IsolationCluster): Promise<number> {
  await Promise.all(agents.map((agent) => agent.close()));
  const headers = { authorization: `Bearer ${tokens.admin}` };
  const calls = await harness.call(services.Cluster.Traffic, { service: 'vault' }, headers);
  return calls.services[0]?.requests ?? 0;
}

test.each(TOKENS)(
  'a token with $grants neither changes nor reads anything else',
  async ({ grants, groups, permitted }) => {
    const cluster = await startIsolationCluster(grants, LOCATIONS.agentUp);
    await restartAgent(cluster);
    const sessions = await createVictim(cluster);
    const targets = listTargets(sessions);
    const markers = grants.some((grant) => grant.endsWith('*'))
      ? [VALUE_MARKER]
      : [VALUE_MARKER, INSTANCE_MARKER];
    const observe = await createObserver(cluster, sessions);
    const { service } = cluster.harness.member;
    const violations: string[] = [];
    let responses = await observe();
    const compare = async (subject: string) => {
      const before = responses;
      responses = await observe();
      violations.push(...describeChanges(before, responses).map((text) => `${subject} ${text}`));
    };
    for (const [listener, operations] of Object.entries(listOperations(cluster, 'client'))) {
      for (const { name, run } of operations) {
        const [subject, sent] = [`${listener}: ${name}`, new Set<string>()];
        if (subject.startsWith(LOOPBACK_READ) || permitted?.test(name)) continue;
        // `--listen` only forwards claims, to the same handlers as the agent's loopback address.
        const hasClaims = !READ.test(name) && !listener.startsWith('--listen');
        for (const group of groups.filter((item) => hasClaims || item === 'victim')) {
          const { revision } = service;
          let isAccepted = false;
          for await (const result of run(targets[group], sent)) {
            isAccepted ||= result.isAccepted;
            const marker = markers.find((item) => result.text.includes(item));
            if (marker !== undefined) violations.push(`${subject} returned ${marker}`);
          }
          if (isAccepted && service.revision !== revision) await compare(`${subject} (${group})`);
        }
      }
      await compare(`${listener}: a refused or asynchronous operation`);
    }
    // A claim must not keep the victim from using its own names either.
    const maintenance = [false, true].map(
      (enable) => () =>
        sendAsVictim(cluster, cluster.member.consul, `PUT /v1/agent/maintenance?enable=${enable}`),
    );
    for (const write of [() => restartAgent(cluster), () => createVictim(cluster), ...maintenance])
      await write().catch((error) => violations.push(`the victim was refused: ${error.message}`));
    if ((await countReportedCalls(cluster)) > 0) violations.push('a load report was counted');
    expect(violations).toEqual([]);
  },
);

/** Returns the responses, unless one of them shows that the request was valid. */
async function findFailure(
  { name, run }: Operation,
  targets: readonly Target[],
): Promise<string | undefined> {
  const expected = PRECONDITIONS[name];
  const texts: string[] = [];
  for await (const { isAccepted, text } of run(targets)) {
    if (isAccepted || (expected !== undefined && text.includes(expected))) return undefined;
    texts.push(text);
  }
  return texts.join();
}

test('every operation succeeds for an administrator, so that a refusal is due to the token', async () => {
  const cluster = await startIsolationCluster(['admin /'], LOCATIONS.agentUp);
  const { admin } = cluster;
  await admin.admin.access.setRoles('token:victim', ['admin']);
  await admin.admin.access.setRoles('anonymous', ['admin']);
  await restartAgent(cluster);
  let sessions = await createVictim(cluster);
  const failures: string[] = [];
  for (const [listener, operations] of Object.entries(listOperations(cluster, 'victim')))
    for (const { name, run } of operations) {
      if (listener.startsWith('--listen') && name.includes('/v1/agent/')) continue;
      if (`${listener}: ${name}`.startsWith(LOOPBACK_READ)) continue;
      // The victim's hosts must stay with their agents.
      const group = name === 'announceHost' ? 'addresses' : 'victim';
      const attempt = () => findFailure({ name, run }, listTargets(sessions)[group]);
      if ((await attempt()) === undefined) continue;
      // An earlier operation may have removed what this one needs.
      await sendAsVictim(cluster, cluster.member.consul, 'PUT /v1/agent/maintenance?enable=false');
      await restartAgent(cluster);
      sessions = await createVictim(cluster);
      const failure = await attempt();
      if (failure !== undefined) failures.push(`${listener}: ${name}: ${failure}`);
    }
  expect(failures).toEqual([]);
  // One call was reported to each xDS listener.
  await expect.poll(() => countReportedCalls(cluster), { timeout: WAIT_TIMEOUT_MS }).toBe(4);
});
