/** Starts and signals a command that must not outlive this process, on POSIX systems and Windows. */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { constants } from 'node:os';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import crossSpawn from 'cross-spawn';
import { note } from '../output.js';
import { IS_WINDOWS } from '../windows.js';
import { signalSession, trySignal } from './remaining-children.js';
import { defaultSignalEffect, ignoresHangup } from './signals.js';

/** A program with its arguments, or one string that the shell interprets. */
export type CommandLine = readonly string[] | string;

type Stdin = 'inherit' | 'pipe';

/**
 * Shell script that starts a watchdog and then execs COMMAND. Descriptor 3 is the watchdog's pipe,
 * which reports its PID, and which COMMAND does not inherit. `$$` is the PID that COMMAND will have.
 * pkill, if it is installed, also reaches the children that have left COMMAND's process group.
 */
const WATCHDOG_SCRIPT = [
  // Node.js resets signal dispositions for child processes, so ignore SIGHUP again under nohup.
  ...(ignoresHangup() ? ['trap "" HUP'] : []),
  '( trap "" HUP INT QUIT TERM',
  '  read -r _ <&3 && exit 0',
  '  pkill -TERM -s $$ || kill -s TERM -- "-$$"',
  '  sleep 2; pkill -KILL -s $$; kill -s KILL -- "-$$"',
  ') </dev/null >/dev/null 2>&1 &',
  'echo $! >&3',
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
  const child = start(command, environment, input === undefined ? 'inherit' : 'pipe');
  // Ignore write errors: the command does not have to read its input.
  child.stdin?.on('error', () => {});
  child.stdin?.end(input);
  let watchdogPid = 0;
  child.stdio[3]?.once('data', (line: Buffer) => {
    watchdogPid = Number(line.toString());
  });
  return {
    pid: child.pid,
    exited: waitForExit(child, typeof command === 'string' ? command : command[0]!),
    get exitSignal() {
      return child.signalCode ?? undefined;
    },
    signal: (name, toProcessGroup = false) => {
      if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
      if (IS_WINDOWS) signalOnWindows(child, name);
      else if (name === 'SIGSTOP' || name === 'SIGCONT') {
        signalSession(child.pid, name);
        // The watchdog must keep running, because this process may be killed while it is stopped.
        if (watchdogPid > 0) trySignal(watchdogPid, 'SIGCONT');
      } else if (toProcessGroup) process.kill(-child.pid, name);
      else child.kill(name);
    },
  };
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
 * forwarding it.
 */
function spawnWithWatchdog(command: CommandLine, env: NodeJS.ProcessEnv, stdin: Stdin) {
  const argv = typeof command === 'string' ? ['/bin/sh', '-c', command] : command;
  return spawn('/bin/sh', ['-c', WATCHDOG_SCRIPT, 'rollcall', ...argv], {
    detached: true,
    env,
    stdio: [stdin, 'inherit', 'inherit', 'pipe'],
  });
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

function waitForExit(child: ChildProcess, program: string): Promise<number> {
  const pipe = child.stdio[3] as Writable | null | undefined;
  // Ignore write errors: the watchdog may already have been killed with the process group.
  pipe?.on('error', () => {});
  return new Promise((resolve) => {
    child.once('error', (error: NodeJS.ErrnoException) => {
      note(`rollcall: cannot run ${program}: ${error.message}`);
      resolve(error.code === 'ENOENT' ? 127 : 126);
    });
    child.once('exit', (code, signal) => {
      pipe?.end('done\n');
      resolve(code ?? 128 + constants.signals[signal!]);
    });
  });
}
