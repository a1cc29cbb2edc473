/**
 * Selects the member endpoint to connect to next, from the configured endpoints and those
 * discovered from the cluster. It picks randomly among healthy endpoints, and otherwise the one
 * that failed longest ago. If all endpoints are in backoff, it still returns one, with the time to
 * wait.
 *
 * A discovered endpoint may be unreachable from this client, as the name of a pod is from outside
 * Kubernetes, and each dial to it may hang. So the client alternates between known-good endpoints and
 * the others, and begins with the former.
 */
import { type Backoff, backoffDelayMs } from '../../common/lib/backoff.js';
import type { Random } from '../../common/lib/environment.js';
import { type ClusterEpoch, isSameEpoch } from '../../common/model/cluster-epoch.js';
import { SESSION_TIMEOUT_MS_MAX } from '../../common/model/limits.js';
import { LOAD_BALANCER_ATTEMPTS } from '../limits.js';
import { RECONNECT_BACKOFF } from './timers.js';

/** Retry interval for an endpoint that belongs to another cluster. */
const FOREIGN_RETRY_MS = 30_000;
/**
 * Maximum expected downtime of a restarting cluster. Once its cluster has been unreachable for this
 * long, the client may switch to a different cluster found at half of its configured endpoints.
 * At fewer, or at one that was already known to be foreign or was removed from this cluster, an
 * address has more likely been reused, so the client waits for the maximum session timeout instead.
 */
const RESTART_MS_MAX = 10_000;
/**
 * Maximum number of tracked endpoints. A cluster has only a few members, so more indicates bad
 * data.
 */
const ENDPOINTS_MAX = 64;

interface EndpointRecord {
  readonly endpoint: string;
  readonly isConfigured: boolean;
  /** True if the endpoint is configured, or has ever responded to this client. */
  isKnownGood: boolean;
  wasDialed: boolean;
  failures: number;
  /** End of the backoff period. The endpoint is not retried before this time. */
  backoffUntilMs: number;
  failedAtMs: number;
  /** True if its last failure was a timeout after it had accepted the connection. */
  wasSlow: boolean;
  /** Message of the last failure. Cleared when a connection succeeds. */
  lastError: string | undefined;
  /** The cluster epoch that this endpoint last reported, or undefined if it has reported none. */
  clusterEpoch: ClusterEpoch | undefined;
  /**
   * True if this endpoint reported a different cluster epoch while the client's own cluster was
   * reachable elsewhere.
   */
  isForeign: boolean;
  /** Whether the cluster lists this endpoint as a member, or has stopped doing so. */
  membership: 'unknown' | 'listed' | 'removed';
}

export class Endpoints {
  readonly #records = new Map<string, EndpointRecord>();
  readonly backoff: Backoff;
  readonly #random: Random;
  readonly #isAllowed: (endpoint: string) => boolean;
  /** Whether the next attempt goes to a known-good endpoint even if all of those have failed. */
  #isKnownGoodNext = true;

  /** `isAllowed` decides whether an endpoint discovered from the cluster may be used. */
  constructor(
    endpoints: readonly string[],
    random: Random,
    backoff: Backoff = RECONNECT_BACKOFF,
    isAllowed: (endpoint: string) => boolean = () => true,
  ) {
    this.#random = random;
    this.backoff = backoff;
    this.#isAllowed = isAllowed;
    for (const endpoint of endpoints) this.#add(endpoint, true);
  }

  get all(): readonly string[] {
    return [...this.#records.keys()];
  }

  /** True if the last connection attempt to every endpoint failed. */
  get allFailed(): boolean {
    return [...this.#records.values()].every(({ failures }) => failures > 0);
  }

  /**
   * True if another attempt may succeed, because a member was only slow, or because an endpoint may
   * be a load balancer whose next connection leads to another member.
   */
  get isWorthRetrying(): boolean {
    return [...this.#records.values()].some(
      ({ endpoint, failures, wasSlow }) =>
        wasSlow || (failures < LOAD_BALANCER_ATTEMPTS && this.mayBeLoadBalancer(endpoint)),
    );
  }

  describe() {
    return [...this.#records.values()].map(({ endpoint, failures, lastError }) => ({
      endpoint,
      isFailing: failures > 0,
      lastError,
    }));
  }

