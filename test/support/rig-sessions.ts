/**
 * Records a client's view of its sessions: those that it opened explicitly and those that its
 * registrations use. Heartbeat times are sampled from `client.describe()` several times per second.
 * A heartbeat that is superseded between two samples is not recorded, which is harmless because the
 * later one proves more.
 */
import type { Client, Session } from '../../src/client/index.js';
import { SESSION_TIMEOUT_MS_DEFAULT } from '../../src/model/limits.js';
import type { ClientRecorder, SessionRecorder } from '../sim/checkers/recorder.js';

const LOOK_MS = 50;
/** Maximum rounding error of the ages that `client.describe()` reports. */
const ROUNDING_MS = 0.5;

interface Known {
  readonly recorder: SessionRecorder;
  sentMs: number;
  state: string;
}

export class SessionsRecorder {
  readonly #client: Client;
  readonly #recorder: ClientRecorder;
  readonly #known = new Map<number, Known>();
  readonly #timer: NodeJS.Timeout;
  #askedMs = performance.now();

  constructor(client: Client, recorder: ClientRecorder) {
    this.#client = client;
    this.#recorder = recorder;
    this.#timer = setInterval(() => this.look(), LOOK_MS);
  }

  get ids(): number[] {
    return [...this.#known.keys()];
  }

  /** Records that the client is about to make a call that opens a session. */
  asking(): void {
    this.look();
    this.#askedMs = performance.now();
  }

  /**
   * Subscribes to an opened session, so that its end is recorded immediately instead of at the next
   * sample.
   */
  follow(session: Session): void {
    this.look();
    const known = this.#known.get(session.id);
    if (known === undefined) return;
    session.signal.addEventListener('abort', () => this.#ended(known, session), { once: true });
  }

  closeAsked(session: number): void {
    this.look();
    this.#known.get(session)?.recorder.closeAsked();
  }

  /** Records that the client asked to close all its sessions. */
  allCloseAsked(): void {
    for (const id of this.ids) this.closeAsked(id);
  }

  /** Records that a connection closed in a way that the member attributes to the client. */
  connectionEnded(): void {
    for (const { recorder } of this.#known.values()) recorder.closed(0);
  }

  /** Records that the client has died and will never contact the cluster again. */
  died(): void {
    this.stop();
    for (const { recorder } of this.#known.values()) recorder.died();
  }

  stop(): void {
    this.look();
    clearInterval(this.#timer);
  }

  look(): void {
    for (const described of this.#client.describe().sessions) {
      const { id, timeoutMs, graceMs, ageMs, state } = described;
      // Skip the client's internal session, which owns no nodes that other clients see.
      if (timeoutMs === SESSION_TIMEOUT_MS_DEFAULT && graceMs === 0) continue;
      const known = this.#known.get(id) ?? this.#open({ session: id, timeoutMs, graceMs });
      const sentMs = performance.now() - ageMs - ROUNDING_MS;
      if (sentMs > known.sentMs + 2 * ROUNDING_MS + 1) {
        known.sentMs = sentMs;
        known.recorder.touched(sentMs);
      }
      this.#believe(known, state);
    }
  }

  #open(terms: { readonly session: number; readonly timeoutMs: number; readonly graceMs: number }) {
    const recorder = this.#recorder.session(terms, this.#askedMs);
    const known: Known = { recorder, sentMs: this.#askedMs, state: '' };
    this.#known.set(terms.session, known);
    return known;
  }

  #believe(known: Known, state: string): void {
    if (state === known.state) return;
    known.state = state;
    if (state === 'CONNECTED' || state === 'SUSPENDED' || state === 'LOST') {
      known.recorder.state(state);
    }
  }

  #ended(known: Known, session: Session): void {
    if (session.state !== 'LOST') return;
    this.#believe(known, 'LOST');
    const cause = / the session has ended: (\w+)/.exec(String(session.signal.reason))?.[1];
    if (cause !== undefined) known.recorder.told(cause);
  }
}
