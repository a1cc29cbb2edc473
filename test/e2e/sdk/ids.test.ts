/**
 * Tests that no ID is ever generated twice. One hundred ID generators run in processes that are
 * killed, or suspended for longer than their reserved time range and then resumed, while the
 * member's clock is set back by an hour.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { TestCluster } from '../../support/cluster.js';
import { recordMeasurement, scaled, until } from '../../support/drill.js';

const program = (name: string) =>
  fileURLToPath(new URL(`../../support/programs/${name}.mjs`, import.meta.url));
const PROCESSES = 4;
const MAKERS_EACH = 25;
/**
 * How long a process is suspended: longer than the time range that a generator reserves in advance.
 */
const STILL_MS = 1_500;
const TURNS_MIN = 6;
const PATIENCE_MS = 60_000;
const WANTED = scaled(200_000, 1_000_000);

const countIn = (file: string): number => statSync(file).size / BigInt64Array.BYTES_PER_ELEMENT;

interface Running {
  readonly child: ChildProcess;
  readonly file: string;
}

/** Manages the child processes that run the ID generators. */
class Makers {
  readonly #folder = mkdtempSync(join(tmpdir(), 'rollcall-ids-'));
  readonly #endpoints: string;
  readonly #running: Running[] = [];
  #lives = 0;
  failures = 0;

  constructor(endpoints: readonly string[]) {
    this.#endpoints = endpoints.join(',');
    for (let i = 0; i < PROCESSES; i++) this.#running.push(this.#start());
  }

  /** Suspends one process, and kills and replaces another. The remaining processes keep running. */
  async disturb(turn: number): Promise<void> {
    const [still, killed] = [turn % PROCESSES, (turn + 1) % PROCESSES];
    const { file } = this.#running[killed]!;
    const hasMade = () => existsSync(file) && countIn(file) > WANTED / 20;
    await until(hasMade, 'its generators have started', PATIENCE_MS);
    this.#running[still]!.child.kill('SIGSTOP');
    await this.#kill(this.#running[killed]!);
    this.#running[killed] = this.#start();
    await sleep(STILL_MS);
    this.#running[still]!.child.kill('SIGCONT');
  }

  get made(): number {
    return this.#files().reduce((sum, file) => sum + countIn(file), 0);
  }

  /** Returns all generated IDs, sorted. */
  all(): BigInt64Array {
    const bytes = Buffer.concat(this.#files().map((file) => readFileSync(file)));
    return new BigInt64Array(new Uint8Array(bytes).buffer).sort();
  }

  async close(): Promise<void> {
    await Promise.all(this.#running.map((running) => this.#kill(running)));
    rmSync(this.#folder, { recursive: true });
  }

  #files(): string[] {
    return readdirSync(this.#folder).map((name) => join(this.#folder, name));
  }

  #start(): Running {
    const file = join(this.#folder, `${this.#lives++}`);
    const args = [program('makes-ids'), this.#endpoints, file, `${MAKERS_EACH}`];
    return { child: spawn(process.execPath, args, { stdio: 'inherit' }), file };
  }

  /**
   * Kills a process. A process exits on its own only if it has failed, so that counts as a failure.
   */
  async #kill({ child }: Running): Promise<void> {
    const isRunning = child.exitCode === null;
    child.kill('SIGKILL');
    if (isRunning) await once(child, 'exit');
    else this.failures++;
  }
}

test('100 ID generators produce no duplicate despite kills, pauses and a clock that is set back', {
  timeout: 5 * PATIENCE_MS,
}, async () => {
  const env = { NODE_OPTIONS: `--import=${program('clock-set-back')}` };
  const cluster = await TestCluster.start({ members: 1, launch: { env } });
  const makers = new Makers(cluster.endpoints);
  onTestFinished(() => makers.close());
  let turn = 0;
  for (; turn < TURNS_MIN || makers.made < WANTED; turn++) {
    if (turn === 2) cluster.signal('r1', 'SIGWINCH');
    await makers.disturb(turn);
  }
  const made = makers.all();
  const repeated = made.filter((id, i) => id === made[i - 1]).length;
  recordMeasurement('ids generated', made.length);
  recordMeasurement('duplicates', repeated);
  recordMeasurement('processes killed, and stopped for 1.5 s', turn);
  expect({ repeated, failures: makers.failures }).toEqual({ repeated: 0, failures: 0 });
});
