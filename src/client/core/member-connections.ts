/**
 * The connections of one client: the member in use and a warm one to another member, already connected,
 * so that leaving a dead or hung member costs no dialling. Everyone who had a stream on a connection
 * that is left is told, once; who left first decides for all.
 */
import type { MemberInfo } from '../../gen/index.js';
import { delayMs } from '../../lib/backoff.js';
import type { Random, Time } from '../../lib/environment.js';
import type { RollcallError } from '../../model/errors.js';
import { services } from '../../rpc/definitions.js';
import { plainText } from '../../rpc/failure.js';
import type { ClientDescription, ClientLogger, ClientState } from '../types.js';
import type { Channel, ChannelFactory } from './channel.js';
import { FirstContact, OwnCluster } from './cluster-identity.js';
import type { Endpoints } from './endpoints.js';
import { StateCell } from './observable.js';
import { lost, stranger } from './operation.js';
import { Alarm, LATE_MS } from './time.js';

export interface LinksOptions {
  readonly endpoints: Endpoints;
  readonly open: ChannelFactory;
  readonly time: Time;
  readonly random: Random;
  readonly learnMembers: boolean;
  readonly log: ClientLogger;
  readonly dials: Dials;
}

/** To say whose it is. */
const STATUS_TIMEOUT_MS = 2_000;
/** A connection that takes longer to be made has company: whichever is made first is used. So has one whose first answer does. */
const DIAL_ALONE_MS = 250;
/** With company every connection costs twice, so the allowance for others counts little here. */
const ALONE_SHARE = 0.1;
/** Silence allowed while a connection is being made. */
const CONNECT_MS_MAX = 1_500;
/** A connection that served for less than this counts as a failed one. */
const STEADY_MS = 1_000;
/** Endpoints of different clusters are looked at again this often, as long as somebody wants one. */
const TORN_MS = 1_000;
/** Members say on each stream where all are. For a client that has none, that is asked at most this often. */
const LEARN_EVERY_MS = 60_000;
/**
 * The place of the warm connection is filled at a moment left to chance. When a member dies, two thirds of all clients have a
 * place to fill, and the members that are left have the work of the dead one to take over first; and thousands may start at once.
 */
const REFILL_WITHIN_MS = 10_000;
/** The member in use gives reason for doubt, perhaps to thousands at once. */
const HURRIED_WITHIN_MS = 1_000;
/** A spare connection is put off at most this often, which takes about a minute. Then it is made, however late timers ring. */
const PUT_OFFS_MAX = 12;

interface Link {
  readonly channel: Channel;
  /** Since when it is being made, or stands. */
  sinceMs: number;
  heardAtMs: number | undefined;
  isConnected: boolean;
  /** Said by the member, which closes the connection then: that it was lost is not the reason. */
  refusal?: RollcallError;
  /** It is being made no longer, for better or worse. */
  readonly settled: () => void;
}

/** The empty place beside the connection in use. */
interface Vacancy {
  readonly current: Link;
  /** When it is to be filled. */
  readonly dueMs: number;
  /** The connection in use serves well, so nothing depends on another one. */
  readonly canWait: boolean;
}

export class Links {
  readonly state = new StateCell<ClientState>('IDLE');
  readonly cluster: OwnCluster;
  /** Calls may be sent: the endpoints that answer belong to one cluster. */
  isSure = true;
  readonly #options: LinksOptions;
  readonly #listeners = new Set<(left: Channel, isWell: boolean) => void>();
  readonly #alarm: Alarm;
  /** When the place of the warm one may be filled. */
  #refillDueMs = Number.NEGATIVE_INFINITY;
  /** The member in use has given reason for doubt since the last refill was planned. */
  #isHurried = false;
  /** How often the refill was put off since the last one. */
  #putOffs = 0;
  #learnedAtMs = Number.NEGATIVE_INFINITY;
  /** Until it is over. */
  #contact: FirstContact | undefined;
  /** The addresses of the members, if a member named them during the first contact. */
  #toldEarly: readonly string[] | undefined;
  #unsure: ((error: RollcallError | undefined) => void)[] = [];
  #current: Link | undefined;
  #warm: Link | undefined;
  /** It is being asked how it is. */
  #doubted: Channel | undefined;
  #flaps = 0;
  #notBeforeMs = 0;
  lastError: RollcallError | undefined;

  constructor(options: LinksOptions) {
    this.#options = options;
    this.#alarm = new Alarm(options.time, (_, lateMs) => this.#onAlarm(lateMs));
    this.cluster = new OwnCluster(options);
    if (options.endpoints.all.length > 1) this.#begin();
  }

