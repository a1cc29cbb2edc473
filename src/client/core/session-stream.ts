/**
 * Manages the session stream of one logical connection. It opens the stream on the active channel,
 * distinguishes a hung member from an idle one, and reports when the stream is lost. It does not
 * interpret the operations on the stream.
 */
import type * as wire from '../../gen/index.js';
import type { StatusResponse } from '../../gen/index.js';
import type { Random, Time } from '../../lib/environment.js';
import type { RollcallError } from '../../model/errors.js';
import type { Outgoing } from '../../rpc/message-types.js';
import { services } from '../../rpc/service-definitions.js';
import type { Channel, ChannelStream } from './channel.js';
import type { MemberConnections } from './member-connections.js';
import { connectionLostError } from './operation.js';

/**
 * Failover timing for a member that has lost its leader: wait up to `graceMs`, since a leader
 * usually returns by then, and probe the standby member at most every `intervalMs`.
 */
const LEADERLESS_FAILOVER = { graceMs: 1_000, intervalMs: 3_000 };
/**
 * Failover timing for an unresponsive member. There is no grace period, because a caller is
 * waiting.
 */
const UNRESPONSIVE_FAILOVER = { graceMs: 0, intervalMs: 1_000 };

export interface SessionStreamListener {
  onItem(item: wire.StreamItem): void;
  onFrameDone(): void;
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

/** Time within which a session is expected to have reattached to another member. */
const REATTACH_GRACE_MS = 5_000;

/** Error codes for a client that is rejected because of its token, certificate or roles. */
const AUTH_ERROR_CODES: ReadonlySet<string> = new Set(['UNAUTHENTICATED', 'DENIED']);

interface OpenStream {
  readonly channel: Channel;
  readonly stream: ChannelStream;
  /**
   * Accumulated time spent waiting for a response without receiving anything, as of the last check.
   */
  silenceMs: number;
  checkedAtMs: number;
  /** The cluster epoch that the stream was opened for. */
  readonly clusterEpoch: string;
  wasConnected: boolean;
  hasReceivedFrame: boolean;
  isBlocked: boolean;
  /**
   * Time at which the member reported that it has no confirmed leader, or undefined if it has one.
   */
  leaderlessAtMs: number | undefined;
}

export class SessionStream {
  readonly activity: StreamActivity;
  readonly #links: MemberConnections;
  readonly #listener: SessionStreamListener;
  readonly #removeAbandonListener: () => void;
  readonly #leaderlessFailover: FailoverProbe;
  readonly #unresponsiveFailover: FailoverProbe;
  readonly #silenceTimeout = new SilenceTimeout();
  readonly #time: Time;
  #openStream: OpenStream | undefined;

