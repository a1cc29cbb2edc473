/**
 * A program that runs in our place, as if we were not there: signals that reach us are its own, and as it ends, so do
 * we. Who needs to do something first is asked before a signal that ends it is passed on.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { constants } from 'node:os';
import type { Writable } from 'node:stream';
import { requests } from '../../lifecycle/signals.js';
import {
  effectOf,
  handlingOf,
  ignoresHangup,
  isForChildrenToo,
  onSignals,
  passedSignals,
} from './signals.js';

export interface ProgramTerms {
  /** Default: ours. */
  readonly environment?: NodeJS.ProcessEnv;
  /** Awaited before the first signal that is to end it is passed on; a second one is not held up. Never rejects. */
  readonly beforeEnd?: (signal: NodeJS.Signals) => Promise<void>;
  /** Once it aborts the program is told to end, by SIGTERM: what it runs for is gone. */
  readonly over?: AbortSignal;
  /** Once it aborts the program and its children are killed: they must not go on for another moment. */
  readonly gone?: AbortSignal;
}

export interface ProgramEnd {
  /** 128 + the number of the signal that ended it, as shells have it. */
  readonly code: number;
  readonly signal: NodeJS.Signals | undefined;
}

/** Never rejects: a program that cannot be started ends with 126 or 127. */
export async function runProgram(
  commandLine: readonly string[],
  { environment = process.env, beforeEnd, over, gone }: ProgramTerms = {},
): Promise<ProgramEnd> {
  let isEnding = false;
  const isAgain = requests();
  const end = async (signal: NodeJS.Signals): Promise<void> => {
    if (!isAgain()) {
      if (isEnding) return;
      isEnding = true;
      await beforeEnd?.(signal);
    }
    program.signal(signal, isForChildrenToo(signal));
  };
  const release = onSignals(passedSignals(), (signal) => {
    if (signal === 'SIGHUP' && ignoresHangup() && !isHandled(program.pid, signal)) return;
    const effect = effectHere(program.pid, signal);
    if (effect === 'end') void end(signal);
    else if (effect === 'stop') {
      // Its group has no shell, so the system would not stop it by the signal of the terminal. We stop too: a shell waits for us.
      program.signal('SIGSTOP');
      process.kill(process.pid, 'SIGSTOP');
    } else program.signal(signal, isForChildrenToo(signal));
  });
  // After the listeners: the program may say at once that it is there, and be sent a signal.
  const program = startGuarded(commandLine, environment);
  const stopOver = onAbort(over, () => program.signal('SIGTERM'));
  const stopGone = onAbort(gone, () => program.signal('SIGKILL', true));
  const code = await program.ended;
  stopOver();
  stopGone();
  release();
  return { code, signal: program.endedBy };
}

/** Also when it has aborted before. Until the answer is called. */
function onAbort(signal: AbortSignal | undefined, run: () => void): () => void {
  signal?.addEventListener('abort', run, { once: true });
  if (signal?.aborted === true) run();
  return () => signal?.removeEventListener('abort', run);
}

const isHandled = (pid: number | undefined, signal: NodeJS.Signals): boolean =>
  pid !== undefined && handlingOf(pid, signal) === 'handled';

/** Two are requests to end, whatever a program does before it does so; of the others a program makes what it likes. */
function effectHere(pid: number | undefined, signal: NodeJS.Signals): 'none' | 'stop' | 'end' {
  const handling = pid === undefined ? undefined : handlingOf(pid, signal);
  if (handling === 'ignored') return 'none';
  if (signal === 'SIGINT' || signal === 'SIGTERM') return 'end';
  if (handling === 'handled') return 'none';
  const effect = effectOf(signal);
  // Only a shell above us would let us go on again; the system itself stops nobody without one.
  if (effect === 'stop' && process.ppid <= 1) return 'none';
  // Nobody knows: what may be a request to reload must not take a server out of service.
  return effect === 'end' && handling === undefined ? 'none' : effect;
}

/** Descriptor 3 is the pipe; COMMAND itself does not get it. `$$` is the pid that COMMAND will have. */
const SCRIPT = [
  // Node.js starts every program with the defaults.
  ...(ignoresHangup() ? ['trap "" HUP'] : []),
  '( trap "" HUP INT QUIT TERM',
  '  read -r _ <&3 && exit 0',
  '  kill -s TERM -- "-$$"; sleep 2; kill -s KILL -- "-$$"',
  ') </dev/null >/dev/null 2>&1 &',
  'exec 3<&-',
  'exec "$@"',
].join('\n');

export interface GuardedCommand {
  /** undefined: it could not be started. */
  readonly pid: number | undefined;
  /** Its exit code; 128 + the number of the signal that ended it. Never rejects. */
  readonly ended: Promise<number>;
  /** The signal that ended it; undefined: none did, or not yet. */
  readonly endedBy: NodeJS.Signals | undefined;
  /** To COMMAND itself: its children are its own business, as under a shell or init. `isForAll`: to them as well. */
  signal(name: NodeJS.Signals, isForAll?: boolean): void;
}

/**
 * Starts COMMAND so that it can never outlive the registrar. Node cannot ask the kernel for a death signal, so a small
 * shell stands in: it leaves a watcher behind, holding one end of a pipe, and then becomes COMMAND (same pid, so signals
 * and the exit code are COMMAND's own). When the registrar dies, by whatever cause, the pipe closes and the watcher ends
 * COMMAND's process group: SIGTERM, then SIGKILL two seconds later. After a regular end the registrar writes a line, and
 * the watcher goes. A process group of its own: Ctrl-C reaches the registrar alone, which drains before passing it on.
 * `input` is all that COMMAND can read on its standard input; by default that is ours.
 */
export function startGuarded(
  command: readonly string[],
  environment: NodeJS.ProcessEnv,
  input?: string,
): GuardedCommand {
  const child = spawn('/bin/sh', ['-c', SCRIPT, 'rollcall', ...command], {
    detached: true,
    env: environment,
    stdio: [input === undefined ? 'inherit' : 'pipe', 'inherit', 'inherit', 'pipe'],
  });
  // It need not read what it is told.
  child.stdin?.on('error', () => {});
  child.stdin?.end(input);
  return {
    pid: child.pid,
    ended: ended(child),
    get endedBy() {
      return child.signalCode ?? undefined;
    },
    signal: (name, isForAll = false) => {
      if (isForAll) signalGroup(child, name);
      else child.kill(name);
    },
  };
}

function signalGroup({ pid, exitCode, signalCode }: ChildProcess, name: NodeJS.Signals): void {
  if (pid === undefined || exitCode !== null || signalCode !== null) return;
  process.kill(-pid, name);
}

function ended(child: ChildProcess): Promise<number> {
  const pipe = child.stdio[3] as Writable | null | undefined;
  // The watcher may be gone already, killed with the group.
  pipe?.on('error', () => {});
  return new Promise((resolve) => {
    child.once('error', () => resolve(126));
    child.once('exit', (code, signal) => {
      pipe?.end('done\n');
      resolve(code ?? 128 + constants.signals[signal!]);
    });
  });
}
