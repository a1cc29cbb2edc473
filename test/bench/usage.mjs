/**
 * Reads the CPU time and resident memory of processes from /proc. Where /proc does not exist, the
 * results are undefined rather than estimated.
 */
import { readFileSync } from 'node:fs';

/** Clock ticks per second in /proc. The value is 100 on every Linux that Node.js supports. */
const TICKS_PER_SECOND = 100;
const UTIME = 11;
const STIME = 12;
const CHILDREN_UTIME = 13;
const CHILDREN_STIME = 14;

/** Returns the fields of /proc/PID/stat after the command name, which may itself contain spaces. */
function statFields(pid) {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'utf8');
    return text.slice(text.lastIndexOf(')') + 2).split(' ');
  } catch {
    return undefined;
  }
}

export function cpuSeconds(pid) {
  const fields = statFields(pid);
  if (fields === undefined) return undefined;
  return (Number(fields[UTIME]) + Number(fields[STIME])) / TICKS_PER_SECOND;
}

/** Returns the total CPU seconds of this process's children that have exited. */
export function endedChildrenCpuSeconds() {
  const fields = statFields('self');
  if (fields === undefined) return undefined;
  return (Number(fields[CHILDREN_UTIME]) + Number(fields[CHILDREN_STIME])) / TICKS_PER_SECOND;
}

export function residentMb(pid) {
  try {
    const kb = /^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'));
    return kb === null ? undefined : Number(kb[1]) / 1024;
  } catch {
    return undefined;
  }
}

/**
 * Returns the kernel's monotonic time. All processes on a machine share this clock, and CPU
 * profiles use it.
 */
export function monotonicMs() {
  return Number(process.hrtime.bigint()) / 1e6;
}

/**
 * Runs `work` and returns its result, together with its time span and each member's resource usage.
 */
export async function metered(members, work) {
  await takePauses(members());
  const before = new Map(members().map(({ pid }) => [pid, cpuSeconds(pid)]));
  const fromMs = monotonicMs();
  const result = await work();
  const toMs = monotonicMs();
  const costs = members().map(({ name, pid }) => ({
    name,
    cpuSeconds: difference(cpuSeconds(pid), before.get(pid)),
    residentMb: residentMb(pid),
  }));
  const pauses = await takePauses(members());
  for (const [i, cost] of costs.entries()) cost.longestPauseMs = pauses[i];
  return { ...result, span: { fromMs, toMs }, seconds: (toMs - fromMs) / 1000, costs };
}

/**
 * Returns each member's longest event-loop stall since the previous call, for systems that report
 * it.
 */
function takePauses(members) {
  return Promise.all(members.map(({ takeLongestPauseMs }) => takeLongestPauseMs?.()));
}

function difference(after, before) {
  return after === undefined || before === undefined ? undefined : after - before;
}

const total = (values) => values.reduce((sum, value) => sum + value, 0);

/** Returns the CPU time of all members in a result of `metered`. */
export function totalCpuSeconds({ costs }) {
  return total(costs.map((cost) => cost.cpuSeconds));
}

/** Returns the CPU use of all members in a result of `metered`, in percent of one core. */
export function cpuPercent(result) {
  return (totalCpuSeconds(result) / result.seconds) * 100;
}

/** Returns the resident memory of all members at the end of a result of `metered`. */
export function totalResidentMb({ costs }) {
  return total(costs.map((cost) => cost.residentMb));
}
