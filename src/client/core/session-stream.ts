/**
 * The stream of one connection, wherever it leads: opens it on the links' channel, tells a silent member
 * from a quiet one, and says when it is gone. What goes over it is not its concern.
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

/** Most leaders that are missed are back or replaced by then. */
const LEADERLESS = { graceMs: 1_000, everyMs: 3_000 };
/** Somebody waits for an answer. */
const SILENT = { graceMs: 0, everyMs: 1_000 };

export interface StreamOwner {
  item(item: wire.StreamItem): void;
  frameDone(): void;
  drained(): void;
  /** One side could not take what the other sent on it; `left` follows. */
  garbled(error: RollcallError): void;
  /** This client may not come in: every member would say so. `left` follows. */
  turnedAway(error: RollcallError): void;
  /** The member was left: nothing that was sent will be answered. */
  left(): void;
}

export interface StreamTerms {
  readonly links: Links;
  readonly time: Time;
  readonly random: Random;
}

/** A session is attached elsewhere by then. */
const MOVED_WITHIN_MS = 5_000;

/** Refused for its token, its certificate or its roles. */
const TURNED_AWAY: ReadonlySet<string> = new Set(['UNAUTHENTICATED', 'DENIED']);

interface Open {
  readonly channel: Channel;
  readonly stream: ChannelStream;
  /** How long nothing has come that was awaited, as of the last look. */
  quietMs: number;
  checkedAtMs: number;
  /** For which it is meant. */
  readonly history: string;
  wasConnected: boolean;
  wasHeard: boolean;
  isBlocked: boolean;
  /** When it said that no leader is confirmed; undefined: it has taken that back. */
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

  /** A member has spoken on it. */
  get wasHeard(): boolean {
    return this.#open?.wasHeard === true;
  }

  get canSend(): boolean {
    return this.#open?.isBlocked === false;
  }

  get endpoint(): string | undefined {
    return this.#open?.channel.endpoint;
  }

  /** 0 when it is open, otherwise how long to wait before trying again. */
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

  /** Something was sent that wants an answer, and nothing else was open. What went unanswered before still counts. */
  beginSilence(nowMs: number): void {
    if (this.#open !== undefined) this.#open.checkedAtMs = nowMs;
  }

  /** Leaves a member that owes an answer and says nothing. */
  checkSilence(nowMs: number, isAwaiting: boolean): void {
    const open = this.#open;
    if (open === undefined) return;
    if (!open.wasConnected && open.channel.isConnected) {
      // What connecting took is not held against the member: in a rush it takes all of them long.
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
    this.#links.leave(channel, lost(channel.endpoint, 'does not answer any more'));
  }

  /** Leaves a member that has said that it has no leader, if another one has. */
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

  /** It turned a request away as no healthy member would. */
  leaveFaulty(error: RollcallError): void {
    const open = this.#open;
    if (open === undefined) return;
    this.#ofSilent.seek(
      () => open === this.#open,
      () => this.#links.leave(open.channel, error),
    );
  }

  /** Ends the stream; the connection to the member stays. */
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
      // Who was let in before comes again: his token has ended, and he may have a newer one by now.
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
    // Closed now, a member that is well would report the session as disconnected before it is attached elsewhere.
    if (isWell) this.#time.after(MOVED_WITHIN_MS, () => open.stream.close());
    else open.stream.close();
    this.#owner.left();
  }
}

/** A quiet stream with watches is asked for a sign of life this often. */
const PROBE_MS = 1_000;
/** Past this without a leader's confirmation watches are stale, whatever the reason. */
export const CONFIRMATION_MS_MAX = 2_500;

/** When a stream was last heard of, by any word and by a leader's confirmation: pure. */
export class LastHeard {
  atMs: number;
  confirmedAtMs: number;

  constructor(nowMs: number) {
    this.atMs = nowMs;
    this.confirmedAtMs = nowMs;
  }

  /** How old the last confirmation is, once it is too old. */
  doubtfulForMs(nowMs: number): number | undefined {
    const ageMs = nowMs - this.confirmedAtMs;
    return ageMs >= CONFIRMATION_MS_MAX ? Math.round(ageMs) : undefined;
  }

  /** Unless something is heard before. */
  get quietAtMs(): number {
    return this.atMs + PROBE_MS;
  }

  /** When watches are to be looked after next. */
  nextLookMs(nowMs: number): number {
    const doubtAtMs = this.confirmedAtMs + CONFIRMATION_MS_MAX;
    return doubtAtMs > nowMs ? Math.min(doubtAtMs, this.quietAtMs) : this.quietAtMs;
  }
}

/** The server shows progress at least every 250 ms while a request is open. */
export const SILENCE_MS_MAX = 450;
export const SILENCE_CHECK_MS = 75;

