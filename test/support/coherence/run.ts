/**
 * The coherence test. Each round runs concurrent random operations during a fault. Every reader that
 * has been running on two members and an agent must then come to hold what the same reader gets
 * from a restarted member or a new agent. The seed fixes the operations, but not their interleaving.
 */
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import type { Random } from '../../../src/common/lib/environment.js';
import { RESTORED_SESSION_MS } from '../../../src/common/model/limits.js';
import { createSeededRandom } from '../../../src/testing/cluster.js';
import { connect } from '../client/connect.js';
import type { Listeners } from '../conformance/readers.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';
import { until } from '../server/real-members.js';
import { CoherenceCluster, type TokenName } from './cluster.js';
import { send } from './http.js';
import * as http from './http-readers.js';
import * as other from './other-readers.js';
import { type Reader, RunningReader } from './reader.js';
import { Draw, OPERATIONS, SERVICES, Workload } from './workload.js';

const WRITERS = 4;
/** Longer than the 1.5 s after which readers become stale. */
const OUTAGE_MS = 2_000;
const LINK_DELAY_MS = 150;
/** Longer than the second for which a blocking query on the whole catalog first pauses. */
const CATALOG_THROTTLE_MS = 1_500;

const listServiceReaders = (service: string) => [
  http.blockingQuery(`health/service/${service}`),
  http.longPoll(service),
  http.conditionalPoll(`services/${service}`),
  http.eventStream(service),
  other.discovery(service),
  other.grpcSubscription(service),
  other.xdsAssignment(service),
];

const CATALOG_READERS = [
  http.blockingQuery('catalog/services'),
  http.blockingQuery('health/state/any'),
  http.conditionalPoll('prometheus'),
  http.eurekaClient,
];

const READERS: Partial<Record<TokenName, readonly Reader[]>> = {
  all: [
    ...SERVICES.flatMap(listServiceReaders),
    ...SERVICES.map(other.instanceEvents),
    ...CATALOG_READERS,
    ...[
      'health/service/web?passing',
      'health/service/db?filter=Service.Meta.version==%222%22',
      'health/checks/db',
      'health/state/critical',
      'health/state/any?filter=ServiceName==web',
      'health/node/127.0.1.1',
      'catalog/service/web?tag=x',
      'catalog/services?node-meta=rack:1',
      'catalog/nodes',
      'catalog/node/ext0',
      'kv/config/a',
      'kv/config/a/y/z',
      'kv/config/a?recurse',
      'kv/config/?recurse&stale',
      'kv/config/?keys&separator=/',
    ].map(http.blockingQuery),
    http.longPoll('web?state=UP'),
    http.eventStream('db?zone=a'),
    http.eventStream('web?state=UP'),
    other.discovery('web', { zone: 'a' }),
    other.dnsLookup('web'),
    other.zooKeeperWatches('web'),
  ],
  narrow: [...CATALOG_READERS, http.blockingQuery('kv/config/a?recurse')],
  changing: [
    ...listServiceReaders('db'),
    ...CATALOG_READERS,
    http.blockingQuery('kv/config/?recurse'),
  ],
  staging: [...listServiceReaders('web'), ...CATALOG_READERS].map((reader) => ({
    ...reader,
    isMembersOnly: true,
  })),
};

/** The readers of one member or agent, by name. */
type ReaderGroup = ReadonlyMap<string, RunningReader>;

class CoherenceRun {
  readonly cluster: CoherenceCluster;
  readonly workload: Workload;
  readonly random: Random;
  readonly groups: Readonly<Record<'r0' | 'r1' | 'agent', ReaderGroup>>;
  /** The operations of the current round, in the order of their completion. */
  log: string[] = [];
  readonly succeeded = new Set<string>();

  constructor(cluster: CoherenceCluster, seed: number) {
    this.cluster = cluster;
    this.workload = new Workload(cluster);
    this.random = createSeededRandom(seed);
    this.groups = {
      r0: this.#startReaders(this.getListeners(0), false),
      r1: this.#startReaders(this.getListeners(1), false),
      agent: this.#startReaders(cluster.agents.old, true),
    };
    onTestFinished(() => closeReaders(Object.values(this.groups)));
  }

  getListeners(member: number): Listeners {
    const { at, clientLink } = this.cluster.members[member]!;
    return { ...at, grpc: clientLink.address };
  }

  /**
   * An operation may fail, because its target is missing or its member is unreachable. Many rounds
   * are short, because a later change can correct a reader that has missed one.
   */
  async operate(count = 2 ** (1 + this.random.below(5))): Promise<void> {
    const createDraw = () => new Draw(createSeededRandom(this.random.below(2 ** 32)));
    const draws = Array.from({ length: count }, createDraw).values();
    const write = async () => {
      for (const draw of draws) {
        const name = draw.pick(Object.keys(OPERATIONS));
        const error = await OPERATIONS[name]!(this.workload, draw).then(() => '', String);
        if (error === '') this.succeeded.add(name);
        this.log.push(`${name} ${draw.service}/${draw.id} ${error.trim()}`);
      }
    };
    await Promise.all(Array.from({ length: WRITERS }, write));
  }

