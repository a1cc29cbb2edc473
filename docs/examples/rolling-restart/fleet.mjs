/**
 * A fleet of server processes for a rolling restart. Each server is shut down with SIGTERM, and the
 * next one follows once it is up again.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { start } from './children.mjs';

/** Shutdown timeout. A server that has not exited by then is considered hung. */
const SHUTDOWN_TIMEOUT_MS = 30_000;

export class Fleet {
  #servers = [];
  #program;
  #args;
  #allowedExits;
  restarts = 0;
  /** Duration of each server shutdown, in milliseconds. */
  endings = [];

  /** `allowedExits` lists the exit codes and signals that count as a graceful shutdown. */
  constructor(program, args, allowedExits) {
    this.#program = program;
    this.#args = args;
    this.#allowedExits = allowedExits;
  }

  async start(count) {
    const startups = Array.from({ length: count }, () => start(this.#program, this.#args));
    this.#servers = await Promise.all(startups);
  }

  /**
   * Restarts the servers one by one until `signal` aborts, but completes at least `rounds` full
   * rounds.
   */
  async rollingRestart(rounds, signal) {
    for (let i = 0; i < this.#servers.length * rounds || !signal.aborted; i++) {
      await this.#restart(i % this.#servers.length);
    }
  }

  async stop() {
    await Promise.all(this.#servers.map((server) => this.#shutDown(server)));
  }

  kill() {
    for (const { child } of this.#servers) child.kill('SIGKILL');
  }

  async #restart(index) {
    await this.#shutDown(this.#servers[index]);
    this.#servers[index] = await start(this.#program, this.#args);
    this.restarts++;
  }

  async #shutDown({ child, ended }) {
    const startMs = performance.now();
    child.kill('SIGTERM');
    const exitStatus = await Promise.race([
      ended,
      sleep(SHUTDOWN_TIMEOUT_MS, 'timeout', { ref: false }),
    ]);
    // The server must exit on its own, which shows that it left no handles open.
    if (!this.#allowedExits.includes(exitStatus))
      throw new Error(`a server did not shut down gracefully: ${exitStatus}`);
    this.endings.push(performance.now() - startMs);
  }
}
