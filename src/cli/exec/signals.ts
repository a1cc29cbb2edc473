/**
 * Signal handling for commands that wrap another program: which signals are forwarded, their
 * default effects, nohup detection, and running as PID 1.
 */

import { readFileSync, readlinkSync } from 'node:fs';
import { constants } from 'node:os';
import { basename } from 'node:path';
import { isatty } from 'node:tty';
import { createRepeatSignalDetector } from '../../client/lifecycle/signals.js';
import { getCommandDeps } from '../command-deps.js';
import { Exit } from '../errors.js';

type SignalName = NodeJS.Signals;

/**
 * Signals that are never forwarded: they cannot be caught, report a fault of this process, or are
 * used by Node itself.
 */
const NOT_FORWARDED: ReadonlySet<SignalName> = new Set<SignalName>([
  'SIGKILL',
  'SIGSTOP',
  'SIGCHLD',
  'SIGPIPE',
  'SIGPROF',
  'SIGVTALRM',
  'SIGXFSZ',
  'SIGILL',
  'SIGTRAP',
  'SIGBUS',
  'SIGFPE',
  'SIGSEGV',
  'SIGSYS',
]);
/**
 * Signal names that are aliases of other signals (SIGABRT and SIGIO), skipped so that no signal is
 * handled twice.
 */
const ALIASES: ReadonlySet<SignalName> = new Set<SignalName>(['SIGIOT', 'SIGPOLL']);
/**
 * Signals that the terminal sends to a background process that reads from it or writes to it. They
 * must not be handled, or the terminal would repeat them endlessly.
 */
const BACKGROUND_IO_SIGNALS: ReadonlySet<SignalName> = new Set<SignalName>(['SIGTTIN', 'SIGTTOU']);
const IGNORED_BY_DEFAULT: ReadonlySet<SignalName> = new Set<SignalName>([
  'SIGCONT',
  'SIGURG',
  'SIGWINCH',
  // Ctrl-T on macOS.
  'SIGINFO',
]);
const STOP_SIGNALS: ReadonlySet<SignalName> = new Set<SignalName>([
  'SIGTSTP',
  'SIGTTIN',
  'SIGTTOU',
]);
/** Signals whose default action is to terminate with a core dump. */
const CORE_DUMP_SIGNALS: ReadonlySet<SignalName> = new Set<SignalName>([
  'SIGQUIT',
  'SIGILL',
  'SIGTRAP',
  'SIGABRT',
  'SIGIOT',
  'SIGBUS',
  'SIGFPE',
  'SIGSEGV',
  'SIGXCPU',
  'SIGXFSZ',
  'SIGSYS',
]);

/** Signals that a terminal sends to its whole foreground process group. */
const TERMINAL_SIGNALS: ReadonlySet<SignalName> = new Set<SignalName>([
  'SIGHUP',
  'SIGINT',
  'SIGQUIT',
  'SIGWINCH',
]);

/** Returns the signals that this process can forward to a wrapped program. */
export function forwardedSignals(): readonly SignalName[] {
  const names = Object.keys(constants.signals) as SignalName[];
  const isAtTerminal = isatty(1) || isatty(2);
  return names.filter(
    (name) =>
      !NOT_FORWARDED.has(name) &&
      !ALIASES.has(name) &&
      !(isAtTerminal && BACKGROUND_IO_SIGNALS.has(name)),
  );
}

/** Returns the default action of a signal on a program that does not handle it. */
export function defaultSignalEffect(signal: SignalName): 'none' | 'stop' | 'end' {
  if (IGNORED_BY_DEFAULT.has(signal)) return 'none';
  return STOP_SIGNALS.has(signal) ? 'stop' : 'end';
}

/**
 * Returns whether to forward a signal to the whole process group, because it probably came from the
 * terminal.
 */
export function isForProcessGroup(signal: SignalName): boolean {
  return TERMINAL_SIGNALS.has(signal) && isatty(0);
}

/**
 * Returns the signals that terminate a process by default, except SIGABRT, which requests a core
 * dump, and SIGHUP under nohup.
 */