  async compare(round: string): Promise<void> {
    await this.cluster.restartMember(2);
    await this.cluster.restartAgent('new');
    const onMember = this.#startReaders(this.getListeners(2), false);
    const onAgent = this.#startReaders(this.cluster.agents.new, true);
    const findDifferences = async () => [
      ...Object.entries(this.groups).flatMap(([name, group]) =>
        compareGroups(name, group, name === 'agent' ? onAgent : onMember),
      ),
      ...(await this.#compareRegistrations()),
    ];
    const dueMs = performance.now() + WAIT_TIMEOUT_MS;
    let differences: string[];
    try {
      do {
        await sleep(100);
        differences = await findDifferences();
      } while (differences.length > 0 && performance.now() < dueMs);
    } finally {
      await closeReaders([onMember, onAgent]);
    }
    if (differences.length > 0)
      expect.fail([`${round}: ${differences.join('\n')}`, 'after:', ...this.log].join('\n'));
    await this.cluster.stopAgent('new');
    this.cluster.expireEurekaChanges();
    this.log = [];
  }

  /** A registration watches its own instance. */
  async #compareRegistrations(): Promise<string[]> {
    const { admin, registrations } = this.workload;
    const lists = await Promise.all(SERVICES.map((service) => admin.instances(service)));
    const differences: string[] = [];
    for (const listed of lists.flatMap((list) => list.instances)) {
      const key = `${listed.service}/${listed.id}`;
      const own = (await registrations.get(key))?.instance ?? listed;
      for (const field of ['state', 'overridden', 'annotations', 'tags', 'weight'] as const)
        if (!isDeepStrictEqual(own[field], listed[field]))
          differences.push(
            `registration ${key}: ${describeDifference(own[field], listed[field], field)}`,
          );
    }
    return differences;
  }

  #startReaders(at: Listeners, isAgent: boolean): ReaderGroup {
    const group = new Map<string, RunningReader>();
    for (const [tokenName, readers] of Object.entries(READERS)) {
      const token = this.cluster.tokens[tokenName as TokenName];
      // A new role changes no index, so a query reflects it when its wait ends. No other wait ends,
      // because that would hide a missed change.
      const wait = tokenName === 'changing' ? '1s' : '10m';
      for (const reader of readers.filter(({ isMembersOnly }) => !(isAgent && isMembersOnly)))
        group.set(`${reader.name} as ${tokenName}`, new RunningReader(reader, { at, token, wait }));
    }
    return group;
  }
}

async function closeReaders(groups: readonly ReaderGroup[]): Promise<void> {
  await Promise.all(groups.flatMap((group) => [...group.values()].map((it) => it.close())));
}

function compareGroups(server: string, running: ReaderGroup, fresh: ReaderGroup): string[] {
  return [...running].flatMap(([name, { value, lastError }]) => {
    const expected = fresh.get(name)!;
    const subject = `${name} on ${server}`;
    if (expected.value === undefined) return `${subject}: no new result (${expected.lastError})`;
    if (isDeepStrictEqual(value, expected.value)) return [];
    return `${subject}: ${describeDifference(value, expected.value)} (last error: ${lastError})`;
  });
}

/** Describes the first field in which two values differ. */
function describeDifference(held: unknown, expected: unknown, path = ''): string {
  const [a, b] = [Object(held), Object(expected)];
  const keys = a === held && b === expected ? Object.keys({ ...a, ...b }) : [];
  const key = keys.find((it) => !isDeepStrictEqual(a[it], b[it]));
  if (key !== undefined) return describeDifference(a[key], b[key], `${path}.${key}`);
  const format = (value: unknown) => JSON.stringify(value)?.slice(0, 300);
  return `${path} holds ${format(held)}, not ${format(expected)}`;
}

/** The readers miss what `action` does, and resume on either member. */
async function whileDisconnected(run: CoherenceRun, action: () => Promise<void>): Promise<void> {
  for (const group of Object.values(run.groups))
    for (const reader of group.values()) reader.moveTo(undefined);
  await action();
  for (const [name, group] of Object.entries(run.groups)) {
    const at = name === 'agent' ? run.cluster.agents.old : run.getListeners(run.random.below(2));
    for (const reader of group.values()) reader.moveTo(at);
  }
}

async function restoreCluster(run: CoherenceRun): Promise<void> {
  const restore = await run.cluster.backUp();
  await run.operate();
  await restore();
  await run.operate();
  // For this long, callers prefer their own lists to the backup.
  await sleep(RESTORED_SESSION_MS);
}

/**
 * Creates services in quick succession. The slow link makes the later ones arrive while the agent
 * has a narrow token authorized for the first. No operation follows, which could hide a missed one.
 */
