/**
 * Tracks the cluster ID and cluster epoch that this client's revisions belong to.
 *
 * Invariant: the client switches only to a later epoch of the same cluster, or to a cluster that
 * has replaced its own at every reachable endpoint. On a switch, it discards all state from the old
 * epoch at once.
 */

import type { MemberInfo } from '../../common/gen/index.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import {
  type ClusterEpoch,
  formatEpochToken,
  isLaterEpoch,
  isSameEpoch,
} from '../../common/model/cluster-epoch.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import { isAbsentRole } from '../../common/model/membership.js';
import { services } from '../../common/rpc/service-definitions.js';
import type { ClientLogger } from '../types.js';
import type { Channel } from './channel.js';
import type { Endpoints } from './endpoints.js';
import type { ObservedRevision } from './requests.js';

export interface ClusterIdentityDeps {
  readonly endpoints: Endpoints;
  readonly log: ClientLogger;
}

interface EpochReport {
  readonly endpoint: string;
  readonly clusterEpoch: ClusterEpoch;
}

const CLUSTER_REPLACED_MESSAGE =
  'the cluster was replaced by a different one; reloading all data and re-registering';
const CLUSTER_RECOVERED_MESSAGE =
  'the cluster was restored by disaster recovery; reloading all data and re-registering';
const FOREIGN_ENDPOINT_MESSAGE =
  'ignoring an endpoint that belongs to a different cluster or an older cluster epoch';

export class ClusterIdentity implements ObservedRevision {
  revision = 0;
  readonly #deps: ClusterIdentityDeps;
  readonly #listeners = new Set<() => void>();
  #currentEpoch: ClusterEpoch | undefined;
  clusterEpoch = '';
  /** Time at which a member of this client's cluster last responded. */
  #lastContactAtMs = 0;

  constructor(deps: ClusterIdentityDeps) {
    this.#deps = deps;
  }

  /**
   * Registers a listener that is called after each switch to another cluster epoch. Returns a
   * function that removes it.
   */
  onEpochChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Records the cluster epoch that a member reported. Returns false if the member belongs to
   * another cluster or epoch that the client must not switch to. Returns true if it reported no
   * epoch.
   */
  observeEpoch(endpoint: string, epoch: ClusterEpoch | undefined, nowMs: number): boolean {
    if (epoch === undefined) return true;
    this.#deps.endpoints.recordEpoch(endpoint, epoch);
    const currentEpoch = this.#currentEpoch;
    if (currentEpoch === undefined) this.#setEpoch(epoch);
    else if (!isSameEpoch(currentEpoch, epoch)) {
      if (!this.#canSwitchTo(currentEpoch, { endpoint, clusterEpoch: epoch }, nowMs)) return false;
      this.#switchEpoch(currentEpoch, { endpoint, clusterEpoch: epoch });
    }
    this.recordContact(nowMs);
    return true;
  }

  /**
   * Records that a member of this client's cluster responded, and marks endpoints that report
   * another cluster epoch as foreign. Such endpoints are likely misconfigured, so the client does
   * not switch to them during an ordinary outage.
   */
  recordContact(nowMs: number): void {
    this.#lastContactAtMs = nowMs;
    const currentEpoch = this.#currentEpoch;
    if (currentEpoch === undefined) return;
    for (const foreignEndpoint of this.#deps.endpoints.markForeign(currentEpoch))
      this.#deps.log.warn(toLogFields(currentEpoch, foreignEndpoint), FOREIGN_ENDPOINT_MESSAGE);
  }

  #canSwitchTo(
    currentEpoch: ClusterEpoch,
    { endpoint, clusterEpoch }: EpochReport,
    nowMs: number,
  ): boolean {
    const isOurCluster = clusterEpoch.clusterId === currentEpoch.clusterId;
    if (isOurCluster && clusterEpoch.generation !== currentEpoch.generation)
      return clusterEpoch.generation > currentEpoch.generation;
    return this.#deps.endpoints.isEpochGone(currentEpoch, endpoint, nowMs - this.#lastContactAtMs);
  }

  #switchEpoch(currentEpoch: ClusterEpoch, report: EpochReport): void {
    const isDifferentCluster = report.clusterEpoch.clusterId !== currentEpoch.clusterId;
    this.#deps.log.warn(
      toLogFields(currentEpoch, report),
      isDifferentCluster ? CLUSTER_REPLACED_MESSAGE : CLUSTER_RECOVERED_MESSAGE,
    );
    this.#setEpoch(report.clusterEpoch);
    this.#deps.endpoints.clearEpochs();
    this.revision = 0;
    for (const listener of [...this.#listeners]) listener();
  }

  #setEpoch(epoch: ClusterEpoch): void {
    this.#currentEpoch = epoch;
    this.clusterEpoch = formatEpochToken(epoch);
  }
}

function toLogFields(currentEpoch: ClusterEpoch, { endpoint, clusterEpoch }: EpochReport): object {
  return {
    endpoint,
    clusterEpoch: formatEpochToken(clusterEpoch),
    currentClusterEpoch: formatEpochToken(currentEpoch),
  };
}

/**
 * Timeout of the startup check that queries up to two members to verify that the endpoints belong
 * to one cluster. Measured from the first connection; healthy members respond within milliseconds.
 */
const CHECK_TIMEOUT_MS = 500;
const MEMBERS_TO_COMPARE = 2;
/**
 * Once the configured endpoints are found to belong to two different clusters, calls keep failing
 * for this long even if one of the endpoints stops responding, because it may only be slow.
 */
const MISMATCH_RETENTION_MS = 10_000;

/** A finding that the configured endpoints belong to different clusters. */
interface ClusterMismatch {
  readonly error: RollcallError;
  readonly atMs: number;
}

