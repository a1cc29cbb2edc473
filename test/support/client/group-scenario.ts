/**
 * The life of a group of 20 workers and 1,000 keys, and the checker of who ran which key when. The
 * simulator and real processes run the same scenario.
 */
import { expect } from 'vitest';

export const GROUP_PATH = '/groups/orders/workers';
export const WORKER_COUNT = 20;
export const KEY_COUNT = 1_000;
/** The first key of the next version, which drops the keys before it and adds as many. */
export const NEXT_FIRST_KEY = 30;
/** Longer than the session timeout. */
export const OUTAGE_MS = 13_000;

export interface OwnershipEvent {
  readonly type: 'start' | 'abort' | 'return';
  readonly key: number;
  readonly token: number;
  readonly session: number;
  readonly atMs: number;
}

interface Run {
  readonly worker: string;
  readonly session: number;
  readonly token: number;
  readonly times: { start: number; abort: number; return: number };
}

export class OwnershipLog {
  /** The workers that should own keys, with the first key of their list. */
  readonly workers = new Map<string, number>();
  /** The workers that were killed or paused, and so may not have seen their signals abort. */
  readonly frozen = new Set<string>();
  /** For each session that has ended, a revision by which it had. */
  readonly sessionEnds = new Map<number, number>();
  abortCount = 0;
  /** The runs of each key, by token. */
  readonly #runs = new Map<number, Run[]>();

  record(worker: string, { type, key, token, session, atMs }: OwnershipEvent): void {
    const runs = this.#runs.get(key) ?? [];
    this.#runs.set(key, runs);
    if (type === 'start') {
      const times = { start: atMs, abort: Infinity, return: Infinity };
      runs.push({ worker, session, token, times });
      runs.sort((a, b) => a.token - b.token);
    } else runs.findLast((run) => run.token === token)!.times[type] = atMs;
    if (type === 'abort') this.abortCount++;
  }

  /** Returns the keys that run in the given workers, and have not been aborted. */
  listRunning(workers: Iterable<string> = this.workers.keys()): number[] {
    const names = new Set(workers);
    const isLive = ({ worker, times }: Run) => names.has(worker) && times.abort === Infinity;
    return [...this.#runs].flatMap(([key, runs]) => (runs.some(isLive) ? key : []));
  }

  /** True if each listed key runs in exactly one worker, and the counts differ by at most one. */
  get isSettled(): boolean {
    const counts = new Map([...this.workers.keys()].map((worker) => [worker, 0]));
    for (const runs of this.#runs.values()) {
      const live = runs.filter(
        ({ worker, times }) => counts.has(worker) && times.abort === Infinity,
      );
      if (live.length > 1) return false;
      for (const { worker } of live) counts.set(worker, counts.get(worker)! + 1);
    }
    const [loads, firstKeys] = [[...counts.values()], [...this.workers.values()]];
    const listedCount = KEY_COUNT + Math.max(...firstKeys) - Math.min(...firstKeys);
    const isEven = Math.max(...loads) - Math.min(...loads) <= 1;
    return isEven && loads.reduce((sum, load) => sum + load, 0) === listedCount;
  }

  /** The pairs in which an owner started before the function of the previous one had returned. */
  get overlaps() {
    return this.#listHandovers().filter(({ from, to }) => from.times.return > to.times.start);
  }

  get violations() {
    return this.overlaps.filter(({ from, to }) => {
      const hadEnded = (this.sessionEnds.get(from.session) ?? Infinity) < to.token;
      const wasAborted = from.times.abort <= to.times.start || this.frozen.has(from.worker);
      return !hadEnded || !wasAborted || from.token === to.token;
    });
  }

  /** Returns how long each key was without an owner, for the handovers since `sinceMs`. */
  listGapsMs(sinceMs: number): number[] {
    return this.#listHandovers()
      .filter(({ from }) => from.times.return >= sinceMs)
      .map(({ from, to }) => to.times.start - from.times.return);
  }

  #listHandovers() {
    return [...this.#runs].flatMap(([key, runs]) =>
      runs.slice(1).map((to, i) => ({ key, from: runs[i]!, to })),
    );
  }
}

export interface WorkerFleet {
  readonly log: OwnershipLog;
  /** Starts a worker, adds it to the log's `workers` and returns its name. */
  start(firstKey: number): string;
  /** Removes the worker from the log's `workers`, and resolves when it has ended. */
  stop(worker: string, how: 'gracefully' | 'kill'): Promise<void>;
  pause(worker: string, forMs: number): void;
  /** Kills two of the three members, and restarts them after `OUTAGE_MS`. */
  loseQuorum(): Promise<void>;
  wait(ms: number): Promise<void>;
}

export async function waitUntilSettled(fleet: WorkerFleet, what: string): Promise<void> {
  for (let waitedMs = 0; !fleet.log.isSettled; waitedMs += 100) {
    if (waitedMs > 90_000) throw new Error(`the keys are not evenly owned after ${what}`);
    await fleet.wait(100);
  }
}

export async function runGroupScenario(fleet: WorkerFleet): Promise<void> {
  const { log } = fleet;
  const countMoves = async (what: string, change: () => unknown): Promise<number> => {
    const before = log.abortCount;
    await change();
    await waitUntilSettled(fleet, what);
    await fleet.wait(500);
    return log.abortCount - before;
  };
  const oldWorkers = Array.from({ length: WORKER_COUNT }, () => fleet.start(0));
  await waitUntilSettled(fleet, 'the start');

  const fairShare = Math.floor(KEY_COUNT / (WORKER_COUNT + 1));
  expect(await countMoves('a join', () => oldWorkers.push(fleet.start(0)))).toBe(fairShare);
  const leave = () => fleet.stop(oldWorkers.pop()!, 'gracefully');
  expect(await countMoves('a leave', leave)).toBe(fairShare);

  // The deploy replaces four workers at a time, so that joins and leaves overlap.
  while (oldWorkers.length > 0) {
    const batch = oldWorkers.splice(0, 4);
    for (const _ of batch) fleet.start(NEXT_FIRST_KEY);
    for (const worker of batch) await fleet.stop(worker, 'gracefully');
    await waitUntilSettled(fleet, 'a step of the deploy');
  }
  expect(log.overlaps).toEqual([]);

  const [a, b, c, d, e] = log.workers.keys();
  const pauseBriefly = async () => {
    fleet.pause(a!, 2_000);
    await fleet.wait(2_500);
  };
  expect(await countMoves('a short pause', pauseBriefly)).toBe(0);
  for (const worker of [b!, c!]) await fleet.stop(worker, 'kill');
  for (const worker of [d!, e!]) fleet.pause(worker, OUTAGE_MS);
  fleet.start(NEXT_FIRST_KEY);
  fleet.start(NEXT_FIRST_KEY);
  await fleet.wait(OUTAGE_MS + 500);
  await waitUntilSettled(fleet, 'kills and pauses');
  // This shows that the checker sees two owners, and excuses them only by the end of a session.
  expect(log.overlaps.length).toBeGreaterThan(100);

  expect(await countMoves('the outage', () => fleet.loseQuorum())).toBeGreaterThanOrEqual(
    KEY_COUNT,
  );
  expect(log.violations).toEqual([]);
}
