/**
 * Replacements for stdout and stderr that never set O_NONBLOCK. Node.js's own streams make a
 * pipe non-blocking, also for every other process that writes to it, and programs such as cat(1)
 * then fail or lose output. They also ignore a short write to a file.
 */
import { write, writeSync } from 'node:fs';
import { Writable } from 'node:stream';
import { isatty } from 'node:tty';
import { OUTPUT_QUEUE_CHARACTERS_MAX } from './limits.js';
import type { OutputQueue } from './output-queue.js';
import { IS_WINDOWS } from './windows.js';

/** Retry interval while a pipe that another process has made non-blocking is full. */
const RETRY_INTERVAL_MS = 2;

/** The queues that take over a stream's writes, by descriptor. */
const queues = new Map<number, Pick<OutputQueue, 'write'>>();

/** Sends all later writes of a replaced stream through the queue, so that they never block. */
export function redirectStandardStream(fd: 1 | 2, queue: OutputQueue): void {
  queues.set(fd, queue);
}

/**
 * Runs a long-running command whose output is a log, so that a stalled reader does not stop its
 * heartbeats and checks. Settles once all lines are written.
 */
export async function withBackgroundOutput<T>(run: () => Promise<T>): Promise<T> {
  const output = new BackgroundOutput();
  for (const fd of [1, 2] as const) queues.set(fd, { write: (line) => output.write(fd, line) });
  try {
    return await run();
  } finally {
    await output.flush();
    queues.clear();
  }
}

/**
 * Writes the lines of both streams in order, on the thread pool. An `OutputQueue` would set
 * O_NONBLOCK on a socket, such as journald's, which the command's child processes share.
 */
class BackgroundOutput {
  #lastWrite = Promise.resolve();
  #characters = 0;
  #dropped = 0;

  /** Once the queue is full, it drops lines until it is empty, so that the output has one gap. */
  write(fd: 1 | 2, line: string): void {
    if (this.#dropped > 0 || this.#characters >= OUTPUT_QUEUE_CHARACTERS_MAX)
      return void this.#dropped++;
    this.#characters += line.length;
    this.#lastWrite = this.#lastWrite.then(async () => {
      const error = await new Promise<Error | undefined>((resolve) =>
        writeInBackground(fd, Buffer.from(line), resolve),
      );
      if (error !== undefined && fd === 1) process.stdout.destroy(error);
      this.#characters -= line.length;
      if (this.#characters === 0) this.#reportDropped();
    });
  }

  async flush(): Promise<void> {
    while (this.#characters > 0) await this.#lastWrite;
  }

  #reportDropped(): void {
    const dropped = this.#dropped;
    this.#dropped = 0;
    if (dropped > 0)
      this.write(2, `rollcall: ${dropped} lines were dropped: check the reader of this output\n`);
  }
}

/** Replaces the streams that are not terminals. It must be called before their first use. */
export function replaceStandardStreams(): void {
  for (const [name, fd] of Object.entries({ stdout: 1, stderr: 2 })) {
    if (IS_WINDOWS || isatty(fd)) continue;
    // Strings are written synchronously, because `process.exit` may follow. Buffers on stdout are
    // written asynchronously, so that a full pipe does not block the event loop and its keepalives.
    const stream = new Writable({
      decodeStrings: false,
      write: (data: string | Buffer, encoding, callback) => {
        const queue = queues.get(fd);
        if (queue !== undefined) {
          queue.write(String(data));
          callback();
        } else if (typeof data !== 'string' && fd === 1) writeInBackground(fd, data, callback);
        else writeAll(fd, Buffer.from(data as string, encoding), callback);
      },
    });
    Object.defineProperty(process, name, { value: Object.assign(stream, { fd }) });
  }
}

function writeAll(fd: number, data: Buffer, callback: (error?: Error) => void): void {
  let offset = 0;
  try {
    while (offset < data.length) offset += writeSync(fd, data, offset);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EAGAIN')
      return void setTimeout(writeAll, RETRY_INTERVAL_MS, fd, data.subarray(offset), callback);
    // An error destroys a stream, and standard error must work again once a full disk has space.
    if (fd === 1) return callback(error as Error);
  }
  callback();
}

function writeInBackground(fd: number, data: Buffer, callback: (error?: Error) => void): void {
  write(fd, data, (error, count) => {
    if (error?.code === 'EAGAIN')
      setTimeout(writeInBackground, RETRY_INTERVAL_MS, fd, data, callback);
    else if (error === null && count < data.length)
      writeInBackground(fd, data.subarray(count), callback);
    else callback(error ?? undefined);
  });
}
