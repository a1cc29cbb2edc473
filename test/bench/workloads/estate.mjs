/**
 * Measures how long a caller waits for a join or a leave in a large catalog, while Prometheus, Consul
 * clients and Eureka clients read all of it. Five instances join or leave each second.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { quantile, startGenerator } from '../generators/generator.mjs';
import { end, until } from '../processes.mjs';
import { sharedCases } from '../shared-cases.mjs';
import { cpuPercent } from '../usage.mjs';

const GENERATOR = fileURLToPath(new URL('../generators/estate.mjs', import.meta.url));
const JOIN_INTERVAL_MS = 400;
const TIMEOUT_MS = 120_000;

const FIGURES = [
  { phase: 'none', key: 'p50', label: 'no readers, p50', unit: 'ms' },
  { phase: 'all', key: 'p50', label: 'all readers, p50', unit: 'ms', goal: '≤ 2 × no readers' },
  { phase: 'all', key: 'p99', label: 'all readers, p99', unit: 'ms' },
  { phase: 'all', key: 'cpu', label: 'all readers, CPU', unit: '% of a core' },
  { phase: 'all', key: 'failures', label: 'failed reads', unit: 'reads', goal: '0' },
  { phase: 'all', key: 'slowestMs', label: 'slowest poll', unit: 'ms' },
  { phase: 'restart', key: 'coldMs', label: 'a follower restarts, slowest poll', unit: 'ms' },
  { phase: 'restart', key: 'p99', label: 'a follower restarts, p99', unit: 'ms' },
  { phase: 'restart', key: 'elections', label: 'elections in all', unit: 'terms', goal: '0' },
  {
    phase: 'restart',
    key: 'removals',
    label: 'live instances removed',
    unit: 'instances',
    goal: '0',
  },
];

export const estate = {
  name: 'estate',
  systems: ['rollcall'],
  listeners: ['consul', 'eureka'],
  isCold: true,
  cases: ({ estates }) => estates.flatMap(createCases),
};

function describeCatalog({ instances, hasChecks, clients }) {
  if (clients !== undefined) return `${instances} of ${clients} clients`;
  return `${instances} ${hasChecks ? 'with checks' : 'instances'}`;
}

function createCases(catalog) {
  const name = describeCatalog(catalog);
  const metrics = FIGURES.map(({ phase, key, label, ...figure }) => ({
    ...figure,
    label: `${name}, ${label}`,
    select: (phases) => ({ ...phases[phase], value: phases[phase][key] }),
  }));
  return sharedCases((context) => measure(context, catalog), metrics);
}

async function measure({ system, settings, metered }, catalog) {
  const { sdk, endpoints, client } = system;
  // Large responses cause frequent garbage collections, which would stall the registrants' heap.
  const [registrants, readers] = [startGenerator(GENERATOR), startGenerator(GENERATOR)];
  const runPhase = async (fault) => {
    const result = await metered(() =>
      measureChanges(system, Promise.all([sleep(settings.minuteSeconds * 500), fault?.()])),
    );
    return { ...result, cpu: cpuPercent(result) };
  };
  try {
    await registrants.request({ step: 'register', sdk, endpoints, ...catalog });
    const { term } = await client.status();
    // The member's own index may lag behind the last registrations, unlike a linearizable read.
    const { revision } = await client.instances('s0');
    // The registrations must leave Eureka's delta, which covers three minutes.
    await sleep(settings.minuteSeconds * 2_700);
    const none = await runPhase();
    const members = system.members.map(({ http, consulAddress, eurekaAddress }) => ({
      http,
      consulAddress,
      eurekaAddress,
    }));
    await readers.request({ step: 'startReaders', members });
    const all = await runPhase();
    const { failures, slowestMs } = await readers.request({ step: 'stopReaders' });
    await readers.request({ step: 'startReaders', members });
    const restart = await runPhase(() => restartFollower(system, settings));
    const { slowestMs: coldMs } = await readers.request({ step: 'stopReaders' });
    const elections = (await client.status()).term - term;
    const removals = catalog.instances - (await countUnchanged(client, revision));
    return {
      none,
      all: { ...all, slowestMs, failures: failures.length, notes: [...new Set(failures)] },
      restart: { ...restart, coldMs, elections, removals },
    };
  } finally {
    await Promise.all([registrants.end(), readers.end()]);
  }
}

async function restartFollower(system, settings) {
  const leader = await system.leader();
  const member = system.members.find(({ name }) => name !== leader.name);
  await end(member.child, 'SIGKILL');
  system.start(member);
  await until(() => system.isReady(member), `${member.name} serves`, TIMEOUT_MS);
  // Its readers return to empty caches.
  await sleep(settings.minuteSeconds * 500);
}

/** Counts the instances that have been neither removed nor suspects since a revision. */
async function countUnchanged(client, revision) {
  let count = 0;
  for (const { service: name } of await client.services({ timeoutMs: TIMEOUT_MS })) {
    const { instances } = await client.instances(name, { timeoutMs: TIMEOUT_MS });
    count += instances.filter((instance) => instance.revision <= revision).length;
  }
  return count;
}

/** Joins and leaves on schedule until `done`. Returns the times until a caller had the changes. */
async function measureChanges({ sdk, endpoints }, done) {
  const { connect } = await import(sdk);
  const [caller, registrar] = [0, 1].map((i) => connect(endpoints[i], { timeoutMs: TIMEOUT_MS }));
  const listeners = new Map();
  const watch = async () => {
    for await (const { type, instance } of caller.watchInstances('s0'))
      listeners.get(`${type} ${instance?.id}`)?.();
  };
  const watching = watch().catch(() => {});
  const delays = [];
  const time = async (event, change) => {
    const startMs = performance.now();
    const notified = new Promise((resolve) => listeners.set(event, resolve));
    const timedOut = sleep(TIMEOUT_MS, undefined, { ref: false });
    const timed = Promise.race([notified, timedOut]).then(() =>
      delays.push(performance.now() - startMs),
    );
    return (await Promise.all([change(), timed]))[0];
  };
  const joinAndLeave = async (port) => {
    const id = `new-${port}`;
    const registration = await time(`join ${id}`, () =>
      registrar.register('s0', { address: '10.2.0.1', port }, { id }),
    );
    await sleep(1_000);
    await time(`leave ${id}`, () => registration.close());
  };
  await registrar.register('other', { address: '10.2.0.1', port: 80 });
  await caller.instances('s0');
  const changes = [joinAndLeave(1000)];
  const timer = setInterval(
    () => changes.push(joinAndLeave(1000 + changes.length)),
    JOIN_INTERVAL_MS,
  );
  try {
    await done.finally(() => clearInterval(timer));
    await Promise.all(changes);
  } finally {
    await Promise.all([caller.close(), registrar.close(), watching]);
  }
  delays.sort((a, b) => a - b);
  return { p50: quantile(delays, 0.5), p99: quantile(delays, 0.99) };
}