async function createServices({ cluster, workload, random, groups }: CoherenceRun): Promise<void> {
  const prefix = `new-${random.below(2 ** 30)}`;
  const create = (n: number) =>
    workload.admin.register(`${prefix}-${n}`, { address: '10.5.0.1', port: 80 }, { static: true });
  const watch = groups.agent.get('Consul catalog/services as narrow')!;
  // Each request with the token repeats its denied authorizations, which would delay the watch.
  const others = [...groups.agent].filter(([name, it]) => name.endsWith('narrow') && it !== watch);
  for (const [, reader] of others) reader.moveTo(undefined);
  await create(0);
  await until(() => `${prefix}-0` in Object(watch.value));
  await sleep(CATALOG_THROTTLE_MS);
  for (const { clientLink } of cluster.members) clientLink.delay(LINK_DELAY_MS);
  await Promise.all([create(1), sleep(LINK_DELAY_MS).then(() => create(2))]);
  await sleep(2 * LINK_DELAY_MS);
  cluster.heal();
  for (const [, reader] of others) reader.moveTo(cluster.agents.old);
}

/**
 * The readers of r0 move to r1, after r0 has been cut off for longer than Eureka's deltas list a
 * change. The one change that they have missed keeps Eureka's hash. It needs idle instances.
 */
async function leaveCutOffMember(run: CoherenceRun): Promise<void> {
  const { cluster } = run;
  const [at, token] = [run.getListeners(1), cluster.tokens.root];
  const pollEureka = async () => text(await send(`${at.eureka}/eureka/apps/delta`, { token }));
  for (const reader of run.groups.r0.values()) reader.moveTo(run.getListeners(0));
  await cluster.cutOffFirstMember();
  await using client = connect(at.grpc, { token, learnMembers: false });
  const { id, port } = (await client.instances('idle')).instances[0]!;
  const address = `10.6.1.${run.random.below(256)}`;
  await client.register('idle', { address, port }, { id, static: true, takeover: true });
  await pollEureka();
  cluster.expireEurekaChanges();
  await pollEureka();
  for (const reader of run.groups.r0.values()) reader.moveTo(at);
  cluster.heal();
}

/** Each runs operations, injects its fault, and resolves when the fault has ended. */
const FAULTS = {
  none: (run) => run.operate(),
  disconnect: (run) => whileDisconnected(run, () => run.operate()),
  /** The readers resume on views that were loaded after the changes. */
  disconnectAndRestart: (run) =>
    whileDisconnected(run, async () => {
      await run.operate();
      await run.cluster.restartMember(run.random.below(2));
      await run.cluster.restartAgent('old');
    }),
  /** The SDK and the agent lose the cluster. */
  async clientPartition(run) {
    for (const { clientLink } of run.cluster.members) {
      clientLink.refuse();
      clientLink.closeConnections();
    }
    await Promise.all([sleep(run.random.below(2) * OUTAGE_MS), run.operate()]);
    run.cluster.heal();
  },
  /** One member receives nothing from its peers, or two do not, which ends the quorum. */
  async memberPartition(run) {
    for (const i of [[0], [1], [0, 1]][run.random.below(3)]!) {
      const { peerLink } = run.cluster.members[i]!;
      peerLink.refuse();
      peerLink.closeConnections();
    }
    await Promise.all([run.operate(), sleep(OUTAGE_MS).then(() => run.cluster.heal())]);
  },
  longMemberPartition: leaveCutOffMember,
  slowClients: (run) => run.operate().then(() => createServices(run)),
  memberRestart: (run) =>
    Promise.all([run.operate(), run.cluster.restartMember(run.random.below(2))]),
  agentRestart: (run) => Promise.all([run.operate(), run.cluster.restartAgent('old')]),
  restore: (run) => restoreCluster(run),
  /** The readers return to a service whose instances have all left since the restore. */
  disconnectAndRestore: (run) =>
    whileDisconnected(run, async () => {
      await restoreCluster(run);
      const { admin } = run.workload;
      for (const { id } of (await admin.instances('db')).instances)
        await admin.admin.drain('db', id, { force: true });
    }),
} satisfies Record<string, (run: CoherenceRun) => Promise<unknown>>;

export type Fault = keyof typeof FAULTS;

interface CoherenceOptions {
  readonly seed: number;
  /** The fault of each round. */
  readonly faults: readonly Fault[];
  /** The number of additional instances, which never change. */
  readonly idleInstances?: number;
}

/** Fails at the first round with a difference. Returns the operations that never succeeded. */
export async function checkCoherence({ seed, faults, idleInstances = 0 }: CoherenceOptions) {
  const cluster = new CoherenceCluster();
  await cluster.start();
  const client = cluster.connect();
  const registerIdle = (_: unknown, i: number) =>
    client.register('idle', { address: '10.6.0.1', port: 1 + i }, { static: true });
  await Promise.all(Array.from({ length: idleInstances }, registerIdle));
  await client.close();
  const run = new CoherenceRun(cluster, seed);
  await run.operate(40);
  for (const [i, fault] of faults.entries()) {
    await FAULTS[fault](run);
    await run.compare(`seed ${seed}, round ${i + 1} (${fault})`);
  }
  return Object.keys(OPERATIONS).filter((name) => !run.succeeded.has(name));
}
