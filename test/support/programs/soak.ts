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
import { Rig, type Usage } from '../rig.js';
import { Nemesis } from '../rig-nemesis.js';
import { type Finding, judgeAll, RigRun } from '../rig-run.js';
import { type Base, BEGINNING } from '../rig-truth.js';

interface SoakOptions {
  readonly minutes: number;
  readonly seed: number;
  readonly members: number;
}

interface Sample {
  readonly atMs: number;
  readonly pid: number;
  readonly usage: Usage;
  /** Size of the event history retained for watches, which grows up to its limit. */
  readonly historyBytes: number;
}

const WINDOW_MS = 60_000;
/**
 * Length of the first, fault-free window, which gives the baseline for a member's resource usage.
 */
const WARM_UP_MS = 20_000;
const PAUSE_MS = [3_000, 10_000] as const;
/** Delay before sampling resource usage, so that members have released closed connections. */
const AT_REST_MS = 1_500;
/**
 * Minimum process lifetime for reporting memory growth. Before that the heap is still sizing
 * itself, so growth does not indicate a leak.
 */
const SLOPE_MS_MIN = 10 * 60_000;
const PER_SECOND = 150;
/** Session timeouts that are short enough for sessions to expire during some faults. */
const SESSION_TIMEOUTS_MS = [4_000, 5_000, 8_000];
const PROBLEMS_SHOWN = 20;

const print = (text: string): void => void process.stdout.write(`${text}\n`);

class Soak {
  readonly #options: SoakOptions;
  readonly #rig: Rig;
  readonly #faults = new Map<string, number>();
  readonly #outcomes = new Map<string, number>();
  readonly #samples = new Map<string, Sample[]>();
  readonly #startMs = performance.now();
  #base: Base = BEGINNING;
  #windows = 0;
  #operations = 0;
  #events = 0;

  constructor(options: SoakOptions, rig: Rig) {
    this.#options = options;
    this.#rig = rig;
  }

  /** Runs windows until the time is up. Returns true if no violation was found. */
  async run(): Promise<boolean> {
    const endMs = this.#startMs + this.#options.minutes * 60_000;
    for (let room: string | undefined; performance.now() < endMs; room = this.#room) {
      const problems = await this.#window(room, endMs);
      if (problems.length > 0) return false;
    }
    this.#summarize();
    return true;
  }

