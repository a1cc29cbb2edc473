/** The parent's handle to a load-generating process. */
import { Child } from './child.mjs';

export class Caller {
  #child;

  constructor(child) {
    this.#child = child;
  }

  /** Starts a load process, and resolves when it is ready to send requests. */
  static async open(config) {
    const child = new Child('./load.mjs');
    child.send({ type: 'open', config });
    try {
      await child.receive('ready');
    } catch (error) {
      await child.end();
      throw error;
    }
    return new Caller(child);
  }

  go(startMs) {
    this.#child.send({ type: 'go', startMs });
  }

  /** Stops the load, and resolves with all recorded results once the last request has finished. */
  async stop() {
    const done = this.#child.receive('done');
    this.#child.send({ type: 'stop' });
    const results = await done;
    await this.#child.ended;
    return results;
  }

  async end() {
    await this.#child.end();
  }
}
