/**
 * Limits a group of processes to a fraction of one CPU with Linux cgroups, to simulate a small or
 * overloaded machine.
 */
import { mkdirSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const PERIOD_US = 100_000;

interface Layout {
  readonly root: string;
  readonly limit: (quotaUs: number) => readonly (readonly [string, string])[];
}

const LAYOUTS: readonly Layout[] = [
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
export function sharesMissing(): string | undefined {
  try {
    new ProcessorShare('try', 0.5).close();
    return undefined;
  } catch {
    return 'needs the cgroup CPU controller and permission to create cgroups';
  }
}

export class ProcessorShare {
  readonly #folder: string;

  constructor(name: string, share: number) {
    // Try the cgroup v1 layout first, then v2, which uses a different directory.
    const folder = LAYOUTS.reduce<string | undefined>(
      (made, layout) => made ?? make(layout, `rc${process.pid}-${name}`, share),
      undefined,
    );
    if (folder === undefined) throw new Error('could not create a CPU cgroup');
    this.#folder = folder;
  }

  add(pid: number): void {
    writeFileSync(join(this.#folder, 'cgroup.procs'), `${pid}`);
  }

  /** Removes the cgroup. Call it after its processes have exited. */
  close(): void {
    rmdirSync(this.#folder);
  }
}

function make({ root, limit }: Layout, name: string, share: number): string | undefined {
  const folder = join(root, name);
  try {
    mkdirSync(folder);
  } catch {
    return undefined;
  }
  try {
    for (const [file, text] of limit(share * PERIOD_US)) writeFileSync(join(folder, file), text);
    return folder;
  } catch {
    rmdirSync(folder);
    return undefined;
  }
}