  /** Calls once, when they may go, or with the reason why they may not. */
  onceSure(listener: (error: RollcallError | undefined) => void): void {
    this.#unsure.push(listener);
  }

  /** Why no member is in reach; undefined: one is. */
  get cutOffBy(): RollcallError | undefined {
    return this.state.value === 'READY' ? undefined : this.lastError;
  }

  /** No endpoint answers: every one was tried in vain. */
  get isExhausted(): boolean {
    return this.#current?.heardAtMs === undefined && this.#options.endpoints.allFailed;
  }

  /** To another member, connected and waiting. */
  get warm(): Channel | undefined {
    return this.#warm?.isConnected === true ? this.#warm.channel : undefined;
  }

  /** A warm one may be needed soon. */
  hurryWarm(): void {
    const nowMs = this.#options.time.nowMs();
    // Drawn once: the soonest of many draws would be at once, for everybody.
    if (this.#refillDueMs > nowMs + HURRIED_WITHIN_MS) this.#refillLater(nowMs, HURRIED_WITHIN_MS);
    this.#isHurried = true;
    const warm = this.#warm;
    if (warm === undefined) this.#keepWarm();
    else if (!warm.isConnected && nowMs - warm.sinceMs >= this.connectMsMax)
      this.dismissWarm('takes too long to connect');
  }

  /** It would be of no help. */
  dismissWarm(why: string): void {
    const warm = this.#warm;
    if (warm !== undefined) this.#failed(warm, lost(warm.channel.endpoint, why));
  }

  /** How long a connection may take to be made, as busy as this process is with making them. */
  get connectMsMax(): number {
    return CONNECT_MS_MAX + this.#options.dials.allowanceMs;
  }

  describe(): ClientDescription['endpoints'] {
    const [current, standby] = [this.#current, this.#warm].map((link) => link?.channel.endpoint);
    return this.#options.endpoints.describe().map(({ endpoint, isFailing, lastError }) => {
      const otherwise = isFailing ? 'failing' : 'idle';
      const use = endpoint === current ? 'current' : endpoint === standby ? 'standby' : otherwise;
      return { endpoint, use, lastError };
    });
  }

