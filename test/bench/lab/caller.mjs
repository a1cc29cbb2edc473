/** A load process, from the side of who starts it. */
import { Child } from './child.mjs';

export class Caller {
  #child;

  constructor(child) {
    this.#child = child;
  }

  /** Resolves when it could call. */
  static async open(config) {
    const child = new Child('./load.mjs');
    child.tell({ type: 'open', config });
    try {
      await child.hear('ready');
    } catch (error) {
      await child.end();
      throw error;
    }
    return new Caller(child);
  }

  go(startMs) {
    this.#child.tell({ type: 'go', startMs });
  }

  /** Everything that it has seen, when its last request has ended. */
  async stop() {
    const done = this.#child.hear('done');
    this.#child.tell({ type: 'stop' });
    const seen = await done;
    await this.#child.ended;
    return seen;
  }

  async end() {
    await this.#child.end();
  }
}
