/**
 * Queue of the responses that found the send buffer full. They are built again one at a time,
 * because their sizes are unknown, and together they would fail each other again. It has at most one
 * entry for each open request.
 */
import type { SharedBudget } from '../../common/admission/fair-share.js';
import type { Time } from '../../common/lib/environment.js';

/** The queue polls, because all protocols free memory, and a stalled client is evicted by time. */
const POLL_MS = 20;

interface Entry {
  isReady(): boolean;
  run(): Promise<void>;
}

export class RetryQueue {
  readonly #budget: SharedBudget;
  readonly #entries = new Set<Entry>();
  #isActive = false;

  constructor(budget: SharedBudget) {
    this.#budget = budget;
  }

  /** Runs the task once it is the oldest that is ready, and no other is running. */
  add<Result>(
    isReady: () => boolean,
    task: () => Promise<Result>,
    time: Pick<Time, 'after'>,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#entries.add({ isReady, run: () => task().then(resolve, reject) });
      this.#budget.addQueued(1);
      if (!this.#isActive) void this.#runAll(time);
    });
  }

  async #runAll(time: Pick<Time, 'after'>): Promise<void> {
    this.#isActive = true;
    for (let delayMs = 0; this.#entries.size > 0;) {
      await new Promise<void>((resolve) => time.after(delayMs, resolve));
      const entry = [...this.#entries].find(({ isReady }) => isReady());
      delayMs = entry === undefined ? POLL_MS : 0;
      if (entry === undefined) continue;
      this.#entries.delete(entry);
      this.#budget.addQueued(-1);
      await entry.run();
    }
    this.#isActive = false;
  }
}
