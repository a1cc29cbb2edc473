/** Limits the CPU time of a process with a Linux cgroup (v1 or v2), as a container runtime does. */
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const PERIOD_US = 50_000;
const IS_V1 = existsSync('/sys/fs/cgroup/cpu/cpu.cfs_quota_us');
const ROOT = IS_V1 ? '/sys/fs/cgroup/cpu' : '/sys/fs/cgroup';

/** The cgroups to remove on exit. A cgroup cannot be removed while it has a process. */
const cgroups = [];
process.once('exit', () => {
  for (const dir of cgroups) {
    try {
      rmdirSync(dir);
    } catch (error) {
      process.stderr.write(`bench: ${error.message}\n`);
    }
  }
});

/** Returns the reason why CPU limits cannot be set on this machine, or undefined if they can. */
export function describeMissingCpuLimits() {
  try {
    createCgroup(1000);
    return undefined;
  } catch (error) {
    return `CPU limits need Linux, root and the cgroup CPU controller (${error.message})`;
  }
}

/** Limits a process, and returns a function that removes the limit. */
export function limitCpu(pid, millicores) {
  const dir = createCgroup(millicores);
  writeControl(dir, 'cgroup.procs', pid);
  return () => setQuota(dir, IS_V1 ? -1 : 'max');
}

function createCgroup(millicores) {
  const dir = join(ROOT, `rollcall-bench-${process.pid}-${cgroups.length}`);
  mkdirSync(dir);
  cgroups.push(dir);
  setQuota(dir, Math.round((PERIOD_US * millicores) / 1000));
  return dir;
}

function setQuota(dir, quotaUs) {
  if (!IS_V1) return writeControl(dir, 'cpu.max', `${quotaUs} ${PERIOD_US}`);
  writeControl(dir, 'cpu.cfs_period_us', PERIOD_US);
  writeControl(dir, 'cpu.cfs_quota_us', quotaUs);
}

/** Writes an existing control file, so that an ordinary directory does not pass for a cgroup. */
function writeControl(dir, file, value) {
  writeFileSync(join(dir, file), String(value), { flag: 'r+' });
}
