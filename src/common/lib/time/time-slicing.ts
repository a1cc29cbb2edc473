/**
 * Cooperative scheduler for long computations, such as a walk of the catalog. Each runs its first
 * slice at once. After that, all of them together get at most half of the event loop, in round-robin
 * order, so that Raft and notifications keep running however many there are.
 */
import { memoizeWeak } from '../collections/group-by.js';
import { Fifo } from '../collections/queue.js';
import type { Time } from '../environment.js';

/** Length of a slice, and of the pause after it. */
export const TIME_SLICE_MS = 2;

export interface SliceTime extends Pick<Time, 'nowMs' | 'after'> {
  /** The clock that this one wraps. All wrappers of a clock share its queue. */
  readonly base?: SliceTime;
}

/** A computation that yields after each short step. Mutable data may change between steps. */
export type Steps<Result = void> = Generator<unknown, Result, undefined>;

/** Runs a slice, and returns true once the computation has ended. */
type Task = () => boolean;

/** The unfinished tasks. A timer is pending exactly while there are any. */
const getQueue = memoizeWeak((_: SliceTime) => new Fifo<Task>());

/** Resolves with the result of the computation, or rejects with its error. */
export function runInSlices<Result>(steps: Steps<Result>, time: SliceTime): Promise<Result> {
  return new Promise((resolve, reject) => {
    const task: Task = () => {
      const endMs = time.nowMs() + TIME_SLICE_MS;
      try {
        let step = steps.next();
        for (; !step.done; step = steps.next()) if (time.nowMs() >= endMs) return false;
        resolve(step.value);
      } catch (error) {
        reject(error);
      }
      return true;
    };
    if (task()) return;
    const queue = getQueue(time.base ?? time);
    queue.push(task);
    if (queue.length === 1) scheduleNext(queue, time);
  });
}

function scheduleNext(queue: Fifo<Task>, time: SliceTime): void {
  time.after(TIME_SLICE_MS, () => {
    // The task stays queued while it runs, so that one that it starts sets no second timer.
    const isDone = queue.peek()!();
    const task = queue.shift()!;
    if (!isDone) queue.push(task);
    if (queue.length > 0) scheduleNext(queue, time);
  });
}
