/**
 * Manages a client's connection to the cluster, as a state machine with two links. The *active* link
 * carries all streams and calls. The *candidate* is the one attempt to replace it, and exists only
 * while there is a reason to fail over.
 *
 *     no link ──dial──▶ active ──reason──▶ active + candidate ──candidate is better──▶ active
 *        ▲───closed───────┘ ▲──reason gone, or candidate failed──┘
 *
 * Invariant: an active link that is waiting for its first response stays open until a candidate has
 * connected, because closing it would lose its position in the member's backlog. Candidate dials
 * back off as the wait grows.
 */

import type { MemberInfo, StatusResponse } from '../../common/gen/index.js';
import { type Backoff, backoffDelayMs, equalJitterDelayMs } from '../../common/lib/backoff.js';
import type { Random, Time } from '../../common/lib/environment.js';
import { messageWithoutCode, type RollcallError } from '../../common/model/errors.js';
import { QUIET_MS_MAX, SLOW_TRANSFER_MS } from '../../common/model/stream-liveness.js';
import { services } from '../../common/rpc/service-definitions.js';
import { OUTAGE_WARNING_MS } from '../limits.js';
import type { ClientDescription, ClientLogger, ClientState } from '../types.js';
import type { Channel, ChannelFactory } from './channel.js';
import { ClusterIdentity, EndpointClusterCheck } from './cluster-identity.js';
import type { Endpoints } from './endpoints.js';
import { connectionLostError, foreignClusterError } from './errors.js';
import { toTransientLog } from './log.js';
import { ObservableValue } from './observable.js';
import { SILENCE_MS_MAX } from './silence-detector.js';
import { DeadlineTimer } from './timers.js';

export interface MemberConnectionsOptions {
  readonly endpoints: Endpoints;
  readonly open: ChannelFactory;
  readonly time: Time;
  readonly random: Random;
  readonly learnMembers: boolean;
  readonly log: ClientLogger;
}

/** Timeout of the Status and Members RPCs that identify and probe a member. */
const STATUS_TIMEOUT_MS = 2_000;
/** Time after which a dial is slow, unless the client has reason to expect an accept queue. */
const SLOW_DIAL_MS = 250;
/** Time that a candidate gets to connect. In an accept queue, it grows with the wait so far. */
const CANDIDATE_TIMEOUT = { minMs: 1_500, maxMs: 15_000 };
/** Backoff after a candidate that cost a member a connection, and was no better. */
const CANDIDATE_BACKOFF: Backoff = { baseMs: 500, maxMs: 3_000 };
/** A connection that ends sooner than this counts as flapping, which triggers reconnect backoff. */
const STABLE_CONNECTION_MS = 1_000;
/** Retry interval while the configured endpoints belong to different clusters. */
const CLUSTER_MISMATCH_RETRY_MS = 1_000;
const DIAL_TIMED_OUT = 'timed out while connecting';

interface MemberLink {
  readonly channel: Channel;
  /** Time at which dialing started, moved forward by pauses of this process. */
  dialedAtMs: number;
  /** How long a reconnecting client waits in the accept queue before it dials a candidate. */
  queueWaitMs: number;
  firstResponseAtMs?: number;
  lastResponseAtMs?: number;
  /** Until this time, a transfer on the connection explains any silence of the member. */
  busyUntilMs: number;
  /** When a slow transfer of any stream or call on the connection last made progress. */
  slowTransferAtMs?: number;
  isConnected: boolean;
  /**
   * The authentication error that the member returned before closing the connection. It is reported
   * instead of the resulting connection loss.
   */
  rejection?: RollcallError;
  /** The ping in flight, which concurrent calls share. */
  ping?: Promise<void> | undefined;
}

/**
 * The reasons to dial a candidate, most urgent first.
 *
 * - `silent`: the active member may hang. Any member that responds first is better.
 * - `unhealthy`: it responds, but cannot serve. Only a member that reports itself healthy is better.
 * - `verify`: the cluster check needs a second member. The client stays.
 * - `rebalance`: the active member has named one with fewer clients.
 */
const REASON_KINDS = ['silent', 'unhealthy', 'verify', 'rebalance'] as const;

