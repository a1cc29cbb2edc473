/**
 * Clusters of real members with one scenario per Prometheus alert. Each scenario triggers the
 * alert's condition and later resolves it.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { type Client, connect, type Registration } from '../../src/client/index.js';
import { WatchScope } from '../../src/gen/index.js';
import { TestCluster, type TestClusterOptions } from './cluster.js';
import { mint, mintAuthority } from './credentials.js';
import { divergeMember } from './diverge-member.js';
import type { Target } from './monitoring.js';
import { RawStream } from './raw-stream.js';

export interface SickState {
  readonly alert: string;
  readonly cluster: string;
  /** The Alertmanager receiver that should be notified. */
  readonly receiver: string;
  /** Triggers the alert's condition, and resolves with a function that clears it. */
  readonly begin: () => Promise<() => unknown>;
}

export interface SickClusters {
  readonly targets: readonly Target[];
  readonly states: readonly SickState[];
}

const START_MS = 120_000;
const MAX_CONNECTIONS = 40;
const ELECTIONS = 4;
/**
 * Number and size of the changes sent to a slow subscriber. Together they exceed the network's
 * buffers.
 */
const DEAF_CHANGES = 4_000;
const DEAF_BYTES = 4_000;

export const targetOf = (cluster: string, { members }: TestCluster): Target => {
  return { cluster, addresses: members.map(({ httpAddress }) => httpAddress) };
};

/** Scenario that kills two of three members. */
export function lostMajority(members: TestCluster): SickState {
  const begin = async () => {
    const lost = members.members.slice(1).map(({ name }) => name);
    for (const name of lost) await members.kill(name);
    return () => {
      for (const name of lost) members.start(name);
    };
  };
  return { alert: 'RollcallNoQuorum', cluster: 'lost', receiver: 'pager', begin };
}

/**
 * Starts the clusters for all alert scenarios. Scenarios on the same cluster are triggered one
 * after another, and do not interfere once they are active.
 */
export async function startSickClusters(): Promise<SickClusters> {
  // Start the clusters one at a time, because startup is the most CPU-intensive phase.
  const [lost, thin, busy] = [await start(3), await start(3), await start(5)];
  const named = { lost, thin, busy, full: await startFull() };
  const aged = await startAged();
  const targets = Object.entries(named).map(([name, members]) => targetOf(name, members));
  const states = [
    lostMajority(named.lost),
    missingInstances(named.thin, { alert: 'RollcallServiceDown', service: 'api', left: 3 }),
    missingInstances(named.thin, {
      alert: 'RollcallServiceBelowExpected',
      service: 'web',
      left: 9,
    }),
    missingMember(named.thin, { alert: 'RollcallNoSpareMember', cluster: 'thin', name: 'r3' }),
    elections(named.busy),
    otherState(named.busy),
    missingMember(named.busy, { alert: 'RollcallMemberMissing', cluster: 'busy', name: 'r5' }),
    deafCaller(named.full),
    manyConnections(named.full),
    expiringToken(named.full),
    ...aged.states,
  ];
  return { targets: [...targets, aged.target], states: inTurn(states) };
}

function inTurn(states: readonly SickState[]): SickState[] {
  const turns = new Map<string, Promise<unknown>>();
  return states.map((state) => {
    const begin = () => {
      const begun = (turns.get(state.cluster) ?? Promise.resolve()).then(state.begin);
      turns.set(
        state.cluster,
        begun.catch(() => {}),
      );
      return begun;
    };
    return { ...state, begin };
  });
}

export function clientOf(cluster: TestCluster, token?: string): Client {
  const client = connect(cluster.endpoints, { timeoutMs: START_MS, token });
  onTestFinished(() => client.close());
  return client;
}

function missingMember(
  members: TestCluster,
  { name, ...state }: Pick<SickState, 'alert' | 'cluster'> & { readonly name: string },
): SickState {
  const begin = async () => {
    await members.kill(name);
    return () => members.start(name);
  };
  return { ...state, receiver: 'desk', begin };
}

interface Loss {
  readonly alert: string;
  readonly service: string;
  /** Number of instances that are registered, out of ten expected. */
  readonly left: number;
}

function missingInstances(members: TestCluster, { alert, service, left }: Loss): SickState {
  const begin = async () => {
    const client = clientOf(members);
    await client.admin.setService(service, { fields: { expected: '10' } });
    const register = (id: string): Promise<Registration> =>
      client.register(service, { address: '127.0.0.1', port: 80 }, { id });
    for (let i = 0; i < left; i++) await register(`there-${i}`);
    return async () => {
      for (let i = left; i < 10; i++) await register(`back-${i}`);
    };
  };
  const receiver = alert === 'RollcallServiceDown' ? 'pager' : 'desk';
  return { alert, cluster: 'thin', receiver, begin };
}

