/**
 * The session of a simulated program, reopened whenever it is lost. It also checks the client's
 * view of the session: after a pause, the client must know that its session may have expired before
 * it acts on it.
 */
import type { Session } from '../../../../src/client/index.js';
import { RATE_ERROR } from '../../clock.js';
import type { Machine } from './machine.js';
import { logSdkError } from './program.js';

export interface SessionConfig {
  readonly timeoutMs: number;
  readonly graceMs: number;
}

/** Tolerance for timers, which have a resolution of one millisecond. */
const TIMER_TOLERANCE_MS = 2;

export class ProgramSession {
  readonly #machine: Machine;
  readonly #config: SessionConfig;
  readonly #onOpened: (session: Session) => void;
  #current: Session | undefined;
  #isOpening = false;

  constructor(machine: Machine, config: SessionConfig, onOpened: (session: Session) => void) {
    this.#machine = machine;
    this.#config = config;
    this.#onOpened = onOpened;
    this.open();
  }

  /**
   * The open session, or undefined if there is none. The `onOpened` callback runs when a new
   * session has been opened.
   */
  get current(): Session | undefined {
    const session = this.#current;
    if (session === undefined || session.signal.aborted) return undefined;
    this.#checkNotOverdue(session);
    return session;
  }

  open(): void {
    if (this.#isOpening || this.current !== undefined) return;
    const { machine, config } = { machine: this.#machine, config: this.#config };
    this.#isOpening = true;
    machine.client
      .session(config)
      .then(
        (session) => {
          machine.note(`has session ${session.id}`);
          this.#current = session;
          this.#onOpened(session);
        },
        logSdkError(machine, 'session'),
      )
      .finally(() => {
        this.#isOpening = false;
      });
  }

  /**
   * Reports a violation if the client still acts as the session's owner more than a timeout after
   * its last acknowledged heartbeat.
   */
  #checkNotOverdue({ id, timeoutMs, state }: Session): void {
    const sessionTap = this.#machine.sessions.findSession(id);
    if (sessionTap === undefined || state === 'LOST' || state === 'CLOSED') return;
    const ageMs = this.#machine.ageMs(sessionTap.lastAckedSentMs);
    const limitMs = timeoutMs * (1 - RATE_ERROR) + TIMER_TOLERANCE_MS;
    if (ageMs <= limitMs) return;
    const text = `acts for session ${id}, ${state}, ${ageMs.toFixed(0)} ms after its last acknowledged heartbeat`;
    this.#machine.reportViolation(`S13: ${text}; the session timeout is ${timeoutMs} ms`);
  }
}
