/**
 * Manages a client's connections: an active one, and a warm standby to another member so that
 * failover from a dead or hung member needs no dial. When the active connection is abandoned, every
 * stream on it is notified once. The first stream to detect a failure triggers the failover for
 * all.
 *
 * A client that only keeps instances registered has time to dial when it fails over. It has a
 * standby only temporarily, while its member looks unhealthy and after a failover.
 */
import type { MemberInfo } from '../../gen/index.js';
import { backoffDelayMs } from '../../lib/backoff.js';
import type { Random, Time } from '../../lib/environment.js';
import type { RollcallError } from '../../model/errors.js';
import { messageWithoutCode } from '../../rpc/error-conversion.js';
import { services } from '../../rpc/service-definitions.js';
import type { ClientDescription, ClientLogger, ClientState } from '../types.js';
import type { Channel, ChannelFactory } from './channel.js';
import { ClusterIdentity, EndpointClusterCheck } from './cluster-identity.js';
import type { Endpoints } from './endpoints.js';
import { ObservableValue } from './observable.js';
import { connectionLostError, foreignClusterError } from './operation.js';
import { DeadlineTimer, LATE_MS } from './timers.js';

export interface MemberConnectionsOptions {
  readonly endpoints: Endpoints;
  readonly open: ChannelFactory;
  readonly time: Time;
  readonly random: Random;
  readonly learnMembers: boolean;
  readonly log: ClientLogger;
  readonly dials: DialCounter;
}

/** Timeout of the Status and Members RPCs that identify and probe a member. */
const STATUS_TIMEOUT_MS = 2_000;
/**
 * Hedging delay. If a connection or its first response takes longer than this, a second member is
 * dialed in parallel and the first to connect is used.
 */
const HEDGE_DELAY_MS = 250;
/**
 * Connect timeouts are extended when the process has many connection attempts in progress. This
 * fraction of the extension is also added to the delay before a second member is dialed in
 * parallel.
 */
const HEDGE_ALLOWANCE_FRACTION = 0.1;
/** Base timeout for establishing a connection. */
const CONNECT_TIMEOUT_MS = 1_500;
/**
 * A connection that breaks sooner than this counts as flapping. Repeated flapping triggers
 * reconnect backoff.
 */
const STABLE_CONNECTION_MS = 1_000;
/**
 * Retry interval while the configured endpoints belong to different clusters and a call needs a
 * connection.
 */
const CLUSTER_MISMATCH_RETRY_MS = 1_000;
/**
 * Minimum interval between polls of the member list. Polling is only needed without a session
 * stream or with older members, because streams push the list.
 */
const MEMBER_POLL_INTERVAL_MS = 60_000;
/**
 * Maximum random delay before replacing the standby (spare) connection. It spreads the load when
 * thousands of clients start at once, or need a new standby because a member died.
 */
const STANDBY_JITTER_MS = 10_000;
/**
 * Maximum random delay before opening a standby (spare) connection when the active member looks
 * unhealthy. Thousands of clients may notice that at once.
 */
const URGENT_STANDBY_JITTER_MS = 1_000;
/**
 * Maximum number of times that opening the standby (spare) connection is postponed because the
 * event loop is lagging, about one minute in total.
 */
const STANDBY_DEFERRALS_MAX = 12;
/**
 * How long a client without a permanent standby connection wants one after a sign of failure. It is
 * enough to dial it with jitter and to rebalance.
 */
const TEMPORARY_STANDBY_MS = 3 * STANDBY_JITTER_MS;
/**
 * How long the members may need after a failover to accept all clients of the failed member.
 * Meanwhile a pending dial does not time out, and a client without a permanent standby dials none.
 */
const RECONNECT_WINDOW_MS = 10_000;