  constructor({ clientState, time, random }: SessionStreamDeps, listener: SessionStreamListener) {
    this.activity = new StreamActivity(time.nowMs());
    this.#links = clientState;
    this.#listener = listener;
    this.#leaderlessFailover = new FailoverProbe({
      clientState,
      time,
      random,
      ...LEADERLESS_FAILOVER,
    });
    this.#unresponsiveFailover = new FailoverProbe({
      clientState,
      time,
      random,
      ...UNRESPONSIVE_FAILOVER,
    });
    this.#time = time;
    this.#removeAbandonListener = clientState.onAbandon((channel, isHealthy) =>
      this.#onChannelAbandoned(channel, isHealthy),
    );
  }

  get isOpen(): boolean {
    return this.#openStream !== undefined;
  }

  get isConnecting(): boolean {
    return this.#openStream?.channel.isConnected === false;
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
   * before retrying.
   */
  connect(nowMs: number): number {
    if (this.#openStream !== undefined) return 0;
    const channel = this.#links.getActiveChannel();
    if (typeof channel === 'number') return channel;
    const { clusterEpoch } = this.#links.cluster;
    const handler = {
      onFrame: (frame: wire.StreamResponse) => this.#onFrame(openStream, frame),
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
      silenceMs: 0,
      checkedAtMs: nowMs,
      wasConnected: channel.isConnected,
      hasReceivedFrame: false,
      isBlocked: false,
      leaderlessAtMs: undefined,
    };
    this.#openStream = openStream;
    this.activity.lastFrameAtMs = nowMs;
    return 0;
  }

  send(frame: Outgoing<wire.StreamRequest>): void {
    const openStream = this.#openStream;
    if (openStream !== undefined) openStream.isBlocked = !openStream.stream.send(frame);
  }

  /**
   * Starts measuring silence when a request is sent on an idle stream. Silence accumulated earlier
   * still counts.
   */
  startSilenceTimer(nowMs: number): void {
    if (this.#openStream !== undefined) this.#openStream.checkedAtMs = nowMs;
  }

  /** Fails over if the member has been unresponsive for too long while a response is pending. */
  checkSilence(nowMs: number, isAwaitingResponse: boolean): void {
    const openStream = this.#openStream;
    if (openStream === undefined) return;
    if (!openStream.wasConnected && openStream.channel.isConnected) {
      // Do not count connect time against the member, because all connections are slow during a
      // reconnect storm.
      openStream.wasConnected = true;
      openStream.silenceMs = 0;
      openStream.checkedAtMs = nowMs;
    }
    countSilence(openStream, nowMs, isAwaitingResponse);
    const { isConnected } = openStream.channel;
    const limitMs = isConnected
      ? this.#silenceTimeout.limitMs(nowMs)
      : this.#links.connectTimeoutMs;
    if (openStream.silenceMs >= limitMs) {
      if (isConnected) this.#silenceTimeout.lastExpiredAtMs = nowMs;
      else if (this.#links.extendDial(nowMs)) return;
      this.#abandonUnresponsive(openStream);
    } else if (isConnected) {
      const isSilent = (standbyLatencyMs: number): boolean =>
        this.#silenceTimeout.isExceeded(openStream.silenceMs, standbyLatencyMs, this.#time.nowMs());
      if (isSilent(0))
        this.#unresponsiveFailover.run(isSilent, () => this.#abandonUnresponsive(openStream));
    }
  }

  #abandonUnresponsive({ channel }: OpenStream): void {
    this.#links.abandon(channel, connectionLostError(channel.endpoint, 'stopped responding'));
  }

  /** Fails over from a member that has reported no leader, if the standby member has one. */
  failOverIfLeaderless(): void {
    const openStream = this.#openStream;
    if (openStream?.leaderlessAtMs === undefined) return;
    const { channel } = openStream;
    const isWorseThanStandby = (standbyLatencyMs: number): boolean => {
      const leaderlessMs =
        this.#time.nowMs() - (openStream.leaderlessAtMs ?? Number.POSITIVE_INFINITY);
      return openStream === this.#openStream && isMuchSlowerThan(leaderlessMs, standbyLatencyMs);
    };
    this.#leaderlessFailover.run(isWorseThanStandby, () =>
      this.#links.abandon(channel, connectionLostError(channel.endpoint, 'has no leader')),
    );
  }

  /**
   * Fails over to a healthy standby after the member returned an error that indicates a member
   * fault.
   */
  failOverFromFaultyMember(error: RollcallError): void {
    const openStream = this.#openStream;
    if (openStream === undefined) return;
    this.#unresponsiveFailover.run(
      () => openStream === this.#openStream,
      () => this.#links.abandon(openStream.channel, error),
    );
  }

  /** Closes the stream but keeps the connection to the member. */
  drop(): void {
    this.#openStream?.stream.close();
    this.#openStream = undefined;
  }

  close(): void {
    this.drop();
    this.#removeAbandonListener();
  }

  #onFrame(openStream: OpenStream, frame: wire.StreamResponse): void {
    if (openStream !== this.#openStream) return;
    const nowMs = this.#time.nowMs();
    this.#silenceTimeout.recordSilence(openStream.silenceMs, nowMs);
    openStream.silenceMs = 0;
    this.activity.lastFrameAtMs = nowMs;
    if (!openStream.hasReceivedFrame) {
      openStream.hasReceivedFrame = true;
      if (!this.#links.recordResponse(openStream.channel) || openStream !== this.#openStream)
        return;
    }
    for (const item of frame.items) {
      if (item.stale !== undefined) openStream.leaderlessAtMs ??= this.#time.nowMs();
      else if (item.live !== undefined || item.bookmark !== undefined)
        openStream.leaderlessAtMs = undefined;
      else if (item.members !== undefined) this.#links.updateMembers(item.members.addresses);
      this.#listener.onItem(item);
      if (openStream !== this.#openStream) return;
    }
    this.#listener.onFrameDone();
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
      this.#onChannelAbandoned(channel, false);
  }

  #onChannelAbandoned(channel: Channel, isHealthy: boolean): void {
    const openStream = this.#openStream;
    if (openStream?.channel !== channel) return;
    this.#openStream = undefined;
    // Delay closing the stream to a healthy member. Otherwise it would report the session as
    // disconnected before it has reattached elsewhere.
    if (isHealthy) this.#time.after(REATTACH_GRACE_MS, () => openStream.stream.close());
    else openStream.stream.close();
    this.#listener.onDisconnected();
  }
}

/** Interval at which an idle stream with watches is probed for liveness. */
const PROBE_INTERVAL_MS = 1_000;
/** Watches are marked stale after this long without a leader confirmation, for any reason. */
export const CONFIRMATION_MS_MAX = 2_500;

/**
 * Records when a stream last received any frame and when it last received a leader confirmation.
 */
export class StreamActivity {
  lastFrameAtMs: number;
  confirmedAtMs: number;

  constructor(nowMs: number) {
    this.lastFrameAtMs = nowMs;
    this.confirmedAtMs = nowMs;
  }

  /** Returns the age of the last leader confirmation if it is stale, otherwise undefined. */
  getStaleAgeMs(nowMs: number): number | undefined {
    const ageMs = nowMs - this.confirmedAtMs;
    return ageMs >= CONFIRMATION_MS_MAX ? Math.round(ageMs) : undefined;
  }

  /** Time at which the stream counts as idle and should be probed, unless a frame arrives first. */
  get probeDueMs(): number {
    return this.lastFrameAtMs + PROBE_INTERVAL_MS;
  }

  /** Returns the time of the next staleness check or probe for the watches. */
  getNextCheckMs(nowMs: number): number {
    const staleAtMs = this.confirmedAtMs + CONFIRMATION_MS_MAX;
    return staleAtMs > nowMs ? Math.min(staleAtMs, this.probeDueMs) : this.probeDueMs;
  }
}

/**
 * Minimum silence after which a member counts as unresponsive. A healthy member sends a progress
 * message at least every 250 ms while a request is pending.
 */
export const SILENCE_MS_MAX = 450;
export const SILENCE_CHECK_MS = 75;

/**
 * Adds to the time for which the member has left a request unanswered. Call it about every
 * SILENCE_CHECK_MS. Each call adds at most that interval, so that a pause of the client process is
 * not blamed on the member.
 */
function countSilence(openStream: OpenStream, nowMs: number, isAwaitingResponse: boolean): void {
  const elapsedMs = Math.min(nowMs - openStream.checkedAtMs, SILENCE_CHECK_MS);
  openStream.checkedAtMs = nowMs;
  if (isAwaitingResponse) openStream.silenceMs += elapsedMs;
}

/** How long to stay with an unresponsive member if no other member is known to be healthier. */
const SILENCE_TIMEOUT_MS = 2_000;
/**
 * How long to stay with an unresponsive member if another one timed out recently. It is longer than
 * the normal timeout, because repeated timeouts suggest overload rather than a failure.
 */
const REPEATED_SILENCE_TIMEOUT_MS = 4_000;
const REPEAT_WINDOW_MS = 60_000;
/**
 * A delay must be at least this many times the current typical delay to count as a failure rather
 * than general load.
 */
const SLOWNESS_FACTOR = 3;
/**
 * How long the longest recent response delay is remembered as the baseline for detecting an
 * unresponsive member.
 */
const TYPICAL_SILENCE_TTL_MS = 10_000;

/**
 * Returns true if a member's delay is long enough to justify failing over to one that responded in
 * `standbyLatencyMs`. If all members are intermittently slow, a failover only restarts the pending
 * requests and soon leads to another.
 */
function isMuchSlowerThan(delayMs: number, standbyLatencyMs: number): boolean {
  return delayMs >= SLOWNESS_FACTOR * standbyLatencyMs;
}

/** Adaptive timeout that decides how long to stay with an unresponsive member. */
class SilenceTimeout {
  /** Time at which the silence timeout last expired. */
  lastExpiredAtMs = Number.NEGATIVE_INFINITY;
  /** The longest recent wait for a response that did eventually arrive. */
  #typicalMs = 0;
  #typicalAtMs = Number.NEGATIVE_INFINITY;

  /**
   * Returns how long to wait for an unresponsive member when no other member is known to be
   * healthier.
   */
  limitMs(nowMs: number): number {
    return nowMs - this.lastExpiredAtMs < REPEAT_WINDOW_MS
      ? REPEATED_SILENCE_TIMEOUT_MS
      : SILENCE_TIMEOUT_MS;
  }

  /**
   * Returns true if the member has been unresponsive for much longer than both the standby member's
   * response time and its own recent response delays.
   */
  isExceeded(silenceMs: number, standbyLatencyMs: number, nowMs: number): boolean {
    const typicalMs = nowMs - this.#typicalAtMs < TYPICAL_SILENCE_TTL_MS ? this.#typicalMs : 0;
    return (
      silenceMs >= SILENCE_MS_MAX &&
      isMuchSlowerThan(silenceMs, Math.max(standbyLatencyMs, typicalMs))
    );
  }

  /** Records how long the member took to respond, as a baseline for normal delays. */
  recordSilence(silenceMs: number, nowMs: number): void {
    const isTypicalExpired = nowMs - this.#typicalAtMs >= TYPICAL_SILENCE_TTL_MS;
    if (silenceMs < this.#typicalMs && !isTypicalExpired) return;
    this.#typicalMs = silenceMs;
    this.#typicalAtMs = nowMs;
  }
}

/** Timeout for probing the standby. A slower member is not a useful failover target. */
const STANDBY_PROBE_TIMEOUT_MS = 2_000;
/**
 * If a timeout fires this much too late, the local process was paused and the response may be
 * buffered unread.
 */
const PROCESS_PAUSE_MS = 100;

interface FailoverProbeOptions extends SessionStreamDeps {
  /**
   * Grace period for the active member to recover. The standby is probed at a random time within
   * it.
   */
  readonly graceMs: number;
  /** Minimum interval between probes of the standby. */
  readonly intervalMs: number;
}

/**
 * Probes the standby member before failing over. The client leaves a slow or leaderless member only
 * for one that is neither, because when all members are overloaded, moving clients add load until
 * no client is served. Probes are jittered and rate-limited, since thousands of clients may send
 * them at once.
 */
class FailoverProbe {
  readonly #options: FailoverProbeOptions;
  #isProbing = false;
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(options: FailoverProbeOptions) {
    this.#options = options;
  }

  /**
   * Calls `failOver` if the standby proves healthy and `shouldFailOver` still holds.
   * `shouldFailOver` receives the standby's response time, or 0 before the probe.
   */
  run(shouldFailOver: (latencyMs: number) => boolean, failOver: () => void): void {
    const { time, random, graceMs } = this.#options;
    if (this.#isProbing || time.nowMs() < this.#notBeforeMs) return;
    this.#isProbing = true;
    const probe = async (): Promise<void> => {
      const latencyMs = shouldFailOver(0) ? await this.#probeStandby() : undefined;
      this.#isProbing = false;
      // Defer the decision by one tick, so that frames from the active member that arrived with the
      // probe response are processed first.
      if (latencyMs !== undefined) time.after(0, () => shouldFailOver(latencyMs) && failOver());
    };
    if (graceMs === 0) void probe();
    else time.after(random.below(graceMs), () => void probe());
  }

  /** Returns the standby's response time if it reports itself healthy, otherwise undefined. */
  async #probeStandby(): Promise<number | undefined> {
    const { clientState, time, intervalMs } = this.#options;
    const standby = clientState.standby;
    if (standby === undefined) {
      clientState.expediteStandby();
      return undefined;
    }
    const startedAtMs = time.nowMs();
    this.#notBeforeMs = startedAtMs + intervalMs;
    const callOptions = { timeoutMs: STANDBY_PROBE_TIMEOUT_MS };
    const status = await standby
      .callUnary(services.Cluster.Status, {}, callOptions)
      .catch(() => undefined);
    const latencyMs = time.nowMs() - startedAtMs;
    if (standby !== clientState.standby) return undefined;
    if (status !== undefined) return isHealthy(status) ? latencyMs : undefined;
    if (latencyMs < STANDBY_PROBE_TIMEOUT_MS + PROCESS_PAUSE_MS)
      clientState.discardStandby('is not responding either');
    return undefined;
  }
}

function isHealthy({ hasQuorum, disk, corrupt }: StatusResponse): boolean {
  return hasQuorum && disk === 'ok' && !corrupt;
}
