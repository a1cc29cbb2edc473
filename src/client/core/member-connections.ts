/**
 * Manages a client's connections: an active one, and a warm standby to another member so that
 * failover from a dead or hung member needs no dial. When the active connection is abandoned, every
 * stream on it is notified once. The first stream to detect a failure triggers the failover for
 * all.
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

/** Timeout of the Status and Members RPCs that identify and probe a member. */
const STATUS_TIMEOUT_MS = 2_000;
/**
 * Hedging delay. If a connection or its first response takes longer than this, a second member is
 * dialed in parallel and the first to connect is used.
 */
const DIAL_ALONE_MS = 250;
/**
 * Fraction of the concurrent-dial allowance that is added to the hedging delay. It is small,
 * although hedging doubles the cost of each connection.
 */
const ALONE_SHARE = 0.1;
/** Base timeout for establishing a connection. */
const CONNECT_MS_MAX = 1_500;
/** A connection that lasts less than this counts as a flap. */
const STEADY_MS = 1_000;
/**
 * Retry interval while the configured endpoints belong to different clusters and a call needs a
 * connection.
 */
const TORN_MS = 1_000;
/**
 * Minimum interval between polls of the member list. Polling is only needed without a session
 * stream or with older members, because streams push the list.
 */
const LEARN_EVERY_MS = 60_000;
/**
 * Jitter window for replacing the standby connection. When a member dies, two thirds of all clients
 * need a new standby while the surviving members are still taking over its load. Thousands of
 * clients may also start at once.
 */
const REFILL_WITHIN_MS = 10_000;
/**
 * Shorter jitter window for dialing a standby when the active member looks unhealthy, which
 * thousands of clients may notice at once.
 */
const HURRIED_WITHIN_MS = 1_000;
/**
 * Maximum number of times that dialing the standby is deferred (about one minute in total). After
 * that it is dialed even if the event loop is lagging.
 */
const PUT_OFFS_MAX = 12;

interface Link {
  readonly channel: Channel;
  /** Time at which dialing started or, once connected, at which the connection was established. */
  sinceMs: number;
  heardAtMs: number | undefined;
  isConnected: boolean;
  /**
   * The member's rejection, which it sends before closing the connection. It is reported instead of
   * the resulting connection loss.
   */
  refusal?: RollcallError;
  /** Reports to the dial counter that this dial has finished, successfully or not. */
  readonly settled: () => void;
}

/** Describes the missing standby connection and when to dial it. */
interface Vacancy {
  readonly current: Link;
  /** Time at which the standby should be dialed. */
  readonly dueMs: number;
  /** True if the active connection is healthy, so dialing the standby can be deferred. */
  readonly canWait: boolean;
}

export class Links {
  readonly state = new StateCell<ClientState>('IDLE');
  readonly cluster: OwnCluster;
  /**
   * True once all responding endpoints are known to belong to one cluster, so that calls may be
   * sent.
   */
  isSure = true;
  readonly #options: LinksOptions;
  readonly #listeners = new Set<(left: Channel, isWell: boolean) => void>();
  readonly #alarm: Alarm;
  /** Earliest time at which a new standby connection may be dialed. */
  #refillDueMs = Number.NEGATIVE_INFINITY;
  /** True if the active member has looked unhealthy since the standby dial was last scheduled. */
  #isHurried = false;
  /** Number of times that the current standby dial has been deferred. */
  #putOffs = 0;
  #learnedAtMs = Number.NEGATIVE_INFINITY;
  /** The check that all endpoints belong to one cluster, while it is running. */
  #contact: FirstContact | undefined;
  /**
   * Member addresses received during the cluster check. They are applied once the check completes.
   */
  #toldEarly: readonly string[] | undefined;
  #unsure: ((error: RollcallError | undefined) => void)[] = [];
  #current: Link | undefined;
  #warm: Link | undefined;
  /** The channel on which a health probe is in flight. */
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

  /**
   * Calls the listener once when the cluster check completes, with an error if calls may not be
   * sent.
   */
  onceSure(listener: (error: RollcallError | undefined) => void): void {
    this.#unsure.push(listener);
  }

  /** The last connection error while no member is reachable, or undefined while one is. */
  get cutOffBy(): RollcallError | undefined {
    return this.state.value === 'READY' ? undefined : this.lastError;
  }

  /** True if every endpoint has been tried and none is responding. */
  get isExhausted(): boolean {
    return this.#current?.heardAtMs === undefined && this.#options.endpoints.allFailed;
  }

