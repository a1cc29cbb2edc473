/** The responses that wait for their clients to read, with the longest wait first. */
import { HTTP_IMMEDIATE_RESPONSE_BYTES_MAX } from '../../common/model/limits.js';
import { HTTP_SMALL_RESPONSE_BYTES_MAX, HTTP_WRITE_STALL_MS } from './limits.js';

interface Writer {
  /** Frees the response's memory, and deletes it here. */
  close(): void;
}

export class WaitingWriters {
  readonly #writes = new Map<Writer, { readonly sinceMs: number; disconnect(): void }>();

  /** The size of the next write that needs a copy. Large writes are cheaper, unless many wait. */
  get copyBytesMax(): number {
    const bytes = HTTP_IMMEDIATE_RESPONSE_BYTES_MAX / (this.#writes.size + 1);
    return Math.max(Math.floor(bytes), HTTP_SMALL_RESPONSE_BYTES_MAX);
  }

  add(writer: Writer, sinceMs: number, disconnect: () => void): void {
    this.#writes.set(writer, { sinceMs, disconnect });
  }

  delete(writer: Writer): void {
    this.#writes.delete(writer);
  }

  /** Disconnects stalled clients until there is capacity, and returns whether there is. */
  evictUntil(hasCapacity: () => boolean, nowMs: number): boolean {
    for (const [writer, { sinceMs, disconnect }] of this.#writes) {
      if (hasCapacity() || nowMs - sinceMs < HTTP_WRITE_STALL_MS) break;
      writer.close();
      disconnect();
    }
    return hasCapacity();
  }
}
