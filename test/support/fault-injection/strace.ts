/**
 * Fault injection with strace: makes a member's system calls fail, stall or kill the process,
 * either from startup or by attaching later. Tests that need it are skipped on machines where
 * strace is missing or not permitted.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { overrideLimits } from '../clusters/patched-build.js';
import { type LaunchOptions, UNBUNDLED_MAIN } from '../clusters/processes.js';

const STRACE_MISSING_REASON = 'strace is missing or not permitted to trace: apt install strace';

/**
 * The system calls in which a member blocks on disk: synchronous log writes, and fsyncs of
 * directories and state files.
 */
export const DISK_CALLS = 'pwrite64,pwritev,fsync,fdatasync';

/** The reason to skip tests that need strace, or undefined if it is available. */
export const straceSkipReason: string | undefined =
  spawnSync('strace', ['-o', '/dev/null', 'true']).status === 0 ? undefined : STRACE_MISSING_REASON;

export interface SyscallFault {
  /** Comma-separated names of the system calls to affect. */
  readonly calls: string;
  /**
   * The fault in strace syntax, such as error=EIO, delay_exit=300000 or signal=KILL, optionally
   * with `:when=`.
   */
  readonly inject: string;
  /** If set, only calls on exactly these files are affected. */
  readonly paths?: readonly string[];
}

function toStraceArgs({ calls, inject, paths = [] }: SyscallFault): string[] {
  const filters = paths.flatMap((path) => ['-P', path]);
  return ['-f', ...filters, '-e', `trace=${calls}`, '-e', `inject=${calls}:${inject}`];
}

/**
 * Returns a command prefix that injects faults from startup. The command keeps its PID, because the
 * tracer runs as a separate process. It omits --seccomp-bpf, with which strace 6 does not inject
 * signals.
 */
export function injectFaultFromStart(fault: SyscallFault): string[] {
  return ['strace', '-D', '-o', '/dev/null', ...toStraceArgs(fault)];
}

/**
 * Returns a command prefix that records the given system calls to `file` from startup, with the
 * paths of their file descriptors.
 */
export function traceFromStart(calls: string, file: string): string[] {
  return ['strace', '-D', '-f', '-y', '--seccomp-bpf', '-e', `trace=${calls}`, '-o', file];
}

/**
 * Attaches strace to a running process. The fault is active from when this resolves until the
 * returned function is called or the test ends.
 */
export async function injectFault(
  pid: number,
  fault: SyscallFault,
  onEnd: (end: () => Promise<void>) => void = onTestFinished,
): Promise<() => Promise<void>> {
  const args = ['-p', `${pid}`, '-o', '/dev/null', ...toStraceArgs(fault)];
  const strace = spawn('strace', args, { stdio: ['ignore', 'ignore', 'pipe'] });
  const exited = once(strace, 'exit');
  const detach = async () => {
    strace.kill('SIGINT');
    await exited;
  };
  onEnd(detach);
  await waitUntilAttached(strace);
  return detach;
}

async function waitUntilAttached({ stderr }: ChildProcess): Promise<void> {
  for await (const text of stderr!) {
    if (!`${text}`.includes('attached')) continue;
    stderr!.resume();
    return;
  }
  throw new Error('strace could not attach');
}

const PROGRAMS_DIR = join(dirname(fileURLToPath(import.meta.url)), '../programs');

export interface MemberFaultOptions {
  /** Name of a fault defined in programs/afflict.mjs. */
  readonly affliction?: string;
  /** Limits to override, with values that differ from production. */
  readonly limits?: Readonly<Record<string, number>>;
}

/** Returns launch options for a member with an injected internal fault or overridden limits. */
export function faultyMemberLaunch({ affliction, limits = {} }: MemberFaultOptions): LaunchOptions {
  const changes = overrideLimits(limits);
  if (affliction === undefined) return { changes };
  const NODE_OPTIONS = `--import=${join(PROGRAMS_DIR, 'afflict.mjs')}`;
  const env = { NODE_OPTIONS, ROLLCALL_TEST_AFFLICTION: affliction };
  return changes.length > 0 ? { changes, env } : { main: UNBUNDLED_MAIN, env };
}
