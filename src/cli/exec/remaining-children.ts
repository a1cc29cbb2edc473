/**
 * Signals the children of a command. A shell script dies of SIGTERM at once, or stops, while its
 * current step keeps running.
 */

import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { IS_WINDOWS } from '../windows.js';

const GRACE_MS = 2_000;
const POLL_MS = 20;

/**
 * Sends SIGTERM to the processes in the POSIX session that `pid` led, and waits for them. After 2 s,
 * or when `killSignal` aborts, it sends SIGKILL.
 */
export async function terminateRemainingChildren(
  pid: number | undefined,
  killSignal?: AbortSignal,
): Promise<void> {
  if (pid === undefined || IS_WINDOWS) return;
  const signalAll = (signal: NodeJS.Signals | 0) => signalSession(pid, signal);
  const deadlineMs = performance.now() + GRACE_MS;
  for (let isRunning = signalAll('SIGTERM'); isRunning; isRunning = signalAll(0)) {
    if (killSignal?.aborted || performance.now() >= deadlineMs) return void signalAll('SIGKILL');
    await sleep(POLL_MS);
  }
}

/** Signals the processes in the POSIX session that `pid` leads or led. Returns false if there are none. */
export function signalSession(pid: number, signal: NodeJS.Signals | 0): boolean {
  return listProcessGroups(pid).filter((group) => trySignal(-group, signal)).length > 0;
}

/** Returns false if the process or group has ended, or belongs to another user. */
function trySignal(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}

/**
 * Lists the process groups of a session, because programs such as timeout(1) create their own.
 * Without a /proc of this PID namespace, only the leader's group is known.
 */
function listProcessGroups(session: number): number[] {
  try {
    if (readlinkSync('/proc/self') !== String(process.pid)) return [session];
  } catch {
    return [session];
  }
  const groups = new Set<number>();
  for (const name of readdirSync('/proc').filter((it) => /^\d+$/.test(it))) {
    const [state, , group, owner] = readStatFields(name);
    if (state !== 'Z' && Number(owner) === session) groups.add(Number(group));
  }
  return [...groups];
}

/** Returns the fields of /proc/PID/stat after the name, or none if the process has exited. */
function readStatFields(pid: string): string[] {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  } catch {
    return [];
  }
}
