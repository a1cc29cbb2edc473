/**
 * Records a client's view of its sessions: those that it opened explicitly and those that its
 * registrations use. Heartbeat times are sampled from `client.describe()` several times per second.
 * A heartbeat that is superseded between two samples is not recorded, which is harmless because the
 * later one proves more.
 */
import type { Client, Session } from '../../../src/client/index.js';
import { SESSION_TIMEOUT_MS_DEFAULT } from '../../../src/common/model/limits.js';
import type { ClientRecorder, SessionRecorder } from '../../sim/checkers/recorder.js';

const SAMPLE_INTERVAL_MS = 50;
/** Maximum rounding error of the ages that `client.describe()` reports. */
const ROUNDING_MS = 0.5;

interface TrackedSession {
  readonly recorder: SessionRecorder;
  sentMs: number;
  state: string;
}

export class SessionsRecorder {
  readonly #client: Client;
  readonly #recorder: ClientRecorder;
  readonly #sessions = new Map<number, TrackedSession>();
  readonly #timer: NodeJS.Timeout;
  #openRequestedAtMs = performance.now();

  constructor(client: Client, recorder: ClientRecorder) {
    this.#client = client;
    this.#recorder = recorder;
    this.#timer = setInterval(() => this.sample(), SAMPLE_INTERVAL_MS);
  }

  get ids(): number[] {
    return [...this.#sessions.keys()];
  }

  /** Records that the client is about to make a call that opens a session. */
  recordOpenRequest(): void {
    this.sample();
    this.#openRequestedAtMs = performance.now();
  }

  /**
   * Subscribes to an opened session, so that its end is recorded immediately instead of at the next
   * sample.
   */
  trackSession(session: Session): void {
    this.sample();
    const tracked = this.#sessions.get(session.id);
    if (tracked === undefined) return;
    session.signal.addEventListener('abort', () => this.#recordExpiry(tracked, session), {
      once: true,
    });
  }

  recordCloseRequest(session: number): void {
    this.sample();
    this.#sessions.get(session)?.recorder.recordCloseRequest();
  }

  /** Records that the client asked to close all its sessions. */
  recordCloseAllRequest(): void {
    for (const id of this.ids) this.recordCloseRequest(id);
  }

  /** Records that a connection closed in a way that the member attributes to the client. */
  recordConnectionClosed(): void {
    for (const { recorder } of this.#sessions.values()) recorder.closed(0);
  }

  /** Records that the client has died and will never contact the cluster again. */
  recordClientDeath(): void {
    this.stop();
    for (const { recorder } of this.#sessions.values()) recorder.died();
  }

  stop(): void {
    this.sample();
    clearInterval(this.#timer);
  }

  sample(): void {
    for (const sessionInfo of this.#client.describe().sessions) {
      const { id, timeoutMs, graceMs, ageMs, state } = sessionInfo;
      // Skip the client's internal session, which owns no nodes that other clients see.
      if (timeoutMs === SESSION_TIMEOUT_MS_DEFAULT && graceMs === 0) continue;
      const tracked = this.#sessions.get(id) ?? this.#open({ session: id, timeoutMs, graceMs });
      const sentMs = performance.now() - ageMs - ROUNDING_MS;
      if (sentMs > tracked.sentMs + 2 * ROUNDING_MS + 1) {
        tracked.sentMs = sentMs;
        tracked.recorder.touched(sentMs);
      }
      this.#recordState(tracked, state);
    }
  }

  #open(config: {
    readonly session: number;
    readonly timeoutMs: number;
    readonly graceMs: number;
  }) {
    const recorder = this.#recorder.session(config, this.#openRequestedAtMs);
    const tracked: TrackedSession = { recorder, sentMs: this.#openRequestedAtMs, state: '' };
    this.#sessions.set(config.session, tracked);
    return tracked;
  }

  #recordState(tracked: TrackedSession, state: string): void {
    if (state === tracked.state) return;
    tracked.state = state;
    if (state === 'CONNECTED' || state === 'SUSPENDED' || state === 'LOST') {
      tracked.recorder.state(state);
    }
  }

  #recordExpiry(tracked: TrackedSession, session: Session): void {
    if (session.state !== 'LOST') return;
    this.#recordState(tracked, 'LOST');
    const cause = / the session has ended: (\w+)/.exec(String(session.signal.reason))?.[1];
    if (cause !== undefined) tracked.recorder.recordEndNotification(cause);
  }
}