function otherState(members: TestCluster): SickState {
  const begin = async () => {
    await clientOf(members).create('/node', 'data');
    await members.stop('r3');
    await divergeMember(members, members.member('r3'));
    members.start('r3');
    return () => {};
  };
  return { alert: 'RollcallStateDiverged', cluster: 'busy', receiver: 'desk', begin };
}

function elections(members: TestCluster): SickState {
  const begin = async () => {
    const { admin } = clientOf(members);
    for (let i = 0; i < ELECTIONS; i++) {
      const leader = await members.untilLeader();
      const other = members.members.find(({ name }) => name !== leader)!;
      await admin.changeMember('transfer-leader', other.name);
    }
    return () => {};
  };
  return { alert: 'RollcallFrequentLeaderChanges', cluster: 'busy', receiver: 'board', begin };
}

/** Scenario with a subscriber that watches a service and stops reading after the first message. */
function deafCaller(members: TestCluster): SickState {
  const begin = async () => {
    const client = clientOf(members);
    const { id } = await client.register('told', { address: '127.0.0.1', port: 80 });
    const call = {
      path: '/rollcall.v1.Tree/Watch',
      request: 'WatchRequest',
      response: 'WatchResponse',
    } as const;
    const what = { path: '/services/told', scope: WatchScope.WATCH_SCOPE_CHILDREN };
    const stream = new RawStream(members.endpoints[0]!, call, { ...what, snapshot: true });
    await new Promise<void>((resolve) => stream.read(() => resolve()));
    stream.stop();
    const instance = { name: 'told', id, address: '127.0.0.1', port: 80 };
    for (let i = 0; i < DEAF_CHANGES; i++) {
      const tags = { round: String(i), pad: '.'.repeat(DEAF_BYTES) };
      await client.set(`/services/told/${id}`, JSON.stringify({ ...instance, tags }));
    }
    return () => stream.read(() => {});
  };
  return { alert: 'RollcallCallersBehind', cluster: 'full', receiver: 'desk', begin };
}

function manyConnections(members: TestCluster): SickState {
  const begin = async () => {
    // Use a different token for each connection, because a single identity is limited to its fair
    // share.
    const { access } = clientOf(members).admin;
    const holders = Array.from({ length: 0.85 * MAX_CONNECTIONS }, (_, i) => `holder-${i}`);
    const tokens = holders.map((name) => access.createToken(name, { roles: ['caller'] }));
    const clients = (await Promise.all(tokens)).map((token) => clientOf(members, token));
    await Promise.all(clients.map((client) => client.status()));
    return () => Promise.all(clients.map((client) => client.close()));
  };
  return { alert: 'RollcallNearLimit', cluster: 'full', receiver: 'desk', begin };
}

function expiringToken(members: TestCluster): SickState {
  const begin = async () => {
    // A short-lived token is reported in the second half of its TTL, while it has a session.
    const terms = { service: 'brief', ttlMs: 12 * 60_000 };
    const token = await clientOf(members).admin.access.createToken('brief', terms);
    const server = clientOf(members, token);
    await server.lock('/locks/brief').acquire();
    return () => server.close();
  };
  return { alert: 'RollcallTokenExpiring', cluster: 'full', receiver: 'desk', begin };
}

const start = (members: number) => startPatiently({ members });
const startFull = () =>
  startPatiently({ members: 1, flags: ['--max-connections', String(MAX_CONNECTIONS)] });

/**
 * Starts a cluster with a long readiness timeout, because many members start slowly on a small
 * machine.
 */
export async function startPatiently(options: TestClusterOptions): Promise<TestCluster> {
  const cluster = await TestCluster.create(options);
  for (const { name } of cluster.members) cluster.start(name);
  for (const { name } of cluster.members) await cluster.untilReady(name, START_MS);
  return cluster;
}

/**
 * Starts a member whose certificate expires in a week and whose backups can be made to fail, and
 * returns the scenarios for both alerts.
 */
async function startAged() {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-aged-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const backups = join(folder, 'backups');
  const authority = await mintAuthority('rollcall', 1000);
  const certify = async (days: number) => {
    const terms = { cluster: 'rollcall', hosts: ['localhost'], days };
    const { cert, key } = await mint(authority, 'r1', terms);
    const files = { 'ca.crt': authority.cert, 'r1.crt': cert, 'r1.key': key };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  };
  await certify(7);
  const saving = ['--backup-dir', backups, '--backup-every', '1m'];
  const members = await startPatiently({ members: 1, flags: ['--tls-dir', folder, ...saving] });
  const common = { cluster: 'aged', receiver: 'desk' };
  const states: SickState[] = [
    {
      ...common,
      alert: 'RollcallCertificateExpiring',
      begin: async () => () => certify(365),
    },
    {
      ...common,
      alert: 'RollcallBackupOld',
      begin: async () => {
        rmSync(backups, { recursive: true, force: true });
        writeFileSync(backups, 'no folder');
        return () => rmSync(backups);
      },
    },
  ];
  const target = { ...targetOf('aged', members), caFile: join(folder, 'ca.crt') };
  return { target, states };
}
