/**
 * Runs a linearizable (quorum) read, one at a time. It retries every second until a result is
 * accepted or the read is no longer needed.
 */
import type { Cancel, Time } from '../../common/lib/environment.js';

export interface QuorumReadDeps<T> {
  readonly time: Time;
  /** Performs the linearizable read. */
  read(): Promise<T>;
  /** Handles a result. Returns true to accept it, or false to read again. */
  onResult(result: T): boolean;
  /** Called when a read has failed. It is retried unless this stops it. */
  onError?(error: unknown): void;
  isNeeded(): boolean;
}

const RETRY_MS = 1_000;

export class QuorumRead<T> {
  readonly #deps: QuorumReadDeps<T>;
  #isPending = false;
  #cancel: Cancel | undefined;
  /** Incremented by `stop`, so that the results of earlier reads are ignored. */
  #generation = 0;

  constructor(deps: QuorumReadDeps<T>) {
    this.#deps = deps;
  }

  /**
   * Starts a read unless one is pending. `afterMs` delays it, for example to give instances time to
   * register.
   */
  start(afterMs = 0): void {
    if (this.#isPending) return;
    this.#isPending = true;
    if (afterMs > 0) return this.#scheduleRead(afterMs);
    const generation = this.#generation;
    this.#deps.read().then(
      (result) => generation === this.#generation && this.#onResult(result),
      (error) => {
        if (generation !== this.#generation) return;
        this.#scheduleRead(RETRY_MS);
        this.#deps.onError?.(error);
      },
    );
  }

  stop(): void {
    this.#generation++;
    this.#isPending = false;
    this.#cancel?.();
  }

  #onResult(result: T): void {
    this.#isPending = false;
    if (this.#deps.onResult(result) || !this.#deps.isNeeded()) return;
    this.#isPending = true;
    this.#scheduleRead(RETRY_MS);
  }

  #scheduleRead(ms: number): void {
    this.#cancel = this.#deps.time.after(ms, () => {
      this.#isPending = false;
      if (this.#deps.isNeeded()) this.start();
    });
  }
}