export function terminationSignals(): readonly SignalName[] {
  const isIgnored = (name: SignalName) => name === 'SIGHUP' && ignoresHangup();
  return forwardedSignals().filter(
    (name) => defaultSignalEffect(name) === 'end' && name !== 'SIGABRT' && !isIgnored(name),
  );
}

/** Installs a handler for the signals. Returns a function that removes it. */
export function onSignals(
  signals: readonly SignalName[],
  handle: (signal: SignalName) => void,
): () => void {
  const emitter = getCommandDeps().signals;
  for (const signal of signals) emitter.on(signal, handle);
  return () => {
    for (const signal of signals) emitter.off(signal, handle);
  };
}

/** Resolves when the signal aborts, or immediately if it already has. */
export function waitForAbort(signal: AbortSignal): Promise<undefined> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(undefined);
    else signal.addEventListener('abort', () => resolve(undefined), { once: true });
  });
}

/**
 * Like `waitForAbort`, but also keeps the event loop alive, which an abort listener alone does not.
 */
export async function keepAliveUntilAbort(signal: AbortSignal): Promise<void> {
  const keepAliveTimer = setInterval(() => {}, 60_000);
  await waitForAbort(signal);
  clearInterval(keepAliveTimer);
}

const ACCESS_MODE_MASK = 3;
const WRITE_ONLY = 1;

/**
 * Whether this process was started to outlive its terminal, as by nohup(1). Node.js resets SIGHUP
 * to its default at startup, so this has to be inferred: the parent ignores SIGHUP (which children
 * inherit), `$_` is nohup, or stdin is nohup's unreadable /dev/null.
 */
const isUnderNohup =
  basename(process.env._ ?? '') === 'nohup' ||
  readSignalDisposition(process.ppid, 'SIGHUP') === 'ignored' ||
  hasNohupStdin();

/** Returns whether SIGHUP should be ignored. The value is determined once, at startup. */
export function ignoresHangup(): boolean {
  return isUnderNohup;
}

/** Ignores SIGHUP from now on if the process was started under nohup. */
export function keepIgnoringHangup(): void {
  if (isUnderNohup) process.on('SIGHUP', () => {});
}

/**
 * Returns whether stdin is /dev/null opened write-only, which only GNU nohup(1) does when started
 * from a terminal.
 */
function hasNohupStdin(): boolean {
  try {
    const flags = /^flags:\s*([0-7]+)$/m.exec(readFileSync('/proc/self/fdinfo/0', 'utf8'))?.[1];
    const mode = Number.parseInt(flags ?? '0', 8) & ACCESS_MODE_MASK;
    return mode === WRITE_ONLY && readlinkSync('/proc/self/fd/0') === '/dev/null';
  } catch {
    return false;
  }
}

/**
 * How a process treats a signal, according to /proc. A process that handles or ignores it keeps
 * running; otherwise the default action applies. Undefined if the information is unavailable.
 */
type SignalDisposition = 'handled' | 'ignored' | 'default' | undefined;

export function readSignalDisposition(pid: number, signal: NodeJS.Signals): SignalDisposition {
  try {
    // Some container tools mount the host's /proc, whose PIDs differ from those in this PID
    // namespace.
    if (readlinkSync('/proc/self') !== String(process.pid)) return undefined;
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const isInMask = (field: string) => isInSignalMask(status, field, constants.signals[signal]);
    if (isInMask('SigCgt')) return 'handled';
    return isInMask('SigIgn') ? 'ignored' : 'default';
  } catch {
    return undefined;
  }
}

/** Tests a signal mask in /proc/PID/status: 16 hex digits, whose lowest bit is signal 1. */
function isInSignalMask(status: string, field: string, signalNumber: number): boolean {
  const hexMask = new RegExp(`^${field}:\\s*([0-9a-f]+)$`, 'm').exec(status)?.[1];
  if (hexMask === undefined) throw new Error(`the process status has no ${field} field`);
  return ((BigInt(`0x${hexMask}`) >> BigInt(signalNumber - 1)) & 1n) === 1n;
}

