/** Which signals there are for a program that runs in our place, and what they do to one that does not handle them. */

import { readFileSync, readlinkSync } from 'node:fs';
import { constants } from 'node:os';
import { basename } from 'node:path';
import { isatty } from 'node:tty';
import { requests } from '../../lifecycle/signals.js';
import { Exit } from '../errors.js';
import { note } from '../output.js';

type Name = NodeJS.Signals;

/** Not to be caught, about a fault of this very process, or what Node itself works with. */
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
/** Second names of others. */
const ALIASES: ReadonlySet<Name> = new Set<Name>(['SIGIOT', 'SIGPOLL']);
/** A terminal sends them to whoever writes while in the background, again and again if they are handled. */
const BACKGROUND: ReadonlySet<Name> = new Set<Name>(['SIGTTIN', 'SIGTTOU']);
const HARMLESS: ReadonlySet<Name> = new Set<Name>(['SIGCONT', 'SIGURG', 'SIGWINCH']);
const STOPPING: ReadonlySet<Name> = new Set<Name>(['SIGTSTP', 'SIGTTIN', 'SIGTTOU']);
/** The system writes the memory of who ends by one of them to a file. */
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

/** A terminal sends them to everybody who runs in its foreground. */
const TERMINAL: ReadonlySet<Name> = new Set<Name>(['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGWINCH']);

/** All that can be passed on from here. */
export function passedSignals(): readonly Name[] {
  const names = Object.keys(constants.signals) as Name[];
  const isAtTerminal = isatty(1) || isatty(2);
  return names.filter(
    (name) => !OUR_OWN.has(name) && !ALIASES.has(name) && !(isAtTerminal && BACKGROUND.has(name)),
  );
}

/** What becomes of a program that does not handle it. */
export function effectOf(signal: Name): 'none' | 'stop' | 'end' {
  if (HARMLESS.has(signal)) return 'none';
  return STOPPING.has(signal) ? 'stop' : 'end';
}

/** As far as can be known here: what came from a terminal is for a program and its children. */
export function isForChildrenToo(signal: Name): boolean {
  return TERMINAL.has(signal) && isatty(0);
}

/** Those that end a process which does nothing about them, but for the one that asks for a core dump. */
export function endingSignals(): readonly Name[] {
  const isIgnored = (name: Name) => name === 'SIGHUP' && ignoresHangup();
  return passedSignals().filter(
    (name) => effectOf(name) === 'end' && name !== 'SIGABRT' && !isIgnored(name),
  );
}

/** Until the answer is called. */
export function onSignals(signals: readonly Name[], handle: (signal: Name) => void): () => void {
  for (const signal of signals) process.on(signal, handle);
  return () => {
    for (const signal of signals) process.off(signal, handle);
  };
}

/** Resolves when it aborts, or has done so. */
export function aborted(signal: AbortSignal): Promise<undefined> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(undefined);
    else signal.addEventListener('abort', () => resolve(undefined), { once: true });
  });
}

/** The same, and until then this process goes on: a listener alone does not keep Node running. */
export async function stayUntil(signal: AbortSignal): Promise<void> {
  const alive = setInterval(() => {}, 60_000);
  await aborted(signal);
  clearInterval(alive);
}

const ACCESS_MODE = 3;
const WRITE_ONLY = 1;

/**
 * Whether this process was started to outlive its terminal, as by nohup(1). Node.js has put the signal back to its
 * default before it runs us, so that has to follow from what stands around us: whoever ignores SIGHUP hands that down,
 * and nohup leaves its name in the environment, or a standard input that cannot be read.
 */
const isKeptRunning =
  basename(process.env._ ?? '') === 'nohup' ||
  handlingOf(process.ppid, 'SIGHUP') === 'ignored' ||
  isInputOfNohup();

/** The same for as long as this process runs. */
export function ignoresHangup(): boolean {
  return isKeptRunning;
}

/** From now on, where it was so at the start. */
export function keepIgnoringHangup(): void {
  if (isKeptRunning) process.on('SIGHUP', () => {});
}

/** At a terminal nohup(1) of GNU opens /dev/null for writing alone, and nobody else does. */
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
 * What a process makes of a signal, as its system tells: a program that handles one goes on, another ends or stops by
 * it. undefined: the system does not tell.
 */
type Handling = 'handled' | 'ignored' | 'default' | undefined;

export function handlingOf(pid: number, signal: NodeJS.Signals): Handling {
  try {
    // Some container tools leave the processes of the host there, under other numbers.
    if (readlinkSync('/proc/self') !== String(process.pid)) return undefined;
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const has = (field: string) => isInSet(status, field, constants.signals[signal]);
    if (has('SigCgt')) return 'handled';
    return has('SigIgn') ? 'ignored' : 'default';
  } catch {
    return undefined;
  }
}

/** Sixteen digits; the lowest bit is signal 1. */
function isInSet(status: string, field: string, number: number): boolean {
  const digits = new RegExp(`^${field}:\\s*([0-9a-f]+)$`, 'm').exec(status)?.[1];
  if (digits === undefined) throw new Error(`no ${field}`);
  return ((BigInt(`0x${digits}`) >> BigInt(number - 1)) & 1n) === 1n;
}

/** `wait` is interrupted by a signal, so it is asked until nobody is left to wait for; 127: the end was told already. */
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

/** A terminal sends them to the shell and to us: passed on, they would reach us twice. */
const TYPED: ReadonlySet<NodeJS.Signals> = new Set<NodeJS.Signals>([
  'SIGINT',
  'SIGQUIT',
  'SIGTSTP',
]);

/**
 * For commands that run programs of others; before anything is opened. The first process of a container inherits every process whose
 * parent has ended, and each stays as a zombie until somebody waits for it. Node.js waits for its own children only, a shell for whatever
 * there is. So a shell takes our place, runs us again below it, passes signals on and ends as we end. Returns unless we are the first.
 */
export function leaveInitToShell(): void {
  if (process.pid !== 1) return;
  const names = passedSignals().filter((name) => !(isatty(0) && TYPED.has(name)));
  const numbers = names.map((name) => constants.signals[name]);
  const self = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  becomeShell(SCRIPT, [numbers.join(' '), ...self]);
  note(
    `rollcall: as process 1, Node.js ${process.versions.node} leaves zombies: use \`docker run --init\`, or Node.js 22.15 or newer`,
  );
}

/**
 * Another program in the place of this process: the same number, the same files, the same parent. Does not return,
 * unless this Node.js cannot do it. `script` is for the shell, whose `$1` is the first argument.
 */
function becomeShell(script: string, args: readonly string[]): void {
  // From Node.js 22.15 on.
  const { execve } = process as { execve?: (file: string, args: string[], env: object) => never };
  execve?.call(process, '/bin/sh', ['sh', '-c', script, 'rollcall', ...args], process.env);
}

/**
 * Ends this process as a program ended that ran in its place, so that whoever waits sees no difference. Returns where
 * the signal does not end us, as the first process of a container: the exit code then tells.
 */
export function endBy(signal: NodeJS.Signals, code: number): void {
  if (!DUMPING.has(signal)) return void process.kill(process.pid, signal);
  // A core dump of ours could take the place of the program's own.
  const script = 'ulimit -c 0; kill -s "$1" "$$"; exit "$2"';
  becomeShell(script, [signal.slice('SIG'.length), String(code)]);
}

/** What is under way at the first signal may end; a second one does not wait for it. */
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