export interface FailoverReason {
  readonly kind: (typeof REASON_KINDS)[number];
  /** What is wrong with the active member, as in "has no leader". */
  readonly text: string;
  /** The member to try, once. By default, all are tried in turn. */
  readonly endpoint?: string;
  /** Returns false once the active member has recovered. */
  applies(): boolean;
}

export interface ConnectionListener {
  onConnected?(): void;
  /** Called before the channel is closed. */
  onAbandoned(channel: Channel): void;
}

export class MemberConnections {
  /** If set, it is the default timeout of calls, and they wait for a member despite `failFast`. */
  outageTimeoutMs: number | undefined;
  readonly state = new ObservableValue<ClientState>('IDLE');
  readonly cluster: ClusterIdentity;
  /**
   * True once all responding endpoints are known to belong to one cluster, so that calls may be
   * sent.
   */
  isClusterVerified = true;
  readonly #options: MemberConnectionsOptions;
  readonly #listeners = new Set<ConnectionListener>();
  readonly #timer: DeadlineTimer;
  #hasRequestedMembers = false;
  /** The check that all endpoints belong to one cluster, while it is running. */
  #clusterCheck: EndpointClusterCheck | undefined;
  /**
   * Member addresses received while the client is still verifying that its endpoints belong to one
   * cluster. They are applied once that check completes.
   */
  #pendingAddresses: readonly string[] | undefined;
  #clusterCheckListeners: ((error: RollcallError | undefined) => void)[] = [];
  #active: MemberLink | undefined;
  #isClosed = false;
  #candidate: MemberLink | undefined;
  /** The reasons to leave the active link, with the time at which each arose. */
  readonly #reasons = new Map<FailoverReason, number>();
  #failedCandidates = 0;
  #candidateNotBeforeMs = 0;
  /** The channel on which a health probe is in flight. */
  #probedChannel: Channel | undefined;
  #flaps = 0;
  #outageWarningAtMs = Number.POSITIVE_INFINITY;
  #notBeforeMs = 0;
  lastError: RollcallError | undefined;
  /** True from a rejection of the credentials until a member serves the client again. */
  isUnauthenticated = false;
  /** The last connection error while no member is reachable, or undefined while one is. */
  readonly disconnectError = new ObservableValue<RollcallError | undefined>(undefined);

  constructor(options: MemberConnectionsOptions) {
    this.#options = options;
    this.#timer = new DeadlineTimer(options.time, (wasProcessPaused, lateMs) => {
      if (!wasProcessPaused) return this.#advance();
      for (const link of [this.#active, this.#candidate])
        if (link !== undefined) link.dialedAtMs += lateMs;
      // A dial may have completed during the pause. Process pending I/O before checking timeouts.
      this.#timer.fireBy(options.time.nowMs());
    });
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

  /**
   * True if every endpoint has been tried and none is reachable. A slow member is reachable, and a
   * load balancer may lead to other members, whereas a member's rejection is final.
   */
  get haveAllEndpointsFailed(): boolean {
    const { endpoints } = this.#options;
    if (this.#active?.firstResponseAtMs !== undefined || !endpoints.allFailed) return false;
    const code = this.lastError?.code;
    return (code !== 'UNAVAILABLE' && code !== 'TIMEOUT') || !endpoints.isWorthRetrying;
  }

  /** True if a client with the option `failFast` gives up now. */
  get mayFailFast(): boolean {
    return this.outageTimeoutMs === undefined && this.haveAllEndpointsFailed;
  }

  describe(): ClientDescription['endpoints'] {
    return this.#options.endpoints.describe().map(({ endpoint, isFailing, lastError }) => {
      const inactiveUse = isFailing ? 'failing' : 'idle';
      const use = endpoint === this.#active?.channel.endpoint ? 'current' : inactiveUse;
      return { endpoint, use, lastError };
    });
  }