  get #room(): string {
    return `window-${this.#windows}`;
  }

  async #window(before: string | undefined, endMs: number): Promise<readonly string[]> {
    this.#windows++;
    const rig = this.#rig;
    const name = this.#room;
    const terms = { perSecond: PER_SECOND, sessionTimeoutsMs: SESSION_TIMEOUTS_MS };
    const run = await RigRun.start(rig, { name, base: this.#base, ...terms });
    if (before !== undefined) await this.#tidy(before);
    const nemesis = new Nemesis({ rig, run, pauseMs: PAUSE_MS });
    const isWarmUp = this.#windows === 1;
    if (!isWarmUp) nemesis.start();
    const spanMs = isWarmUp ? WARM_UP_MS : WINDOW_MS;
    await sleep(Math.max(1_000, Math.min(spanMs, endMs - performance.now())));
    await nemesis.stop();
    const finding = await run.finish().catch((error: unknown) => String(error));
    const problems =
      typeof finding === 'string'
        ? [`the cluster did not settle: ${finding}`, ...nemesis.problems]
        : await this.#judge(finding, nemesis);
    this.#progress(problems);
    if (problems.length > 0) await this.#keep(finding, problems);
    return problems;
  }

  async #judge(finding: Finding, nemesis: Nemesis): Promise<readonly string[]> {
    const all = { ...finding, problems: [...finding.problems, ...nemesis.problems] };
    const problems = await judgeElsewhere(all);
    await sleep(AT_REST_MS);
    await this.#sample();
    this.#add(finding, nemesis);
    const { to, final } = finding.history.truth;
    this.#base = { revision: to, nodes: final };
    return problems;
  }

  /** Deletes the nodes that the previous window created. */
  async #tidy(room: string): Promise<void> {
    const client = this.#rig.direct();
    await client.delete(`/${room}`, { recursive: true, timeoutMs: 20_000 });
    await client.close();
  }

  async #sample(): Promise<void> {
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

  #add({ history }: Finding, nemesis: Nemesis): void {
    this.#operations += history.operations.length;
    this.#events += history.watches.reduce((sum, { items }) => sum + items.length, 0);
    for (const { seen } of history.operations) {
      const what = seen?.type === 'failure' ? seen.outcome : (seen?.type ?? 'open');
      this.#outcomes.set(what, (this.#outcomes.get(what) ?? 0) + 1);
    }
    for (const [kind, count] of nemesis.counts)
      this.#faults.set(kind, (this.#faults.get(kind) ?? 0) + count);
  }

  #progress(problems: readonly string[]): void {
    const minutes = ((performance.now() - this.#startMs) / 60_000).toFixed(1);
    const faults = [...this.#faults.values()].reduce((sum, count) => sum + count, 0);
    const verdict = problems.length === 0 ? 'no violation' : `${problems.length} VIOLATIONS`;
    print(
      `${minutes} min, window ${this.#windows}: ${this.#operations} calls, ${faults} faults, ` +
        `revision ${this.#base.revision}, ${verdict}`,
    );
  }

  async #keep(finding: Finding | string, problems: readonly string[]): Promise<void> {
    const folder = mkdtempSync(join(tmpdir(), 'rollcall-soak-'));
    cpSync(this.#rig.folder, join(folder, 'data'), { recursive: true });
    const { decisions, members } = this.#rig;
    writeFileSync(join(folder, 'problems.txt'), `${problems.join('\n')}\n`);
    if (typeof finding !== 'string') {
      writeFileSync(join(folder, 'history.json'), JSON.stringify(finding.history));
    }
    writeFileSync(join(folder, 'faults.json'), JSON.stringify(decisions, undefined, 1));
    for (const { name, log } of members) {
      const metrics = await this.#rig.metrics(name).catch(String);
      writeFileSync(join(folder, `${name}.log`), `${log}\n${metrics}`);
    }
    for (const problem of problems.slice(0, PROBLEMS_SHOWN)) print(`  ${problem}`);
    print(`saved this window's data, history, faults and logs to ${folder}`);
  }

  #summarize(): void {
    const minutes = ((performance.now() - this.#startMs) / 60_000).toFixed(1);
    const { members, seed } = this.#options;
    print(`\n${minutes} minutes, ${members} members, seed ${seed}, ${this.#windows} windows`);
    const { outcome = 0, answer = 0, unknown = 0 } = Object.fromEntries(this.#outcomes);
    const refused = this.#outcomes.get('not-applied') ?? 0;
    print(
      `calls       ${this.#operations}: ${outcome + answer} completed, ${refused} not applied, ${unknown} unknown`,
    );
    print(`watches     ${this.#events} event batches, snapshots and bookmarks`);
    print(`revision    ${this.#base.revision}`);
    const faults = [...this.#faults].sort(([a], [b]) => (a < b ? -1 : 1));
    for (const [i, [kind, count]] of faults.entries())
      print(`${i === 0 ? 'faults  ' : '        '}${String(count).padStart(8)} ${kind}`);
    for (const [name, samples] of this.#samples) print(`${name.padEnd(12)}${describe(samples)}`);
    print(`load        ${loadavg()[0]!.toFixed(1)} at the end`);
    print('verdict     no violation');
  }
}

const MIB = 1024 * 1024;

/**
 * Summarizes a member's resource usage. Memory growth is computed only for its last process, from
 * that process's first sample on.
 */
function describe(samples: readonly Sample[]): string {
  const first = samples[0]!;
  const last = samples.at(-1)!;
  const mib = ({ usage, historyBytes }: Sample) =>
    `${(usage.rssBytes / MIB).toFixed(0)} MiB (history ${(historyBytes / MIB).toFixed(0)})`;
  const text = `${mib(first)} and ${first.usage.descriptors} descriptors, at the end ${mib(last)} and ${last.usage.descriptors}`;
  const own = samples.filter(({ pid }) => pid === last.pid);
  if (last.atMs - own[0]!.atMs < SLOPE_MS_MIN) return text;
  return `${text}; ${slopeMibPerHour(own).toFixed(1)} MiB/h growth excluding event history, over ${own.length} windows of one process`;
}

/** Returns the memory growth rate, excluding the event history, by least-squares regression. */
function slopeMibPerHour(samples: readonly Sample[]): number {
  const xs = samples.map(({ atMs }) => atMs / 3_600_000);
  const ys = samples.map(({ usage, historyBytes }) => (usage.rssBytes - historyBytes) / MIB);
  const mean = (values: readonly number[]) => values.reduce((a, b) => a + b, 0) / values.length;
  const [x, y] = [mean(xs), mean(ys)];
  const above = xs.reduce((sum, one, i) => sum + (one - x) * (ys[i]! - y), 0);
  return above / xs.reduce((sum, one) => sum + (one - x) ** 2, 0);
}

/**
 * Checks a window's history in a worker thread, so that the proxies on the main thread keep
 * running.
 */
function judgeElsewhere(finding: Finding): Promise<readonly string[]> {
  const worker = new Worker(new URL(import.meta.url), { workerData: finding });
  return new Promise((resolve, reject) => {
    worker.once('message', resolve);
    worker.once('error', reject);
  });
}

async function main(): Promise<void> {
  const [minutes, seed, members] = process.argv.slice(2).map(Number) as [number, number, number];
  const closings: (() => Promise<void>)[] = [];
  const close = async (): Promise<void> => {
    for (const one of closings.splice(0).reverse()) await one();
  };
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => void close().then(() => process.exit(2)));
  try {
    const rig = await Rig.start({ members, seed, onEnd: (end) => void closings.push(end) });
    const isSound = await new Soak({ minutes, seed, members }, rig).run();
    process.exitCode = isSound ? 0 : 1;
  } finally {
    await close();
  }
}

if (isMainThread) {
  await main();
  process.exit();
} else parentPort!.postMessage(judgeAll(workerData as Finding));
