/**
 * Measures the handovers of one lock, with each system's Node.js client. Every waiter queues again
 * as soon as it has released the lock, so the queue keeps its length. The CPU time is that of the
 * members and the waiters together, because a recipe can shift its work to either.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { sharedCases } from '../shared-cases.mjs';
import { cpuSeconds, totalCpuSeconds } from '../usage.mjs';

const GENERATOR = fileURLToPath(new URL('../generators/lock.mjs', import.meta.url));
const PROCESSES_MAX = 10;

export const lock = {
  name: 'lock',
  systems: ['rollcall', 'etcd'],
  listeners: [],
  isCold: true,
  cases: ({ waiters: counts }) =>
    counts.flatMap((waiters) =>
      [...new Set([1, Math.min(waiters, PROCESSES_MAX)])].flatMap((processes) =>
        createCases({ waiters, processes }),
      ),
    ),
};

function createCases(shape) {
  const { waiters, processes } = shape;
  const label = `${waiters} waiters in ${processes === 1 ? 'one process' : `${processes} processes`}`;
  return sharedCases(
    (context) => measure(context, shape),
    [
      {
        label: `${label}, handovers`,
        unit: 'per s',
        better: 'higher',
        select: (result) => ({ ...result, value: result.handovers / result.seconds }),
      },
      {
        label: `${label}, CPU per handover`,
        unit: 'ms',
        select: (result) => {
          const membersMs = (1000 * totalCpuSeconds(result)) / result.handovers;
          const waitersMs = (1000 * result.waiterCpuSeconds) / result.handovers;
          return { ...result, value: membersMs + waitersMs, details: { membersMs, waitersMs } };
        },
      },
    ],
  );
}

async function measure({ system: { sdk, endpoints }, settings, metered }, { waiters, processes }) {
  const generators = Array.from({ length: processes }, () => startGenerator(GENERATOR));
  const firstWaiter = (i) => Math.floor((waiters * i) / processes);
  const readWaiterCpu = () => generators.reduce((sum, { pid }) => sum + cpuSeconds(pid), 0);
  try {
    await Promise.all(
      generators.map((generator, number) => {
        const count = firstWaiter(number + 1) - firstWaiter(number);
        return generator.request({ step: 'start', sdk, endpoints, number, waiters: count });
      }),
    );
    await sleep(1000 * settings.warmUpSeconds);
    const result = await metered(async () => {
      const before = readWaiterCpu();
      await sleep(1000 * settings.seconds);
      return { waiterCpuSeconds: readWaiterCpu() - before };
    });
    const responses = await Promise.all(generators.map((it) => it.request({ step: 'collect' })));
    const holds = responses.flatMap((response) => response.holds);
    return { ...result, handovers: countHandovers(holds, result.span) };
  } finally {
    await Promise.all(generators.map((generator) => generator.end()));
  }
}

/** Throws if two waiters ever held the lock at once, or if none got it during the span. */
function countHandovers(holds, { fromMs, toMs }) {
  holds.sort(([a], [b]) => a - b);
  if (holds.some(([startMs], i) => i > 0 && startMs < holds[i - 1][1]))
    throw new Error('two waiters held the lock at once');
  const count = holds.filter(([startMs]) => startMs >= fromMs && startMs < toMs).length;
  if (count === 0) throw new Error('the lock was never handed over');
  return count;
}
