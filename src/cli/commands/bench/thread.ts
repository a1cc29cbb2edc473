/**
 * Worker thread of the load generator. It runs its own fleet of simulated servers and one load
 * interval per request from the main thread. It reports its event loop utilization, because a
 * saturated generator distorts the measured latencies.
 */
import { createHistogram, performance, type RecordableHistogram } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import { isRollcallError } from '../../../model/errors.js';
import { Fleet, type FleetPlan } from './fleet.js';
import type { Outcome } from './outcome.js';
import { arrive, type OperationName, operationOf } from './scenario.js';

/** A period of load at a constant rate. */
export interface Stretch {
  readonly perSecond: number;
  readonly durationMs: number;
}

/** A message from the main thread to a worker. */
export type Request = Stretch | 'close';

/** A message from a worker to the main thread. */
export type Answer =
  | { readonly type: 'ready' }
  | { readonly type: 'outcome'; readonly outcome: Outcome }
  /** Carries only the message, because structured cloning would drop the error's code. */
  | { readonly type: 'failed'; readonly message: string };

/** Maximum number of in-flight requests. A cluster that is this far behind is overloaded. */
const OPEN_MAX = 5_000;
/** How long to wait for in-flight requests at the end of an interval. */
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
