/**
 * Measures for how long a gRPC message has been arriving. A message that arrives in several chunks
 * is a *transfer*, and its chunks show that the sender is alive although nothing is complete yet.
 */
import type { Time } from '../lib/environment.js';

export class TransferTimer {
  readonly #time: Pick<Time, 'nowMs'>;
  /** The arrival of the first chunk of the incomplete message, if there is one. */
  #startedAtMs: number | undefined;

  constructor(time: Pick<Time, 'nowMs'>) {
    this.#time = time;
  }

  /**
   * Records a chunk that has completed `messageCount` messages, and has left `bufferedBytes` of the
   * next. Returns the age of the transfer that it continues or completes, 0 if it only starts one,
   * and undefined if it consists of whole messages.
   */
  recordChunk(messageCount: number, bufferedBytes: number): number | undefined {
    if (this.#startedAtMs === undefined && bufferedBytes === 0) return undefined;
    const nowMs = this.#time.nowMs();
    const startedAtMs = this.#startedAtMs ?? nowMs;
    const nextStartMs = messageCount === 0 ? startedAtMs : nowMs;
    this.#startedAtMs = bufferedBytes === 0 ? undefined : nextStartMs;
    return nowMs - startedAtMs;
  }
}
