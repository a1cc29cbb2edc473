/**
 * Manages the session stream of one logical connection. It opens the stream on the active channel,
 * distinguishes a hung member from an idle one, and reports when the stream is lost. It does not
 * interpret the operations on the stream.
 */
import type * as wire from '../../gen/index.js';
import type { StatusResponse } from '../../gen/index.js';
import type { Random, Time } from '../../lib/environment.js';
import type { RollcallError } from '../../model/errors.js';
import { services } from '../../rpc/definitions.js';
import type { Outgoing } from '../../rpc/message-types.js';
import type { Channel, ChannelStream } from './channel.js';
import type { Links } from './member-connections.js';
import { lost } from './operation.js';

/**
 * Failover timing for a member without a leader. Most lost leaders are back or replaced within the
 * grace period.
 */
const LEADERLESS = { graceMs: 1_000, everyMs: 3_000 };
/**
 * Failover timing for an unresponsive member. There is no grace period, because a caller is
 * waiting.
 */
const SILENT = { graceMs: 0, everyMs: 1_000 };

export interface StreamOwner {
  item(item: wire.StreamItem): void;
  frameDone(): void;
  drained(): void;
  /** Called when one side could not process a message from the other. `onDisconnected` follows. */
  garbled(error: RollcallError): void;
  /**
   * Called when the client is rejected as unauthenticated or unauthorized, as it would be by any
   * member. `onDisconnected` follows.
   */
  turnedAway(error: RollcallError): void;
  /**
   * Called when the connection to the member is abandoned. In-flight requests will get no response.
   */
  left(): void;
}

export interface StreamTerms {
  readonly links: Links;
  readonly time: Time;
  readonly random: Random;
}

/** Time within which a session is expected to have reattached to another member. */
const MOVED_WITHIN_MS = 5_000;

/** Error codes for a client that is rejected because of its token, certificate or roles. */
const TURNED_AWAY: ReadonlySet<string> = new Set(['UNAUTHENTICATED', 'DENIED']);

interface Open {
  readonly channel: Channel;
  readonly stream: ChannelStream;
  /**
   * Accumulated time spent waiting for a response without receiving anything, as of the last check.
   */
  quietMs: number;
  checkedAtMs: number;
  /** The cluster epoch that the stream was opened for. */
  readonly history: string;
  wasConnected: boolean;
  wasHeard: boolean;
  isBlocked: boolean;
  /**
   * Time at which the member reported that it has no confirmed leader, or undefined if it has one.
   */
  leaderlessAtMs: number | undefined;
}

export class StreamLink {
  readonly heard: LastHeard;
  readonly #links: Links;
  readonly #owner: StreamOwner;
  readonly #forget: () => void;
  readonly #ofLeaderless: SecondOpinion;
  readonly #ofSilent: SecondOpinion;
  readonly #patience = new Patience();
  readonly #time: Time;
  #open: Open | undefined;

  constructor({ links, time, random }: StreamTerms, owner: StreamOwner) {
    this.heard = new LastHeard(time.nowMs());
    this.#links = links;
    this.#owner = owner;
    this.#ofLeaderless = new SecondOpinion({ links, time, random, ...LEADERLESS });
    this.#ofSilent = new SecondOpinion({ links, time, random, ...SILENT });
    this.#time = time;
    this.#forget = links.onLeave((channel, isWell) => this.#onLeft(channel, isWell));
  }

  get isOpen(): boolean {
    return this.#open !== undefined;
  }

  get isConnecting(): boolean {
    return this.#open?.channel.isConnected === false;
  }

  /** True if the member has sent at least one frame on the current stream. */
  get wasHeard(): boolean {
    return this.#open?.wasHeard === true;
  }

  get canSend(): boolean {
    return this.#open?.isBlocked === false;
  }

  get endpoint(): string | undefined {
    return this.#open?.channel.endpoint;
  }

