/**
 * Limits the CPU time or the memory of a process with a Linux cgroup (v1 or v2), as a container
 * runtime does. Give a process only one limit, because under v2 it belongs to only one cgroup.
 *
 * A cgroup and its processes last until `remove` is called or this process ends, even by SIGKILL.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * @typedef {'cpu' | 'memory'} Controller
 * @typedef {{ dir: string, isV2: boolean }} Cgroup
 */

/**
 * Waits until descriptor 3 ends, then kills the processes of the cgroup and removes it. It runs in
 * the background, so that it survives a test runner that kills all its descendants.
 */
const CLEANUP_SCRIPT = `(cat <&3; for attempt in $(seq 200); do
  rmdir "$0" && break
  kill -KILL $(cat "$0/cgroup.procs")
  sleep 0.1
done) &`;

/**
 * Returns the reason why a controller cannot be used on this machine, or undefined if it can.
 * @param {Controller} controller
 */
export function describeMissingCgroupSupport(controller) {
  try {
    const cgroup = createCgroup(controller);
    try {
      if (controller === 'cpu') setCpuQuota(cgroup, undefined, 100_000);
      else setMemoryLimit(cgroup, 2 ** 30);
    } finally {
      rmdirSync(cgroup.dir);
    }
    return undefined;
  } catch (error) {
    return `requires Linux, root and the cgroup ${controller} controller (${error.message})`;
  }
}

/**
 * Limits a process to a fraction of one CPU in each period. `lift` ends the limit and leaves the
 * process running. `remove` kills the process if it still runs, and removes the cgroup.
 * @param {number} pid
 * @param {number} cpuFraction
 */
export function limitCpu(pid, cpuFraction, periodUs = 100_000) {
  const cgroup = createCgroup('cpu');
  const remove = startCleanup(cgroup);
  setCpuQuota(cgroup, Math.round(cpuFraction * periodUs), periodUs);
  writeControl(cgroup, 'cgroup.procs', pid);
  return { remove, lift: () => setCpuQuota(cgroup, undefined, periodUs) };
}

/**
 * Makes the kernel kill a process with SIGKILL once it has allocated `bytes` more. The memory that
 * it already has stays charged to its previous cgroup, so a process that does not grow survives.
 * `remove` kills the process if it still runs, and removes the cgroup.
 * @param {number} pid
 * @param {number} bytes
 */
export function limitMemory(pid, bytes) {
  const cgroup = createCgroup('memory');
  const remove = startCleanup(cgroup);
  setMemoryLimit(cgroup, bytes);
  writeControl(cgroup, 'cgroup.procs', pid);
  return { remove };
}

/**
 * Creates a memory limit. A command that follows `prefix` runs under it from its start, as in a
 * container. `remove` kills its processes, and removes the cgroup.
 * @param {number} bytes
 */
export function createMemoryLimit(bytes) {
  const cgroup = createCgroup('memory');
  const remove = startCleanup(cgroup);
  setMemoryLimit(cgroup, bytes);
  return { remove, prefix: ['sh', '-c', 'echo $$ >"$0/cgroup.procs" && exec "$@"', cgroup.dir] };
}

/**
 * @param {Controller} controller
 * @returns {Cgroup}
 */
function createCgroup(controller) {
  const root = findRootCgroup(controller);
  if (root.isV2) enableController(root, controller);
  return { ...root, dir: mkdtempSync(join(root.dir, `rollcall-${process.pid}-`)) };
}

/**
 * Finds the hierarchy that has the controller. A hybrid host mounts both versions below a tmpfs.
 * @param {Controller} controller
 * @returns {Cgroup}
 */
function findRootCgroup(controller) {
  for (const line of readFileSync('/proc/mounts', 'utf8').split('\n')) {
    const [, dir, type, options] = line.split(' ');
    const root = { dir, isV2: type === 'cgroup2' };
    if (type === 'cgroup' && options.split(',').includes(controller)) return root;
    if (root.isV2 && readControl(root, 'cgroup.controllers').includes(controller)) return root;
  }
  throw new Error('no mounted hierarchy has it');
}

/** Enables a v2 controller. It stays enabled, because other processes may have come to use it. */
function enableController(root, controller) {
  // Only the machine's root cgroup, which has no type, can have both processes and limited
  // children. In a container's, the kernel would enable `cpu` and then reject every child.
  if (hasControl(root, 'cgroup.type') && readControl(root, 'cgroup.procs').length > 0)
    throw new Error(`${root.dir} has processes: move them to a child cgroup`);
  if (!readControl(root, 'cgroup.subtree_control').includes(controller))
    writeControl(root, 'cgroup.subtree_control', `+${controller}`);
}

/** An undefined quota means no limit. */
function setCpuQuota(cgroup, quotaUs, periodUs) {
  if (cgroup.isV2) return writeControl(cgroup, 'cpu.max', `${quotaUs ?? 'max'} ${periodUs}`);
  writeControl(cgroup, 'cpu.cfs_period_us', periodUs);
  writeControl(cgroup, 'cpu.cfs_quota_us', quotaUs ?? -1);
}

/** Also disables swap, which the kernel would otherwise use instead of killing the process. */
function setMemoryLimit(cgroup, bytes) {
  writeControl(cgroup, cgroup.isV2 ? 'memory.max' : 'memory.limit_in_bytes', bytes);
  const swapFile = cgroup.isV2 ? 'memory.swap.max' : 'memory.swappiness';
  // A kernel without swap accounting lacks the file, which is an error only if there is swap.
  const hasSwap = /^SwapTotal:\s+[1-9]/m.test(readFileSync('/proc/meminfo', 'utf8'));
  if (hasSwap || hasControl(cgroup, swapFile)) writeControl(cgroup, swapFile, 0);
}

/** Starts `CLEANUP_SCRIPT`, and returns a function that triggers it and waits for the removal. */
function startCleanup({ dir }) {
  const { stdio } = spawn('sh', ['-c', CLEANUP_SCRIPT, dir], {
    detached: true,
    stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
  });
  const socket = /** @type {import('node:net').Socket} */ (stdio[3]);
  const closed = once(socket.resume().unref(), 'close');
  return async () => {
    socket.ref().end();
    await closed;
    if (existsSync(dir)) throw new Error(`cannot remove ${dir}: see its cgroup.procs`);
  };
}

function hasControl({ dir }, file) {
  return existsSync(join(dir, file));
}

function readControl({ dir }, file) {
  return readFileSync(join(dir, file), 'utf8').split(/\s+/).filter(Boolean);
}

/** Writes an existing control file, so that an ordinary directory does not pass for a cgroup. */
function writeControl({ dir }, file, value) {
  writeFileSync(join(dir, file), String(value), { flag: 'r+' });
}