  /**
   * Returns the active channel, dialing one if necessary, or else the milliseconds to wait before
   * trying again. `queueWaitMs` is how long the caller can wait for a member that may hang.
   */
  getActiveChannel(queueWaitMs = CANDIDATE_TIMEOUT.minMs): Channel | number {
    if (this.#isClosed) return Number.POSITIVE_INFINITY;
    if (this.#active === undefined) {
      const nowMs = this.#options.time.nowMs();
      const next = this.#options.endpoints.choose(nowMs);
      if (next === undefined) return Number.POSITIVE_INFINITY;
      const waitMs = Math.max(next.waitMs, this.#notBeforeMs - nowMs);
      if (waitMs > 0) return waitMs;
      this.#active = this.#dial(next.endpoint);
    }
    const link = this.#active;
    if (!link.isConnected && queueWaitMs < link.queueWaitMs) {
      link.queueWaitMs = queueWaitMs;
      this.#timer.fireBy(this.#getSlowDialMs(link));
    }
    if (this.state.value === 'IDLE') this.state.set('CONNECTING');
    return link.channel;
  }

  /** Adds a listener for the active connection. Returns a function that removes it. */
  listen(listener: ConnectionListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Looks for a better member for as long as the reason applies. It is idempotent. */
  requestFailover(channel: Channel, reason: FailoverReason): void {
    if (this.#active?.channel !== channel || this.#reasons.has(reason)) return;
    const nowMs = this.#options.time.nowMs();
    this.#reasons.set(reason, nowMs);
    this.#timer.fireBy(nowMs);
  }

  /** Moves to a member with fewer clients, if it is one that this client may use. */
  rebalanceTo(channel: Channel, endpoint: string): void {
    if (!this.#options.endpoints.all.includes(endpoint) || this.#reasons.size > 0) return;
    const text = 'has more clients than another member';
    this.requestFailover(channel, { kind: 'rebalance', text, endpoint, applies: () => true });
  }

  /** Returns whether the member has sent anything on the active channel after the given time. */
  hasRespondedSince(channel: Channel, sinceMs: number): boolean {
    return (
      this.#active?.channel === channel && (this.#active.lastResponseAtMs ?? sinceMs) > sinceMs
    );
  }

  /** Records a further message on a stream whose first one went through `recordResponse`. */
  recordActivity(nowMs: number): void {
    if (this.#active !== undefined) this.#active.lastResponseAtMs = nowMs;
  }

  /**
   * Records that a part of a large message has crossed the link, in either direction. A failover
   * would start that message again, so the longer it has taken, the longer a pause is tolerated, as
   * when TCP recovers from a loss. Whole messages say nothing about the other streams, which a
   * proxy may have sent to other members.
   */
  recordTransfer(channel: Channel, ageMs: number): void {
    const link = this.#active;
    if (link?.channel !== channel) return;
    const nowMs = this.#options.time.nowMs();
    const pauseMs = SILENCE_MS_MAX + Math.min(ageMs, QUIET_MS_MAX);
    link.lastResponseAtMs = nowMs;
    link.busyUntilMs = Math.max(link.busyUntilMs, nowMs + pauseMs);
    if (ageMs >= SLOW_TRANSFER_MS) link.slowTransferAtMs = nowMs;
  }

  /** Returns whether the active connection has carried a slow transfer in the last `periodMs`. */
  hasSlowTransferWithin(periodMs: number): boolean {
    const atMs = this.#active?.slowTransferAtMs;
    return atMs !== undefined && this.#options.time.nowMs() - atMs < periodMs;
  }

  /** Returns whether a large message explains why responses on the channel are late. */
  isTransferring(channel: Channel): boolean {
    const link = this.#active;
    return link?.channel === channel && this.#options.time.nowMs() < link.busyUntilMs;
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
    link.lastResponseAtMs = nowMs;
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
    endpoints.recordSuccess(endpoint);
    const isReconnect = this.state.value === 'DEGRADED';
    this.isUnauthenticated = false;
    this.disconnectError.set(undefined);
    this.state.set('READY');
    const fields = { event: 'connection.ready', endpoint, isReconnect };
    log.info(fields, isReconnect ? 'reconnected' : 'connected');
    // With only one known endpoint there is no failover target, so fetch the member list now.
    if (endpoints.all.length === 1) this.#fetchMembers(link);
  }

  /**
   * Abandons the active connection because it failed, hung or was closed by the member. Does
   * nothing if `channel` is no longer active. A candidate takes its place.
   */
  abandon(channel: Channel, error: RollcallError, isSilent = error.code === 'TIMEOUT'): void {
    const link = this.#active;
    if (link === undefined || link.channel !== channel) return;
    const { endpoint } = channel;
    const nowMs = this.#options.time.nowMs();
    this.#promoteCandidate();
    this.#recordError(link.rejection ?? error);
    if (link.firstResponseAtMs !== undefined) this.cluster.recordContact(nowMs);
    const wasSlow = isSilent && channel.isReached;
    this.#options.endpoints.recordFailure(endpoint, nowMs, messageWithoutCode(error), wasSlow);
    this.#countFlap(link, nowMs);
    const fields = { event: 'connection.failed', endpoint, error };
    if (this.state.value === 'READY') {
      this.state.set('DEGRADED');
      toTransientLog(this.#options.log).warn(
        fields,
        `connection lost: ${messageWithoutCode(error)}`,
      );
    } else this.#options.log.debug(fields, `connection failed: ${messageWithoutCode(error)}`);
    this.#release(channel);
  }

  #recordError(error: RollcallError): void {
    this.lastError = error;
    this.isUnauthenticated ||= error.code === 'UNAUTHENTICATED';
    const nowMs = this.#options.time.nowMs();
    if (this.disconnectError.value === undefined)
      this.#outageWarningAtMs = nowMs + OUTAGE_WARNING_MS;
    this.disconnectError.set(error);
    if (nowMs < this.#outageWarningAtMs) return;
    this.#outageWarningAtMs = Number.POSITIVE_INFINITY;
    const text = `no member has served this client for ${OUTAGE_WARNING_MS / 1000} s; retrying`;
    this.#options.log.warn({ error }, text);
  }

  #promoteCandidate(): void {
    this.#active = this.#candidate;
    this.#candidate = undefined;
    for (const reason of this.#reasons.keys())
      if (reason.kind !== 'verify') this.#reasons.delete(reason);
    if (this.#reasons.size > 0) this.#timer.fireBy(this.#options.time.nowMs());
    this.#failedCandidates = 0;
    this.#candidateNotBeforeMs = 0;
  }

  #release(channel: Channel): void {
    for (const listener of [...this.#listeners]) listener.onAbandoned(channel);
    channel.close();
  }

  /**
   * Probes a member after a call timed out, and abandons the connection if a Status RPC fails too.
   */
  probe(channel: Channel): void {
    if (this.#probedChannel === channel) return;
    this.#probedChannel = channel;
    const sentAtMs = this.#options.time.nowMs();
    channel
      .callUnary(services.Cluster.Status, {}, { timeoutMs: STATUS_TIMEOUT_MS })
      .catch((error: RollcallError) => {
        if (!this.hasRespondedSince(channel, sentAtMs)) this.abandon(channel, error);
      })
      .finally(() => {
        this.#probedChannel = undefined;
      });
  }

  /**
   * Sends a Status RPC to the active member, and looks for another one while that is overdue.
   * Resolves when the RPC has ended or the client has left the member.
   */
  async ping(): Promise<void> {
    const link = this.#active;
    if (link?.isConnected !== true) return;
    link.ping ??= this.#sendPing(link.channel).finally(() => {
      link.ping = undefined;
    });
    await link.ping;
  }

  #sendPing(channel: Channel): Promise<void> {
    const { time } = this.#options;
    let isPending = true;
    const applies = () => isPending;
    const cancelTimer = time.after(SILENCE_MS_MAX, () =>
      this.requestFailover(channel, { kind: 'silent', text: 'stopped responding', applies }),
    );
    return new Promise((resolve) => {
      const finish = (): void => {
        isPending = false;
        cancelTimer();
        removeListener();
        resolve();
      };
      const removeListener = this.listen({ onAbandoned: finish });
      channel
        .callUnary(services.Cluster.Status, {}, { timeoutMs: STATUS_TIMEOUT_MS })
        .then(finish, finish);
    });
  }

  /**
   * Reports the client as closed, and stops keeping the process alive. The sessions that are still
   * open go on, also through a failover, until `close`.
   */
  closeInBackground(): void {
    this.state.close('CLOSED');
    for (const link of [this.#active, this.#candidate]) link?.channel.unref?.();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.stop();
    this.#clusterCheck?.stop();
    this.#closeCandidate();
    this.#active?.channel.close();
    this.#active = undefined;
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

  /** Makes the transition that is due, and sets the timer for the next one. */
  #advance(): void {
    const active = this.#active;
    if (active === undefined) return;
    const nowMs = this.#options.time.nowMs();
    if (!active.isConnected && this.#findReason()?.kind !== 'silent') {
      const slowAtMs = this.#getSlowDialMs(active);
      // The dial is no longer slow if it reaches an accept queue in the meantime.
      const applies = () =>
        !active.isConnected && this.#options.time.nowMs() >= this.#getSlowDialMs(active);
      if (nowMs < slowAtMs) this.#timer.fireBy(slowAtMs);
      else this.#reasons.set({ kind: 'silent', text: DIAL_TIMED_OUT, applies }, active.dialedAtMs);
    }
    const reason = this.#findReason();
    const candidate = this.#candidate;
    if (reason === undefined) {
      this.#failedCandidates = 0;
      this.#closeCandidate();
    } else if (reason.kind === 'silent' && this.isTransferring(active.channel)) {
      this.#closeCandidate();
      this.#timer.fireBy(active.busyUntilMs);
    } else if (candidate === undefined) this.#dialCandidate(active, reason, nowMs);
    else if (!candidate.isConnected) this.#awaitCandidate(active, candidate, reason);
    else if (reason.kind === 'unhealthy') void this.#checkHealth(active, candidate);
    else if (reason.kind !== 'verify') this.#failOver(active, reason);
  }

  /**
   * Returns when a dial counts as slow. A client that has lost its member expects an accept queue,
   * because all other clients of that member reconnect too.
   */
  #getSlowDialMs({ channel, dialedAtMs, queueWaitMs }: MemberLink): number {
    const expectsQueue = this.#mayBeQueued(channel) && this.state.value === 'DEGRADED';
    return dialedAtMs + (expectsQueue ? queueWaitMs : SLOW_DIAL_MS);
  }

  /**
   * Returns whether a dial gets the longer timeouts of an accept queue. A load balancer also accepts
   * connections for a failed member, so a client without another route must soon dial it again.
   */
  #mayBeQueued({ endpoint, isReached }: Channel): boolean {
    return isReached && !this.#options.endpoints.isOnlyRoute(endpoint);
  }

  /** Returns the most urgent reason that still applies, and forgets those that do not. */
  #findReason(): FailoverReason | undefined {
    for (const reason of this.#reasons.keys()) if (!reason.applies()) this.#reasons.delete(reason);
    const getRank = ({ kind }: FailoverReason) => REASON_KINDS.indexOf(kind);
    return [...this.#reasons.keys()].sort((a, b) => getRank(a) - getRank(b))[0];
  }

  #dialCandidate(active: MemberLink, reason: FailoverReason, nowMs: number): void {
    const { endpoints } = this.#options;
    const { endpoint } = active.channel;
    const sinceMs = this.#reasons.get(reason)!;
    // Silence may be a fault of the connection, or of one member behind a load balancer, so the
    // same endpoint is a candidate too once the others have failed. A second place in the same
    // member's accept queue would only add load. A member that responds but cannot serve is left
    // through the same endpoint only if that may lead to another one.
    const mayBeLoadBalancer = endpoints.mayBeLoadBalancer(endpoint);
    const mayDiffer = !isInAcceptQueue(active) || mayBeLoadBalancer;
    const canRedial =
      reason.kind === 'silent'
        ? endpoints.isOnlyRoute(endpoint) ||
          (mayDiffer && endpoints.haveOthersFailed(endpoint, sinceMs))
        : reason.kind === 'unhealthy' && mayBeLoadBalancer;
    const next =
      reason.endpoint === undefined
        ? endpoints.choose(nowMs, canRedial ? undefined : endpoint)
        : { endpoint: reason.endpoint, waitMs: 0 };
    const isSilentRedial = reason.kind === 'silent' && next?.endpoint === endpoint;
    const redialAtMs = isSilentRedial ? sinceMs + CANDIDATE_TIMEOUT.minMs : 0;
    const notBeforeMs = Math.max(this.#notBeforeMs, this.#candidateNotBeforeMs, redialAtMs);
    const dueMs = Math.max(nowMs + (next?.waitMs ?? Number.POSITIVE_INFINITY), notBeforeMs);
    if (dueMs <= nowMs) this.#candidate = this.#dial(next!.endpoint);
    this.#timer.fireBy(dueMs <= nowMs ? nowMs + CANDIDATE_TIMEOUT.minMs : dueMs);
    if (dueMs > nowMs && reason.kind === 'verify') this.#clusterCheck?.markNoMoreEndpoints();
  }

  /** Times out a candidate's dial. Of two links that do not respond, the one in a queue is kept. */
  #awaitCandidate(active: MemberLink, candidate: MemberLink, reason: FailoverReason): void {
    const { minMs, maxMs } = CANDIDATE_TIMEOUT;
    const { channel, dialedAtMs } = candidate;
    const mayBeQueued = this.#mayBeQueued(channel);
    const waitedMs = mayBeQueued ? dialedAtMs - this.#reasons.get(reason)! : 0;
    // An established connection is worth a longer wait, in case all members are paused.
    const baseMs = mayBeQueued && active.isConnected ? 2 * minMs : minMs;
    const dueMs = dialedAtMs + Math.min(baseMs + 2 * Math.max(waitedMs, 0), maxMs);
    if (this.#options.time.nowMs() < dueMs) return this.#timer.fireBy(dueMs);
    const isQueued = active.channel.isReached && active.firstResponseAtMs === undefined;
    if (reason.kind === 'silent' && !isQueued) this.#failOver(active, reason);
    else this.#rejectCandidate(connectionLostError(channel.endpoint, DIAL_TIMED_OUT), true);
  }

  async #checkHealth(active: MemberLink, candidate: MemberLink): Promise<void> {
    const { channel } = candidate;
    if (this.#probedChannel === channel) return;
    this.#probedChannel = channel;
    // One endpoint may lead to the same member again. Its sessions would gain nothing by moving,
    // and could expire while their attach waits in the log behind a large entry.
    const isSameEndpoint = channel.endpoint === active.channel.endpoint;
    const [status, activeStatus] = await Promise.all([
      fetchStatus(channel),
      isSameEndpoint ? fetchStatus(active.channel) : undefined,
    ]);
    const isSameMember = !!activeStatus?.memberId && activeStatus.memberId === status?.memberId;
    if (this.#probedChannel === channel) this.#probedChannel = undefined;
    if (candidate !== this.#candidate) return;
    const { endpoint, clusterEpoch } = channel;
    const nowMs = this.#options.time.nowMs();
    this.cluster.recordContact(nowMs);
    const reason = this.#findReason();
    if (reason === undefined) this.#advance();
    else if (!this.cluster.observeEpoch(endpoint, clusterEpoch, nowMs))
      this.#rejectCandidate(foreignClusterError(endpoint));
    else if (!isSameMember && status?.hasQuorum && status.disk === 'ok' && !status.corrupt)
      this.#failOver(active, reason);
    else this.#rejectCandidate(connectionLostError(endpoint, 'cannot serve either'));
  }

  #failOver({ channel }: MemberLink, { kind, text, endpoint }: FailoverReason): void {
    if (kind !== 'rebalance')
      return this.abandon(channel, connectionLostError(channel.endpoint, text), kind === 'silent');
    this.#promoteCandidate();
    this.#options.log.info({ endpoint }, 'moved to a member with fewer clients');
    this.#release(channel);
  }

  #rejectCandidate(error: RollcallError, isSilent = false): void {
    const { endpoints, time, random } = this.#options;
    const { endpoint, isReached } = this.#candidate!.channel;
    const nowMs = time.nowMs();
    this.#closeCandidate();
    endpoints.recordFailure(endpoint, nowMs, messageWithoutCode(error), isSilent && isReached);
    if (this.state.value !== 'READY') this.#recordError(error);
    if (isReached)
      this.#candidateNotBeforeMs =
        nowMs + equalJitterDelayMs(CANDIDATE_BACKOFF, this.#failedCandidates++, random);
    for (const reason of this.#reasons.keys())
      if (reason.endpoint !== undefined) this.#reasons.delete(reason);
    this.#advance();
  }

  #closeCandidate(): void {
    this.#candidate?.channel.close();
    this.#candidate = undefined;
  }

  #dial(endpoint: string): MemberLink {
    this.#options.endpoints.recordDial(endpoint);
    const channel = this.#options.open(endpoint);
    if (this.state.value === 'CLOSED') channel.unref?.();
    const dialedAtMs = this.#options.time.nowMs();
    const queueWaitMs = Number.POSITIVE_INFINITY;
    const link = { channel, dialedAtMs, queueWaitMs, busyUntilMs: 0, isConnected: false };
    channel.connect({
      onConnected: () => this.#onConnected(link),
      onFailed: (error) =>
        link === this.#candidate ? this.#rejectCandidate(error) : this.abandon(channel, error),
    });
    return link;
  }

  #onConnected(link: MemberLink): void {
    link.isConnected = true;
    this.#clusterCheck?.queryMember(link.channel, (error) => {
      link.rejection = error;
    });
    if (link === this.#active)
      for (const listener of [...this.#listeners]) listener.onConnected?.();
    // Decide from the timer, so that messages that have arrived from the active member count.
    if (this.#candidate !== undefined) this.#timer.fireBy(this.#options.time.nowMs());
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
    const applies = () => this.#clusterCheck === clusterCheck;
    const reason = { kind: 'verify', text: 'does not reach all endpoints', applies } as const;
    const onInconclusive = (): void => {
      if (this.#active !== undefined) this.requestFailover(this.#active.channel, reason);
      this.#advance();
    };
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
    for (const link of [this.#active, this.#candidate]) {
      if (link !== undefined)
        this.cluster.observeEpoch(link.channel.endpoint, link.channel.clusterEpoch, nowMs);
    }
    const addresses = members.length > 0 ? getClientAddresses(members) : this.#pendingAddresses;
    if (addresses !== undefined) this.updateMembers(addresses);
    this.#advance();
  }

  /**
   * Handles endpoints that belong to different clusters. The intended cluster is unknown, so all
   * connections are dropped and the check restarts.
   */
  #onClusterMismatch(error: RollcallError, clusterCheck: EndpointClusterCheck): void {
    const { endpoints, time } = this.#options;
    const links = [this.#active, this.#candidate];
    this.#closeCandidate();
    if (this.#active !== undefined) this.abandon(this.#active.channel, error);
    for (const link of links)
      if (link !== undefined) endpoints.recordSuccess(link.channel.endpoint);
    this.#notBeforeMs = time.nowMs() + CLUSTER_MISMATCH_RETRY_MS;
    this.#startClusterCheck(clusterCheck);
  }

  #fetchMembers({ channel }: MemberLink): void {
    if (this.#hasRequestedMembers || !this.#options.learnMembers) return;
    this.#hasRequestedMembers = true;
    channel.callUnary(services.Cluster.Members, {}, { timeoutMs: STATUS_TIMEOUT_MS }).then(
      ({ members }) => this.updateMembers(getClientAddresses(members)),
      // On failure, retry on the next connection and keep using the known endpoints until then.
      () => {
        this.#hasRequestedMembers = false;
      },
    );
  }

  /**
   * Adds the members' addresses to the endpoint list. This is postponed until the configured
   * endpoints are verified to belong to one cluster; otherwise that check could query two
   * discovered members and miss a misconfigured endpoint.
   */
  updateMembers(addresses: readonly string[]): void {
    const { endpoints, learnMembers } = this.#options;
    if (!learnMembers || this.state.value === 'CLOSED') return;
    if (!this.isClusterVerified) {
      this.#pendingAddresses = addresses;
      return;
    }
    endpoints.updateDiscovered(addresses);
  }
}

function fetchStatus(channel: Channel): Promise<StatusResponse | undefined> {
  return channel
    .callUnary(services.Cluster.Status, {}, { timeoutMs: STATUS_TIMEOUT_MS })
    .catch(() => undefined);
}

function isInAcceptQueue({ channel, isConnected }: MemberLink): boolean {
  return channel.isReached && !isConnected;
}

function getClientAddresses(members: readonly MemberInfo[]): readonly string[] {
  return members.map(({ address }) => address).filter(Boolean);
}