/**
 * Tells a hung member from a stalled client and from a busy time: silence counts only while something is awaited, and never
 * more than the checking interval at once, so that a process that was stopped for a minute does not blame its member for it.
 * To be called about every SILENCE_CHECK_MS.
 */
function countSilence(open: Open, nowMs: number, isAwaiting: boolean): void {
  const passedMs = Math.min(nowMs - open.checkedAtMs, SILENCE_CHECK_MS);
  open.checkedAtMs = nowMs;
  if (isAwaiting) open.quietMs += passedMs;
}

/** Without another member that does better, a silent one is kept for this long… */
const PATIENCE_MS = 2_000;
/** …and for longer soon after one was left: it may be a busy time, not an accident. */
const PATIENCE_AGAIN_MS = 4_000;
const SOON_MS = 60_000;
/** What lasts less than so many times as long as is usual now comes of a busy time. */
const TIMES_USUAL = 3;
/** What is usual is forgotten so soon. */
const USUAL_FOR_MS = 10_000;

/**
 * Whether trouble of a member is a reason to leave it for another that took `otherMs` to answer. Where all are slow by turns,
 * whoever leaves waits anew for all that is under way, and soon has reason to leave again.
 */
function isLongBeside(troubleMs: number, otherMs: number): boolean {
  return troubleMs >= TIMES_USUAL * otherMs;
}

/** How long to stay with a silent member. */
class Patience {
  /** When it was over last. */
  endedAtMs = Number.NEGATIVE_INFINITY;
  /** The longest silence of late that ended with a word. */
  #usualMs = 0;
  #usualAtMs = Number.NEGATIVE_INFINITY;

  /** When it is not known whether any other would answer. */
  limitMs(nowMs: number): number {
    return nowMs - this.endedAtMs < SOON_MS ? PATIENCE_AGAIN_MS : PATIENCE_MS;
  }

  /** Whether a silence is long even beside a member that took `otherMs` to answer, and beside those that ended of late. */
  isOver(quietMs: number, otherMs: number, nowMs: number): boolean {
    const usualMs = nowMs - this.#usualAtMs < USUAL_FOR_MS ? this.#usualMs : 0;
    return quietMs >= SILENCE_MS_MAX && isLongBeside(quietMs, Math.max(otherMs, usualMs));
  }

  /** A member has spoken after a silence. */
  heardAfter(quietMs: number, nowMs: number): void {
    const isOver = nowMs - this.#usualAtMs >= USUAL_FOR_MS;
    if (quietMs < this.#usualMs && !isOver) return;
    this.#usualMs = quietMs;
    this.#usualAtMs = nowMs;
  }
}

/** A member that takes longer is of no help. */
const ANSWER_MS_MAX = 2_000;
/** By so much late, it was this process that stood still: the answer may lie there unread. */
const LATE_MS = 100;

interface OpinionTerms extends StreamTerms {
  /** The member in use has this long to do better itself; when within it the other is asked is left to chance. */
  readonly graceMs: number;
  /** The other one is asked at most this often. */
  readonly everyMs: number;
}

/**
 * Whether the other member would do better. One that is slow or has no leader is left only for one that is
 * neither: when all of them are busy, clients that move add to the load they flee from, until nobody is
 * served any more. The question is load as well, and thousands may come upon it at the same moment.
 */
class SecondOpinion {
  readonly #terms: OpinionTerms;
  #isSought = false;
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(terms: OpinionTerms) {
    this.#terms = terms;
  }

  /**
   * Calls `leave` once the other one has proved to be well, if there is still reason to. `hasReason` is told how long its answer took;
   * before it is asked, 0.
   */
  seek(hasReason: (tookMs: number) => boolean, leave: () => void): void {
    const { time, random, graceMs } = this.#terms;
    if (this.#isSought || time.nowMs() < this.#notBeforeMs) return;
    this.#isSought = true;
    const ask = async (): Promise<void> => {
      const tookMs = hasReason(0) ? await this.#askOther() : undefined;
      this.#isSought = false;
      // What the member in use has said meanwhile may have come with the answer, and is heard first.
      if (tookMs !== undefined) time.after(0, () => hasReason(tookMs) && leave());
    };
    if (graceMs === 0) void ask();
    else time.after(random.below(graceMs), () => void ask());
  }

  /** How long it took to say that it is well; undefined: it did not. */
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
    if (tookMs < ANSWER_MS_MAX + LATE_MS) links.dismissWarm('does not answer either');
    return undefined;
  }
}

function isWell({ hasQuorum, disk, corrupt }: StatusResponse): boolean {
  return hasQuorum && disk === 'ok' && !corrupt;
}
