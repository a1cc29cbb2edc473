/**
 * Signal handling for commands that wrap another program: which signals are forwarded, their
 * default effects, nohup detection, and running as PID 1.
 */

import { readFileSync, readlinkSync } from 'node:fs';
import { constants } from 'node:os';
import { basename } from 'node:path';
import { isatty } from 'node:tty';
import { requests } from '../../lifecycle/signals.js';
import { Exit } from '../errors.js';
import { note } from '../output.js';

type Name = NodeJS.Signals;

/**
 * Signals that are never forwarded: they cannot be caught, report a fault of this process, or are
 * used by Node itself.
 */
const OUR_OWN: ReadonlySet<Name> = new Set<Name>([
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
/** Alternative names of other signals. */
const ALIASES: ReadonlySet<Name> = new Set<Name>(['SIGIOT', 'SIGPOLL']);
/**
 * The terminal sends these to a background process that reads or writes it, and repeats them
 * endlessly if they are handled.
 */
const BACKGROUND: ReadonlySet<Name> = new Set<Name>(['SIGTTIN', 'SIGTTOU']);
const HARMLESS: ReadonlySet<Name> = new Set<Name>(['SIGCONT', 'SIGURG', 'SIGWINCH']);
const STOPPING: ReadonlySet<Name> = new Set<Name>(['SIGTSTP', 'SIGTTIN', 'SIGTTOU']);
/** Signals whose default action is to terminate with a core dump. */
const DUMPING: ReadonlySet<Name> = new Set<Name>([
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
const TERMINAL: ReadonlySet<Name> = new Set<Name>(['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGWINCH']);

/** Returns the signals that this process can forward to a wrapped program. */
export function passedSignals(): readonly Name[] {
  const names = Object.keys(constants.signals) as Name[];
  const isAtTerminal = isatty(1) || isatty(2);
  return names.filter(
    (name) => !OUR_OWN.has(name) && !ALIASES.has(name) && !(isAtTerminal && BACKGROUND.has(name)),
  );
}

/** Returns the default action of a signal on a program that does not handle it. */
export function effectOf(signal: Name): 'none' | 'stop' | 'end' {
  if (HARMLESS.has(signal)) return 'none';
  return STOPPING.has(signal) ? 'stop' : 'end';
}

/**
 * Returns whether to forward a signal to the whole process group, because it probably came from the
 * terminal.
 */
export function isForChildrenToo(signal: Name): boolean {
  return TERMINAL.has(signal) && isatty(0);
}

/**
 * Returns the signals that terminate a process by default, except SIGABRT, which requests a core
 * dump, and SIGHUP under nohup.
 */
export function endingSignals(): readonly Name[] {
  const isIgnored = (name: Name) => name === 'SIGHUP' && ignoresHangup();
  return passedSignals().filter(
    (name) => effectOf(name) === 'end' && name !== 'SIGABRT' && !isIgnored(name),
  );
}

/** Installs a handler for the signals. Returns a function that removes it. */
export function onSignals(signals: readonly Name[], handle: (signal: Name) => void): () => void {
  for (const signal of signals) process.on(signal, handle);
  return () => {
    for (const signal of signals) process.off(signal, handle);
  };
}

/** Resolves when the signal aborts, or immediately if it already has. */
export function aborted(signal: AbortSignal): Promise<undefined> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(undefined);
    else signal.addEventListener('abort', () => resolve(undefined), { once: true });
  });
}

/**
 * Like `waitForAbort`, but also keeps the event loop alive, which an abort listener alone does not.
 */
export async function stayUntil(signal: AbortSignal): Promise<void> {
  const alive = setInterval(() => {}, 60_000);
  await aborted(signal);
  clearInterval(alive);
}

const ACCESS_MODE = 3;
const WRITE_ONLY = 1;

/**
 * Whether this process was started to outlive its terminal, as by nohup(1). Node.js resets SIGHUP
 * to its default at startup, so this has to be inferred: the parent ignores SIGHUP (which children
 * inherit), `$_` is nohup, or stdin is nohup's unreadable /dev/null.
 */
const isKeptRunning =
  basename(process.env._ ?? '') === 'nohup' ||
  handlingOf(process.ppid, 'SIGHUP') === 'ignored' ||
  isInputOfNohup();

/** Returns whether SIGHUP should be ignored. The value is determined once, at startup. */
export function ignoresHangup(): boolean {
  return isKeptRunning;
}

/** Ignores SIGHUP from now on if the process was started under nohup. */
export function keepIgnoringHangup(): void {
  if (isKeptRunning) process.on('SIGHUP', () => {});
}

/**
 * Returns whether stdin is /dev/null opened write-only, which only GNU nohup(1) does when started
 * from a terminal.
 */
function isInputOfNohup(): boolean {
  try {
    const flags = /^flags:\s*([0-7]+)$/m.exec(readFileSync('/proc/self/fdinfo/0', 'utf8'))?.[1];
    const mode = Number.parseInt(flags ?? '0', 8) & ACCESS_MODE;
    return mode === WRITE_ONLY && readlinkSync('/proc/self/fd/0') === '/dev/null';
  } catch {
    return false;
  }
}

/**
 * How a process treats a signal, according to /proc. A process that handles or ignores it keeps
 * running; otherwise the default action applies. Undefined if the information is unavailable.
 */
type Handling = 'handled' | 'ignored' | 'default' | undefined;

export function handlingOf(pid: number, signal: NodeJS.Signals): Handling {
  try {
    // Some container tools mount the host's /proc, whose PIDs differ from those in this PID
    // namespace.
    if (readlinkSync('/proc/self') !== String(process.pid)) return undefined;
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const has = (field: string) => isInSet(status, field, constants.signals[signal]);
    if (has('SigCgt')) return 'handled';
    return has('SigIgn') ? 'ignored' : 'default';
  } catch {
    return undefined;
  }
}

/** Tests a signal mask in /proc/PID/status: 16 hex digits, whose lowest bit is signal 1. */
function isInSet(status: string, field: string, number: number): boolean {
  const digits = new RegExp(`^${field}:\\s*([0-9a-f]+)$`, 'm').exec(status)?.[1];
  if (digits === undefined) throw new Error(`the process status has no ${field} field`);
  return ((BigInt(`0x${digits}`) >> BigInt(number - 1)) & 1n) === 1n;
}

/**
 * A minimal init script that forwards signals to its child. Signals interrupt `wait`, so it is
 * repeated until the child is gone; status 127 means that the exit code was already collected.
 */
const SCRIPT = [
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
 * The terminal sends these to both the init shell and this process, so forwarding them would
 * deliver them twice.
 */
const TYPED: ReadonlySet<NodeJS.Signals> = new Set<NodeJS.Signals>([
  'SIGINT',
  'SIGQUIT',
  'SIGTSTP',
]);

/**
 * If this process is PID 1, replaces it with a shell that acts as init; otherwise returns. Commands
 * that run other programs must call it before opening anything.
 *
 * PID 1 of a container inherits all orphaned processes, which remain zombies until reaped. Node.js
 * reaps only its own children, while a shell reaps all. The shell runs this command again as its
 * child, forwards signals and exits with the child's code.
 */
export function leaveInitToShell(): void {
  if (process.pid !== 1) return;
  const names = passedSignals().filter((name) => !(isatty(0) && TYPED.has(name)));
  const numbers = names.map((name) => constants.signals[name]);
  const self = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  becomeShell(SCRIPT, [numbers.join(' '), ...self]);
  note(
    `rollcall: as PID 1, Node.js ${process.versions.node} does not reap zombie processes: use \`docker run --init\`, or Node.js 22.15 or newer`,
  );
}

/**
 * Replaces this process with a shell through execve, keeping the PID, file descriptors and parent.
 * Returns only if this Node.js version lacks execve. `args` become `$1`, `$2`, … of `script`.
 */
function becomeShell(script: string, args: readonly string[]): void {
  // `process.execve` exists since Node.js 22.15.
  const { execve } = process as { execve?: (file: string, args: string[], env: object) => never };
  execve?.call(process, '/bin/sh', ['sh', '-c', script, 'rollcall', ...args], process.env);
}

/**
 * Terminates this process with the signal that killed the wrapped program, so that the parent sees
 * the same status. Returns if the signal has no effect, as for PID 1 of a container; the caller
 * then uses the exit code.
 */
export function endBy(signal: NodeJS.Signals, code: number): void {
  if (!DUMPING.has(signal)) return void process.kill(process.pid, signal);
  // Disable core dumps first, because a dump of this process could overwrite the program's own.
  const script = 'ulimit -c 0; kill -s "$1" "$$"; exit "$2"';
  becomeShell(script, [signal.slice('SIG'.length), String(code)]);
}

/**
 * Runs `run` until a termination signal. The first signal aborts it gracefully; a second one exits
 * immediately.
 */
export async function untilSignal(run: (signal: AbortSignal) => Promise<void>): Promise<never> {
  const stop = new AbortController();
  let code = 0;
  const isAgain = requests();
  const release = onSignals(endingSignals(), (signal) => {
    code = 128 + constants.signals[signal];
    if (isAgain()) process.exit(code);
    stop.abort();
  });
  await run(stop.signal).finally(release);
  throw new Exit(code);
}
