/**
 * Turns signals into a graceful shutdown: every server in this process is notified, and their
 * resources are released once all have shut down. There is one listener per signal, installed only
 * while it is needed. Because a listener disables the default exit, the process is still terminated
 * if it lingers afterwards or Ctrl-C is pressed again, unless the application handles the signal
 * too.
 */
import { constants } from 'node:os';

/** A component that shuts down on a signal. */
export interface Leaver {
  leave(): Promise<void>;
  /**
   * Releases shared resources. Called after all subscribers have shut down, and only if no other
   * handler could close them.
   */
  letGo(): Promise<void>;
}

/** The signals that request a shutdown: supervisors send SIGTERM; terminals and PM2 send SIGINT. */
export const ASKS_TO_END: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT'];

/** Time allowed for the process to exit by itself after shutdown, before it is terminated. */
const LINGER_MS_MAX = 2_000;
/**
 * One Ctrl-C may arrive twice: from the terminal, and from npm, which forwards it. Signals within
 * this window count as one.
 */
const SAME_PRESS_MS = 500;

/**
 * Returns a function to call on each signal. It returns true for a repeated request, and false for
 * the first signal and its duplicates.
 */
export function requests(): () => boolean {
  let firstAtMs: number | undefined;
  return () => {
    const nowMs = performance.now();
    firstAtMs ??= nowMs;
    return nowMs - firstAtMs > SAME_PRESS_MS;
  };
}

class Crier {
  readonly #signal: NodeJS.Signals;
  readonly #leavers = new Set<Leaver>();
  #underWay = 0;
  #isAgain = requests();

  constructor(signal: NodeJS.Signals) {
    this.#signal = signal;
  }

  add(leaver: Leaver): void {
    // Prepend the listener, so that it still sees `once` handlers before they remove themselves.
    if (!this.#isNeeded) process.prependListener(this.#signal, this.#onSignal);
    this.#leavers.add(leaver);
  }

  delete(leaver: Leaver): void {
    if (this.#leavers.delete(leaver)) this.#rest();
  }

  get #isNeeded(): boolean {
    return this.#leavers.size > 0 || this.#underWay > 0;
  }

  /**
   * True if no other code handles the signal. Another handler closes its own clients and decides
   * when the process exits.
   */
  get #isAlone(): boolean {
    return process.listeners(this.#signal).every((each) => each === this.#onSignal);
  }

  #rest(): void {
    if (!this.#isNeeded) process.off(this.#signal, this.#onSignal);
  }

  /**
   * `signalNumber` is set if the operating system sent the signal, and not if the application
   * emitted the event.
   */
  readonly #onSignal = (_: NodeJS.Signals, number?: number): void => {
    const isReal = number !== undefined;
    if (this.#underWay === 0) this.#isAgain = requests();
    if (this.#isAgain() && isReal && this.#signal === 'SIGINT' && this.#isAlone) this.#end();
    void this.#cry(isReal);
  };

  async #cry(isReal: boolean): Promise<void> {
    const told = [...this.#leavers];
    const isAlone = this.#isAlone;
    this.#underWay++;
    await Promise.allSettled(told.map((leaver) => leaver.leave()));
    if (isAlone) await Promise.allSettled(told.map((leaver) => leaver.letGo()));
    this.#underWay--;
    this.#rest();
    if (isReal && isAlone) setTimeout(() => this.#endIfLeft(), LINGER_MS_MAX).unref();
  }

  /** Terminates the process, unless a new server or signal handler has appeared in the meantime. */
  #endIfLeft(): void {
    if (!this.#isNeeded && this.#isAlone) this.#end();
  }

  /**
   * Re-raises the signal to get its default behavior. Exits explicitly as a fallback, because PID 1
   * in a container ignores its own signals.
   */
  #end(): void {
    process.off(this.#signal, this.#onSignal);
    process.kill(process.pid, this.#signal);
    process.exit(128 + constants.signals[this.#signal]);
  }
}

/**
 * The dispatchers are process-global; otherwise each copy of this module would mistake the others'
 * listeners for application handlers.
 */
const CRIERS = Symbol.for('rollcall.signals');
const shared = globalThis as { [CRIERS]?: Map<NodeJS.Signals, Pick<Crier, 'add' | 'delete'>> };
shared[CRIERS] ??= new Map();
const criers = shared[CRIERS];

/** Subscribes to the signals. Returns a function that unsubscribes. */
export function onSignals(signals: readonly NodeJS.Signals[], leaver: Leaver): () => void {
  for (const signal of signals) crierOf(signal).add(leaver);
  return () => {
    for (const signal of signals) crierOf(signal).delete(leaver);
  };
}

function crierOf(signal: NodeJS.Signals): Pick<Crier, 'add' | 'delete'> {
  const known = criers.get(signal) ?? new Crier(signal);
  criers.set(signal, known);
  return known;
}
