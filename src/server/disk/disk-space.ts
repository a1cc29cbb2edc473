/**
 * Polls the free space on the data directory's disk every few seconds, so that callers can read the
 * latest result without blocking. If the disk hangs, polls never overlap.
 */
import { statfs } from 'node:fs/promises';

const INTERVAL_MS = 5_000;

export type DiskSpace = ReturnType<typeof watchDiskSpace>;

export function watchDiskSpace(directory: string) {
  let room: { readonly freeBytes: number; readonly totalBytes: number } | undefined;
  let isAsking = false;
  const ask = async (): Promise<void> => {
    if (isAsking) return;
    isAsking = true;
    try {
      const { bavail, blocks, bsize } = await statfs(directory);
      room = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
    } catch {
      room = undefined;
    } finally {
      isAsking = false;
    }
  };
  const timer = setInterval(() => void ask(), INTERVAL_MS).unref();
  void ask();
  return {
    /** The latest free and total bytes, or undefined if they are unknown. */
    get room() {
      return room;
    },
    stop: () => clearInterval(timer),
  };
}
