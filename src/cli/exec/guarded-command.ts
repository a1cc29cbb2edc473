/** Starts and signals a command that must not outlive this process, on POSIX systems and Windows. */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { constants } from 'node:os';
import { join } from 'node:path';
import { getSystemErrorMap } from 'node:util';
import { spawn as crossSpawn } from 'cross-spawn';
import { note } from '../output.js';
import { IS_WINDOWS } from '../windows.js';
import { signalSession } from './remaining-children.js';
import { defaultSignalEffect } from './signals.js';

/** A program with its arguments, or one string that the shell interprets. */
export type CommandLine = readonly string[] | string;

type Stdin = 'inherit' | 'pipe';

/**
 * The watchdog's script. It reads COMMAND's PID, and then a line that reports COMMAND's exit. If this
 * process dies before it has written the PID, the script searches /proc for the ID `$1`.
 * pkill, if it is installed, also reaches the children that have left COMMAND's process group.
 */
const WATCHDOG_SCRIPT = [
  'trap "" HUP INT QUIT TERM',
  'read -r pids || pids=$(grep -ls "$1" /proc/[0-9]*/environ | cut -d / -f 3)',
  'read -r _ && exit 0',
  'for pid in $pids; do pkill -TERM -s "$pid" || kill -s TERM -- "-$pid"; done',
  'sleep 2',
  'for pid in $pids; do pkill -KILL -s "$pid"; kill -s KILL -- "-$pid"; done',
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
   * get the signal too. They always get SIGSTOP and SIGCONT, as the processes of a shell's job do.
   */
  signal(name: NodeJS.Signals, toProcessGroup?: boolean): void;
}

/** `input`, if given, is the command's standard input; by default it is inherited. */
export function startGuarded(
  command: CommandLine,
  environment: NodeJS.ProcessEnv,
  input?: string,
): GuardedCommand {
  const start = IS_WINDOWS ? spawnInJob : spawnWithWatchdog;
  const program = typeof command === 'string' ? command : command[0]!;
  let child: ChildProcess;
  try {
    child = start(command, environment, input === undefined ? 'inherit' : 'pipe');
  } catch (error) {
    // Node.js throws the less common errors, such as an environment that is too large.
    const exited = Promise.resolve(reportStartError(program, error as Error));
    return { pid: undefined, exited, exitSignal: undefined, signal: () => undefined };
  }
  // Ignore write errors: the command does not have to read its input.
  child.stdin?.on('error', () => {});
  child.stdin?.end(input);
  return {
    pid: child.pid,
    exited: waitForExit(child, program),
    get exitSignal() {
      return child.signalCode ?? undefined;
    },
    signal: (name, toProcessGroup = false) => {
      if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
      if (IS_WINDOWS) signalOnWindows(child, name);
      else if (name === 'SIGSTOP' || name === 'SIGCONT') signalSession(child.pid, name);
      else if (toProcessGroup) process.kill(-child.pid, name);
      else child.kill(name);
    },
  };
}

/**
 * Starts COMMAND so that it cannot outlive this process. Node has no parent-death signal
 * (PR_SET_PDEATHSIG), so a watchdog in a session of its own holds one end of a pipe. No shell starts
 * COMMAND, because it would drop variables such as `spring.profiles.active`.
 *
 * If this process dies for any reason, the pipe closes and the watchdog sends COMMAND's process
 * group SIGTERM, then SIGKILL two seconds later. After a normal exit this process writes a line,
 * and the watchdog quits.
 *
 * COMMAND has its own process group, so Ctrl-C reaches only this process, which can drain before
 * forwarding it.
 */
function spawnWithWatchdog(command: CommandLine, env: NodeJS.ProcessEnv, stdin: Stdin) {
  const [program, ...args] = typeof command === 'string' ? ['/bin/sh', '-c', command] : command;
  const id = randomUUID();
  const watchdog = spawn('/bin/sh', ['-c', WATCHDOG_SCRIPT, 'rollcall', id], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  // COMMAND must not run without a watchdog, whose error is therefore reported instead.
  if (watchdog.pid === undefined) return watchdog;
  // Ignore write errors: the watchdog may have been killed.
  const pipe = watchdog.stdin.on('error', () => {});
  let child: ChildProcess | undefined;
  try {
    child = spawn(program!, args, {
      detached: true,
      env: { ...env, _ROLLCALL_WATCHDOG: id },
      stdio: [stdin, 'inherit', 'inherit'],
    });
    return child.once('exit', () => pipe.end('done\n'));
  } finally {
    if (child?.pid === undefined) watchdog.kill('SIGKILL');
    else pipe.write(`${child.pid}\n`);
  }
}

/**
 * Starts COMMAND on Windows. Node.js assigns it to a job object, which kills it, but not its
 * children, when this process exits. It shares the console, because Ctrl-C is the only request to
 * stop that it can handle. cross-spawn finds and quotes batch files such as `npm.cmd`.
 */
function spawnInJob(command: CommandLine, env: NodeJS.ProcessEnv, stdin: Stdin) {
  const shell = typeof command === 'string';
  const [program, ...args] = shell ? [command] : command;
  return crossSpawn(program!, args, { env, shell, stdio: [stdin, 'inherit', 'inherit'] });
}

/** Windows cannot send signals, so a terminating one kills the process tree, and others do nothing. */
function signalOnWindows(child: ChildProcess, name: NodeJS.Signals): void {
  if (defaultSignalEffect(name) !== 'end') return;
  // With a relative name, Windows would search the current directory first.
  const taskkill = join(process.env.SystemRoot!, 'System32', 'taskkill.exe');
  const { status } = spawnSync(taskkill, ['/pid', `${child.pid}`, '/t', '/f'], { stdio: 'ignore' });
  if (status !== 0) child.kill('SIGKILL');
}

/**
 * Runs a command in this process's session, so that it can prompt at the terminal, as sudo and ssh
 * do. It may outlive this process. Resolves like `GuardedCommand.exited`.
 */
export function runInForeground([program, ...args]: readonly string[]): Promise<number> {
  try {
    return waitForExit(crossSpawn(program!, args, { stdio: 'inherit' }), program!);
  } catch (error) {
    return Promise.resolve(reportStartError(program!, error as Error));
  }
}

function waitForExit(child: ChildProcess, program: string): Promise<number> {
  return new Promise((resolve) => {
    child.once('error', (error) => resolve(reportStartError(program, error)));
    child.once('exit', (code, signal) => resolve(code ?? 128 + constants.signals[signal!]));
  });
}

/** Prints why a program cannot start, and returns the exit code that a shell would. */
function reportStartError(program: string, error: NodeJS.ErrnoException): number {
  const reason = getSystemErrorMap().get(error.errno ?? 0)?.[1] ?? error.message;
  note(`rollcall: cannot run ${program}: ${reason}`);
  return error.code === 'ENOENT' ? 127 : 126;
}
