/**
 * Manages the session stream of one logical connection. It opens the stream on the active channel,
 * distinguishes a hung member from an idle one, and reports when the stream is lost. It does not
 * interpret the operations on the stream.
 */
import type * as wire from '../../common/gen/index.js';
import type { Random, Time } from '../../common/lib/environment.js';
import type { RollcallError } from '../../common/model/errors.js';
import { QUIET_MS_MAX, SLOW_TRANSFER_MS } from '../../common/model/stream-liveness.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { services } from '../../common/rpc/service-definitions.js';
import { LOAD_BALANCER_ATTEMPTS } from '../limits.js';
import type { Channel, ChannelStream } from './channel.js';
import type { FailoverReason, MemberConnections } from './member-connections.js';
import { type Expectation, SilenceDetector } from './silence-detector.js';

/**
 * Time within which a member usually recovers by itself. A client looks for another at a random
 * moment within it, and forgets an error that has not recurred for twice as long.
 */
const RECOVERY_MS = 1_000;

export interface SessionStreamListener {
  onItem(item: Partial<wire.StreamItem>): void;
  /** Called after a frame that may have brought a deadline forward. */
  onFrameDone(): void;
  /** Called when a part of a message that is slow to cross the link has done so. */
  onSlowTransfer(): void;
  /** Called when the stream can be opened, or accepts frames again. */
  onDrain(): void;
  /** Called when one side could not process a message from the other. `onDisconnected` follows. */
  onProtocolError(error: RollcallError): void;
  /**
   * Called when the client is rejected as unauthenticated or unauthorized, as it would be by any
   * member. `onDisconnected` follows.
   */
  onAuthFailure(error: RollcallError): void;
  /**
   * Called when the connection to the member is abandoned. In-flight requests will get no response.
   */
  onDisconnected(): void;
}

export interface SessionStreamDeps {
  readonly clientState: MemberConnections;
  readonly time: Time;
  readonly random: Random;
}

/** Error codes for a client that is rejected because of its token, certificate or roles. */
const AUTH_ERROR_CODES: ReadonlySet<string> = new Set(['UNAUTHENTICATED', 'DENIED']);

interface OpenStream {
  readonly channel: Channel;
  readonly stream: ChannelStream;
  /** The cluster epoch that the stream was opened for. */
  readonly clusterEpoch: string;
  hasReceivedFrame: boolean;
  isBlocked: boolean;
  /** True while the member reports that it has no leader, and that another member may have one. */
  isIsolated: boolean;
  /** True while the member reports that no member has a leader. */
  isClusterLeaderless: boolean;
  /** Time of the last error response that indicates a fault of the member. */
  faultAtMs: number;
}

export class SessionStream {
  readonly activity: StreamActivity;
  readonly silence: SilenceDetector;
  readonly #links: MemberConnections;
  readonly #listener: SessionStreamListener;
  readonly #stopListening: () => void;
  readonly #time: Time;
  readonly #random: Random;
  #openStream: OpenStream | undefined;