  /**
   * Opens the stream if necessary. Returns 0 if it is open, otherwise the milliseconds to wait
   * before retrying.
   */
  connect(nowMs: number): number {
    if (this.#open !== undefined) return 0;
    const channel = this.#links.current();
    if (typeof channel === 'number') return channel;
    const { history } = this.#links.cluster;
    const handler = {
      frame: (frame: wire.StreamResponse) => this.#onFrame(open, frame),
      drained: () => {
        open.isBlocked = false;
        this.#owner.drained();
      },
      ended: (error: RollcallError) => this.#onEnded(open, error),
    };
    const open: Open = {
      channel,
      stream: channel.open(handler, history),
      history,
      quietMs: 0,
      checkedAtMs: nowMs,
      wasConnected: channel.isConnected,
      wasHeard: false,
      isBlocked: false,
      leaderlessAtMs: undefined,
    };
    this.#open = open;
    this.heard.atMs = nowMs;
    return 0;
  }

  send(frame: Outgoing<wire.StreamRequest>): void {
    const open = this.#open;
    if (open !== undefined) open.isBlocked = !open.stream.send(frame);
  }

  /**
   * Starts measuring silence when a request is sent on an idle stream. Silence accumulated earlier
   * still counts.
   */
  beginSilence(nowMs: number): void {
    if (this.#open !== undefined) this.#open.checkedAtMs = nowMs;
  }

  /** Fails over if the member has been unresponsive for too long while a response is pending. */
  checkSilence(nowMs: number, isAwaiting: boolean): void {
    const open = this.#open;
    if (open === undefined) return;
    if (!open.wasConnected && open.channel.isConnected) {
      // Do not count connect time against the member, because all connections are slow during a
      // reconnect storm.
      open.wasConnected = true;
      open.quietMs = 0;
      open.checkedAtMs = nowMs;
    }
    countSilence(open, nowMs, isAwaiting);
    const { isConnected } = open.channel;
    const limitMs = isConnected ? this.#patience.limitMs(nowMs) : this.#links.connectMsMax;
    if (open.quietMs >= limitMs) {
      if (isConnected) this.#patience.endedAtMs = nowMs;
      this.#leaveSilent(open);
    } else if (isConnected) {
      const isSilent = (otherMs: number): boolean =>
        this.#patience.isOver(open.quietMs, otherMs, this.#time.nowMs());
      if (isSilent(0)) this.#ofSilent.seek(isSilent, () => this.#leaveSilent(open));
    }
  }

  #leaveSilent({ channel }: Open): void {
    this.#links.leave(channel, lost(channel.endpoint, 'stopped responding'));
  }

  /** Fails over from a member that has reported no leader, if the standby member has one. */
  leaveLeaderless(): void {
    const open = this.#open;
    if (open?.leaderlessAtMs === undefined) return;
    const { channel } = open;
    const isWorse = (otherMs: number): boolean => {
      const sinceMs = this.#time.nowMs() - (open.leaderlessAtMs ?? Number.POSITIVE_INFINITY);
      return open === this.#open && isLongBeside(sinceMs, otherMs);
    };
    this.#ofLeaderless.seek(isWorse, () =>
      this.#links.leave(channel, lost(channel.endpoint, 'has no leader')),
    );
  }

  /**
   * Fails over to a healthy standby after the member returned an error that indicates a member
   * fault.
   */
  leaveFaulty(error: RollcallError): void {
    const open = this.#open;
    if (open === undefined) return;
    this.#ofSilent.seek(
      () => open === this.#open,
      () => this.#links.leave(open.channel, error),
    );
  }

  /** Closes the stream but keeps the connection to the member. */
  drop(): void {
    this.#open?.stream.close();
    this.#open = undefined;
  }

  close(): void {
    this.drop();
    this.#forget();
  }

  #onFrame(open: Open, frame: wire.StreamResponse): void {
    if (open !== this.#open) return;
    const nowMs = this.#time.nowMs();
    this.#patience.heardAfter(open.quietMs, nowMs);
    open.quietMs = 0;
    this.heard.atMs = nowMs;
    if (!open.wasHeard) {
      open.wasHeard = true;
      if (!this.#links.heard(open.channel) || open !== this.#open) return;
    }
    for (const item of frame.items) {
      if (item.stale !== undefined) open.leaderlessAtMs ??= this.#time.nowMs();
      else if (item.live !== undefined || item.bookmark !== undefined)
        open.leaderlessAtMs = undefined;
      else if (item.members !== undefined) this.#links.learn(item.members.addresses);
      this.#owner.item(item);
      if (open !== this.#open) return;
    }
    this.#owner.frameDone();
  }

  #onEnded(open: Open, error: RollcallError): void {
    const { channel, history } = open;
    if (open === this.#open) {
      if (error.code === 'PROTOCOL') this.#owner.garbled(error);
      // A client that was authenticated earlier on this stream reconnects: its token has expired,
      // and it may have a new one by now.
      const isRenewable = error.code === 'UNAUTHENTICATED' && open.wasHeard;
      if (TURNED_AWAY.has(error.code) && !isRenewable) this.#owner.turnedAway(error);
    }
    if (error.code !== 'WRONG_CLUSTER') this.#links.leave(channel, error);
    else if (this.#links.misdirected(channel, history) && open === this.#open)
      this.#onLeft(channel, false);
  }

  #onLeft(channel: Channel, isWell: boolean): void {
    const open = this.#open;
    if (open?.channel !== channel) return;
    this.#open = undefined;
    // Delay closing the stream to a healthy member. Otherwise it would report the session as
    // disconnected before it has reattached elsewhere.
    if (isWell) this.#time.after(MOVED_WITHIN_MS, () => open.stream.close());
    else open.stream.close();
    this.#owner.left();
  }
}