/**
 * A minimal init script that forwards signals to its child. Signals interrupt `wait`, so it is
 * repeated until the child is gone; status 127 means that the exit code was already collected.
 */
const INIT_SCRIPT = [
  'trap : INT QUIT',
  'for signal in $1; do trap "kill -$signal \\"\\$child\\" 2>/dev/null" "$signal"; done',
  'shift',
  '"$@" <&0 &',
  'child=$!',
  'while wait "$child"; code=$?; kill -0 "$child" 2>/dev/null; do :; done',
  'wait "$child" 2>/dev/null; last=$?',
  '[ "$last" = 127 ] || code=$last',
  'exit "$code"',
].join('\n');

/**
 * Signals typed at the keyboard, such as Ctrl-C. The init shell does not forward them, because the
 * terminal already sends them to both the shell and its child.
 */
const KEYBOARD_SIGNALS: ReadonlySet<NodeJS.Signals> = new Set<NodeJS.Signals>([
  'SIGINT',
  'SIGQUIT',
  'SIGTSTP',
]);

/** Passes the variables whose names a shell drops, such as `a.b`, through the init shell, as JSON. */
const SAVED_VARIABLES = '_ROLLCALL_SAVED_VARIABLES';

/**
 * If this process is PID 1, replaces it with a shell that acts as init; otherwise returns. Commands
 * that run other programs must call it before opening anything.
 *
 * PID 1 of a container inherits all orphaned processes, which remain zombies until reaped. Node.js
 * reaps only its own children, while a shell reaps all. The shell runs this command again as its
 * child, forwards signals and exits with the child's code.
 */
export function execInitShellIfPid1(): void {
  Object.assign(process.env, JSON.parse(process.env[SAVED_VARIABLES] ?? '{}'));
  delete process.env[SAVED_VARIABLES];
  if (process.pid !== 1) return;
  const oddVariables = Object.entries(process.env).filter(([name]) => !/^[a-z_]\w*$/i.test(name));
  const names = forwardedSignals().filter((name) => !(isatty(0) && KEYBOARD_SIGNALS.has(name)));
  const numbers = names.map((name) => constants.signals[name]);
  const ownCommandLine = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  execShell(INIT_SCRIPT, [numbers.join(' '), ...ownCommandLine], {
    ...process.env,
    [SAVED_VARIABLES]: JSON.stringify(Object.fromEntries(oddVariables)),
  });
}

/**
 * Replaces this process with a shell through execve, keeping the PID, file descriptors and parent.
 * Returns only on Windows, which lacks execve. `args` become `$1`, `$2`, … of `script`.
 */
function execShell(script: string, args: readonly string[], env = process.env): void {
  process.execve?.('/bin/sh', ['sh', '-c', script, 'rollcall', ...args], env);
}

/**
 * Terminates this process with the signal that killed the wrapped program, so that the parent sees
 * the same status. Returns if the signal has no effect, as for PID 1 of a container; the caller
 * then uses the exit code.
 */
export function exitWithSignal(signal: NodeJS.Signals, code: number): void {
  if (!CORE_DUMP_SIGNALS.has(signal)) return void process.kill(process.pid, signal);
  // Disable core dumps first, because a dump of this process could overwrite the program's own.
  const script = 'ulimit -c 0; kill -s "$1" "$$"; exit "$2"';
  execShell(script, [signal.slice('SIG'.length), String(code)]);
}

/**
 * Runs `run` until a termination signal. The first signal aborts it gracefully; a second one exits
 * immediately.
 */
export async function runUntilSignal(run: (signal: AbortSignal) => Promise<void>): Promise<never> {
  const stopController = new AbortController();
  let code = 0;
  const isRepeatedRequest = createRepeatSignalDetector();
  const removeSignalHandlers = onSignals(terminationSignals(), (signal) => {
    code = 128 + constants.signals[signal];
    if (isRepeatedRequest()) process.exit(code);
    stopController.abort();
  });
  await run(stopController.signal).finally(removeSignalHandlers);
  throw new Exit(code);
}
