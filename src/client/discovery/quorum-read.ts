/** A question to the quorum, one at a time, asked again every second until an answer is taken or nobody asks. */
import type { Cancel, Time } from '../../lib/environment.js';

export interface QuorumReadHost<T> {
  readonly time: Time;
  /** Linearizable. */
  read(): Promise<T>;
  /** Whether that settles it. */
  answered(found: T): boolean;
  isWanted(): boolean;
}

const RETRY_MS = 1_000;

export class QuorumRead<T> {
  readonly #host: QuorumReadHost<T>;
  #isAsking = false;
  #cancel: Cancel | undefined;
  /** What was asked before it was stopped has no answer. */
  #round = 0;

  constructor(host: QuorumReadHost<T>) {
    this.#host = host;
  }

  /** `afterMs`: somebody may still come. */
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
