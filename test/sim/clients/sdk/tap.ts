/**
 * Taps the streams of one SDK client to record its session activity: when each heartbeat was sent
 * and acknowledged, which connections were attached, and how the client was notified of the
 * session's end. The SDK hides all this from the application, but the checkers need it.
 */
import type * as wire from '../../../../src/common/gen/index.js';
import type { Outgoing } from '../../../../src/common/rpc/message-types.js';
import type { ClientRecorder, SessionRecorder } from '../../checkers/recorder.js';

export interface StreamTap {
  sent(frame: Outgoing<wire.StreamRequest>): void;
  received(frame: wire.StreamResponse): void;
  /** Called when the client closes the stream. */
  closed(): void;
  /** Called when the network or the member closes the stream. */
  lost(): void;
}

/** One session of the client. */
export interface TappedSession {
  readonly id: number;
  /** Cluster epoch of the session. Session IDs are only unique within one epoch. */
  readonly history: string;
  readonly timeoutMs: number;
  readonly recorder: SessionRecorder;
  /** Send time of the last acknowledged heartbeat. */
  lastAckedSentMs: number;
}

export class SessionTaps {
  readonly #recorder: ClientRecorder;
  readonly #nowMs: () => number;
  readonly #sessions: TappedSession[] = [];
  /**
   * For each session secret, the times at which a connection closed while its open request had no
   * response.
   */
  readonly #abandonedOpens = new Map<string, number[]>();
  /**
   * The client's latest pause. A session opened during the pause is only recorded after it ends.
   */
  #lastPause = { fromMs: 0, toMs: 0 };

  constructor(recorder: ClientRecorder, nowMs: () => number) {
    this.#recorder = recorder;
    this.#nowMs = nowMs;
  }

  get all(): readonly TappedSession[] {
    return this.#sessions;
  }

  /** Returns the most recent session with this ID. */
  findSession(session: number): TappedSession | undefined {
    return this.#sessions.findLast(({ id }) => id === session);
  }

  nowMs(): number {
    return this.#nowMs();
  }

  /** Records that the client abandoned an open request. The session may still be created. */
  recordAbandonedOpen(secret: string): void {
    this.#abandonedOpens.set(secret, [...(this.#abandonedOpens.get(secret) ?? []), this.#nowMs()]);
  }

  /** Records a successful open or attach. The request also counts as a heartbeat. */
  recordHandshake(
    { session, timeoutMs, graceMs }: wire.OpenSessionResponse,
    { sentMs, secret, history }: Handshake & { readonly history: string },
  ): TappedSession {
    const existing = this.findSession(session);
    if (existing?.history === history) {
      this.recordHeartbeatAck(existing, sentMs);
      return existing;
    }
    const recorder = this.#recorder.session({ session, timeoutMs, graceMs, history }, sentMs);
    const tapped = { id: session, history, timeoutMs, recorder, lastAckedSentMs: sentMs };
    this.#sessions.push(tapped);
    for (const atMs of this.#abandonedOpens.get(secret) ?? []) recorder.closed(0, atMs);
    const { fromMs, toMs } = this.#lastPause;
    if (toMs > sentMs) recorder.recordPause(toMs, fromMs);
    return tapped;
  }

  recordHeartbeatAck(session: TappedSession, sentMs: number): void {
    session.recorder.touched(sentMs);
    session.lastAckedSentMs = Math.max(session.lastAckedSentMs, sentMs);
  }

  stream(): StreamTap {
    return new Tap(this);
  }

  recordPause(untilMs: number): void {
    this.#lastPause = { fromMs: this.#nowMs(), toMs: untilMs };
    for (const { recorder } of this.#sessions) recorder.recordPause(untilMs);
  }

  died(): void {
    for (const { recorder } of this.#sessions) recorder.died();
  }
}

/** A pending request to open or attach a session. */
interface Handshake {
  readonly id: number;
  readonly sentMs: number;
  /** ID of the session to attach, or 0 to open a new one. */
  readonly session: number;
  readonly secret: string;
}

class Tap implements StreamTap {
  readonly #taps: SessionTaps;
  #handshake: Handshake | undefined;
  #session: TappedSession | undefined;
  /** Cluster epoch, taken from the stream's first response. */
  #clusterEpoch = '';
  #epoch = 0;
  #isClosed = false;
  readonly #touches = new Map<number, number>();

  constructor(taps: SessionTaps) {
    this.#taps = taps;
  }

  sent({ operations = [], touch = 0 }: Outgoing<wire.StreamRequest>): void {
    const sentMs = this.#taps.nowMs();
    if (touch > 0) this.#touches.set(touch, sentMs);
    for (const { id = 0, open, attach, close } of operations) {
      if (open !== undefined || attach !== undefined)
        this.#handshake = {
          id,
          sentMs,
          session: attach?.session ?? 0,
          secret: Buffer.from((open ?? attach)?.secret ?? []).toString('hex'),
        };
      if (close !== undefined) this.#session?.recorder.recordCloseRequest();
    }
  }

  received({ items, clusterEpoch }: wire.StreamResponse): void {
    if (clusterEpoch !== '') this.#clusterEpoch = clusterEpoch;
    for (const { response, touched, ended } of items) {
      if (response !== undefined && response.id === this.#handshake?.id)
        this.#onHandshakeResponse(response);
      if (touched !== undefined) this.#onTouchAck(touched);
      if (ended !== undefined && ended.cause !== 'moved')
        this.#session?.recorder.recordEndNotification(ended.cause);
    }
  }

  closed(): void {
    this.#onStreamEnd();
  }

  lost(): void {
    this.#onStreamEnd();
  }

  #onHandshakeResponse({ open, error }: wire.OperationResponse): void {
    const handshake = this.#handshake!;
    this.#handshake = undefined;
    if (open !== undefined) {
      this.#session = this.#taps.recordHandshake(open, {
        ...handshake,
        history: this.#clusterEpoch,
      });
      this.#epoch = open.epoch;
    } else if (error?.code === 'SESSION_EXPIRED') {
      this.#taps.findSession(handshake.session)?.recorder.recordEndNotification(error.code);
    }
  }

  #onTouchAck(number: number): void {
    const sentMs = this.#touches.get(number);
    if (sentMs === undefined || this.#session === undefined) return;
    this.#taps.recordHeartbeatAck(this.#session, sentMs);
  }

  /**
   * Records a closed connection for the session that the stream was attached to, or was trying to
   * attach to.
   */
  #onStreamEnd(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#session !== undefined) this.#session.recorder.closed(this.#epoch);
    if (this.#handshake === undefined) return;
    const { session, secret } = this.#handshake;
    if (session > 0) this.#taps.findSession(session)?.recorder.closed(0);
    else this.#taps.recordAbandonedOpen(secret);
  }
}