interface MemberLink {
  readonly channel: Channel;
  /** Time at which dialing started or, once connected, at which the connection was established. */
  sinceMs: number;
  firstResponseAtMs: number | undefined;
  isConnected: boolean;
  /**
   * The authentication error that the member returned before closing the connection. It is reported
   * instead of the resulting connection loss.
   */
  rejection?: RollcallError;
  /** Reports to the dial counter that this dial has finished, successfully or not. */
  readonly finishDial: () => void;
}

/** Describes the missing standby connection and when to dial it. */
interface PendingStandby {
  readonly current: MemberLink;
  /** Time at which the standby should be dialed. */
  readonly dueMs: number;
  /** True if the active connection is healthy, so dialing the standby can be deferred. */
  readonly canDefer: boolean;
}

export class MemberConnections {
  readonly state = new ObservableValue<ClientState>('IDLE');
  readonly cluster: ClusterIdentity;
  /**
   * True once all responding endpoints are known to belong to one cluster, so that calls may be
   * sent.
   */
  isClusterVerified = true;
  readonly #options: MemberConnectionsOptions;
  readonly #listeners = new Set<(channel: Channel, isHealthy: boolean) => void>();
  readonly #timer: DeadlineTimer;
  /** Time until which the client wants a standby connection, or Infinity if it always does. */
  #standbyWantedUntilMs = Number.NEGATIVE_INFINITY;
  /** Earliest time at which a new standby connection may be dialed. */
  #standbyDueMs = Number.NEGATIVE_INFINITY;
  /** True if the active member has looked unhealthy since the standby dial was last scheduled. */
  #isStandbyUrgent = false;
  /** Number of times that the current standby dial has been deferred. */
  #standbyDeferrals = 0;
  #membersUpdatedAtMs = Number.NEGATIVE_INFINITY;
  /** The check that all endpoints belong to one cluster, while it is running. */
  #clusterCheck: EndpointClusterCheck | undefined;
  /**
   * Member addresses received while the client is still verifying that its endpoints belong to one
   * cluster. They are applied once that check completes.
   */
  #pendingAddresses: readonly string[] | undefined;
  #clusterCheckListeners: ((error: RollcallError | undefined) => void)[] = [];
  #active: MemberLink | undefined;
  #standby: MemberLink | undefined;
  /** The channel on which a health probe is in flight. */
  #probedChannel: Channel | undefined;
  /** End of the reconnect window that began when the last working connection was lost. */
  #reconnectUntilMs = Number.NEGATIVE_INFINITY;
  #flaps = 0;
  #notBeforeMs = 0;
  lastError: RollcallError | undefined;

  constructor(options: MemberConnectionsOptions) {
    this.#options = options;
    this.#timer = new DeadlineTimer(options.time, (_, lateMs) => this.#onTimer(lateMs));
    this.cluster = new ClusterIdentity(options);
    if (options.endpoints.all.length > 1) this.#startClusterCheck();
  }

  /**
   * Calls the listener once the client has checked that all endpoints belong to one cluster, with
   * an error if they do not.
   */
  onceClusterVerified(listener: (error: RollcallError | undefined) => void): void {
    this.#clusterCheckListeners.push(listener);
  }

  /** The last connection error while no member is reachable, or undefined while one is. */
  get disconnectError(): RollcallError | undefined {
    return this.state.value === 'READY' ? undefined : this.lastError;
  }

  /** True if every endpoint has been tried and none is responding. */
  get haveAllEndpointsFailed(): boolean {
    return this.#active?.firstResponseAtMs === undefined && this.#options.endpoints.allFailed;
  }

  /** The standby channel to another member, if it is connected. */
  get standby(): Channel | undefined {
    return this.#standby?.isConnected === true ? this.#standby.channel : undefined;
  }

