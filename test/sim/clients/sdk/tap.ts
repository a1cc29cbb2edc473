/**
 * Taps the streams of one SDK client to record its session activity: when each heartbeat was sent
 * and acknowledged, which connections were attached, and how the client was notified of the
 * session's end. The SDK hides all this from the application, but the checkers need it.
 */
import type * as wire from '../../../../src/gen/index.js';
import type { Outgoing } from '../../../../src/rpc/message-types.js';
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
export interface Tapped {
  readonly id: number;
  /** Cluster epoch of the session. Session IDs are only unique within one epoch. */
  readonly history: string;
  readonly timeoutMs: number;
  readonly recorder: SessionRecorder;
  /** Send time of the last acknowledged heartbeat. */
  vouchedAtMs: number;
}

export class SessionTaps {
  readonly #recorder: ClientRecorder;
  readonly #nowMs: () => number;
  readonly #sessions: Tapped[] = [];
  /**
   * For each session secret, the times at which a connection closed while its open request had no
   * response.
   */
  readonly #unanswered = new Map<string, number[]>();
  /**
   * The client's latest pause. A session opened during the pause is only recorded after it ends.
   */
  #standstill = { fromMs: 0, toMs: 0 };

  constructor(recorder: ClientRecorder, nowMs: () => number) {
    this.#recorder = recorder;
    this.#nowMs = nowMs;
  }

  get all(): readonly Tapped[] {
    return this.#sessions;
  }

  /** Returns the most recent session with this ID. */
  of(session: number): Tapped | undefined {
    return this.#sessions.findLast(({ id }) => id === session);
  }

  nowMs(): number {
    return this.#nowMs();
  }

  /** Records that the client abandoned an open request. The session may still be created. */
  gaveUp(secret: string): void {
    this.#unanswered.set(secret, [...(this.#unanswered.get(secret) ?? []), this.#nowMs()]);
  }

  /** Records a successful open or attach. The request also counts as a heartbeat. */
  greeted(
    { session, timeoutMs, graceMs }: wire.OpenSessionResponse,
    { sentMs, secret, history }: Greeting & { readonly history: string },
  ): Tapped {
    const known = this.of(session);
    if (known?.history === history) {
      this.vouched(known, sentMs);
      return known;
    }
    const recorder = this.#recorder.session({ session, timeoutMs, graceMs, history }, sentMs);
    const tapped = { id: session, history, timeoutMs, recorder, vouchedAtMs: sentMs };
    this.#sessions.push(tapped);
    for (const atMs of this.#unanswered.get(secret) ?? []) recorder.closed(0, atMs);
    const { fromMs, toMs } = this.#standstill;
    if (toMs > sentMs) recorder.standsStill(toMs, fromMs);
    return tapped;
  }

  vouched(session: Tapped, sentMs: number): void {
    session.recorder.touched(sentMs);
    session.vouchedAtMs = Math.max(session.vouchedAtMs, sentMs);
  }

  stream(): StreamTap {
    return new Tap(this);
  }

  standsStill(untilMs: number): void {
    this.#standstill = { fromMs: this.#nowMs(), toMs: untilMs };
    for (const { recorder } of this.#sessions) recorder.standsStill(untilMs);
  }

  died(): void {
    for (const { recorder } of this.#sessions) recorder.died();
  }
}

/** A pending request to open or attach a session. */
interface Greeting {
  readonly id: number;
  readonly sentMs: number;
  /** ID of the session to attach, or 0 to open a new one. */
  readonly session: number;
  readonly secret: string;
}

class Tap implements StreamTap {
  readonly #taps: SessionTaps;
  #greeting: Greeting | undefined;
  #session: Tapped | undefined;
  /** Cluster epoch, taken from the stream's first response. */
  #history = '';
  #epoch = 0;
  #isLeft = false;
  readonly #touches = new Map<number, number>();

  constructor(taps: SessionTaps) {
    this.#taps = taps;
  }

  sent({ operations = [], touch = 0 }: Outgoing<wire.StreamRequest>): void {
    const sentMs = this.#taps.nowMs();
    if (touch > 0) this.#touches.set(touch, sentMs);
    for (const { id = 0, open, attach, close } of operations) {
      if (open !== undefined || attach !== undefined)
        this.#greeting = {
          id,
          sentMs,
          session: attach?.session ?? 0,
          secret: Buffer.from((open ?? attach)?.secret ?? []).toString('hex'),
        };
      if (close !== undefined) this.#session?.recorder.closeAsked();
    }
  }

  received({ items, clusterEpoch }: wire.StreamResponse): void {
    if (clusterEpoch !== '') this.#history = clusterEpoch;
    for (const { response, touched, ended } of items) {
      if (response !== undefined && response.id === this.#greeting?.id) this.#greeted(response);
      if (touched !== undefined) this.#touched(touched);
      if (ended !== undefined && ended.cause !== 'moved') this.#session?.recorder.told(ended.cause);
    }
  }

  closed(): void {
    this.#left();
  }

  lost(): void {
    this.#left();
  }

  #greeted({ open, error }: wire.OperationResponse): void {
    const greeting = this.#greeting!;
    this.#greeting = undefined;
    if (open !== undefined) {
      this.#session = this.#taps.greeted(open, { ...greeting, history: this.#history });
      this.#epoch = open.epoch;
    } else if (error?.code === 'SESSION_EXPIRED') {
      this.#taps.of(greeting.session)?.recorder.told(error.code);
    }
  }

  #touched(number: number): void {
    const sentMs = this.#touches.get(number);
    if (sentMs === undefined || this.#session === undefined) return;
    this.#taps.vouched(this.#session, sentMs);
  }

  /**
   * Records a closed connection for the session that the stream was attached to, or was trying to
   * attach to.
   */
  #left(): void {
    if (this.#isLeft) return;
    this.#isLeft = true;
    if (this.#session !== undefined) this.#session.recorder.closed(this.#epoch);
    if (this.#greeting === undefined) return;
    const { session, secret } = this.#greeting;
    if (session > 0) this.#taps.of(session)?.recorder.closed(0);
    else this.#taps.gaveUp(secret);
  }
}
