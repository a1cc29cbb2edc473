/**
 * Measures a group in which one worker after the other is replaced: how long a key that moves has no
 * owner, and what a join costs. The CPU time is that of the members and the workers together,
 * because the assignment can be computed by either.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { quantile, startGenerator } from '../generators/generator.mjs';
import { sharedCases } from '../shared-cases.mjs';
import { median } from '../summary.mjs';
import { cpuSeconds, monotonicMs, totalCpuSeconds } from '../usage.mjs';

const GENERATOR = fileURLToPath(new URL('../generators/group.mjs', import.meta.url));
const PROCESSES_MAX = 5;
const POLL_MS = 100;
/** Time for the last messages of a change to arrive. */
const PAUSE_MS = 300;
const SETTLE_MS_MAX = 180_000;

export const group = {
  name: 'group',
  systems: ['rollcall'],
  listeners: [],
  isCold: true,
  cases: ({ groupWorkers, groupKeys }) =>
    groupWorkers.flatMap((workers) => groupKeys.flatMap((keys) => createCases({ workers, keys }))),
};

function createCases(shape) {
  const label = `${shape.workers} workers and ${shape.keys} keys`;
  const toGapCase = (event) => ({
    label: `${label}, a key without an owner after a ${event}`,
    unit: 'ms',
    select: (result) => {
      const sorted = result.gapsMs[event].toSorted((a, b) => a - b);
      const p99Ms = quantile(sorted, 0.99);
      return { ...result, value: quantile(sorted, 0.5), details: { p99Ms } };
    },
  });
  return sharedCases(
    (context) => measure(context, shape),
    [
      toGapCase('shutdown'),
      toGapCase('join'),
      {
        label: `${label}, data to all workers for a join`,
        unit: 'KB',
        select: (result) => ({ ...result, value: median(result.joinBytes) / 1000 }),
      },
      {
        label: `${label}, CPU per replaced worker`,
        unit: 'ms',
        select: (result) => {
          const membersMs = (1000 * totalCpuSeconds(result)) / result.joinBytes.length;
          const workersMs = (1000 * result.workerCpuSeconds) / result.joinBytes.length;
          return { ...result, value: membersMs + workersMs, details: { membersMs, workersMs } };
        },
      },
    ],
  );
}

class Fleet {
  #generators;
  #options;
  /** For each key, when it last stopped, or undefined while it runs. */
  #stoppedAtMs = new Map();

  constructor(processes, options) {
    this.#generators = Array.from({ length: processes }, () => startGenerator(GENERATOR));
    this.#options = options;
  }

  get cpuSeconds() {
    return this.#generators.reduce((sum, { pid }) => sum + cpuSeconds(pid), 0);
  }

  async add(number, workers) {
    await this.#pick(number).request({ step: 'add', ...this.#options, workers });
  }

  async removeOldest(number) {
    await this.#pick(number).request({ step: 'removeOldest' });
  }

  /** Returns the bytes that all workers have received so far. */
  async readBytes() {
    return (await this.#requestAll('status')).reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Waits until the keys are evenly spread, and returns the gap of each key that has moved. */
  async settle() {
    const deadlineMs = monotonicMs() + SETTLE_MS_MAX;
    for (let isEven = false; !isEven;) {
      if (monotonicMs() > deadlineMs) throw new Error('the keys are not evenly spread in time');
      await sleep(POLL_MS);
      const loads = (await this.#requestAll('status')).flatMap((status) => status.loads);
      const total = loads.reduce((sum, load) => sum + load, 0);
      isEven = total === this.#options.keys && Math.max(...loads) - Math.min(...loads) <= 1;
    }
    await sleep(PAUSE_MS);
    const events = (await this.#requestAll('takeEvents')).flatMap((response) => response.events);
    return events.sort((a, b) => a[2] - b[2]).flatMap((event) => this.#record(event) ?? []);
  }

  async end() {
    await Promise.all(this.#generators.map((generator) => generator.end()));
  }

  /** Throws if a key has two owners. */
  #record([key, isStart, atMs]) {
    const stoppedAtMs = this.#stoppedAtMs.get(key);
    if (isStart && stoppedAtMs === undefined && this.#stoppedAtMs.has(key))
      throw new Error(`two workers ran ${key} at once`);
    this.#stoppedAtMs.set(key, isStart ? undefined : atMs);
    return isStart && stoppedAtMs !== undefined ? atMs - stoppedAtMs : undefined;
  }

  #pick(number) {
    return this.#generators[number % this.#generators.length];
  }

  #requestAll(step) {
    return Promise.all(this.#generators.map((generator) => generator.request({ step })));
  }
}

async function measure({ system: { sdk, endpoints }, settings, metered }, { workers, keys }) {
  const processes = Math.min(workers, PROCESSES_MAX);
  const fleet = new Fleet(processes, { sdk, endpoints, keys });
  const firstWorker = (i) => Math.floor((workers * i) / processes);
  try {
    for (let i = 0; i < processes; i++) await fleet.add(i, firstWorker(i + 1) - firstWorker(i));
    await fleet.settle();
    await replaceWorkers(fleet, settings.groupReplacements, 0);
    const bytesBefore = await fleet.readBytes();
    await sleep(1000 * settings.seconds);
    const idleBytesPerMs = ((await fleet.readBytes()) - bytesBefore) / (1000 * settings.seconds);
    return await metered(async () => {
      const before = fleet.cpuSeconds;
      const result = await replaceWorkers(fleet, settings.groupReplacements, idleBytesPerMs);
      return { ...result, workerCpuSeconds: fleet.cpuSeconds - before };
    });
  } finally {
    await fleet.end();
  }
}

/** The data of a join excludes the heartbeats that the workers would have received anyway. */
async function replaceWorkers(fleet, count, idleBytesPerMs) {
  /** @type {{ gapsMs: { join: number[], shutdown: number[] }, joinBytes: number[] }} */
  const { gapsMs, joinBytes } = { gapsMs: { join: [], shutdown: [] }, joinBytes: [] };
  for (let i = 0; i < count; i++) {
    const [startMs, bytesBefore] = [monotonicMs(), await fleet.readBytes()];
    await fleet.add(i, 1);
    gapsMs.join.push(...(await fleet.settle()));
    const bytes = (await fleet.readBytes()) - bytesBefore;
    joinBytes.push(Math.max(0, bytes - idleBytesPerMs * (monotonicMs() - startMs)));
    await fleet.removeOldest(i);
    gapsMs.shutdown.push(...(await fleet.settle()));
  }
  return { gapsMs, joinBytes };
}