/** Interval at which an idle stream with watches is probed for liveness. */
const PROBE_MS = 1_000;
/** Watches are marked stale after this long without a leader confirmation, for any reason. */
export const CONFIRMATION_MS_MAX = 2_500;

/**
 * Records when a stream last received any frame and when it last received a leader confirmation.
 */
export class LastHeard {
  atMs: number;
  confirmedAtMs: number;

  constructor(nowMs: number) {
    this.atMs = nowMs;
    this.confirmedAtMs = nowMs;
  }

  /** Returns the age of the last leader confirmation if it is stale, otherwise undefined. */
  doubtfulForMs(nowMs: number): number | undefined {
    const ageMs = nowMs - this.confirmedAtMs;
    return ageMs >= CONFIRMATION_MS_MAX ? Math.round(ageMs) : undefined;
  }

  /** Time at which the stream counts as idle and should be probed, unless a frame arrives first. */
  get quietAtMs(): number {
    return this.atMs + PROBE_MS;
  }

  /** Returns the time of the next staleness check or probe for the watches. */
  nextLookMs(nowMs: number): number {
    const doubtAtMs = this.confirmedAtMs + CONFIRMATION_MS_MAX;
    return doubtAtMs > nowMs ? Math.min(doubtAtMs, this.quietAtMs) : this.quietAtMs;
  }
}

/**
 * Minimum silence after which a member counts as unresponsive. A healthy member sends a progress
 * message at least every 250 ms while a request is pending.
 */
export const SILENCE_MS_MAX = 450;
export const SILENCE_CHECK_MS = 75;

/**
 * Accumulates the member's silence; call it about every SILENCE_CHECK_MS. Silence counts only while
 * a response is pending, and by at most one check interval per call. This keeps a client process
 * that was paused for a minute from blaming the member.
 */
function countSilence(open: Open, nowMs: number, isAwaiting: boolean): void {
  const passedMs = Math.min(nowMs - open.checkedAtMs, SILENCE_CHECK_MS);
  open.checkedAtMs = nowMs;
  if (isAwaiting) open.quietMs += passedMs;
}

/** How long to stay with an unresponsive member if no other member is known to be healthier. */
const PATIENCE_MS = 2_000;
/**
 * Longer silence timeout that applies soon after a previous timeout, because repeated silence
 * suggests overload rather than a failure.
 */
const PATIENCE_AGAIN_MS = 4_000;
const SOON_MS = 60_000;
/**
 * A delay must be at least this many times the current typical delay to count as a failure rather
 * than general load.
 */
const TIMES_USUAL = 3;
/** How long the typical silence duration is remembered. */
const USUAL_FOR_MS = 10_000;

/**
 * Returns true if a member's delay is long enough to justify failing over to one that responded in
 * `otherMs`. If all members are intermittently slow, a failover only restarts the pending requests
 * and soon leads to another.
 */
function isLongBeside(troubleMs: number, otherMs: number): boolean {
  return troubleMs >= TIMES_USUAL * otherMs;
}

