/**
 * Benchmark of pipelined requests through the SDK: the throughput that a Node.js application gets.
 */
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { combineResults } from '../generators/together.mjs';

const WRITER_SCRIPT = fileURLToPath(new URL('../generators/sdk-writer.mjs', import.meta.url));
const BYTES = 100;

const [KIB, READS_PER_WRITE] = [1024, 9];

const SCENARIOS = [
  { label: 'window 100', clients: 1, window: 100 },
  { label: 'window 1000', clients: 1, window: 1000, goal: '≥ 60 k/s' },
  { label: 'window 1000, at a follower', clients: 1, window: 1000, atFollower: true },
  { label: '4 clients, window 250', clients: 4, window: 250 },
  { label: '4 KiB, window 100', clients: 1, window: 100, bytes: 4 * KIB },
  { label: '64 KiB, window 20', clients: 1, window: 20, bytes: 64 * KIB },
  { label: '9 reads a write, window 1000', clients: 1, window: 1000, reads: READS_PER_WRITE },
];

export const sdkSet = {
  name: 'sdk-set',
  systems: ['rollcall'],
  cases: () =>
    SCENARIOS.map((scenario) => ({
      label: scenario.label,
      unit: '/s',
      better: 'higher',
      goal: scenario.goal,
      run: (context) => run({ ...context, shape: scenario }),
    })),
};

async function run({ system, settings, metered, shape: scenario, caseId }) {
  const leader = await system.leader();
  const follower = system.members.find(({ name }) => name !== leader.name);
  const { address } = scenario.atFollower ? follower : leader;
  const writers = Array.from({ length: scenario.clients }, () => startGenerator(WRITER_SCRIPT));
  const { bytes = BYTES, reads = 0, window } = scenario;
  const broadcast = (request) =>
    Promise.all(writers.map((writer, i) => writer.request(request(i))));
  try {
    await broadcast((i) => ({
      step: 'open',
      sdk: system.sdk,
      endpoints: [address],
      id: `${caseId}-${i}`,
      bytes,
    }));
    const load = (seconds) => broadcast(() => ({ window, seconds, readsPerWrite: reads }));
    await load(settings.warmUpSeconds);
    return await metered(async () => combineResults(await load(settings.seconds)));
  } finally {
    await Promise.all(writers.map((writer) => writer.end()));
  }
}