  /** Keeps a standby connection from now on, for a stream that must fail over without delay. */
  keepStandby(): void {
    if (this.#standbyWantedUntilMs === Number.POSITIVE_INFINITY) return;
    this.#standbyWantedUntilMs = Number.POSITIVE_INFINITY;
    if (this.#active?.firstResponseAtMs !== undefined) this.#ensureStandby();
  }

  #wantStandbyTemporarily(nowMs: number): void {
    this.#standbyWantedUntilMs = Math.max(this.#standbyWantedUntilMs, nowMs + TEMPORARY_STANDBY_MS);
  }

  /** Dials the standby connection sooner, because a failover may be needed. */
  expediteStandby(): void {
    const nowMs = this.#options.time.nowMs();
    this.#wantStandbyTemporarily(nowMs);
    // Pick the random delay only once. Picking it on every call and keeping the earliest would make
    // all clients dial almost immediately.
    if (this.#standbyDueMs > nowMs + URGENT_STANDBY_JITTER_MS)
      this.#scheduleStandby(nowMs, URGENT_STANDBY_JITTER_MS);
    this.#isStandbyUrgent = true;
    if (this.#standby === undefined) this.#ensureStandby();
    else this.#expireStandbyDial(nowMs);
  }

  #expireStandbyDial(nowMs: number): void {
    const standbyLink = this.#standby;
    if (standbyLink?.isConnected === false && nowMs - standbyLink.sinceMs >= this.connectTimeoutMs)
      this.discardStandby('timed out while connecting');
  }

  /**
   * Called while the active dial is past the connect timeout. Returns true if it should continue.
   * After a member has failed, the dial may be in an accept queue behind thousands of others. If all
   * of them dialed again, the members would only ever accept abandoned connections. The hedged dial
   * still times out, so that an unreachable member does not keep the client from the others.
   */
  extendDial(nowMs: number): boolean {
    const canHedge = this.#options.endpoints.all.length > 2;
    if (nowMs >= this.#reconnectUntilMs || !canHedge) return false;
    this.#expireStandbyDial(nowMs);
    return true;
  }

  /** Discards the standby connection because it is not a usable failover target. */
  discardStandby(reason: string): void {
    const standbyLink = this.#standby;
    if (standbyLink !== undefined)
      this.#onLinkFailed(standbyLink, connectionLostError(standbyLink.channel.endpoint, reason));
  }

  /** Connect timeout, extended according to the number of concurrent dials in this process. */
  get connectTimeoutMs(): number {
    return CONNECT_TIMEOUT_MS + this.#options.dials.allowanceMs;
  }

  describe(): ClientDescription['endpoints'] {
    const [activeEndpoint, standbyEndpoint] = [this.#active, this.#standby].map(
      (link) => link?.channel.endpoint,
    );
    return this.#options.endpoints.describe().map(({ endpoint, isFailing, lastError }) => {
      const inactiveUse = isFailing ? 'failing' : 'idle';
      const endpointUse =
        endpoint === activeEndpoint
          ? 'current'
          : endpoint === standbyEndpoint
            ? 'standby'
            : inactiveUse;
      return { endpoint, use: endpointUse, lastError };
    });
  }

  /**
   * Returns the active channel, dialing one if necessary, or else the milliseconds to wait before
   * trying again.
   */
  getActiveChannel(): Channel | number {
    if (this.state.value === 'CLOSED') return Number.POSITIVE_INFINITY;
    if (this.#active !== undefined) return this.#active.channel;
    const nowMs = this.#options.time.nowMs();
    if (nowMs < this.#notBeforeMs) return this.#notBeforeMs - nowMs;
    const standbyLink = this.#standby;
    this.#standby = undefined;
    if (this.#standbyDueMs <= nowMs) this.#scheduleStandby(nowMs);
    const link = standbyLink ?? this.#dialNext(nowMs);
    if (typeof link === 'number') return link;
    this.#active = link;
    if (!link.isConnected) this.#timer.fireBy(nowMs + this.#hedgeDelayMs);
    else if (!this.isClusterVerified) this.#ensureStandby();
    // `#ensureStandby` can complete the cluster check, which closes this connection if the
    // endpoints belong to different clusters.
    if (this.#active !== link) return this.getActiveChannel();
    this.state.set(this.state.value === 'IDLE' ? 'CONNECTING' : this.state.value);
    return link.channel;
  }

  /**
   * Registers a listener for when the active connection is abandoned. `isHealthy` is true if it
   * stays open as the standby.
   */
  onAbandon(listener: (channel: Channel, isHealthy: boolean) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Records a response on the channel. Returns false if the member belongs to another cluster, in
   * which case the connection is abandoned.
   */
  recordResponse(channel: Channel): boolean {
    const link = this.#active;
    if (link === undefined || link.channel !== channel) return true;
    const { endpoint, clusterEpoch } = channel;
    const nowMs = this.#options.time.nowMs();
    if (!this.cluster.observeEpoch(endpoint, clusterEpoch, nowMs)) {
      this.abandon(channel, foreignClusterError(endpoint));
      return false;
    }
    if (link.firstResponseAtMs === undefined) this.#markReady(link, nowMs);
    return true;
  }

  /**
   * Handles a WRONG_CLUSTER rejection of a request that was meant for `expectedEpoch`. Returns true
   * if the client has since switched epochs and can retry on this channel.
   */
  handleWrongCluster(channel: Channel, expectedEpoch: string): boolean {
    if (!this.recordResponse(channel)) return false;
    if (this.cluster.clusterEpoch !== expectedEpoch) return true;
    this.abandon(channel, foreignClusterError(channel.endpoint));
    return false;
  }

  #markReady(link: MemberLink, nowMs: number): void {
    const { endpoints, log } = this.#options;
    const { endpoint } = link.channel;
    link.firstResponseAtMs = nowMs;
    link.isConnected = true;
    endpoints.recordSuccess(endpoint);
    const isReconnect = this.state.value === 'DEGRADED';
    this.state.set('READY');
    const fields = { event: 'connection.ready', endpoint, isReconnect };
    log.info(fields, isReconnect ? 'reconnected' : 'connected');
    // With only one known endpoint there is no failover target, so fetch the member list now.
    if (endpoints.all.length === 1) this.#pollMembers(link);
    this.#ensureStandby();
  }

  /**
   * Abandons the active connection because it failed, hung or was closed by the member. Does
   * nothing if `channel` is no longer active.
   */
  abandon(channel: Channel, error: RollcallError): void {
    const link = this.#active;
    if (link === undefined || link.channel !== channel) return;
    const { endpoint } = channel;
    const nowMs = this.#options.time.nowMs();
    this.#active = undefined;
    this.lastError = link.rejection ?? error;
    if (link.firstResponseAtMs !== undefined) {
      this.cluster.recordContact(nowMs);
      this.#wantStandbyTemporarily(nowMs);
      this.#reconnectUntilMs = nowMs + RECONNECT_WINDOW_MS;
      if (this.#standbyWantedUntilMs !== Number.POSITIVE_INFINITY)
        this.#scheduleStandby(this.#reconnectUntilMs);
    }
    this.#options.endpoints.recordFailure(endpoint, nowMs, messageWithoutCode(error));
    this.#countFlap(link, nowMs);
    const fields = { event: 'connection.failed', endpoint, error };
    if (this.state.value === 'READY') {
      this.state.set('DEGRADED');
      this.#options.log.warn(fields, `connection lost: ${messageWithoutCode(error)}`);
    } else this.#options.log.debug(fields, `connection failed: ${messageWithoutCode(error)}`);
    link.finishDial();
    channel.close();
    for (const listener of [...this.#listeners]) listener(channel, false);
  }

  /**
   * Probes a member after a call timed out, and abandons the connection if a Status RPC fails too.
   */
  probe(channel: Channel): void {
    if (this.#probedChannel === channel) return;
    this.#probedChannel = channel;
    channel
      .callUnary(services.Cluster.Status, {}, { timeoutMs: STATUS_TIMEOUT_MS })
      .catch((error: RollcallError) => this.abandon(channel, error))
      .finally(() => {
        this.#probedChannel = undefined;
      });
  }

  /** Swaps the active and standby connections, both of which are healthy, to rebalance clients. */
  #swapWithStandby(activeLink: MemberLink, standbyLink: MemberLink): void {
    const nowMs = this.#options.time.nowMs();
    this.cluster.recordContact(nowMs);
    // The previous connection must stay open until its sessions have reattached.
    this.#wantStandbyTemporarily(nowMs);
    this.#active = standbyLink;
    this.#standby = activeLink;
    activeLink.firstResponseAtMs = undefined;
    const { endpoint } = standbyLink.channel;
    this.#options.log.info({ endpoint }, 'moved to a member with fewer clients');
    for (const listener of [...this.#listeners]) listener(activeLink.channel, true);
  }

  close(): void {
    this.#timer.stop();
    this.#clusterCheck?.stop();
    for (const link of [this.#active, this.#standby]) {
      link?.finishDial();
      link?.channel.close();
    }
    this.#active = undefined;
    this.#standby = undefined;
    this.state.close('CLOSED');
  }

  /**
   * Applies backoff when connections repeatedly break soon after opening, to avoid a tight
   * reconnect loop.
   */
  #countFlap(link: MemberLink, nowMs: number): void {
    if (link.firstResponseAtMs === undefined) return;
    this.#flaps = nowMs - link.firstResponseAtMs >= STABLE_CONNECTION_MS ? 0 : this.#flaps + 1;
    const { endpoints, random } = this.#options;
    if (this.#flaps >= 2)
      this.#notBeforeMs = nowMs + backoffDelayMs(endpoints.backoff, this.#flaps, random);
  }

  get #hedgeDelayMs(): number {
    return HEDGE_DELAY_MS + this.#options.dials.allowanceMs * HEDGE_ALLOWANCE_FRACTION;
  }

  #scheduleStandby(nowMs: number, jitterMs = STANDBY_JITTER_MS): void {
    this.#standbyDueMs = nowMs + this.#options.random.below(jitterMs);
    this.#isStandbyUrgent = false;
  }

  #dialNext(nowMs: number): MemberLink | number {
    const nextEndpoint = this.#options.endpoints.choose(nowMs);
    if (nextEndpoint === undefined) return Number.POSITIVE_INFINITY;
    return nextEndpoint.waitMs > 0 ? nextEndpoint.waitMs : this.#dial(nextEndpoint.endpoint);
  }

  #dial(endpoint: string): MemberLink {
    const channel = this.#options.open(endpoint);
    const sinceMs = this.#options.time.nowMs();
    const finishDial = this.#options.dials.start();
    const link: MemberLink = {
      channel,
      sinceMs,
      firstResponseAtMs: undefined,
      isConnected: false,
      finishDial,
    };
    channel.connect({
      onConnected: () => {
        link.isConnected = true;
        link.sinceMs = this.#options.time.nowMs();
        finishDial();
        this.#preferFasterDial(link);
        this.#identifyMember(link);
        this.#closeStandbyIfUnwanted();
      },
      onFailed: (error) => this.#onLinkFailed(link, error),
    });
    return link;
  }

  #startClusterCheck(previousCheck?: EndpointClusterCheck): void {
    this.isClusterVerified = false;
    this.#pendingAddresses = undefined;
    const onComplete = (error: RollcallError | undefined, members: readonly MemberInfo[]): void => {
      this.#clusterCheck = undefined;
      this.isClusterVerified = true;
      if (error === undefined) this.#onClusterVerified(members);
      for (const listener of this.#clusterCheckListeners.splice(0)) listener(error);
      if (error !== undefined) this.#onClusterMismatch(error, clusterCheck);
    };
    const { time, endpoints } = this.#options;
    const onInconclusive = () => this.#ensureStandby();
    const clusterCheck = new EndpointClusterCheck(
      { time, endpoints, onComplete, onInconclusive },
      previousCheck,
    );
    this.#clusterCheck = clusterCheck;
  }

  /**
   * Adopts the cluster epoch and member list once all endpoints are verified to belong to one
   * cluster. Later calls carry that epoch.
   */
  #onClusterVerified(members: readonly MemberInfo[]): void {
    const nowMs = this.#options.time.nowMs();
    for (const link of [this.#active, this.#standby]) {
      if (link !== undefined)
        this.cluster.observeEpoch(link.channel.endpoint, link.channel.clusterEpoch, nowMs);
    }
    const addresses = members.length > 0 ? getClientAddresses(members) : this.#pendingAddresses;
    if (addresses !== undefined) this.updateMembers(addresses);
    this.#closeStandbyIfUnwanted();
  }

  /**
   * Handles endpoints that belong to different clusters. The intended cluster is unknown, so all
   * connections are dropped and the check restarts.
   */
  #onClusterMismatch(error: RollcallError, clusterCheck: EndpointClusterCheck): void {
    const { endpoints, time } = this.#options;
    const links = [this.#active, this.#standby];
    this.discardStandby('belongs to a different cluster');
    if (this.#active !== undefined) this.abandon(this.#active.channel, error);
    for (const link of links)
      if (link !== undefined) endpoints.recordSuccess(link.channel.endpoint);
    this.#notBeforeMs = time.nowMs() + CLUSTER_MISMATCH_RETRY_MS;
    this.#startClusterCheck(clusterCheck);
  }

  /**
   * Finds out which cluster a new connection belongs to. The active connection normally needs no
   * extra RPC for this, because its first response carries the cluster epoch.
   */
  #identifyMember(link: MemberLink): void {
    const { channel } = link;
    if (this.#clusterCheck !== undefined) {
      this.#clusterCheck.queryMember(channel, (error) => {
        link.rejection = error;
      });
      this.#ensureStandby();
    } else if (link === this.#standby) {
      channel.callUnary(services.Cluster.Status, {}, { timeoutMs: STATUS_TIMEOUT_MS }).then(
        ({ clients }) => this.#onStandbyStatus(link, clients),
        () => undefined,
      );
    }
  }

  /**
   * Moves to the standby's member if it has far fewer clients. `standbyClients` is that member's
   * client count.
   */
  async #rebalance(standbyLink: MemberLink, standbyClients: number): Promise<void> {
    const activeLink = this.#active;
    if (activeLink?.firstResponseAtMs === undefined) return;
    const shouldMove = await shouldRebalance(
      activeLink.channel,
      standbyClients,
      this.#options.random,
    );
    const isUnchanged =
      activeLink === this.#active && standbyLink === this.#standby && standbyLink.isConnected;
    if (shouldMove && isUnchanged) this.#swapWithStandby(activeLink, standbyLink);
  }

  #onStandbyStatus(link: MemberLink, clients: number): void {
    const { endpoint, clusterEpoch } = link.channel;
    const nowMs = this.#options.time.nowMs();
    if (link !== this.#standby) return;
    if (this.cluster.observeEpoch(endpoint, clusterEpoch, nowMs))
      return void this.#rebalance(link, clients);
    if (this.#active?.firstResponseAtMs !== undefined) this.cluster.recordContact(nowMs);
    this.#onLinkFailed(link, foreignClusterError(endpoint));
  }

  /** Abandons the active dial if the hedged second connection was established first. */
  #preferFasterDial(link: MemberLink): void {
    const activeLink = this.#active;
    if (link !== this.#standby || activeLink === undefined || activeLink.isConnected) return;
    this.abandon(
      activeLink.channel,
      connectionLostError(activeLink.channel.endpoint, 'timed out while connecting'),
    );
  }

  #onLinkFailed(link: MemberLink, error: RollcallError): void {
    this.abandon(link.channel, error);
    if (link !== this.#standby) return;
    this.#standby = undefined;
    link.finishDial();
    link.channel.close();
    const nowMs = this.#options.time.nowMs();
    this.#options.endpoints.recordFailure(link.channel.endpoint, nowMs, messageWithoutCode(error));
    if (link.isConnected) this.#scheduleStandby(nowMs);
    this.#ensureStandby();
  }

  /**
   * Returns when to dial a standby, or undefined if there is no active connection, or if a standby
   * already exists or is not wanted.
   */
  #getPendingStandby(): PendingStandby | undefined {
    const activeLink = this.#active;
    if (this.#standby !== undefined || activeLink === undefined) return undefined;
    const canDefer = !this.#isStandbyUrgent && this.#standbyDeferrals < STANDBY_DEFERRALS_MAX;
    if (activeLink.isConnected && this.isClusterVerified) {
      if (this.#options.time.nowMs() >= this.#standbyWantedUntilMs) return undefined;
      return { current: activeLink, dueMs: this.#standbyDueMs, canDefer };
    }
    const isNeededNow = activeLink.isConnected && this.#clusterCheck?.isInconclusive === true;
    const dueMs = isNeededNow ? Number.NEGATIVE_INFINITY : activeLink.sinceMs + this.#hedgeDelayMs;
    return { current: activeLink, dueMs, canDefer: false };
  }

  /**
   * Opens or schedules the standby (spare) connection. Unless it is urgent, it is opened from a
   * timer, so that it can be postponed if a late timer shows that the process is overloaded.
   */
  #ensureStandby(): void {
    const pendingStandby = this.#getPendingStandby();
    if (pendingStandby === undefined) return;
    const nowMs = this.#options.time.nowMs();
    if (pendingStandby.canDefer || nowMs < pendingStandby.dueMs)
      this.#timer.fireBy(Math.max(nowMs, pendingStandby.dueMs));
    else this.#dialStandby(pendingStandby.current, nowMs);
  }

  /**
   * Dials the standby when it is due, unless the timer fired late, which means that the process is
   * overloaded. Standby connections can wait but session heartbeats cannot: with thousands of
   * clients in one process, standby dials would otherwise starve the heartbeats.
   */
  #onTimer(lateMs: number): void {
    this.#closeStandbyIfUnwanted();
    const pendingStandby = this.#getPendingStandby();
    if (pendingStandby === undefined) return;
    const nowMs = this.#options.time.nowMs();
    const isDue = nowMs >= pendingStandby.dueMs;
    const isDeferred = isDue && pendingStandby.canDefer && lateMs >= LATE_MS;
    if (isDue && !isDeferred) return this.#dialStandby(pendingStandby.current, nowMs);
    if (isDeferred) {
      this.#standbyDeferrals++;
      this.#scheduleStandby(nowMs);
    }
    this.#ensureStandby();
  }

  /**
   * Closes a standby that is no longer wanted, or sets the timer to do so. One that hedges a dial
   * or is part of the cluster check stays.
   */
  #closeStandbyIfUnwanted(): void {
    const standbyLink = this.#standby;
    if (standbyLink === undefined) return;
    if (this.#options.time.nowMs() < this.#standbyWantedUntilMs)
      return this.#timer.fireBy(this.#standbyWantedUntilMs);
    if (this.#active?.isConnected !== true || !this.isClusterVerified) return;
    this.#standby = undefined;
    standbyLink.finishDial();
    standbyLink.channel.close();
  }

  #dialStandby(activeLink: MemberLink, nowMs: number): void {
    this.#standbyDeferrals = 0;
    // Refresh the member list while opening the standby connection rather than at failover, when
    // all clients of a dead member would ask at the same moment.
    if (activeLink.firstResponseAtMs !== undefined) this.#pollMembers(activeLink);
    const nextEndpoint = this.#options.endpoints.chooseStandby(activeLink.channel.endpoint, nowMs);
    if (nextEndpoint?.waitMs === 0) this.#standby = this.#dial(nextEndpoint.endpoint);
    else this.#clusterCheck?.markNoMoreEndpoints();
    if (nextEndpoint !== undefined && nextEndpoint.waitMs > 0)
      this.#timer.fireBy(nowMs + nextEndpoint.waitMs);
  }

  #pollMembers({ channel }: MemberLink): void {
    const nowMs = this.#options.time.nowMs();
    if (nowMs - this.#membersUpdatedAtMs < MEMBER_POLL_INTERVAL_MS || !this.#options.learnMembers)
      return;
    this.#membersUpdatedAtMs = nowMs;
    channel.callUnary(services.Cluster.Members, {}, { timeoutMs: STATUS_TIMEOUT_MS }).then(
      ({ members }) => this.updateMembers(getClientAddresses(members)),
      // On failure, retry on the next connection and keep using the known endpoints until then.
      () => {
        this.#membersUpdatedAtMs = Number.NEGATIVE_INFINITY;
      },
    );
  }

  /**
   * Adds the members' addresses to the endpoint list. This is postponed until the configured
   * endpoints are verified to belong to one cluster; otherwise that check could query two
   * discovered members and miss a misconfigured endpoint.
   */
  updateMembers(addresses: readonly string[]): void {
    const { endpoints, learnMembers, time } = this.#options;
    if (!learnMembers || this.state.value === 'CLOSED') return;
    if (!this.isClusterVerified) {
      this.#pendingAddresses = addresses;
      return;
    }
    const nowMs = time.nowMs();
    this.#membersUpdatedAtMs = nowMs;
    endpoints.updateDiscovered(addresses);
    // Add jitter, because all clients of a member are notified of a new member at the same time.
    if (this.#standbyDueMs <= nowMs) this.#scheduleStandby(nowMs);
    this.#ensureStandby();
  }
}

function getClientAddresses(members: readonly MemberInfo[]): readonly string[] {
  return members.map(({ address }) => address).filter(Boolean);
}

/**
 * Timeout for fetching a member's client count. Under normal load, even a member on another
 * continent responds within it.
 */
const CLIENT_COUNT_TIMEOUT_MS = 250;
/** A difference of fewer clients than this does not justify moving. */
const REBALANCE_MARGIN_CLIENTS = 4;
/** Resolution of the random fraction that decides whether a client moves. */
const RANDOM_RESOLUTION = 1_000_000;

/**
 * Returns true if this client should move to the standby member because it has far fewer clients. A
 * restarted member starts with none; without rebalancing, too many clients would move at once when
 * another member fails. The decision is randomized so that just enough clients move to even out the
 * load. If the active member responds slowly, the client stays, because moving would add load.
 */
export async function shouldRebalance(
  activeChannel: Channel,
  standbyClients: number,
  random: Random,
): Promise<boolean> {
  // Rebalancing never needs to move more than half of a member's clients, so a random half skips
  // the Status RPC. Thousands of clients may run this check within seconds.
  const randomFraction = random.below(RANDOM_RESOLUTION) / RANDOM_RESOLUTION;
  if (randomFraction < 1 / 2) return false;
  const callOptions = { timeoutMs: CLIENT_COUNT_TIMEOUT_MS };
  const status = await activeChannel
    .callUnary(services.Cluster.Status, {}, callOptions)
    .catch(() => undefined);
  const activeClients = status?.clients ?? 0;
  return (
    activeClients >= 2 * standbyClients + REBALANCE_MARGIN_CLIENTS &&
    randomFraction >= (activeClients + standbyClients) / (2 * activeClients)
  );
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
export class DialCounter {
  #inProgress = 0;

  /**
   * Records the start of a dial. Returns an idempotent function to call when the dial succeeds,
   * fails or is abandoned.
   */
  start(): () => void {
    let isFinished = false;
    this.#inProgress++;
    return () => {
      if (!isFinished) this.#inProgress--;
      isFinished = true;
    };
  }

  /** Extra time to allow for a dial because of the other dials in progress. */
  get allowanceMs(): number {
    return Math.min(ALLOWANCE_MS_MAX, Math.max(0, this.#inProgress - 1) * PER_DIAL_MS);
  }
}

/** The dial counter shared by all clients in this process. */
export const processDialCounter = new DialCounter();
