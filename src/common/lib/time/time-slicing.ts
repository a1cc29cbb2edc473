/**
 * Cooperative scheduler for long computations, such as a walk of the catalog. Each runs its first
 * slice at once. After that, all of them together get at most half of the event loop, so that Raft
 * and notifications keep running however many there are. Only a few computations for clients run at
 * once, because in round-robin order all would hold their memory, and none would finish in time.
 */
import { memoizeWeak } from '../collections/memoize.js';
import type { Time } from '../environment.js';

/** Length of a slice, and of the pause after it. */
export const TIME_SLICE_MS = 2;
/** Number of the oldest computations for clients that run. With two, a very long one blocks none. */
export const LONG_TASKS_MAX = 2;
/** A computation is short for this many slices: enough to assemble a list from cached parts. */
export const SHORT_TASK_SLICES = 16;

export interface SliceTime extends Pick<Time, 'nowMs' | 'after'> {
  /** The clock that this one wraps. All wrappers of a clock share its queue. */
  readonly base?: SliceTime;
}

/** A computation that yields after each short step. Mutable data may change between steps. */
export type Steps<Result = void> = Generator<unknown, Result, undefined>;

/** The request, or the requests, for which a computation runs. */
export interface Requester {
  /** The client to which it is charged. */
  readonly quotaKey: string;
  readonly isAbandoned: boolean;
  throwIfAbandoned(): void;
}

interface Task {
  readonly requester: Requester | undefined;
  sliceCount: number;
  /** Runs a slice, and returns true once the computation has ended. */
  run(): boolean;
}

class Scheduler {
  /** The unfinished tasks, oldest first. A timer is pending exactly while there are any. */
  readonly #tasks = new Set<Task>();
  /** The tasks that have not had their slice of the current round, the next one last. */
  #round: Task[] = [];

  add(task: Task, time: SliceTime): void {
    if (this.#tasks.add(task).size === 1) this.#scheduleNext(time);
  }

  #scheduleNext(time: SliceTime): void {
    time.after(TIME_SLICE_MS, () => {
      if (this.#round.length === 0) this.#round = this.#planRound().reverse();
      // The task stays listed while it runs, so that one that it starts sets no second timer.
      const task = this.#round.pop();
      if (task?.run()) this.#tasks.delete(task);
      if (this.#tasks.size > 0) this.#scheduleNext(time);
    });
  }

  /**
   * Selects the process's own tasks, the oldest ones of clients, and the newest short one. The oldest
   * tasks are taken from different clients if possible, so that one client cannot starve another.
   */
  #planRound(): Task[] {
    const own: Task[] = [];
    const requested: Task[] = [];
    for (const task of this.#tasks) {
      if (task.requester?.isAbandoned && task.run()) this.#tasks.delete(task);
      else (task.requester === undefined ? own : requested).push(task);
    }
    const other = requested.findIndex(
      ({ requester }) => requester!.quotaKey !== requested[0]!.requester!.quotaKey,
    );
    if (other > 1) requested.splice(1, 0, ...requested.splice(other, 1));
    const long = requested.splice(0, LONG_TASKS_MAX);
    const newestShort = requested.findLast(({ sliceCount }) => sliceCount < SHORT_TASK_SLICES);
    return newestShort === undefined ? [...own, ...long] : [...own, ...long, newestShort];
  }
}

const getScheduler = memoizeWeak((_: SliceTime) => new Scheduler());

/**
 * Resolves with the result of the computation, or rejects with its error. One with a `requester` may
 * be queued, and is dropped once that is abandoned. The caller must bound the number of the others.
 */
export function runInSlices<Result>(
  steps: Steps<Result>,
  time: SliceTime,
  requester?: Requester,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    const run = () => {
      const endMs = time.nowMs() + TIME_SLICE_MS;
      task.sliceCount++;
      try {
        requester?.throwIfAbandoned();
        let step = steps.next();
        for (; !step.done; step = steps.next()) if (time.nowMs() >= endMs) return false;
        resolve(step.value);
      } catch (error) {
        reject(error);
      }
      return true;
    };
    const task: Task = { requester, sliceCount: 0, run };
    if (!run()) getScheduler(time.base ?? time).add(task, time);
  });
}
