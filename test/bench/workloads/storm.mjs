/**
 * Measures whether live clients stay registered when they all reconnect to members that have little
 * CPU to spare. Each member has a CPU limit, so that 2,000 clients at 200 millicores stand for
 * 10,000 at one core, and the clients' own CPU is not the bottleneck.
 */
import { fileURLToPath } from 'node:url';
import { describeMissingCgroupSupport } from '../../support/fault-injection/cgroup.mjs';
import { startGenerator } from '../generators/generator.mjs';
import { sharedCases } from '../shared-cases.mjs';
import {
  averageByMember,
  countChanges,
  countRemovals,
  findNormalStart,
  sum,
} from '../storm-figures.mjs';
import { LimitedCluster } from './limited-cluster.mjs';
import { withRegistrars } from './registrars.mjs';

const TTL_CLIENTS = fileURLToPath(new URL('../generators/ttl-clients.mjs', import.meta.url));
const SERVICES = Array.from({ length: 20 }, (_, i) => `service-${i}`);
/** The protocols of the TTL clients. Each registers in the service of that name. */
const PROTOCOLS = ['zookeeper', 'rest', 'consul'];
/** Few enough to add little to the members' load. */
const CLIENTS_PER_PROTOCOL = 9;
/** The first seconds under the limit, which still include work for the registrations. */
const SETTLE_SECONDS = 2;
const BEFORE_SECONDS = 4;
const OBSERVE_SECONDS_MAX = 60;
/**
 * The extra CPU per client that the sizing guide requires for TLS and tokens. That case has fewer
 * clients, not a higher limit: TLS costs the generators as much more, and one that is stalled by the
 * handshakes of a thousand clients sends no heartbeats for seconds.
 */
const SECURED_CPU_FACTOR = 2.5;

const killLeader = ({ cluster, leader }) => cluster.signal(leader, 'SIGKILL');

/** No name is part of another, so that `--case` can select each. */
const FAULTS = [
  { name: 'control', inject: () => {} },
  { name: 'leader killed', inject: killLeader },
  { name: 'killed leader with two learners', inject: killLeader, learners: 2 },
  { name: 'member hung', inject: hangLeader },
  { name: 'rolling restart', inject: restartInTurn },
  { name: 'all restarted', inject: restartAll },
  { name: 'killed leader with TLS and tokens', inject: killLeader, isSecured: true },
];

const FIGURES = [
  { key: 'removals', label: 'live instances removed', unit: 'instances', goal: '0' },
  { key: 'recovery', label: 'time until CPU is normal', unit: 's', goal: '≤ 30' },
  { key: 'connections', label: 'new connections', unit: 'connections' },
  {
    key: 'expiries',
    label: 'ZooKeeper, REST and Consul clients expired',
    unit: 'clients',
    goal: '0',
    systems: ['rollcall'],
  },
];

export const storm = {
  name: 'storm',
  systems: ['rollcall', 'etcd'],
  listeners: ['zookeeper', 'consul'],
  isCold: true,
  describeMissing: () => describeMissingCgroupSupport('cpu'),
  cases: () => FAULTS.flatMap(createCases),
};

function createCases({ name, inject, isSecured, learners }) {
  const metrics = FIGURES.map(({ key, label, ...figure }) => ({
    ...figure,
    ...(isSecured && { isSecured, systems: ['rollcall'] }),
    ...(learners && { systems: ['rollcall'] }),
    label: `${name}, ${label}`,
    select: ({ figures, ...usage }) => ({ ...usage, ...figures[key] }),
  }));
  return sharedCases(async (context) => {
    if (learners) await context.system.addLearners(learners, storm.listeners);
    const clients = Math.ceil(context.settings.clients / (isSecured ? SECURED_CPU_FACTOR : 1));
    return measure({ ...context, settings: { ...context.settings, clients } }, inject);
  }, metrics);
}

async function hangLeader({ cluster, leader, settings }) {
  cluster.signal(leader, 'SIGSTOP');
  await cluster.waitForSamples(settings.hangSeconds);
  cluster.signal(leader, 'SIGCONT');
}

async function restartInTurn({ cluster, leader, followers }) {
  for (const member of [leader, ...followers]) await cluster.restart(member, 'SIGTERM');
}

function restartAll({ cluster, leader, followers }) {
  return Promise.all([leader, ...followers].map((member) => cluster.restart(member, 'SIGKILL')));
}

