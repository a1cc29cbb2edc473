/**
 * Worker thread of the load generator. It runs its own fleet of simulated servers and one load
 * interval per request from the main thread. It reports its event loop utilization, because a
 * saturated generator distorts the measured latencies.
 */
import { createHistogram, performance, type RecordableHistogram } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import { isRollcallError } from '../../../common/model/errors.js';
import type { LoadResult } from './results.js';
import { type OperationName, pickOperation, scheduleRequests } from './scenario.js';
import { Fleet, type FleetConfig } from './simulated-servers.js';

/** A period of load at a constant rate. */
export interface LoadInterval {
  readonly perSecond: number;
  readonly durationMs: number;
}

/** A message from the main thread to a worker. */
export type WorkerRequest = LoadInterval | 'close';

/** A message from a worker to the main thread. */
export type WorkerResponse =
  | { readonly type: 'ready' }
  | { readonly type: 'outcome'; readonly result: LoadResult }
  /** Carries only the message, because structured cloning would drop the error's code. */
  | { readonly type: 'failed'; readonly message: string };

/** Maximum number of in-flight requests. A cluster that is this far behind is overloaded. */
const IN_FLIGHT_MAX = 5_000;
/** How long to wait for in-flight requests at the end of an interval. */
const DRAIN_TIMEOUT_MS = 5_000;

class RequestTracker {
  readonly latencies = new Map<OperationName | 'all', RecordableHistogram>();
  readonly failures = new Map<string, number>();
  unsent = 0;
  inFlight = 0;
  readonly #fleet: Fleet;
  #startedCount = 0;

  constructor(fleet: Fleet) {
    this.#fleet = fleet;
  }

  startRequest(dueMs: number): void {
    const name = pickOperation(config.scenario.mix, this.#startedCount++);
    if (this.inFlight >= IN_FLIGHT_MAX) {
      this.unsent++;
      return;
    }
    this.inFlight++;
    this.#fleet
      .run(name)
      .then(
        () => this.#recordSuccess(name, performance.now() - dueMs),
        (error) => this.#recordFailure(error),
      )
      .finally(() => this.inFlight--);
  }

  #recordSuccess(name: OperationName, ms: number): void {
    const latencyUs = Math.max(1, Math.round(ms * 1_000));
    for (const key of [name, 'all'] as const) {
      const histogram = this.latencies.get(key) ?? createHistogram();
      histogram.record(latencyUs);
      this.latencies.set(key, histogram);
    }
  }

  #recordFailure(error: unknown): void {
    const code = isRollcallError(error) ? error.code : String(error);
    this.failures.set(code, (this.failures.get(code) ?? 0) + 1);
  }
}

async function runInterval(fleet: Fleet, interval: LoadInterval): Promise<LoadResult> {
  const tracker = new RequestTracker(fleet);
  const startUtilization = performance.eventLoopUtilization();
  const startMs = performance.now();
  await scheduleRequests({
    ...interval,
    startRequest: (dueMs) => tracker.startRequest(dueMs),
    signal: fleet.closeSignal,
  });
  const utilization = performance.eventLoopUtilization(startUtilization).utilization;
  const seconds = (performance.now() - startMs) / 1_000;
  const deadlineMs = performance.now() + DRAIN_TIMEOUT_MS;
  while (tracker.inFlight > 0 && performance.now() < deadlineMs) await sleep(5);
  const { latencies, failures, inFlight, unsent } = tracker;
  if (inFlight > 0) failures.set('no response', inFlight);
  return { latencies, failures, unsent, seconds, busy: utilization };
}

const config = workerData as FleetConfig;
const port = parentPort!;
const respond = (message: WorkerResponse): void => port.postMessage(message);

async function main(): Promise<void> {
  const fleet = await Fleet.open(config);
  respond({ type: 'ready' });
  port.on('message', async (request: WorkerRequest) => {
    if (request === 'close') {
      await fleet.close();
      port.close();
    } else respond({ type: 'outcome', result: await runInterval(fleet, request) });
  });
}

await main().catch((error) => respond({ type: 'failed', message: String(error.message) }));
