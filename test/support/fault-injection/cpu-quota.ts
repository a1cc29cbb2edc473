/**
 * Limits a group of processes to a fraction of one CPU with Linux cgroups, to simulate a small or
 * overloaded machine.
 */
import { mkdirSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const PERIOD_US = 100_000;

interface CgroupLayout {
  readonly root: string;
  readonly limit: (quotaUs: number) => readonly (readonly [string, string])[];
}

const CGROUP_LAYOUTS: readonly CgroupLayout[] = [
  {
    root: '/sys/fs/cgroup/cpu',
    limit: (quotaUs) => [
      ['cpu.cfs_period_us', `${PERIOD_US}`],
      ['cpu.cfs_quota_us', `${quotaUs}`],
    ],
  },
  { root: '/sys/fs/cgroup', limit: (quotaUs) => [['cpu.max', `${quotaUs} ${PERIOD_US}`]] },
];

/** Returns the reason why CPU quotas cannot be used on this machine, or undefined if they can. */
export function missingCpuCgroups(): string | undefined {
  try {
    new CpuQuota('try', 0.5).close();
    return undefined;
  } catch {
    return 'needs the cgroup CPU controller and permission to create cgroups';
  }
}

export class CpuQuota {
  readonly #dir: string;

  constructor(name: string, cpuFraction: number) {
    // Try the cgroup v1 layout first, then v2, which uses a different directory.
    const dir = CGROUP_LAYOUTS.reduce<string | undefined>(
      (created, layout) => created ?? createCgroup(layout, `rc${process.pid}-${name}`, cpuFraction),
      undefined,
    );
    if (dir === undefined) throw new Error('could not create a CPU cgroup');
    this.#dir = dir;
  }

  add(pid: number): void {
    writeFileSync(join(this.#dir, 'cgroup.procs'), `${pid}`);
  }

  /** Removes the cgroup. Call it after its processes have exited. */
  close(): void {
    rmdirSync(this.#dir);
  }
}

function createCgroup(
  { root, limit }: CgroupLayout,
  name: string,
  cpuFraction: number,
): string | undefined {
  const dir = join(root, name);
  try {
    mkdirSync(dir);
  } catch {
    return undefined;
  }
  try {
    for (const [file, text] of limit(cpuFraction * PERIOD_US)) writeFileSync(join(dir, file), text);
    return dir;
  } catch {
    rmdirSync(dir);
    return undefined;
  }
}