/** Adaptive timeout that decides how long to stay with an unresponsive member. */
class Patience {
  /** Time at which the silence timeout last expired. */
  endedAtMs = Number.NEGATIVE_INFINITY;
  /** The longest recent silence that ended with a response. */
  #usualMs = 0;
  #usualAtMs = Number.NEGATIVE_INFINITY;

  /** Returns the silence timeout to use when it is unknown whether another member would respond. */
  limitMs(nowMs: number): number {
    return nowMs - this.endedAtMs < SOON_MS ? PATIENCE_AGAIN_MS : PATIENCE_MS;
  }

  /**
   * Returns true if a silence is long compared with both another member's response time (`otherMs`)
   * and recent silences.
   */
  isOver(quietMs: number, otherMs: number, nowMs: number): boolean {
    const usualMs = nowMs - this.#usualAtMs < USUAL_FOR_MS ? this.#usualMs : 0;
    return quietMs >= SILENCE_MS_MAX && isLongBeside(quietMs, Math.max(otherMs, usualMs));
  }

  /** Records the length of a silence that ended with a response. */
  heardAfter(quietMs: number, nowMs: number): void {
    const isOver = nowMs - this.#usualAtMs >= USUAL_FOR_MS;
    if (quietMs < this.#usualMs && !isOver) return;
    this.#usualMs = quietMs;
    this.#usualAtMs = nowMs;
  }
}

/** Timeout for probing the standby. A slower member is not a useful failover target. */
const ANSWER_MS_MAX = 2_000;
/**
 * If a timeout fires this much too late, the local process was paused and the response may be
 * buffered unread.
 */
const LATE_MS = 100;

interface OpinionTerms extends StreamTerms {
  /**
   * Grace period for the active member to recover. The standby is probed at a random time within
   * it.
   */
  readonly graceMs: number;
  /** Minimum interval between probes of the standby. */
  readonly everyMs: number;
}

/**
 * Probes the standby member before failing over. The client leaves a slow or leaderless member only
 * for one that is neither, because when all members are overloaded, moving clients add load until
 * no client is served. Probes are jittered and rate-limited, since thousands of clients may send
 * them at once.
 */
class SecondOpinion {
  readonly #terms: OpinionTerms;
  #isSought = false;
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(terms: OpinionTerms) {
    this.#terms = terms;
  }

  /**
   * Calls `failOver` if the standby proves healthy and `shouldFailOver` still holds.
   * `shouldFailOver` receives the standby's response time, or 0 before the probe.
   */
  seek(hasReason: (tookMs: number) => boolean, leave: () => void): void {
    const { time, random, graceMs } = this.#terms;
    if (this.#isSought || time.nowMs() < this.#notBeforeMs) return;
    this.#isSought = true;
    const ask = async (): Promise<void> => {
      const tookMs = hasReason(0) ? await this.#askOther() : undefined;
      this.#isSought = false;
      // Defer the decision by one tick, so that frames from the active member that arrived with the
      // probe response are processed first.
      if (tookMs !== undefined) time.after(0, () => hasReason(tookMs) && leave());
    };
    if (graceMs === 0) void ask();
    else time.after(random.below(graceMs), () => void ask());
  }

  /** Returns the standby's response time if it reports itself healthy, otherwise undefined. */
  async #askOther(): Promise<number | undefined> {
    const { links, time, everyMs } = this.#terms;
    const other = links.warm;
    if (other === undefined) {
      links.hurryWarm();
      return undefined;
    }
    const askedAtMs = time.nowMs();
    this.#notBeforeMs = askedAtMs + everyMs;
    const terms = { timeoutMs: ANSWER_MS_MAX };
    const answer = await other.ask(services.Cluster.Status, {}, terms).catch(() => undefined);
    const tookMs = time.nowMs() - askedAtMs;
    if (other !== links.warm) return undefined;
    if (answer !== undefined) return isWell(answer) ? tookMs : undefined;
    if (tookMs < ANSWER_MS_MAX + LATE_MS) links.dismissWarm('is not responding either');
    return undefined;
  }
}

function isWell({ hasQuorum, disk, corrupt }: StatusResponse): boolean {
  return hasQuorum && disk === 'ok' && !corrupt;
}
