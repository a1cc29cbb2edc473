/** Servers that are restarted one after another: each is asked to end, and the next begins when it is up again. */
import { setTimeout as sleep } from 'node:timers/promises';
import { start } from './children.mjs';

/** A server that has not ended by then never will. */
const END_MS_MAX = 30_000;

export class Fleet {
  #servers = [];
  #program;
  #args;
  #ends;
  restarts = 0;
  /** How long each took to end, milliseconds. */
  endings = [];

  /** `ends`: exit codes and signals with which a server may end. */
  constructor(program, args, ends) {
    this.#program = program;
    this.#args = args;
    this.#ends = ends;
  }

  async start(count) {
    const all = Array.from({ length: count }, () => start(this.#program, this.#args));
    this.#servers = await Promise.all(all);
  }

  /** Round after round until it aborts; so many rounds are gone through in any case. */
  async roll(rounds, signal) {
    for (let i = 0; i < this.#servers.length * rounds || !signal.aborted; i++) {
      await this.#restart(i % this.#servers.length);
    }
  }

  async stop() {
    await Promise.all(this.#servers.map((server) => this.#end(server)));
  }

  kill() {
    for (const { child } of this.#servers) child.kill('SIGKILL');
  }

  async #restart(place) {
    await this.#end(this.#servers[place]);
    this.#servers[place] = await start(this.#program, this.#args);
    this.restarts++;
  }

  async #end({ child, ended }) {
    const startMs = performance.now();
    child.kill('SIGTERM');
    const how = await Promise.race([ended, sleep(END_MS_MAX, 'no end', { ref: false })]);
    // By itself: nothing of it was open any more.
    if (!this.#ends.includes(how)) throw new Error(`a server ended with ${how}, not by itself`);
    this.endings.push(performance.now() - startMs);
  }
}
