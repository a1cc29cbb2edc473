/**
 * A signal as a request to leave in order: every server of this process is told, and once all have left, what they
 * used is let go. One listener a signal, there only while someone is to be told or leaves. Without it the signal would
 * have ended the process; so, unless the application handles it too, that still happens when all have left and something
 * keeps the process, or when Ctrl-C is pressed again.
 */
import { constants } from 'node:os';

/** Who is told of a signal. */
export interface Leaver {
  leave(): Promise<void>;
  /** All have left, and nobody else handles the signal: what is open is nobody else's to close. */
  letGo(): Promise<void>;
}

/** What asks a server to end: supervisors say SIGTERM, terminals and PM2 SIGINT. */
export const ASKS_TO_END: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT'];

/** A process in which nothing is open ends by itself within this time. */
const LINGER_MS_MAX = 2_000;
/** One press of Ctrl-C may arrive twice: from the terminal, and from npm, which passes on what it got from there. */
const SAME_PRESS_MS = 500;

/** Answers, for each signal that arrives, whether somebody asks again or the first request has arrived once more. */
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
    // First of all: a handler that runs once is no longer there when it has run.
    if (!this.#isNeeded) process.prependListener(this.#signal, this.#onSignal);
    this.#leavers.add(leaver);
  }

  delete(leaver: Leaver): void {
    if (this.#leavers.delete(leaver)) this.#rest();
  }

  get #isNeeded(): boolean {
    return this.#leavers.size > 0 || this.#underWay > 0;
  }

  /** Whoever handles the signal, too, has clients of its own to close, and decides when the process ends. */
  get #isAlone(): boolean {
    return process.listeners(this.#signal).every((each) => each === this.#onSignal);
  }

  #rest(): void {
    if (!this.#isNeeded) process.off(this.#signal, this.#onSignal);
  }

  /** The number is there when the system sent it, not when the application emits the event. */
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

  /** Unless somebody has begun to serve, or to handle the signal, meanwhile. */
  #endIfLeft(): void {
    if (!this.#isNeeded && this.#isAlone) this.#end();
  }

  /** As it would have without us. The first process of a container is not ended by a signal of its own. */
  #end(): void {
    process.off(this.#signal, this.#onSignal);
    process.kill(process.pid, this.#signal);
    process.exit(128 + constants.signals[this.#signal]);
  }
}

/** Of the whole process: each copy of this module would take the others' listeners for handlers of the application. */
const CRIERS = Symbol.for('rollcall.signals');
const shared = globalThis as { [CRIERS]?: Map<NodeJS.Signals, Pick<Crier, 'add' | 'delete'>> };
shared[CRIERS] ??= new Map();
const criers = shared[CRIERS];

/** Tells until the answer is called. */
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
