/**
 * Tests 20 worker processes that share 1,000 keys on three members (guarantees L6 and L7), and
 * measures how long a graceful handover leaves a key without an owner.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import {
  GROUP_PATH,
  KEY_COUNT,
  OUTAGE_MS,
  OwnershipLog,
  runGroupScenario,
  WORKER_COUNT,
  type WorkerFleet,
  waitUntilSettled,
} from '../../support/client/group-scenario.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { median, recordMeasurement, scaled } from '../../support/fault-injection/drill.js';

const PROGRAM = fileURLToPath(new URL('../../support/programs/group-worker.mjs', import.meta.url));
const OPTIONS = { timeout: 600_000 };

class WorkerProcesses implements WorkerFleet {
  readonly log = new OwnershipLog();
  readonly #cluster: ProcessCluster;
  readonly #finishMs: number;
  readonly #children = new Map<string, ChildProcess>();

  /** `finishMs` is how long a function runs on after its signal has aborted. */
  constructor(cluster: ProcessCluster, finishMs: number) {
    this.#cluster = cluster;
    this.#finishMs = finishMs;
    const observer = connect(cluster.endpoints);
    observer.watch(GROUP_PATH, { scope: 'children' }).subscribe((event) => {
      if (event.type !== 'change') return;
      for (const { cause, node } of event.changes)
        if (cause === 'expiry') this.log.sessionEnds.set(node.stat.owner, event.revision);
    });
    onTestFinished(async () => {
      await Promise.all([...this.log.workers.keys()].map((worker) => this.stop(worker, 'kill')));
      await observer.close();
    });
  }

  start(firstKey: number): string {
    const name = `w${this.#children.size}`;
    const args = [this.#cluster.endpoints, GROUP_PATH, firstKey, KEY_COUNT, this.#finishMs];
    const child = spawn(process.execPath, [PROGRAM, ...args.map(String)], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    createInterface(child.stdout).on('line', (line) => this.log.record(name, JSON.parse(line)));
    this.#children.set(name, child);
    this.log.workers.set(name, firstKey);
    return name;
  }

  async stop(worker: string, how: 'gracefully' | 'kill'): Promise<void> {
    const child = this.#children.get(worker)!;
    this.log.workers.delete(worker);
    if (how === 'kill') this.log.frozen.add(worker);
    expect(child.kill(how === 'kill' ? 'SIGKILL' : 'SIGTERM'), `${worker} was running`).toBe(true);
    const [exitCode] = await once(child, 'close');
    if (how === 'gracefully') expect(exitCode).toBe(0);
  }

  pause(worker: string, forMs: number): void {
    const child = this.#children.get(worker)!;
    this.log.frozen.add(worker);
    child.kill('SIGSTOP');
    setTimeout(() => child.kill('SIGCONT'), forMs);
  }

  async loseQuorum(): Promise<void> {
    const names = this.#cluster.members.slice(1).map(({ name }) => name);
    await Promise.all(names.map((name) => this.#cluster.kill(name)));
    await sleep(OUTAGE_MS);
    for (const name of names) this.#cluster.start(name);
  }

  wait(ms: number): Promise<void> {
    return sleep(ms);
  }
}

test(
  'each key has one owner through a deploy, kills, pauses and a lost quorum',
  OPTIONS,
  async () => {
    await runGroupScenario(new WorkerProcesses(await ProcessCluster.start(), 100));
  },
);

test.each([3, WORKER_COUNT])(
  'a graceful handover among %i workers never has two owners',
  OPTIONS,
  async (count) => {
    const fleet = new WorkerProcesses(await ProcessCluster.start(), 0);
    const workers = Array.from({ length: count }, () => fleet.start(0));
    await waitUntilSettled(fleet, 'the start');
    const gapsMs = { join: [] as number[], shutdown: [] as number[] };
    const measure = async (event: keyof typeof gapsMs, change: () => unknown): Promise<void> => {
      await sleep(500);
      const sinceMs = Number(process.hrtime.bigint()) / 1e6;
      await change();
      await waitUntilSettled(fleet, event);
      gapsMs[event].push(...fleet.log.listGapsMs(sinceMs));
    };
    for (let i = 0; i < scaled(2, WORKER_COUNT); i++) {
      await measure('join', () => workers.push(fleet.start(0)));
      await measure('shutdown', () => fleet.stop(workers.shift()!, 'gracefully'));
    }
    expect(fleet.log.overlaps).toEqual([]);
    for (const [event, values] of Object.entries(gapsMs)) {
      const sorted = values.toSorted((a, b) => a - b);
      const figures = [median(sorted), sorted[Math.floor(0.99 * sorted.length)]!, sorted.at(-1)!];
      recordMeasurement(
        `${count} workers, ms without an owner after a ${event} (median, 99%, worst of ${sorted.length} keys)`,
        figures.map((ms) => ms.toFixed(1)).join(', '),
      );
    }
  },
);