interface EndpointCheckDeps {
  readonly time: Time;
  readonly endpoints: Pick<Endpoints, 'all'>;
  /**
   * Called when the check completes, with an error if the endpoints belong to different clusters.
   * `members` is empty if no member responded.
   */
  readonly onComplete: (error: RollcallError | undefined, members: readonly MemberInfo[]) => void;
  /**
   * Called when one member's response does not prove that all endpoints belong to one cluster, so
   * another member must be queried.
   */
  readonly onInconclusive: () => void;
}

/**
 * Checks that all of a client's endpoints belong to one cluster before it sends any request.
 * Otherwise responses from two clusters could alternate, and each would look valid. One member is
 * enough if it is in contact with all endpoints; otherwise two are queried. The check does not wait
 * for an unresponsive member, and such a member does not clear a mismatch found within the last
 * `MISMATCH_RETENTION_MS`.
 */
export class EndpointClusterCheck {
  readonly #deps: EndpointCheckDeps;
  /** The cluster epoch of each endpoint that responded; undefined if it sent none. */
  readonly #epochsByEndpoint = new Map<string, ClusterEpoch | undefined>();
  /** The member list from the most recent response. */
  #members: readonly MemberInfo[] = [];
  #hasNoMoreEndpoints = false;
  #isDone = false;
  #cancelTimeout: Cancel | undefined;
  #mismatch: ClusterMismatch | undefined;

  /** `previousCheck` is an earlier check that found a cluster mismatch, which this one inherits. */
  constructor(deps: EndpointCheckDeps, previousCheck?: EndpointClusterCheck) {
    this.#deps = deps;
    if (previousCheck !== undefined) this.#mismatch = previousCheck.#mismatch;
  }

  /**
   * Queries the member on a newly connected channel. Calls `onUnauthenticated` if the member
   * rejects this client's credentials.
   */
  queryMember(channel: Channel, onUnauthenticated: (error: RollcallError) => void): void {
    if (this.#isDone) return;
    this.#cancelTimeout ??= this.#deps.time.after(CHECK_TIMEOUT_MS, () => this.#finish());
    // Any response carries the cluster epoch. Use Members because the client needs that list
    // anyway, and thousands of clients may connect at once.
    channel.callUnary(services.Cluster.Members, {}, { timeoutMs: CHECK_TIMEOUT_MS }).then(
      ({ members }) => this.#onMembersResponse(channel, members),
      (error: unknown) => {
        if (isRollcallError(error, 'UNAUTHENTICATED')) onUnauthenticated(error);
        this.markNoMoreEndpoints();
        this.#requestAnotherMember();
      },
    );
  }

  /**
   * Records that no other endpoint is reachable, so the check completes after the first response.
   */
  markNoMoreEndpoints(): void {
    this.#hasNoMoreEndpoints = true;
    if (this.#epochsByEndpoint.size > 0) this.#finish();
  }

  stop(): void {
    this.#isDone = true;
    this.#cancelTimeout?.();
  }

  #onMembersResponse({ endpoint, clusterEpoch }: Channel, members: readonly MemberInfo[]): void {
    this.#epochsByEndpoint.set(endpoint, clusterEpoch);
    this.#members = members;
    if (this.#hasNoMoreEndpoints || this.#isConclusive) return this.#finish();
    this.#requestAnotherMember();
  }

  #requestAnotherMember(): void {
    if (!this.#isDone) this.#deps.onInconclusive();
  }

  /**
   * True if the responses suffice to decide whether all endpoints belong to one cluster: two
   * members responded, or one member is in contact with every endpoint. An address that it cannot
   * reach may now belong to another cluster.
   */
  get #isConclusive(): boolean {
    if (this.#epochsByEndpoint.size >= MEMBERS_TO_COMPARE) return true;
    const reachableAddresses = new Set(
      this.#members.map(({ address, role }) => !isAbsentRole(role) && address),
    );
    return this.#deps.endpoints.all.every((endpoint) => reachableAddresses.has(endpoint));
  }

  #finish(): void {
    if (this.#isDone) return;
    this.stop();
    const epochs = [...this.#epochsByEndpoint.values()].filter((epoch) => epoch !== undefined);
    const nowMs = this.#deps.time.nowMs();
    if (epochs.some((epoch) => areUnrelated(epoch, epochs[0]!)))
      this.#mismatch = { error: createMismatchError(this.#epochsByEndpoint), atMs: nowMs };
    else if (this.#isConclusive) this.#mismatch = undefined;
    const hasMismatch =
      this.#mismatch !== undefined && nowMs - this.#mismatch.atMs < MISMATCH_RETENTION_MS;
    this.#deps.onComplete(hasMismatch ? this.#mismatch?.error : undefined, this.#members);
  }
}

/** Two restores of one backup share their cluster ID and generation, but are different clusters. */
function areUnrelated(a: ClusterEpoch, b: ClusterEpoch): boolean {
  return !isSameEpoch(a, b) && !isLaterEpoch(a, b) && !isLaterEpoch(b, a);
}

function createMismatchError(
  epochsByEndpoint: ReadonlyMap<string, ClusterEpoch | undefined>,
): RollcallError {
  const descriptions = [...epochsByEndpoint].map(
    ([endpoint, epoch]) => `${endpoint} in cluster ${epoch && describeCluster(epoch)}`,
  );
  const text = `the endpoints belong to different clusters: ${descriptions.join(', ')}; use endpoints of a single cluster`;
  return new RollcallError('WRONG_CLUSTER', text);
}

function describeCluster({ clusterId, nonce }: ClusterEpoch): string {
  return nonce === '' ? clusterId : `${clusterId} (restore ${nonce})`;
}