  readonly #silent: FailoverReason = {
    kind: 'silent',
    text: 'stopped responding',
    applies: () => this.isOpen && this.#time.nowMs() >= this.silence.dueMs,
  };
  readonly #leaderless: FailoverReason = {
    kind: 'unhealthy',
    text: 'has no leader',
    applies: () => this.#openStream?.isIsolated === true,
  };
  readonly #faulty: FailoverReason = {
    kind: 'unhealthy',
    text: 'rejects requests',
    applies: () =>
      this.#openStream?.isClusterLeaderless === false &&
      this.#time.nowMs() - this.#openStream.faultAtMs < 2 * RECOVERY_MS,
  };

  constructor({ clientState, time, random }: SessionStreamDeps, listener: SessionStreamListener) {
    this.activity = new StreamActivity(time.nowMs());
    this.silence = new SilenceDetector();
    this.#links = clientState;
    this.#listener = listener;
    this.#time = time;
    this.#random = random;
    this.#stopListening = clientState.listen({
      onConnected: () => listener.onDrain(),
      onAbandoned: (channel) => this.#onChannelAbandoned(channel),
    });
  }

  get isOpen(): boolean {
    return this.#openStream !== undefined;
  }

  /** True if the member has sent at least one frame on the current stream. */
  get hasReceivedFrame(): boolean {
    return this.#openStream?.hasReceivedFrame === true;
  }

  /** Identifies the current stream, once the member has responded on it. */
  get establishedStream(): object | undefined {
    return this.hasReceivedFrame ? this.#openStream : undefined;
  }

  get canSend(): boolean {
    return this.#openStream?.isBlocked === false;
  }

  get endpoint(): string | undefined {
    return this.#openStream?.channel.endpoint;
  }

  /**
   * Opens the stream if necessary. Returns 0 if it is open, otherwise the milliseconds to wait
   * before retrying: Infinity during a dial, whose end is reported by `onDrain`.
   */
  connect(nowMs: number, queueWaitMs: number): number {
    if (this.#openStream !== undefined) return 0;
    const channel = this.#links.getActiveChannel(queueWaitMs);
    if (typeof channel === 'number') return channel;
    if (!channel.isConnected) return Number.POSITIVE_INFINITY;
    const { clusterEpoch } = this.#links.cluster;
    const handler = {
      onFrame: (frame: wire.StreamResponse) => this.#onFrame(openStream, frame),
      onTransfer: (ageMs: number) => this.#onTransfer(openStream, ageMs),
      onDrain: () => {
        openStream.isBlocked = false;
        this.#listener.onDrain();
      },
      onEnd: (error: RollcallError) => this.#onEnded(openStream, error),
    };
    const openStream: OpenStream = {
      channel,
      stream: channel.open(handler, clusterEpoch),
      clusterEpoch,
      hasReceivedFrame: false,
      isBlocked: false,
      isIsolated: false,
      isClusterLeaderless: false,
      faultAtMs: Number.NEGATIVE_INFINITY,
    };
    this.#openStream = openStream;
    this.silence.onOpened(nowMs, this.#links.state.value === 'DEGRADED');
    this.activity.lastFrameAtMs = nowMs;
    return 0;
  }

  send(frame: Outgoing<wire.StreamRequest>): void {
    const openStream = this.#openStream;
    if (openStream !== undefined) openStream.isBlocked = !openStream.stream.send(frame);
  }

  /**
   * Sends a heartbeat on a connection of its own, where no large message can delay it. A proxy may
   * send it to other members first. Any other failure is ignored, as from a member that lacks the RPC.
   */
  async sendTouchSeparately(
    request: Outgoing<wire.TouchRequest>,
    timeoutMs: number,
  ): Promise<void> {
    const openStream = this.#openStream;
    if (openStream === undefined) return;
    for (let i = 0; i < LOAD_BALANCER_ATTEMPTS; i++) {
      const error = await openStream.channel
        .callUnary(services.Sessions.Touch, request, { timeoutMs, isExpedited: true })
        .then(
          () => undefined,
          (reason: RollcallError) => reason,
        );
      if (openStream !== this.#openStream) return;
      if (error === undefined) return this.#listener.onItem({ touched: request.touch });
      if (error.code !== 'NO_SESSION') return;
    }
  }

  /**
   * Records what the client is waiting for, and requests a failover if it is overdue. Returns the
   * time at which to call it again.
   */
  checkSilence(nowMs: number, expectation: Expectation): number {
    if (this.#openStream === undefined) return Number.POSITIVE_INFINITY;
    this.silence.expect(nowMs, expectation);
    const { dueMs } = this.silence;
    if (nowMs < dueMs) return dueMs;
    this.#links.requestFailover(this.#openStream.channel, this.#silent);
    return Number.POSITIVE_INFINITY;
  }

  /** Looks for a healthy member after an error response that indicates a fault of this one. */
  reportFault(): void {
    if (this.#openStream === undefined) return;
    this.#openStream.faultAtMs = this.#time.nowMs();
    this.#links.requestFailover(this.#openStream.channel, this.#faulty);
  }

  /** Closes the stream but keeps the connection to the member. */
  drop(): void {
    this.#openStream?.stream.close();
    this.#openStream = undefined;
  }

  close(): void {
    this.drop();
    this.#stopListening();
  }

  #onFrame(openStream: OpenStream, frame: wire.StreamResponse): void {
    if (openStream !== this.#openStream) return;
    const nowMs = this.#time.nowMs();
    const lastItem = frame.items.at(-1);
    // Events that arrive while nothing is awaited only postpone deadlines.
    let isOnlyEvents = openStream.hasReceivedFrame && !this.silence.expectsResponse;
    this.silence.onFrame(nowMs, (lastItem?.progress ?? lastItem?.stale) !== undefined);
    this.#links.recordActivity(nowMs);
    this.activity.lastFrameAtMs = nowMs;
    if (!openStream.hasReceivedFrame) {
      openStream.hasReceivedFrame = true;
      if (!this.#links.recordResponse(openStream.channel) || openStream !== this.#openStream)
        return;
    }
    for (const item of frame.items) {
      isOnlyEvents &&= item.watch?.response?.events !== undefined;
      if ((item.stale ?? item.live ?? item.bookmark) !== undefined)
        this.#onLeaderStatus(openStream, item.stale);
      else if (item.receivingMs !== undefined) this.#onTransfer(openStream, item.receivingMs);
      else if (item.moveTo !== undefined) this.#links.rebalanceTo(openStream.channel, item.moveTo);
      else if (item.members !== undefined) this.#links.updateMembers(item.members.addresses);
      this.#listener.onItem(item);
      if (openStream !== this.#openStream) return;
    }
    if (!isOnlyEvents) this.#listener.onFrameDone();
  }

  #onTransfer(openStream: OpenStream, ageMs: number): void {
    if (openStream !== this.#openStream) return;
    this.#links.recordTransfer(openStream.channel, ageMs);
    if (ageMs < SLOW_TRANSFER_MS) return;
    this.activity.loadingAtMs = this.#time.nowMs();
    this.#listener.onSlowTransfer();
  }

  /** `stale` is undefined if the member has a leader. */
  #onLeaderStatus(openStream: OpenStream, stale: wire.Stale | undefined): void {
    const wasIsolated = openStream.isIsolated;
    openStream.isClusterLeaderless = stale?.clusterWide === true;
    openStream.isIsolated = stale !== undefined && !openStream.isClusterLeaderless;
    if (wasIsolated || !openStream.isIsolated) return;
    this.#time.after(this.#random.below(RECOVERY_MS), () =>
      this.#links.requestFailover(openStream.channel, this.#leaderless),
    );
  }

  #onEnded(openStream: OpenStream, error: RollcallError): void {
    const { channel, clusterEpoch } = openStream;
    if (openStream === this.#openStream) {
      if (error.code === 'PROTOCOL') this.#listener.onProtocolError(error);
      // UNAUTHENTICATED on a stream that worked earlier means that the token has expired. Reconnect
      // instead of failing, because the client may have a new token by now.
      const isRenewable = error.code === 'UNAUTHENTICATED' && openStream.hasReceivedFrame;
      if (AUTH_ERROR_CODES.has(error.code) && !isRenewable) this.#listener.onAuthFailure(error);
    }
    if (error.code !== 'WRONG_CLUSTER') this.#links.abandon(channel, error);
    else if (
      this.#links.handleWrongCluster(channel, clusterEpoch) &&
      openStream === this.#openStream
    )
      this.#onChannelAbandoned(channel);
  }

  #onChannelAbandoned(channel: Channel): void {
    if (this.#openStream?.channel !== channel) return this.#listener.onDrain();
    const nowMs = this.#time.nowMs();
    // Without this, a member that was only slow would start the session's grace period.
    this.#openStream.stream.send({ leaving: true });
    this.drop();
    this.silence.onAbandoned(nowMs);
    this.activity.onDisconnected(nowMs);
    this.#listener.onDisconnected();
  }
}

/** Time for a failover, after which watches that lack a leader confirmation are marked stale. */
const FAILOVER_MS = 2_000;
/** Watches are marked stale after this long without a leader confirmation, for any reason. */
export const CONFIRMATION_MS_MAX = QUIET_MS_MAX + FAILOVER_MS;
/** The same for the first watch, which the member confirms as soon as it has started. */
const FIRST_CONFIRMATION_MS_MAX = 2_500;

/**
 * Records when a stream last received any frame and when it last received a leader confirmation.
 */
export class StreamActivity {
  lastFrameAtMs: number;
  confirmedAtMs: number;
  /** Time at which the watches become stale, unless they are confirmed first. */
  staleAtMs: number;
  /** When a slow transfer or a snapshot of several chunks last made progress. */
  loadingAtMs = Number.NEGATIVE_INFINITY;

  constructor(nowMs: number) {
    this.lastFrameAtMs = nowMs;
    this.confirmedAtMs = nowMs;
    this.staleAtMs = nowMs + CONFIRMATION_MS_MAX;
  }

  /** Starts waiting for the first confirmation of a stream that had no watches. */
  onFirstWatch(nowMs: number): void {
    this.confirmedAtMs = nowMs;
    this.staleAtMs = nowMs + FIRST_CONFIRMATION_MS_MAX;
  }

  onConfirmed(): void {
    this.confirmedAtMs = this.lastFrameAtMs;
    this.staleAtMs = this.lastFrameAtMs + CONFIRMATION_MS_MAX;
  }

  onDisconnected(nowMs: number): void {
    this.staleAtMs = Math.min(this.staleAtMs, nowMs + FAILOVER_MS);
  }

  /**
   * Limits the age that a member reports to that of this client's own data. A member that has just
   * started has never had a confirmation, and reports an infinite age.
   */
  limitAgeMs(reportedMs: number, nowMs: number): number {
    return Math.min(reportedMs, Math.round(nowMs - this.confirmedAtMs) + FAILOVER_MS);
  }

  /** Returns the age of the last leader confirmation if it is stale, otherwise undefined. */
  getStaleAgeMs(nowMs: number): number | undefined {
    return nowMs >= this.staleAtMs ? Math.round(nowMs - this.confirmedAtMs) : undefined;
  }
}
