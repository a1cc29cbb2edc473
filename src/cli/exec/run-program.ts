/**
 * Runs a wrapped program transparently: signals sent to this process are forwarded to it, and this
 * process exits the way it does. The caller can run a hook, such as draining, before a terminating
 * signal is forwarded.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { constants } from 'node:os';
import type { Writable } from 'node:stream';
import { createRepeatSignalDetector } from '../../client/lifecycle/signals.js';
import {
  defaultSignalEffect,
  forwardedSignals,
  ignoresHangup,
  isForProcessGroup,
  onSignals,
  readSignalDisposition,
} from './signals.js';

export interface ProgramOptions {
  /** The program's environment. Defaults to `process.env`. */
  readonly environment?: NodeJS.ProcessEnv;
  /**
   * Awaited before the first terminating signal is forwarded; a second signal is forwarded
   * immediately. Must not reject.
   */
  readonly beforeTerminate?: (signal: NodeJS.Signals) => Promise<void>;
  /**
   * When this aborts, the program gets SIGTERM, for example because its lock or session was lost.
   */
  readonly terminateSignal?: AbortSignal;
  /** When this aborts, the program and its children are killed immediately with SIGKILL. */
  readonly killSignal?: AbortSignal;
}

export interface ProgramExit {
  /** The exit code, or 128 plus the signal number if a signal killed the program, as in shells. */
  readonly code: number;
  readonly signal: NodeJS.Signals | undefined;
}

/**
 * Runs the program until it exits. Never rejects: a program that cannot be started yields exit code
 * 126 or 127.
 */
export async function runProgram(
  commandLine: readonly string[],
  { environment = process.env, beforeTerminate, terminateSignal, killSignal }: ProgramOptions = {},
): Promise<ProgramExit> {
  let isTerminating = false;
  const isRepeatedRequest = createRepeatSignalDetector();
  const terminate = async (signal: NodeJS.Signals): Promise<void> => {
    if (!isRepeatedRequest()) {
      if (isTerminating) return;
      isTerminating = true;
      await beforeTerminate?.(signal);
    }
    program.signal(signal, isForProcessGroup(signal));
  };
  const removeSignalHandlers = onSignals(forwardedSignals(), (signal) => {
    if (signal === 'SIGHUP' && ignoresHangup() && !isHandled(program.pid, signal)) return;
    const effect = predictSignalEffect(program.pid, signal);
    if (effect === 'end') void terminate(signal);
    else if (effect === 'stop') {
      // Suspend the wrapped program with SIGSTOP, because the kernel ignores terminal stop signals
      // for its orphaned process group. Then suspend this process too, so that the user's shell
      // regains control.
      program.signal('SIGSTOP');
      process.kill(process.pid, 'SIGSTOP');
    } else program.signal(signal, isForProcessGroup(signal));
  });
  // Start the program only after installing the handlers: it may report readiness at once and
  // trigger a signal.
  const program = startGuarded(commandLine, environment);
  const removeTerminateListener = onAbort(terminateSignal, () => program.signal('SIGTERM'));
  const removeKillListener = onAbort(killSignal, () => program.signal('SIGKILL', true));
  const code = await program.exited;
  removeTerminateListener();
  removeKillListener();
  removeSignalHandlers();
  return { code, signal: program.exitSignal };
}

/**
 * Calls `run` when the signal aborts, or immediately if it already has. Returns a function that
 * removes the listener.
 */
function onAbort(signal: AbortSignal | undefined, run: () => void): () => void {
  signal?.addEventListener('abort', run, { once: true });
  if (signal?.aborted === true) run();
  return () => signal?.removeEventListener('abort', run);
}

const isHandled = (pid: number | undefined, signal: NodeJS.Signals): boolean =>
  pid !== undefined && readSignalDisposition(pid, signal) === 'handled';

/**
 * Predicts a signal's effect on the program. SIGINT and SIGTERM count as termination requests even
 * if the program handles them; any other handled signal is assumed to have no effect.
 */