async function measure(context, inject) {
  const { system, metered } = context;
  const settings = { ...context.settings, services: SERVICES.length };
  const ttlClients = system.name === 'rollcall' ? startGenerator(TTL_CLIENTS) : undefined;
  const services = ttlClients ? [...SERVICES, ...PROTOCOLS] : SERVICES;
  const credentials = await system.createCredentials?.(SERVICES);
  const run = async (clients) => {
    await ttlClients?.request({
      members: system.members.map(({ http, consulAddress, zooKeeperPort }) => {
        return { rest: http, consul: consulAddress, zookeeper: `127.0.0.1:${zooKeeperPort}` };
      }),
      count: CLIENTS_PER_PROTOCOL,
      credentials: credentials?.[0],
    });
    await clients.register({ perClient: 1, discover: settings.discover, credentials });
    const before = await readServices(system, services);
    const listed = sum(Object.values(before).map(({ instances }) => instances.length));
    const expected = settings.clients + (ttlClients ? PROTOCOLS.length * CLIENTS_PER_PROTOCOL : 0);
    if (listed !== expected) throw new Error(`${listed} of ${expected} instances are registered`);
    const { figures, ...usage } = await metered(() => observe(context, clients, inject));
    const after = await readServices(system, services);
    const value = sum(SERVICES.map((name) => countRemovals(before[name], after[name])));
    const expiries = ttlClients && countExpiries(before, after);
    return { ...usage, figures: { ...figures, removals: { value }, expiries } };
  };
  try {
    return await withRegistrars({ system, settings, clients: settings.clients }, run);
  } finally {
    await ttlClients?.end();
  }
}

async function readServices(system, names) {
  const read = async (name) => [name, await system.readService(name)];
  return Object.fromEntries(await Promise.all(names.map(read)));
}

function countExpiries(before, after) {
  const counts = PROTOCOLS.map((name) =>
    (name === 'consul' ? countChanges : countRemovals)(before[name], after[name]),
  );
  const notes = PROTOCOLS.flatMap((name, i) =>
    counts[i] > 0 ? [`${name}: ${counts[i]} of ${CLIENTS_PER_PROTOCOL} expired`] : [],
  );
  return { value: sum(counts), notes };
}

/** Limits the members' CPU, injects the fault, and waits for the recovery. */
async function observe({ system, settings, progress }, clients, inject) {
  // Under a low limit, the members may be too slow to name their leader.
  const leader = await system.leader();
  const followers = system.members.filter(({ name }) => name !== leader.name);
  const cluster = new LimitedCluster(system, settings.millicores);
  try {
    await cluster.waitForSamples(SETTLE_SECONDS + BEFORE_SECONDS - 1);
    const { connections } = await clients.count();
    await cluster.waitForSamples(1);
    const before = cluster.samples.splice(0).slice(-BEFORE_SECONDS);
    await inject({ cluster, leader, followers, settings });
    const recovery = await waitForRecovery({ settings, cluster, before });
    const levels = averageByMember(before).map(Math.round).join(', ');
    const series = cluster.samples.map(
      (sample, i) =>
        `${i === cluster.lastFaultIndex ? '| ' : ''}${Math.round(Math.max(...sample))}`,
    );
    progress(`  CPU of each member before the fault, % of ${settings.millicores}m: ${levels}`);
    progress(`  CPU of the busiest member each second (| is the last fault): ${series.join(' ')}`);
    const value = (await clients.count()).connections - connections;
    return { figures: { recovery, connections: { value } } };
  } finally {
    cluster.close();
  }
}

/**
 * Waits until the members have been running normally for so long that every session without
 * heartbeats has expired. Returns the seconds from the last fault until their CPU use was normal.
 */
async function waitForRecovery({ settings, cluster, before }) {
  const readSamples = () => cluster.samples.slice(cluster.lastFaultIndex);
  const injectedAt = readSamples().length;
  for (;;) {
    await cluster.waitForSamples(1);
    const seconds = readSamples().length;
    const value = findNormalStart(readSamples(), before);
    if (seconds - Math.max(value, injectedAt) > settings.idleSeconds) return { value };
    if (seconds >= OBSERVE_SECONDS_MAX)
      return { value, notes: [`not stable after ${seconds} s: the results are lower bounds`] };
  }
}
