/**
 * Output that never waits for its reader, for the processes that serve clients. A write is
 * synchronous while the reader keeps up, so that the last lines before a crash are not lost. A
 * write on the thread pool would lose them, and would keep the process from exiting while it hangs.
 */
import { constants, fstatSync, openSync, writeSync } from 'node:fs';
import { Socket } from 'node:net';
import { isatty } from 'node:tty';
import { Fifo } from '../common/lib/collections/queue.js';
import { OUTPUT_QUEUE_CHARACTERS_MAX } from './limits.js';
import { IS_WINDOWS } from './windows.js';

const RETRY_INTERVAL_MS = 20;
/** How long an exiting process waits for the reader to take the queued lines. */
const EXIT_FLUSH_MS = 2_000;

export class OutputQueue {
  /** Called with the number of dropped lines, once the reader has caught up. */
  onDropped: ((lines: number) => void) | undefined;
  readonly #fd: number;
  readonly #lines = new Fifo<string>();
  #characters = 0;
  /** The bytes of the first line that are already written. */
  #offset = 0;
  #dropped = 0;
  #retryTimer: NodeJS.Timeout | undefined;

  constructor(fd: number) {
    this.#fd = openNonBlocking(fd);
    process.on('exit', () => this.#flushAtExit());
  }

  /** Once the queue is full, it drops lines until it is empty, so that the output has one gap. */
  write(line: string): void {
    if (this.#dropped > 0 || this.#characters >= OUTPUT_QUEUE_CHARACTERS_MAX) this.#dropped++;
    else {
      this.#lines.push(line);
      this.#characters += line.length;
    }
    this.#flush();
  }

  #flush(): void {
    while (this.#lines.length > 0) {
      if (!this.#tryWrite(this.#lines.peek()!)) return this.#scheduleRetry();
      this.#characters -= this.#lines.shift()!.length;
      this.#offset = 0;
    }
    const dropped = this.#dropped;
    this.#dropped = 0;
    if (dropped > 0) this.onDropped?.(dropped);
  }

  /** Returns false if the reader has no capacity. Any other failure, such as a full disk, loses the line. */
  #tryWrite(line: string): boolean {
    const data = Buffer.from(line);
    try {
      while (this.#offset < data.length) this.#offset += writeSync(this.#fd, data, this.#offset);
      return true;
    } catch (error) {
      return (error as NodeJS.ErrnoException).code !== 'EAGAIN';
    }
  }

  #scheduleRetry(): void {
    this.#retryTimer ??= setTimeout(() => {
      this.#retryTimer = undefined;
      this.#flush();
    }, RETRY_INTERVAL_MS).unref();
  }

  #flushAtExit(): void {
    const deadlineMs = performance.now() + EXIT_FLUSH_MS;
    while (this.#lines.length > 0 && performance.now() < deadlineMs) {
      // No timer runs any more, so the thread sleeps.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
      this.#flush();
    }
  }
}

/**
 * Returns a descriptor for the same output whose writes fail with EAGAIN instead of waiting. A
 * regular file has no such mode. O_NONBLOCK affects every process that has inherited a descriptor,
 * so it is set on `fd` itself only if the output cannot be opened again, as with a socket.
 */
function openNonBlocking(fd: number): number {
  if (IS_WINDOWS) return fd;
  const stats = fstatSync(fd);
  if (stats.isFIFO() || isatty(fd))
    try {
      const { O_WRONLY, O_NONBLOCK, O_NOCTTY } = constants;
      return openSync(`/proc/self/fd/${fd}`, O_WRONLY | O_NONBLOCK | O_NOCTTY);
    } catch {
      // The system has no /proc, or the pipe belongs to another user.
    }
  if (stats.isFIFO() || stats.isSocket())
    try {
      // Node.js has no fcntl, but sets O_NONBLOCK on the descriptor of a socket.
      new Socket({ fd, readable: false }).unref();
    } catch {
      // Node.js does not support this kind of socket, so it stays blocking.
    }
  return fd;
}
