/**
 * Request coalescing. Requests that arrive while others are running start together when those have
 * finished, so that they read one state and share its encoding. Otherwise each would encode its own
 * state of a changing catalog, and the backlog would grow. The queue has one entry per open request.
 */
export class RequestBatcher {
  #runningCount = 0;
  readonly #waiting: (() => void)[] = [];

  async run<Result>(handle: () => Promise<Result>): Promise<Result> {
    if (this.#runningCount > 0) await new Promise<void>((start) => this.#waiting.push(start));
    else this.#runningCount = 1;
    try {
      return await handle();
    } finally {
      if (--this.#runningCount === 0) {
        this.#runningCount = this.#waiting.length;
        for (const start of this.#waiting.splice(0)) start();
      }
    }
  }
}
