/**
 * Replacements for stdout and stderr that never set O_NONBLOCK. Node.js's own streams make a
 * pipe non-blocking, also for every other process that writes to it, and programs such as cat(1)
 * then fail or lose output. They also ignore a short write to a file.
 */
import { write, writeSync } from 'node:fs';
import { Writable } from 'node:stream';
import { isatty } from 'node:tty';
import type { OutputQueue } from './output-queue.js';
import { IS_WINDOWS } from './windows.js';

/** Retry interval while a pipe that another process has made non-blocking is full. */
const RETRY_INTERVAL_MS = 2;

/** The queues that take over a stream's writes, by descriptor. */
const queues = new Map<number, OutputQueue>();

/** Sends all later writes of a replaced stream through the queue, so that they never block. */
export function redirectStandardStream(fd: 1 | 2, queue: OutputQueue): void {
  queues.set(fd, queue);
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
        } else if (typeof data !== 'string' && fd === 1) writeInBackground(data, callback);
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

function writeInBackground(data: Buffer, callback: (error?: Error) => void): void {
  write(1, data, (error, count) => {
    if (error?.code === 'EAGAIN') setTimeout(writeInBackground, RETRY_INTERVAL_MS, data, callback);
    else if (error === null && count < data.length)
      writeInBackground(data.subarray(count), callback);
    else callback(error ?? undefined);
  });
}