  /** The standby channel to another member, if it is connected. */
  get warm(): Channel | undefined {
    return this.#warm?.isConnected === true ? this.#warm.channel : undefined;
  }

  /** Dials the standby connection sooner, because a failover may be needed. */
  hurryWarm(): void {
    const nowMs = this.#options.time.nowMs();
    // Randomize only once. The minimum of many random delays would be near zero for all clients.
    if (this.#refillDueMs > nowMs + HURRIED_WITHIN_MS) this.#refillLater(nowMs, HURRIED_WITHIN_MS);
    this.#isHurried = true;
    const warm = this.#warm;
    if (warm === undefined) this.#keepWarm();
    else if (!warm.isConnected && nowMs - warm.sinceMs >= this.connectMsMax)
      this.dismissWarm('timed out while connecting');
  }

  /** Discards the standby connection because it is not a usable failover target. */
  dismissWarm(why: string): void {
    const warm = this.#warm;
    if (warm !== undefined) this.#failed(warm, lost(warm.channel.endpoint, why));
  }

  /** Connect timeout, extended according to the number of concurrent dials in this process. */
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

  /**
   * Returns the active channel, dialing one if necessary, or else the milliseconds to wait before
   * trying again.
   */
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
    // `#ensureStandby` can complete the cluster check, which closes this connection if the
    // endpoints belong to different clusters.
    if (this.#current !== link) return this.current();
    this.state.set(this.state.value === 'IDLE' ? 'CONNECTING' : this.state.value);
    return link.channel;
  }

  /**
   * Registers a listener for when the active connection is abandoned. `isHealthy` is true if it
   * stays open as the standby.
   */
  onLeave(listener: (left: Channel, isWell: boolean) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Records a response on the channel. Returns false if the member belongs to another cluster, in
   * which case the connection is abandoned.
   */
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

  /**
   * Handles a WRONG_CLUSTER rejection of a request that was meant for `expectedEpoch`. Returns true
   * if the client has since switched epochs and can retry on this channel.
   */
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
    log.info(fields, isReconnect ? 'reconnected' : 'connected');
    // With only one known endpoint there is no failover target, so fetch the member list now.
    if (endpoints.all.length === 1) this.#askMembers(link);
    this.#keepWarm();
  }

  /**
   * Abandons the active connection because it failed, hung or was closed by the member. Does
   * nothing if `channel` is no longer active.
   */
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
    } else this.#options.log.debug(fields, `connection failed: ${plainText(error)}`);
    link.settled();
    channel.close();
    for (const listener of [...this.#listeners]) listener(channel, false);
  }

  /**
   * Probes a member after a call timed out, and abandons the connection if a Status RPC fails too.
   */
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

  /** Swaps the active and standby connections, both of which are healthy, to rebalance clients. */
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

  /**
   * Applies backoff when connections repeatedly break soon after opening, to avoid a tight
   * reconnect loop.
   */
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

  /**
   * Adopts the cluster epoch and member list after a successful cluster check. Later calls carry
   * the expected epoch.
   */
  #settleDown(members: readonly MemberInfo[]): void {
    const nowMs = this.#options.time.nowMs();
    for (const link of [this.#current, this.#warm]) {
      if (link !== undefined) this.cluster.hear(link.channel.endpoint, link.channel.history, nowMs);
    }
    const addresses = members.length > 0 ? addressesOf(members) : this.#toldEarly;
    if (addresses !== undefined) this.learn(addresses);
  }

  /**
   * Handles endpoints that belong to different clusters. The intended cluster is unknown, so all
   * connections are dropped and the check restarts.
   */
  #tear(error: RollcallError, contact: FirstContact): void {
    const { endpoints, time } = this.#options;
    const links = [this.#current, this.#warm];
    this.dismissWarm('belongs to a different cluster');
    if (this.#current !== undefined) this.leave(this.#current.channel, error);
    for (const link of links) if (link !== undefined) endpoints.succeeded(link.channel.endpoint);
    this.#notBeforeMs = time.nowMs() + TORN_MS;
    this.#begin(contact);
  }

  /**
   * Finds out which cluster a new connection belongs to. The active connection needs no extra RPC
   * unless the cluster check is running, because its first response carries the epoch.
   */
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

  /**
   * Moves to the standby's member if it has far fewer clients. `standbyClients` is that member's
   * client count.
   */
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

  /** Abandons the active dial if the hedged second connection was established first. */
  #outrun(link: Link): void {
    const current = this.#current;
    if (link !== this.#warm || current === undefined || current.isConnected) return;
    this.leave(current.channel, lost(current.channel.endpoint, 'timed out while connecting'));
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

  /**
   * Returns when to dial a standby, or undefined if there is no active connection or a standby
   * already exists.
   */
  #vacancy(): Vacancy | undefined {
    const current = this.#current;
    if (this.#warm !== undefined || current === undefined) return undefined;
    const canWait = !this.#isHurried && this.#putOffs < PUT_OFFS_MAX;
    if (current.isConnected && this.isSure) return { current, dueMs: this.#refillDueMs, canWait };
    const isWanted = current.isConnected && this.#contact?.isUndecided === true;
    const dueMs = isWanted ? Number.NEGATIVE_INFINITY : current.sinceMs + this.#aloneMs;
    return { current, dueMs, canWait: false };
  }

  /**
   * Dials or schedules the standby connection. A deferrable dial always goes through the timer,
   * whose lag shows whether the process is overloaded.
   */
  #keepWarm(): void {
    const vacancy = this.#vacancy();
    if (vacancy === undefined) return;
    const nowMs = this.#options.time.nowMs();
    if (vacancy.canWait || nowMs < vacancy.dueMs) this.#alarm.by(Math.max(nowMs, vacancy.dueMs));
    else this.#dialBeside(vacancy.current, nowMs);
  }

  /**
   * Dials the standby when it is due, unless the timer fired late, which means that the process is
   * overloaded. Standby connections can wait but session heartbeats cannot: with thousands of
   * clients in one process, standby dials would otherwise starve the heartbeats.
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
    // Fetch the member list only now, not at failover: when a member dies, all of its clients fail
    // over at the same moment.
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
      // On failure, retry on the next connection and keep using the known endpoints until then.
      () => {
        this.#learnedAtMs = Number.NEGATIVE_INFINITY;
      },
    );
  }

  /**
   * Adds the members' addresses to the endpoint list. During the cluster check they are only
   * stored, because the check could otherwise query two members of one cluster and miss an endpoint
   * of another.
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
    // Add jitter, because all clients of a member are notified of a new member at the same time.
    if (this.#refillDueMs <= nowMs) this.#refillLater(nowMs);
    this.#keepWarm();
  }
}

function addressesOf(members: readonly MemberInfo[]): readonly string[] {
  return members.map(({ address }) => address).filter(Boolean);
}

/**
 * Timeout for fetching a member's client count. Under normal load, even a member on another
 * continent responds within it.
 */
const COUNT_TIMEOUT_MS = 250;
/** A difference of fewer clients than this does not justify moving. */
const FEW = 4;
/** Resolution of the random fraction that decides whether a client moves. */
const DRAWS = 1_000_000;

/**
 * Returns true if this client should move to the standby member because it has far fewer clients. A
 * restarted member starts with none; without rebalancing, too many clients would move at once when
 * another member fails. The decision is randomized so that just enough clients move to even out the
 * load. If the active member responds slowly, the client stays, because moving would add load.
 */
export async function isCrowded(current: Channel, there: number, random: Random): Promise<boolean> {
  // At most half of the clients ever need to move. The rest skip the RPC, since thousands may get
  // here within seconds.
  const draw = random.below(DRAWS) / DRAWS;
  if (draw < 1 / 2) return false;
  const terms = { timeoutMs: COUNT_TIMEOUT_MS };
  const answer = await current.ask(services.Cluster.Status, {}, terms).catch(() => undefined);
  const here = answer?.clients ?? 0;
  return here >= 2 * there + FEW && draw >= (here + there) / (2 * here);
}

/** Approximate delay that each concurrent handshake adds to the others. */
const PER_DIAL_MS = 10;
/** Upper bound on the extra connect time, regardless of the number of concurrent dials. */
const ALLOWANCE_MS_MAX = 30_000;

/**
 * Counts the connection attempts in progress in this process, to extend connect timeouts
 * accordingly. Handshakes share the CPU: if a thousand clients lose their member at once and
 * mistake each other's load for a hung member, none of them ever finishes a handshake.
 */
export class Dials {
  #underWay = 0;

  /**
   * Records the start of a dial. Returns an idempotent function to call when the dial succeeds,
   * fails or is abandoned.
   */
  began(): () => void {
    let isOver = false;
    this.#underWay++;
    return () => {
      if (!isOver) this.#underWay--;
      isOver = true;
    };
  }

  /** Extra time to allow for a dial because of the other dials in progress. */
  get allowanceMs(): number {
    return Math.min(ALLOWANCE_MS_MAX, Math.max(0, this.#underWay - 1) * PER_DIAL_MS);
  }
}

/** The dial counter shared by all clients in this process. */
export const processDials = new Dials();