  /**
   * Replaces the discovered endpoints with the member list that the cluster reported. Configured
   * endpoints are always kept.
   */
  updateDiscovered(endpoints: readonly string[]): void {
    const discoveredEndpoints = new Set(endpoints.filter(this.#isAllowed));
    for (const { endpoint, isConfigured } of this.#records.values()) {
      if (!isConfigured && !discoveredEndpoints.has(endpoint)) this.#records.delete(endpoint);
    }
    for (const endpoint of discoveredEndpoints) this.#add(endpoint, false);
    for (const record of this.#records.values()) {
      if (discoveredEndpoints.has(record.endpoint)) record.membership = 'listed';
      else if (record.membership === 'listed') record.membership = 'removed';
    }
  }

  /** Records the cluster epoch that the member at `endpoint` reported. */
  recordEpoch(endpoint: string, epoch: ClusterEpoch): void {
    const record = this.#records.get(endpoint);
    if (record !== undefined) record.clusterEpoch = epoch;
  }

  /**
   * Forgets which cluster epoch each endpoint reported, and ends the backoff of endpoints that were
   * avoided for belonging to another cluster.
   */
  clearEpochs(): void {
    for (const record of this.#records.values()) {
      if (record.isForeign) record.backoffUntilMs = 0;
      record.clusterEpoch = undefined;
      record.isForeign = false;
      record.membership = 'unknown';
    }
  }

  /**
   * Marks endpoints that reported a cluster epoch other than `currentEpoch` as foreign (belonging
   * to another cluster). Called when the client's own cluster has responded. Returns the newly
   * marked endpoints.
   */
  markForeign(
    currentEpoch: ClusterEpoch,
  ): { readonly endpoint: string; readonly clusterEpoch: ClusterEpoch }[] {
    const newlyForeignEndpoints = [];
    for (const record of this.#records.values()) {
      const { endpoint, clusterEpoch, isForeign } = record;
      record.isForeign = clusterEpoch !== undefined && !isSameEpoch(clusterEpoch, currentEpoch);
      if (record.isForeign && !isForeign)
        newlyForeignEndpoints.push({ endpoint, clusterEpoch: clusterEpoch! });
    }
    return newlyForeignEndpoints;
  }

  /**
   * Returns true if the client's cluster epoch is gone, so that it may switch to the one at
   * `endpoint`. That is the case immediately if all endpoints report other epochs, and otherwise
   * once the cluster has been unreachable for longer than a normal outage.
   */
  isEpochGone(currentEpoch: ClusterEpoch, endpoint: string, unreachableMs: number): boolean {
    const otherRecords = [...this.#records.values()].filter(
      (candidate) => candidate.endpoint !== endpoint,
    );
    const hasOtherEpoch = ({ clusterEpoch }: EndpointRecord): boolean =>
      clusterEpoch !== undefined && !isSameEpoch(clusterEpoch, currentEpoch);
    if (otherRecords.every(hasOtherEpoch)) return true;
    const record = this.#records.get(endpoint);
    const isForeign = record?.isForeign === true || record?.membership === 'removed';
    const configured = [...this.#records.values()].filter(({ isConfigured }) => isConfigured);
    const moved = configured.filter((other) => other === record || hasOtherEpoch(other));
    const isReplacement = !isForeign && 2 * moved.length >= configured.length;
    if (unreachableMs < (isReplacement ? RESTART_MS_MAX : SESSION_TIMEOUT_MS_MAX)) return false;
    return otherRecords.every((candidate) => candidate.failures > 0 || hasOtherEpoch(candidate));
  }

  recordDial(endpoint: string): void {
    const record = this.#records.get(endpoint);
    if (record === undefined) return;
    record.wasDialed = true;
    this.#isKnownGoodNext = !record.isKnownGood;
  }

  recordSuccess(endpoint: string): void {
    const record = this.#records.get(endpoint);
    if (record === undefined) return;
    record.isKnownGood = true;
    record.failures = 0;
    record.backoffUntilMs = 0;
    record.lastError = undefined;
  }

  recordFailure(endpoint: string, nowMs: number, reason?: string, wasSlow = false): void {
    const record = this.#records.get(endpoint);
    if (record === undefined) return;
    // One failure at a load balancer says nothing about the other members behind it.
    if (record.isKnownGood && record.failures === 0)
      this.#isKnownGoodNext = record.membership !== 'listed';
    const backoffMs = backoffDelayMs(this.backoff, record.failures, this.#random);
    record.backoffUntilMs = nowMs + (record.isForeign ? FOREIGN_RETRY_MS : backoffMs);
    record.failures++;
    record.failedAtMs = nowMs;
    record.wasSlow = wasSlow;
    record.lastError = reason;
  }

  /** Returns whether this is the only endpoint, or the only configured one and no member's. */
  mayBeLoadBalancer(endpoint: string): boolean {
    if (this.#records.size === 1) return true;
    const [first, second] = [...this.#records.values()].filter(({ isConfigured }) => isConfigured);
    return first?.endpoint === endpoint && second === undefined && first.membership !== 'listed';
  }

  /**
   * Returns whether this may be a load balancer, and the client has tried the members' own addresses
   * without ever getting a response.
   */
  isOnlyRoute(endpoint: string): boolean {
    const others = [...this.#records.values()].filter((record) => record.endpoint !== endpoint);
    return (
      this.mayBeLoadBalancer(endpoint) &&
      others.some(({ wasDialed }) => wasDialed) &&
      !others.some(({ isKnownGood }) => isKnownGood)
    );
  }

  /** Returns whether every other endpoint has failed at or after the given time. */
  haveOthersFailed(endpoint: string, sinceMs: number): boolean {
    return [...this.#records.values()].every(
      (record) =>
        record.endpoint === endpoint || (record.failures > 0 && record.failedAtMs >= sinceMs),
    );
  }

  /** Returns the endpoint to try next, and how long to wait before trying it. */
  choose(nowMs: number, except?: string) {
    const candidates = [...this.#records.values()].filter(({ endpoint }) => endpoint !== except);
    const wantsKnownGood =
      this.#isKnownGoodNext ||
      candidates.some(({ isKnownGood, failures }) => isKnownGood && failures === 0);
    // A group whose endpoints all have a longer backoff than the initial one is skipped.
    const group = candidates.filter(
      ({ isKnownGood, backoffUntilMs }) =>
        isKnownGood === wantsKnownGood && backoffUntilMs <= nowMs + this.backoff.baseMs,
    );
    return this.#chooseSoonest(group.length > 0 ? group : candidates, nowMs);
  }

  #chooseSoonest(candidates: readonly EndpointRecord[], nowMs: number) {
    if (candidates.length === 0) return undefined;
    const availableRecords = candidates.filter(({ backoffUntilMs }) => backoffUntilMs <= nowMs);
    if (availableRecords.length === 0) {
      const soonestRecord = candidates.reduce((a, b) =>
        b.backoffUntilMs < a.backoffUntilMs ? b : a,
      );
      return { endpoint: soonestRecord.endpoint, waitMs: soonestRecord.backoffUntilMs - nowMs };
    }
    const healthyRecords = availableRecords.filter(({ failures }) => failures === 0);
    if (healthyRecords.length > 0)
      return {
        endpoint: healthyRecords[this.#random.below(healthyRecords.length)]!.endpoint,
        waitMs: 0,
      };
    const leastRecentlyFailed = availableRecords.reduce((a, b) =>
      b.failedAtMs < a.failedAtMs ? b : a,
    );
    return { endpoint: leastRecentlyFailed.endpoint, waitMs: 0 };
  }

  #add(endpoint: string, isConfigured: boolean): void {
    if (this.#records.has(endpoint) || this.#records.size >= ENDPOINTS_MAX) return;
    this.#records.set(endpoint, {
      endpoint,
      isConfigured,
      isKnownGood: isConfigured,
      wasDialed: false,
      failures: 0,
      backoffUntilMs: 0,
      failedAtMs: 0,
      wasSlow: false,
      lastError: undefined,
      clusterEpoch: undefined,
      isForeign: false,
      membership: 'unknown',
    });
  }
}
