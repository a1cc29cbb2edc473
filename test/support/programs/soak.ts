/**
 * Soak test. Runs members as real processes and injects all kinds of faults for the requested time,
 * while clients work and record everything they observe. About once a minute, the recorded history
 * is checked and discarded, and the next window starts from its final state. Started by
 * `node test/tools/soak.mjs`. Exits with 1 at the first window that violates an invariant, and
 * saves that window's data and history.
 */
import { cpSync, mkdtempSync, writeFileSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { FaultCluster, type ResourceUsage } from '../fault-injection/cluster.js';
import { Nemesis } from '../fault-injection/nemesis.js';
import { collectViolations, RigRun, type RunResult } from '../fault-injection/run.js';
import { type BaseState, EMPTY_BASE } from '../fault-injection/truth.js';

interface SoakOptions {
  readonly minutes: number;
  readonly seed: number;
  readonly members: number;
}

interface Sample {
  readonly atMs: number;
  readonly pid: number;
  readonly usage: ResourceUsage;
  /** Size of the event history retained for watches, which grows up to its limit. */
  readonly historyBytes: number;
}

const WINDOW_MS = 60_000;
/**
 * Length of the first, fault-free window, which gives the baseline for a member's resource usage.
 */
const WARM_UP_MS = 20_000;
const FAULT_PAUSE_RANGE_MS = [3_000, 10_000] as const;
/** Delay before sampling resource usage, so that members have released closed connections. */
const SETTLE_MS = 1_500;
/**
 * Minimum process lifetime for reporting memory growth. Before that the heap is still sizing
 * itself, so growth does not indicate a leak.
 */
const SLOPE_MS_MIN = 10 * 60_000;
const CALLS_PER_SECOND = 150;
/** Session timeouts that are short enough for sessions to expire during some faults. */
const SESSION_TIMEOUTS_MS = [4_000, 5_000, 8_000];
const VIOLATIONS_SHOWN_MAX = 20;

const print = (text: string): void => void process.stdout.write(`${text}\n`);

class SoakTest {
  readonly #options: SoakOptions;
  readonly #rig: FaultCluster;
  readonly #faultCounts = new Map<string, number>();
  readonly #outcomeCounts = new Map<string, number>();
  readonly #samples = new Map<string, Sample[]>();
  readonly #startMs = performance.now();
  #base: BaseState = EMPTY_BASE;
  #windowCount = 0;
  #operationCount = 0;
  #eventCount = 0;

  constructor(options: SoakOptions, rig: FaultCluster) {
    this.#options = options;
    this.#rig = rig;
  }

  /** Runs windows until the time is up. Returns true if no violation was found. */
  async run(): Promise<boolean> {
    const endMs = this.#startMs + this.#options.minutes * 60_000;
    for (
      let windowName: string | undefined;
      performance.now() < endMs;
      windowName = this.#windowName
    ) {
      const problems = await this.#runWindow(windowName, endMs);
      if (problems.length > 0) return false;
    }
    this.#summarize();
    return true;
  }

  get #windowName(): string {
    return `window-${this.#windowCount}`;
  }

  async #runWindow(previousWindow: string | undefined, endMs: number): Promise<readonly string[]> {
    this.#windowCount++;
    const rig = this.#rig;
    const name = this.#windowName;
    const loadOptions = { perSecond: CALLS_PER_SECOND, sessionTimeoutsMs: SESSION_TIMEOUTS_MS };
    const run = await RigRun.start(rig, { name, base: this.#base, ...loadOptions });
    if (previousWindow !== undefined) await this.#deleteWindowNodes(previousWindow);
    const nemesis = new Nemesis({ rig, run, pauseMs: FAULT_PAUSE_RANGE_MS });
    const isWarmUp = this.#windowCount === 1;
    if (!isWarmUp) nemesis.start();
    const durationMs = isWarmUp ? WARM_UP_MS : WINDOW_MS;
    await sleep(Math.max(1_000, Math.min(durationMs, endMs - performance.now())));
    await nemesis.stop();
    const runResult = await run.finish().catch((error: unknown) => String(error));
    const problems =
      typeof runResult === 'string'
        ? [`the cluster did not settle: ${runResult}`, ...nemesis.problems]
        : await this.#checkWindow(runResult, nemesis);
    this.#printProgress(problems);
    if (problems.length > 0) await this.#saveArtifacts(runResult, problems);
    return problems;
  }

  async #checkWindow(runResult: RunResult, nemesis: Nemesis): Promise<readonly string[]> {
    const combinedResult = { ...runResult, problems: [...runResult.problems, ...nemesis.problems] };
    const problems = await checkInWorker(combinedResult);
    await sleep(SETTLE_MS);
    await this.#sampleUsage();
    this.#addStats(runResult, nemesis);
    const { to, final } = runResult.history.truth;
    this.#base = { revision: to, nodes: final };
    return problems;
  }

  /** Deletes the nodes that the previous window created. */
  async #deleteWindowNodes(windowName: string): Promise<void> {
    const client = this.#rig.connectDirectly();
    await client.delete(`/${windowName}`, { recursive: true, timeoutMs: 20_000 });
    await client.close();
  }

  async #sampleUsage(): Promise<void> {
    for (const { name, pid } of this.#rig.members) {
      const historyBytes = await this.#rig.metric(name, 'history_bytes');
      const samples = this.#samples.get(name) ?? [];
      samples.push({
        atMs: performance.now(),
        pid: pid!,
        usage: this.#rig.usage(name),
        historyBytes,
      });
      this.#samples.set(name, samples);
    }
  }

  #addStats({ history }: RunResult, nemesis: Nemesis): void {
    this.#operationCount += history.operations.length;
    this.#eventCount += history.watches.reduce((sum, { items }) => sum + items.length, 0);
    for (const { result } of history.operations) {
      const outcomeKind = result?.type === 'failure' ? result.outcome : (result?.type ?? 'open');
      this.#outcomeCounts.set(outcomeKind, (this.#outcomeCounts.get(outcomeKind) ?? 0) + 1);
    }
    for (const [kind, count] of nemesis.counts)
      this.#faultCounts.set(kind, (this.#faultCounts.get(kind) ?? 0) + count);
  }

  #printProgress(problems: readonly string[]): void {
    const minutes = ((performance.now() - this.#startMs) / 60_000).toFixed(1);
    const faults = [...this.#faultCounts.values()].reduce((sum, count) => sum + count, 0);
    const verdict = problems.length === 0 ? 'no violation' : `${problems.length} VIOLATIONS`;
    print(
      `${minutes} min, window ${this.#windowCount}: ${this.#operationCount} calls, ${faults} faults, ` +
        `revision ${this.#base.revision}, ${verdict}`,
    );
  }

  async #saveArtifacts(runResult: RunResult | string, problems: readonly string[]): Promise<void> {
    const artifactDir = mkdtempSync(join(tmpdir(), 'rollcall-soak-'));
    cpSync(this.#rig.dir, join(artifactDir, 'data'), { recursive: true });
    const { actions, members } = this.#rig;
    writeFileSync(join(artifactDir, 'problems.txt'), `${problems.join('\n')}\n`);
    if (typeof runResult !== 'string') {
      writeFileSync(join(artifactDir, 'history.json'), JSON.stringify(runResult.history));
    }
    writeFileSync(join(artifactDir, 'faults.json'), JSON.stringify(actions, undefined, 1));
    for (const { name, log } of members) {
      const metrics = await this.#rig.metrics(name).catch(String);
      writeFileSync(join(artifactDir, `${name}.log`), `${log}\n${metrics}`);
    }
    for (const violation of problems.slice(0, VIOLATIONS_SHOWN_MAX)) print(`  ${violation}`);
    print(`saved this window's data, history, faults and logs to ${artifactDir}`);
  }

  #summarize(): void {
    const minutes = ((performance.now() - this.#startMs) / 60_000).toFixed(1);
    const { members, seed } = this.#options;
    print(`\n${minutes} minutes, ${members} members, seed ${seed}, ${this.#windowCount} windows`);
    const { outcome = 0, answer = 0, unknown = 0 } = Object.fromEntries(this.#outcomeCounts);
    const notAppliedCount = this.#outcomeCounts.get('not-applied') ?? 0;
    print(
      `calls       ${this.#operationCount}: ${outcome + answer} completed, ${notAppliedCount} not applied, ${unknown} unknown`,
    );
    print(`watches     ${this.#eventCount} event batches, snapshots and bookmarks`);
    print(`revision    ${this.#base.revision}`);
    const faults = [...this.#faultCounts].sort(([a], [b]) => (a < b ? -1 : 1));
    for (const [i, [kind, count]] of faults.entries())
      print(`${i === 0 ? 'faults  ' : '        '}${String(count).padStart(8)} ${kind}`);
    for (const [name, samples] of this.#samples)
      print(`${name.padEnd(12)}${describeUsage(samples)}`);
    print(`load        ${loadavg()[0]!.toFixed(1)} at the end`);
    print('verdict     no violation');
  }
}

const MIB = 1024 * 1024;

/**
 * Summarizes a member's resource usage. Memory growth is computed only for its last process, from
 * that process's first sample on.
 */
function describeUsage(samples: readonly Sample[]): string {
  const first = samples[0]!;
  const last = samples.at(-1)!;
  const formatMemory = ({ usage, historyBytes }: Sample) =>
    `${(usage.rssBytes / MIB).toFixed(0)} MiB (history ${(historyBytes / MIB).toFixed(0)})`;
  const text = `${formatMemory(first)} and ${first.usage.descriptors} descriptors, at the end ${formatMemory(last)} and ${last.usage.descriptors}`;
  const lastProcessSamples = samples.filter(({ pid }) => pid === last.pid);
  if (last.atMs - lastProcessSamples[0]!.atMs < SLOPE_MS_MIN) return text;
  return `${text}; ${slopeMibPerHour(lastProcessSamples).toFixed(1)} MiB/h growth excluding event history, over ${lastProcessSamples.length} windows of one process`;
}

/** Returns the memory growth rate, excluding the event history, by least-squares regression. */
function slopeMibPerHour(samples: readonly Sample[]): number {
  const xs = samples.map(({ atMs }) => atMs / 3_600_000);
  const ys = samples.map(({ usage, historyBytes }) => (usage.rssBytes - historyBytes) / MIB);
  const mean = (values: readonly number[]) => values.reduce((a, b) => a + b, 0) / values.length;
  const [x, y] = [mean(xs), mean(ys)];
  const covariance = xs.reduce((sum, hours, i) => sum + (hours - x) * (ys[i]! - y), 0);
  return covariance / xs.reduce((sum, hours) => sum + (hours - x) ** 2, 0);
}

/**
 * Checks a window's history in a worker thread, so that the proxies on the main thread keep
 * running.
 */
function checkInWorker(runResult: RunResult): Promise<readonly string[]> {
  const worker = new Worker(new URL(import.meta.url), { workerData: runResult });
  return new Promise((resolve, reject) => {
    worker.once('message', resolve);
    worker.once('error', reject);
  });
}

async function main(): Promise<void> {
  const [minutes, seed, members] = process.argv.slice(2).map(Number) as [number, number, number];
  const cleanups: (() => Promise<void>)[] = [];
  const close = async (): Promise<void> => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  };
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => void close().then(() => process.exit(2)));
  try {
    const rig = await FaultCluster.start({
      members,
      seed,
      onEnd: (end) => void cleanups.push(end),
    });
    const hasPassed = await new SoakTest({ minutes, seed, members }, rig).run();
    process.exitCode = hasPassed ? 0 : 1;
  } finally {
    await close();
  }
}

if (isMainThread) {
  await main();
  process.exit();
} else parentPort!.postMessage(collectViolations(workerData as RunResult));
