/**
 * A thread of the generator: a fleet of its own, and one stretch of load after the other, as the main thread asks. It
 * says how busy its own event loop was, because a generator at its limit measures itself.
 */
import { createHistogram, performance, type RecordableHistogram } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import { isRollcallError } from '../../../model/errors.js';
import { Fleet, type FleetPlan } from './fleet.js';
import type { Outcome } from './outcome.js';
import { arrive, type OperationName, operationOf } from './scenario.js';

/** Load for a while. */
export interface Stretch {
  readonly perSecond: number;
  readonly durationMs: number;
}

/** What the main thread asks for. */
export type Request = Stretch | 'close';

/** What it is answered. */
export type Answer =
  | { readonly type: 'ready' }
  | { readonly type: 'outcome'; readonly outcome: Outcome }
  /** In words: an error of ours loses its code on the way. */
  | { readonly type: 'failed'; readonly message: string };

/** Requests under way at once: a cluster that is this far behind has lost the race. */
const OPEN_MAX = 5_000;
/** For what is under way at the end of a stretch. */
const LAST_ANSWERS_MS = 5_000;

class Counts {
  readonly latencies = new Map<OperationName | 'all', RecordableHistogram>();
  readonly failures = new Map<string, number>();
  unsent = 0;
  open = 0;
  readonly #fleet: Fleet;
  #begun = 0;

  constructor(fleet: Fleet) {
    this.#fleet = fleet;
  }

  begin(dueMs: number): void {
    const name = operationOf(plan.scenario.mix, this.#begun++);
    if (this.open >= OPEN_MAX) {
      this.unsent++;
      return;
    }
    this.open++;
    this.#fleet
      .run(name)
      .then(
        () => this.#answered(name, performance.now() - dueMs),
        (error) => this.#failed(error),
      )
      .finally(() => this.open--);
  }

  #answered(name: OperationName, ms: number): void {
    const us = Math.max(1, Math.round(ms * 1_000));
    for (const key of [name, 'all'] as const) {
      const histogram = this.latencies.get(key) ?? createHistogram();
      histogram.record(us);
      this.latencies.set(key, histogram);
    }
  }

  #failed(error: unknown): void {
    const code = isRollcallError(error) ? error.code : String(error);
    this.failures.set(code, (this.failures.get(code) ?? 0) + 1);
  }
}

async function load(fleet: Fleet, stretch: Stretch): Promise<Outcome> {
  const counts = new Counts(fleet);
  const before = performance.eventLoopUtilization();
  const startMs = performance.now();
  await arrive({ ...stretch, begin: (dueMs) => counts.begin(dueMs), signal: fleet.over });
  const busy = performance.eventLoopUtilization(before).utilization;
  const seconds = (performance.now() - startMs) / 1_000;
  const deadlineMs = performance.now() + LAST_ANSWERS_MS;
  while (counts.open > 0 && performance.now() < deadlineMs) await sleep(5);
  const { latencies, failures, open, unsent } = counts;
  if (open > 0) failures.set('no answer', open);
  return { latencies, failures, unsent, seconds, busy };
}

const plan = workerData as FleetPlan;
const port = parentPort!;
const answer = (message: Answer): void => port.postMessage(message);

async function main(): Promise<void> {
  const fleet = await Fleet.open(plan);
  answer({ type: 'ready' });
  port.on('message', async (request: Request) => {
    if (request === 'close') {
      await fleet.close();
      port.close();
    } else answer({ type: 'outcome', outcome: await load(fleet, request) });
  });
}

await main().catch((error) => answer({ type: 'failed', message: String(error.message) }));