function predictSignalEffect(
  pid: number | undefined,
  signal: NodeJS.Signals,
): 'none' | 'stop' | 'end' {
  const handling = pid === undefined ? undefined : readSignalDisposition(pid, signal);
  if (handling === 'ignored') return 'none';
  if (signal === 'SIGINT' || signal === 'SIGTERM') return 'end';
  if (handling === 'handled') return 'none';
  const effect = defaultSignalEffect(signal);
  // Ignore a stop signal if there is no parent shell, because nothing could resume the process. The
  // kernel does the same.
  if (effect === 'stop' && process.ppid <= 1) return 'none';
  // If it is unknown whether the program handles the signal, do not treat it as a termination: it
  // may be a reload request, which must not drain the server.
  return effect === 'end' && handling === undefined ? 'none' : effect;
}

/**
 * Shell script that starts a watchdog and then execs COMMAND. Descriptor 3 is the watchdog's pipe,
 * which COMMAND does not inherit. `$$` is the PID that COMMAND will have.
 */
const WATCHDOG_SCRIPT = [
  // Node.js resets signal dispositions for child processes, so ignore SIGHUP again under nohup.
  ...(ignoresHangup() ? ['trap "" HUP'] : []),
  '( trap "" HUP INT QUIT TERM',
  '  read -r _ <&3 && exit 0',
  '  kill -s TERM -- "-$$"; sleep 2; kill -s KILL -- "-$$"',
  ') </dev/null >/dev/null 2>&1 &',
  'exec 3<&-',
  'exec "$@"',
].join('\n');

export interface GuardedCommand {
  /** The process ID, or undefined if the command could not be started. */
  readonly pid: number | undefined;
  /**
   * Resolves to the exit code, or to 128 plus the signal number if a signal killed the command.
   * Never rejects.
   */
  readonly exited: Promise<number>;
  /** The signal that killed the command, or undefined if it is still running or exited normally. */
  readonly exitSignal: NodeJS.Signals | undefined;
  /**
   * Sends a signal to COMMAND only, as a shell or init would. With `toProcessGroup`, its children
   * get the signal too.
   */
  signal(name: NodeJS.Signals, toProcessGroup?: boolean): void;
}

/**
 * Starts COMMAND so that it cannot outlive this process. Node has no parent-death signal
 * (PR_SET_PDEATHSIG), so a small shell script forks a watchdog that holds one end of a pipe, and
 * then execs COMMAND (same PID, so signals and the exit code are COMMAND's own).
 *
 * If this process dies for any reason, the pipe closes and the watchdog sends COMMAND's process
 * group SIGTERM, then SIGKILL two seconds later. After a normal exit this process writes a line,
 * and the watchdog quits.
 *
 * COMMAND has its own process group, so Ctrl-C reaches only this process, which can drain before
 * forwarding it. `input`, if given, is COMMAND's standard input; by default it is inherited.
 */
export function startGuarded(
  command: readonly string[],
  environment: NodeJS.ProcessEnv,
  input?: string,
): GuardedCommand {
  const child = spawn('/bin/sh', ['-c', WATCHDOG_SCRIPT, 'rollcall', ...command], {
    detached: true,
    env: environment,
    stdio: [input === undefined ? 'inherit' : 'pipe', 'inherit', 'inherit', 'pipe'],
  });
  // Ignore write errors: the command does not have to read its input.
  child.stdin?.on('error', () => {});
  child.stdin?.end(input);
  return {
    pid: child.pid,
    exited: waitForExit(child),
    get exitSignal() {
      return child.signalCode ?? undefined;
    },
    signal: (name, toProcessGroup = false) => {
      if (toProcessGroup) signalGroup(child, name);
      else child.kill(name);
    },
  };
}

function signalGroup({ pid, exitCode, signalCode }: ChildProcess, name: NodeJS.Signals): void {
  if (pid === undefined || exitCode !== null || signalCode !== null) return;
  process.kill(-pid, name);
}

function waitForExit(child: ChildProcess): Promise<number> {
  const pipe = child.stdio[3] as Writable | null | undefined;
  // Ignore write errors: the watchdog may already have been killed with the process group.
  pipe?.on('error', () => {});
  return new Promise((resolve) => {
    child.once('error', () => resolve(126));
    child.once('exit', (code, signal) => {
      pipe?.end('done\n');
      resolve(code ?? 128 + constants.signals[signal!]);
    });
  });
}
