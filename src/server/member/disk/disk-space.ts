/**
 * Polls the free space on the data directory's disk every few seconds, so that callers can read the
 * latest result without blocking. If the disk hangs, polls never overlap.
 */
import { statfs } from 'node:fs/promises';

const INTERVAL_MS = 5_000;

export type DiskSpace = ReturnType<typeof watchDiskSpace>;

export function watchDiskSpace(directory: string) {
  let usage: { readonly freeBytes: number; readonly totalBytes: number } | undefined;
  let isPolling = false;
  const poll = async (): Promise<void> => {
    if (isPolling) return;
    isPolling = true;
    try {
      const { bavail, blocks, bsize } = await statfs(directory);
      usage = { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
    } catch {
      usage = undefined;
    } finally {
      isPolling = false;
    }
  };
  const timer = setInterval(() => void poll(), INTERVAL_MS).unref();
  void poll();
  return {
    /** The latest free and total bytes, or undefined if they are unknown. */
    get usage() {
      return usage;
    },
    stop: () => clearInterval(timer),
  };
}
