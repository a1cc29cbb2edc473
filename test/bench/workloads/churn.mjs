/**
 * Looks for memory leaks under a long series of deploys. Each deploy replaces one instance of every
 * service by one with a new ID, address, host, version and session. The next begins when the caller
 * and the event streams have seen it, so that none of them skips changes through a resync.
 */
import { connect } from 'node:net';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { describeMissingCgroupSupport } from '../../support/fault-injection/cgroup.mjs';
import { quantile, startGenerator } from '../generators/generator.mjs';
import { end, freePorts, makeTempDir, start, until } from '../processes.mjs';
import { sharedCases } from '../shared-cases.mjs';

const GENERATOR = fileURLToPath(new URL('../generators/churn.mjs', import.meta.url));
const PROBE = new URL('../memory-probe.mjs', import.meta.url).href;
const MIB = 1024 * 1024;
const GROWTH_PERCENT_MAX = 5;
/**
 * Call statistics and service histories grow by the minute, and reach their budgets after about
 * 20 minutes. At this pace, the first half of a million changes takes that long on any machine.
 */
const DEPLOYS_PER_MINUTE_MAX = 9;
const DEPLOYS_PER_PROGRESS_LINE = 20;
/**
 * The log and the generational caches fill and empty in cycles, which moves a member's heap by 3 %.
 * A half's figure is therefore the median after each deploy in this last part of it.
 */
const SAMPLED_SHARE = 0.08;
const PROCESSES = ['r1', 'r2', 'r3', 'agent', 'caller'];
const FIGURES = { heapUsed: 'live heap', arrayBuffers: 'buffers', rss: 'RSS' };

export const churn = {
  name: 'churn',
  systems: ['rollcall'],
  listeners: ['consul', 'eureka', 'dns', 'xds'],
  preload: PROBE,
  memoryBytes: 512 * MIB,
  roundsMax: 1,
  describeMissing: () => describeMissingCgroupSupport('memory'),
  cases: ({ checksGrowth }) =>
    sharedCases(
      (context) => context.metered(() => measure(context)),
      PROCESSES.map((name, i) => ({
        label: `${name}, growth of the live heap in the second half`,
        unit: '%',
        goal: `< ${GROWTH_PERCENT_MAX}`,
        select: ({ halves, ...result }) => {
          const growth = computeGrowth(halves[0][i], halves[1][i]);
          if (checksGrowth && growth.value >= GROWTH_PERCENT_MAX)
            throw new Error(`it grew by ${growth.value.toFixed(1)} %: ${growth.notes}`);
          return { ...result, ...growth };
        },
      })),
    ),
};

function computeGrowth(before, after) {
  const figures = Object.entries(FIGURES).map(
    ([key, name]) =>
      `${name} ${formatMib(median(before, key))} → ${formatMib(median(after, key))} MiB`,
  );
  const value = 100 * (median(after, 'heapUsed') / median(before, 'heapUsed') - 1);
  return { value, notes: [figures.join(', ')] };
}

function median(samples, key) {
  const values = samples.map((sample) => sample[key]).sort((a, b) => a - b);
  return quantile(values, 0.5);
}

function formatMib(bytes) {
  return (bytes / MIB).toFixed(1);
}

async function measure({ system, settings, progress }) {
  const { sdk, endpoints } = system;
  const { churnChanges, churnServices: services } = settings;
  const deploysPerHalf = Math.ceil(churnChanges / services / 4);
  const servers = [...system.members, await startAgent(system)];
  const generators = Array.from({ length: 3 }, () => startGenerator(GENERATOR));
  const [deployer, readers, caller] = generators;
  const exits = servers.map(async ({ name, child }) => {
    const { code, signal } = await child.ended;
    throw new Error(`${name} exited with ${signal ?? code}: ${child.errorText}`);
  });
  const deploy = (version) =>
    deployer.request({ step: 'deploy', sdk, endpoints, services, version });
  const run = async () => {
    await deploy(0);
    await caller.request({ step: 'discover', sdk, endpoint: endpoints[0], services });
    const addresses = servers.map(({ child: _, ...server }) => server);
    await readers.request({ step: 'startReaders', servers: addresses, services });
    const halves = [0, 1].map(() => PROCESSES.map(() => []));
    for (let version = 1; version <= 2 * deploysPerHalf; version++) {
      const interval = sleep((1_000 * settings.minuteSeconds) / DEPLOYS_PER_MINUTE_MAX);
      await deploy(version);
      await Promise.all([
        interval,
        caller.request({ step: 'call', version }),
        readers.request({ step: 'waitForStreams', version }),
      ]);
      const half = Math.ceil(version / deploysPerHalf);
      const isSampled = half * deploysPerHalf - version < SAMPLED_SHARE * deploysPerHalf;
      if (!isSampled && version % DEPLOYS_PER_PROGRESS_LINE !== 0) continue;
      const samples = await Promise.all([...servers, caller].map(readMemory));
      const heaps = samples.map(({ heapUsed }) => formatMib(heapUsed)).join(', ');
      progress(`  ${2 * services * version} changes, live heaps ${heaps} MiB`);
      if (isSampled) for (const [i, sample] of samples.entries()) halves[half - 1][i].push(sample);
    }
    return { halves };
  };
  try {
    return await Promise.race([run(), ...exits]);
  } finally {
    await Promise.all([end(servers.at(-1).child), ...generators.map((it) => it.end())]);
  }
}

function readMemory({ pid }) {
  return json(connect(`\0rollcall-memory-probe-${pid}`));
}

async function startAgent(system) {
  const ports = await freePorts(4);
  const flags = ['http', 'consul', 'dns', 'xds'].flatMap((api, i) => [
    `--${api}-port`,
    `${ports[i]}`,
  ]);
  const args = ['agent', '--data-dir', makeTempDir(), '--proxy-port', 'off', ...flags];
  const env = { ...process.env, MALLOC_ARENA_MAX: '2', ROLLCALL_ENDPOINTS: system.endpoints[1] };
  const child = start(process.execPath, ['--import', PROBE, system.main, ...args], { env });
  const [http, consulAddress, dnsAddress, xdsAddress] = ports.map((port) => `127.0.0.1:${port}`);
  await until(() => system.isReady({ http }), 'the agent serves');
  return { name: 'agent', child, pid: child.pid, http, consulAddress, dnsAddress, xdsAddress };
}