  /** The connection to use, or how long to wait for one. */
  current(): Channel | number {
    if (this.state.value === 'CLOSED') return Number.POSITIVE_INFINITY;
    if (this.#current !== undefined) return this.#current.channel;
    const nowMs = this.#options.time.nowMs();
    if (nowMs < this.#notBeforeMs) return this.#notBeforeMs - nowMs;
    const warm = this.#warm;
    this.#warm = undefined;
    if (this.#refillDueMs <= nowMs) this.#refillLater(nowMs);
    const link = warm ?? this.#dialNext(nowMs);
    if (typeof link === 'number') return link;
    this.#current = link;
    if (!link.isConnected) this.#alarm.by(nowMs + this.#aloneMs);
    else if (!this.isSure) this.#keepWarm();
    // `#keepWarm` can end the first contact, which closes this connection if the endpoints belong to two clusters.
    if (this.#current !== link) return this.current();
    this.state.set(this.state.value === 'IDLE' ? 'CONNECTING' : this.state.value);
    return link.channel;
  }

  /** Called for each connection that is left. `isWell`: it stays, as the spare one. */
  onLeave(listener: (left: Channel, isWell: boolean) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** The member answers. False: it belongs to others, and was left. */
  heard(channel: Channel): boolean {
    const link = this.#current;
    if (link === undefined || link.channel !== channel) return true;
    const { endpoint, history } = channel;
    const nowMs = this.#options.time.nowMs();
    if (!this.cluster.hear(endpoint, history, nowMs)) {
      this.leave(channel, stranger(endpoint));
      return false;
    }
    if (link.heardAtMs === undefined) this.#settle(link, nowMs);
    return true;
  }

  /** It refused what was meant for the history `meant`. True: ours is another by now, and it may be asked again. */
  misdirected(channel: Channel, meant: string): boolean {
    if (!this.heard(channel)) return false;
    if (this.cluster.history !== meant) return true;
    this.leave(channel, stranger(channel.endpoint));
    return false;
  }

  #settle(link: Link, nowMs: number): void {
    const { endpoints, log } = this.#options;
    const { endpoint } = link.channel;
    link.heardAtMs = nowMs;
    link.isConnected = true;
    endpoints.succeeded(endpoint);
    const isReconnect = this.state.value === 'DEGRADED';
    this.state.set('READY');
    const fields = { event: 'connection.ready', endpoint, isReconnect };
    log.info(fields, isReconnect ? 'connection regained' : 'connected');
    // Without another one, there is nobody to turn to yet.
    if (endpoints.all.length === 1) this.#askMembers(link);
    this.#keepWarm();
  }

  /** It failed, hung or asked to be left. Does nothing when it was left before. */
  leave(channel: Channel, error: RollcallError): void {
    const link = this.#current;
    if (link === undefined || link.channel !== channel) return;
    const { endpoint } = channel;
    const nowMs = this.#options.time.nowMs();
    this.#current = undefined;
    this.lastError = link.refusal ?? error;
    if (link.heardAtMs !== undefined) this.cluster.used(nowMs);
    this.#options.endpoints.failed(endpoint, nowMs, plainText(error));
    this.#countFlap(link, nowMs);
    const fields = { event: 'connection.failed', endpoint, error };
    if (this.state.value === 'READY') {
      this.state.set('DEGRADED');
      this.#options.log.warn(fields, `connection lost: ${plainText(error)}`);
    } else this.#options.log.debug(fields, `no connection: ${plainText(error)}`);
    link.settled();
    channel.close();
    for (const listener of [...this.#listeners]) listener(channel, false);
  }

  /** A call was not answered in time: whoever does not even say how it is, is left. */
  doubt(channel: Channel): void {
    if (this.#doubted === channel) return;
    this.#doubted = channel;
    channel
      .ask(services.Cluster.Status, {}, { timeoutMs: STATUS_TIMEOUT_MS })
      .catch((error: RollcallError) => this.leave(channel, error))
      .finally(() => {
        this.#doubted = undefined;
      });
  }

  /** Both are well: the spare connection is used from now on, and the one in use is the spare one. */
  #trade(current: Link, spare: Link): void {
    this.cluster.used(this.#options.time.nowMs());
    this.#current = spare;
    this.#warm = current;
    current.heardAtMs = undefined;
    const { endpoint } = spare.channel;
    this.#options.log.info({ endpoint }, 'moved to a member with fewer clients');
    for (const listener of [...this.#listeners]) listener(current.channel, true);
  }

  close(): void {
    this.#alarm.stop();
    this.#contact?.stop();
    for (const link of [this.#current, this.#warm]) {
      link?.settled();
      link?.channel.close();
    }
    this.#current = undefined;
    this.#warm = undefined;
    this.state.close('CLOSED');
  }

  /** Connections that break soon after they began are not made in a tight circle. */
  #countFlap(link: Link, nowMs: number): void {
    if (link.heardAtMs === undefined) return;
    this.#flaps = nowMs - link.heardAtMs >= STEADY_MS ? 0 : this.#flaps + 1;
    const { endpoints, random } = this.#options;
    if (this.#flaps >= 2)
      this.#notBeforeMs = nowMs + delayMs(endpoints.backoff, this.#flaps, random);
  }

  get #aloneMs(): number {
    return DIAL_ALONE_MS + this.#options.dials.allowanceMs * ALONE_SHARE;
  }

  #refillLater(nowMs: number, withinMs = REFILL_WITHIN_MS): void {
    this.#refillDueMs = nowMs + this.#options.random.below(withinMs);
    this.#isHurried = false;
  }

  #dialNext(nowMs: number): Link | number {
    const choice = this.#options.endpoints.choose(nowMs);
    if (choice === undefined) return Number.POSITIVE_INFINITY;
    return choice.waitMs > 0 ? choice.waitMs : this.#dial(choice.endpoint);
  }

  #dial(endpoint: string): Link {
    const channel = this.#options.open(endpoint);
    const sinceMs = this.#options.time.nowMs();
    const settled = this.#options.dials.began();
    const link: Link = { channel, sinceMs, heardAtMs: undefined, isConnected: false, settled };
    channel.connect({
      connected: () => {
        link.isConnected = true;
        link.sinceMs = this.#options.time.nowMs();
        settled();
        this.#outrun(link);
        this.#introduce(link);
      },
      failed: (error) => this.#failed(link, error),
    });
    return link;
  }

  #begin(former?: FirstContact): void {
    this.isSure = false;
    this.#toldEarly = undefined;
    const over = (error: RollcallError | undefined, members: readonly MemberInfo[]): void => {
      this.#contact = undefined;
      this.isSure = true;
      if (error === undefined) this.#settleDown(members);
      for (const tell of this.#unsure.splice(0)) tell(error);
      if (error !== undefined) this.#tear(error, contact);
    };
    const { time, endpoints } = this.#options;
    const undecided = () => this.#keepWarm();
    const contact = new FirstContact({ time, endpoints, over, undecided }, former);
    this.#contact = contact;
  }

  /** From now on calls say for which history they are meant. */
  #settleDown(members: readonly MemberInfo[]): void {
    const nowMs = this.#options.time.nowMs();
    for (const link of [this.#current, this.#warm]) {
      if (link !== undefined) this.cluster.hear(link.channel.endpoint, link.channel.history, nowMs);
    }
    const addresses = members.length > 0 ? addressesOf(members) : this.#toldEarly;
    if (addresses !== undefined) this.learn(addresses);
  }

  /** It is not known which cluster is meant, so none is used. */
  #tear(error: RollcallError, contact: FirstContact): void {
    const { endpoints, time } = this.#options;
    const links = [this.#current, this.#warm];
    this.dismissWarm('belongs to another cluster');
    if (this.#current !== undefined) this.leave(this.#current.channel, error);
    for (const link of links) if (link !== undefined) endpoints.succeeded(link.channel.endpoint);
    this.#notBeforeMs = time.nowMs() + TORN_MS;
    this.#begin(contact);
  }

  /** Whose is it? The one in use says it by itself, unless there is another that may say otherwise. */
  #introduce(link: Link): void {
    const { channel } = link;
    if (this.#contact !== undefined) {
      this.#contact.meet(channel, (error) => {
        link.refusal = error;
      });
      this.#keepWarm();
    } else if (link === this.#warm) {
      channel.ask(services.Cluster.Status, {}, { timeoutMs: STATUS_TIMEOUT_MS }).then(
        ({ clients }) => this.#examine(link, clients),
        () => undefined,
      );
    }
  }

  /** `there`: how many clients use the member of the spare connection. */
  async #evenOut(spare: Link, there: number): Promise<void> {
    const current = this.#current;
    if (current?.heardAtMs === undefined) return;
    const isBetter = await isCrowded(current.channel, there, this.#options.random);
    const isSame = current === this.#current && spare === this.#warm && spare.isConnected;
    if (isBetter && isSame) this.#trade(current, spare);
  }

  #examine(link: Link, clients: number): void {
    const { endpoint, history } = link.channel;
    const nowMs = this.#options.time.nowMs();
    if (link !== this.#warm) return;
    if (this.cluster.hear(endpoint, history, nowMs)) return void this.#evenOut(link, clients);
    if (this.#current?.heardAtMs !== undefined) this.cluster.used(nowMs);
    this.#failed(link, stranger(endpoint));
  }

  /** The second connection was made first. */
  #outrun(link: Link): void {
    const current = this.#current;
    if (link !== this.#warm || current === undefined || current.isConnected) return;
    this.leave(current.channel, lost(current.channel.endpoint, 'takes too long to connect'));
  }

  #failed(link: Link, error: RollcallError): void {
    this.leave(link.channel, error);
    if (link !== this.#warm) return;
    this.#warm = undefined;
    link.settled();
    link.channel.close();
    const nowMs = this.#options.time.nowMs();
    this.#options.endpoints.failed(link.channel.endpoint, nowMs, plainText(error));
    if (link.isConnected) this.#refillLater(nowMs);
    this.#keepWarm();
  }

  /** Undefined while there is no connection in use, or one beside it. */
  #vacancy(): Vacancy | undefined {
    const current = this.#current;
    if (this.#warm !== undefined || current === undefined) return undefined;
    const canWait = !this.#isHurried && this.#putOffs < PUT_OFFS_MAX;
    if (current.isConnected && this.isSure) return { current, dueMs: this.#refillDueMs, canWait };
    const isWanted = current.isConnected && this.#contact?.isUndecided === true;
    const dueMs = isWanted ? Number.NEGATIVE_INFINITY : current.sinceMs + this.#aloneMs;
    return { current, dueMs, canWait: false };
  }

  /** A connection that can wait is left to the alarm, which tells whether this process has time for it. */
  #keepWarm(): void {
    const vacancy = this.#vacancy();
    if (vacancy === undefined) return;
    const nowMs = this.#options.time.nowMs();
    if (vacancy.canWait || nowMs < vacancy.dueMs) this.#alarm.by(Math.max(nowMs, vacancy.dueMs));
    else this.#dialBeside(vacancy.current, nowMs);
  }

  /**
   * A process whose timers ring late has too much to do. A spare connection can wait, and touches cannot: where thousands of
   * clients share a process, their spare connections took the time that they needed to keep their sessions.
   */
  #onAlarm(lateMs: number): void {
    const vacancy = this.#vacancy();
    if (vacancy === undefined) return;
    const nowMs = this.#options.time.nowMs();
    const isDue = nowMs >= vacancy.dueMs;
    const isPutOff = isDue && vacancy.canWait && lateMs >= LATE_MS;
    if (isDue && !isPutOff) return this.#dialBeside(vacancy.current, nowMs);
    if (isPutOff) {
      this.#putOffs++;
      this.#refillLater(nowMs);
    }
    this.#keepWarm();
  }

  #dialBeside(current: Link, nowMs: number): void {
    this.#putOffs = 0;
    // Only now: when a member dies, all of its clients take another connection into use at once.
    if (current.heardAtMs !== undefined) this.#askMembers(current);
    const choice = this.#options.endpoints.chooseBeside(current.channel.endpoint, nowMs);
    if (choice?.waitMs === 0) this.#warm = this.#dial(choice.endpoint);
    else this.#contact?.alone();
    if (choice !== undefined && choice.waitMs > 0) this.#alarm.by(nowMs + choice.waitMs);
  }

  #askMembers({ channel }: Link): void {
    const nowMs = this.#options.time.nowMs();
    if (nowMs - this.#learnedAtMs < LEARN_EVERY_MS || !this.#options.learnMembers) return;
    this.#learnedAtMs = nowMs;
    channel.ask(services.Cluster.Members, {}, { timeoutMs: STATUS_TIMEOUT_MS }).then(
      ({ members }) => this.learn(addressesOf(members)),
      // Asked again at the next connection; the endpoints known so far serve until then.
      () => {
        this.#learnedAtMs = Number.NEGATIVE_INFINITY;
      },
    );
  }

  /**
   * Adds the addresses of the members to the endpoints. During the first contact they are only kept: otherwise it could ask two members of
   * one cluster, and miss the endpoint of another.
   */
  learn(addresses: readonly string[]): void {
    const { endpoints, learnMembers, time } = this.#options;
    if (!learnMembers || this.state.value === 'CLOSED') return;
    if (!this.isSure) {
      this.#toldEarly = addresses;
      return;
    }
    const nowMs = time.nowMs();
    this.#learnedAtMs = nowMs;
    endpoints.learn(addresses);
    // All clients of a member hear at once that there is another one.
    if (this.#refillDueMs <= nowMs) this.#refillLater(nowMs);
    this.#keepWarm();
  }
}

function addressesOf(members: readonly MemberInfo[]): readonly string[] {
  return members.map(({ address }) => address).filter(Boolean);
}

/** How many clients a member has is not waited for any longer: in calm times even one on another continent answers by then. */
const COUNT_TIMEOUT_MS = 250;
/** So few more are no crowd. */
const FEW = 4;
/** What is drawn is a part of one, this fine. */
const DRAWS = 1_000_000;

/**
 * Whether to use the spare connection instead, because its member has far fewer clients. A restarted member has none at first:
 * if it stayed so, too many would have to move at once when one of the others fails. `there`: clients of the other member. Of all that ask, as many say yes as make it even. A member that is slow to answer has
 * enough to do: moving would add to it.
 */
export async function isCrowded(current: Channel, there: number, random: Random): Promise<boolean> {
  // At most half may ever move: the others need not ask, and thousands may come to this within seconds.
  const draw = random.below(DRAWS) / DRAWS;
  if (draw < 1 / 2) return false;
  const terms = { timeoutMs: COUNT_TIMEOUT_MS };
  const answer = await current.ask(services.Cluster.Status, {}, terms).catch(() => undefined);
  const here = answer?.clients ?? 0;
  return here >= 2 * there + FEW && draw >= (here + there) / (2 * here);
}

/** What one more handshake costs the others, about. */
const PER_DIAL_MS = 10;
/** However many there are, a member that has not answered by then does not. */
const ALLOWANCE_MS_MAX = 30_000;

/**
 * How many connections this process is making. They share its processor: a thousand clients that lose
 * their member at once must not each take the others' handshakes for a member that hangs, or none of them
 * would ever finish one.
 */
export class Dials {
  #underWay = 0;

  /** Returns what to call, any number of times, when it is made, failed or given up. */
  began(): () => void {
    let isOver = false;
    this.#underWay++;
    return () => {
      if (!isOver) this.#underWay--;
      isOver = true;
    };
  }

  /** What the others that are being made may cost one of them. */
  get allowanceMs(): number {
    return Math.min(ALLOWANCE_MS_MAX, Math.max(0, this.#underWay - 1) * PER_DIAL_MS);
  }
}

/** Of this process. */
export const processDials = new Dials();
