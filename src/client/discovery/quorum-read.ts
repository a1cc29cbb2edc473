/**
 * Runs a linearizable (quorum) read, one at a time. It retries every second until a result is
 * accepted or the read is no longer needed.
 */
import type { Cancel, Time } from '../../lib/environment.js';

export interface QuorumReadHost<T> {
  readonly time: Time;
  /** Performs the linearizable read. */
  read(): Promise<T>;
  /** Handles a result. Returns true to accept it, or false to read again. */
  answered(found: T): boolean;
  isWanted(): boolean;
}

const RETRY_MS = 1_000;

export class QuorumRead<T> {
  readonly #host: QuorumReadHost<T>;
  #isAsking = false;
  #cancel: Cancel | undefined;
  /** Incremented by `stop`, so that the results of earlier reads are ignored. */
  #round = 0;

  constructor(host: QuorumReadHost<T>) {
    this.#host = host;
  }

  /**
   * Starts a read unless one is pending. `afterMs` delays it, for example to give instances time to
   * register.
   */
  ask(afterMs = 0): void {
    if (this.#isAsking) return;
    this.#isAsking = true;
    if (afterMs > 0) return this.#later(afterMs);
    const round = this.#round;
    this.#host.read().then(
      (found) => round === this.#round && this.#answered(found),
      () => round === this.#round && this.#later(RETRY_MS),
    );
  }

  stop(): void {
    this.#round++;
    this.#isAsking = false;
    this.#cancel?.();
  }

  #answered(found: T): void {
    this.#isAsking = false;
    if (this.#host.answered(found) || !this.#host.isWanted()) return;
    this.#isAsking = true;
    this.#later(RETRY_MS);
  }

  #later(ms: number): void {
    this.#cancel = this.#host.time.after(ms, () => {
      this.#isAsking = false;
      if (this.#host.isWanted()) this.ask();
    });
  }
}
