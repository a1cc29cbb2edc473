/**
 * Reads the memory limit that Linux enforces on this process. `process.constrainedMemory()` misses
 * the limit of a parent cgroup, such as a systemd slice, and reports the soft limit of cgroup v1,
 * which is only a reservation.
 */
import { readFileSync } from 'node:fs';

const CGROUP_ROOT = '/sys/fs/cgroup';

/** Returns the lowest limit of the process's cgroup and its ancestors in bytes, or Infinity. */
export function readCgroupLimitBytes(readFile = readIfPresent): number {
  const memberships = readFile('/proc/self/cgroup');
  const v1Path = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(memberships)?.[1];
  const v2Path = /^0::(.*)$/m.exec(memberships)?.[1];
  const readV1Limits = (dir: string) => [
    readFile(`${dir}/memory.limit_in_bytes`),
    // This includes the ancestors that a container cannot see.
    /^hierarchical_memory_limit (\d+)$/m.exec(readFile(`${dir}/memory.stat`))?.[1],
  ];
  // Above `memory.high`, the kernel throttles the process until it is as good as stopped.
  const readV2Limits = (dir: string) => [
    readFile(`${dir}/memory.max`),
    readFile(`${dir}/memory.high`),
  ];
  const limits =
    v1Path === undefined
      ? listDirectories(CGROUP_ROOT, v2Path ?? '').flatMap(readV2Limits)
      : listDirectories(`${CGROUP_ROOT}/memory`, v1Path).flatMap(readV1Limits);
  return Math.min(...limits.map(Number).filter((bytes) => bytes > 0));
}

/**
 * Returns the directories from the mount point down to the cgroup. In a container, the mount point
 * can be the cgroup itself, and then the others do not exist.
 */
function listDirectories(mountPoint: string, path: string): string[] {
  const names = path.split('/').filter((name) => name !== '');
  return [mountPoint, ...names.map((_, i) => [mountPoint, ...names.slice(0, i + 1)].join('/'))];
}

function readIfPresent(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
