/**
 * Bootstrap of a new cluster. Each initial member polls the others for their member IDs until all
 * report the same list, and only then computes the cluster ID. A member never forms a cluster
 * alone, or if a peer reports an existing cluster, as happens after it lost its own disk. If peers
 * report several clusters, it waits until only one remains. It keeps answering polls after
 * bootstrap, for initial members that start late.
 */

import { createHash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { PEER_PROTOCOL_RANGE } from '../../common/codec/peer-messages.js';
import { exponentialDelayMs } from '../../common/lib/backoff.js';
import type { Logger } from '../../common/lib/environment.js';
import { formatHostPort } from '../../common/lib/net/address.js';
import { shellQuote } from '../../common/lib/shell-quote.js';
import {
  type ClusterEpoch,
  formatEpochToken,
  initialEpoch,
  isLaterEpoch,
} from '../../common/model/cluster-epoch.js';
import { MAX_SUPPORTED_VERSION } from '../../common/model/cluster-version.js';
import { RollcallError } from '../../common/model/errors.js';
import {
  asClusterId,
  asMemberId,
  type ClusterId,
  type MemberId,
} from '../../common/model/id-types.js';
import type { ConfiguredMember } from '../../common/model/raft-log.js';
import { resolveAllHostPorts } from './address-resolution.js';
import {
  type BootstrapMessage,
  callPeerOnce,
  fromEpochMessage,
  type InitialMemberMessage,
  isDeadlineExceeded,
  isUnauthenticated,
  PEER_SERVICE,
  type PeerUnaryCall,
} from './grpc/peer-service.js';
import type { PeerAuthenticator } from './peer-auth.js';
import { validateProtocolRange } from './transport.js';

export interface BootstrapOptions {
  /** The cluster name that the operator configured. */
  readonly cluster: string;
  /** The newest cluster version that this build supports. */
  readonly maxSupportedVersion: number;
  readonly self: { readonly id: MemberId; readonly name: string };
  readonly initialMembers: readonly InitialMember[];
  /**
   * Set if this member already belongs to a cluster. It then sends no bootstrap requests and only
   * responds to them.
   */
  readonly existingCluster?: ClusterInfo;
  /**
   * Peer addresses of an existing cluster to join. The cluster ID is learned from the first member
   * that responds. A new cluster is formed only if `initialMembers` is not empty.
   */
  readonly joinVia?: readonly string[];
  readonly logger: Logger;
  readonly signal?: AbortSignal;
  readonly authenticator?: PeerAuthenticator | undefined;
}

const REQUEST_TIMEOUT_MS = 1_000;
/**
 * Upper bound for the request timeout, which doubles after each timeout so that a slow network or
 * machine cannot prevent bootstrap.
 */
const REQUEST_TIMEOUT_MS_MAX = 8_000;
/**
 * Timeout for the check at startup of whether another process with this member's ID is already
 * running at its address. A refused connection ends the check immediately.
 */
const DUPLICATE_PROBE_TIMEOUT_MS = 500;
/**
 * Pause between two polling rounds. It can be short, because bootstrap is rare and involves few
 * members.
 */
const POLL_INTERVAL_MS = 50;
/** Interval at which the members that have not responded are logged. */
const PROGRESS_LOG_INTERVAL_MS = 5_000;

export class ClusterBootstrap {
  readonly #options: BootstrapOptions;
  /** The initial members discovered so far, by name, including this one. */
  readonly #discovered: Map<string, DiscoveredMember>;
  /**
   * Names of the initial members that have reported the same member IDs and versions as this member
   * has discovered.
   */
  readonly #agreedMembers = new Set<string>();
  /** The last error for each member that has not responded, by name. */
  readonly #errorsByMember = new Map<string, string>();
  /** The existing clusters discovered in the current polling round. */
  #clusters = new DiscoveredClusters();
  #cluster: ClusterInfo | undefined;
  #timeouts = 0;

  constructor(options: BootstrapOptions) {
    this.#options = options;
    const { self, maxSupportedVersion } = options;
    this.#discovered = new Map([[self.name, { id: self.id, maxSupportedVersion }]]);
    this.#cluster = options.existingCluster;
  }

  /**
   * Builds the message that describes this member, used both as bootstrap request and as response.
   */
  buildMessage(): BootstrapMessage {
    const { self, initialMembers, cluster: clusterName, maxSupportedVersion } = this.#options;
    const memberMessages =
      this.#cluster?.initialMembers ?? toInitialMemberMessages(initialMembers, this.#discovered);
    const { clusterId = '', generation = 1, nonce = '' } = this.#cluster?.clusterEpoch ?? {};
    return {
      name: self.name,
      memberId: self.id,
      clusterId,
      generation,
      nonce,
      initialMembers: memberMessages,
      ...PEER_PROTOCOL_RANGE,
      clusterName,
      version: this.#cluster?.version ?? maxSupportedVersion,
    };
  }

  async run(): Promise<ClusterInfo> {
    if (this.#cluster !== undefined) return this.#cluster;
    const { initialMembers } = this.#options;
    const isInitialMember = initialMembers.length > 0;
    if (isInitialMember) this.#checkSelf();
    let reportAt = performance.now() + PROGRESS_LOG_INTERVAL_MS / 2;
    for (;;) {
      this.#clusters = new DiscoveredClusters();
      const isUnclustered = await this.#probeJoinAddresses();
      if (isInitialMember) await this.#queryInitialMembers();
      this.#cluster =
        this.#clusters.singleCluster ??
        (isInitialMember && isUnclustered ? this.#tryFormCluster() : undefined);
      if (this.#cluster !== undefined) return this.#cluster;
      if (performance.now() >= reportAt) {
        this.#logProgress();
        reportAt = performance.now() + PROGRESS_LOG_INTERVAL_MS;
      }
      await this.#waitForNextRound();
    }
  }

  #checkSelf(): void {
    const { self, initialMembers } = this.#options;
    const names = initialMembers.map((member) => member.name);
    if (!names.includes(self.name)) {
      throw invalid(`this member (${self.name}) is not among the initial members: ${names}`);
    }
    if (new Set(names).size !== names.length)
      throw invalid(`duplicate name among the initial members: ${names}`);
  }

  #otherInitialMembers(): InitialMember[] {
    const { self, initialMembers } = this.#options;
    return initialMembers.filter((member) => member.name !== self.name);
  }

  /**
   * Polls the initial members that have not yet confirmed this member's list of member IDs. Those
   * that have are polled again only if the list changes.
   */
  async #queryInitialMembers(): Promise<void> {
    const unconfirmedMembers = this.#otherInitialMembers().filter(
      ({ name }) => !this.#agreedMembers.has(name),
    );
    await Promise.all(unconfirmedMembers.map((member) => this.#queryInitialMember(member)));
  }

  /**
   * Probes the join addresses, except those of initial members, which are queried separately.
   * Returns true only if each one reports that it belongs to no cluster. An unreachable member
   * might belong to one, and forming a second cluster would cause split brain.
   */
  async #probeJoinAddresses(): Promise<boolean> {
    const { joinVia = [], initialMembers } = this.#options;
    const initialAddresses = new Set(initialMembers.map(({ peerAddress }) => peerAddress));
    const otherAddresses = joinVia.filter((address) => !initialAddresses.has(address));
    const results = await Promise.all(
      otherAddresses.map((address) => this.#probeJoinAddress(address)),
    );
    return results.every((isUnclustered) => isUnclustered);
  }

  /**
   * Probes every address that a `--join` host name resolves to, which may include this member's
   * own. Returns true if all of them report that they belong to no cluster.
   */
  async #probeJoinAddress(name: string): Promise<boolean> {
    const recordError = (error: Error): void =>
      void this.#errorsByMember.set(name, this.#describeJoinError(error));
    const endpoints = (await resolveAllHostPorts(name).catch(recordError)) ?? [];
    const probeAddress = async (address: string): Promise<boolean> => {
      const response = await this.#sendRequest(address).catch(recordError);
      if (response === undefined) return false;
      const peerLabel = `${response.name} (${address})`;
      this.#checkCluster(response, peerLabel);
      const clusterEpoch = fromEpochMessage(response);
      if (clusterEpoch === undefined)
        this.#errorsByMember.set(name, 'does not belong to a cluster yet');
      else this.#clusters.record(toClusterInfo(clusterEpoch, response), peerLabel);
      return clusterEpoch === undefined;
    };
    const results = await Promise.all(
      endpoints.map(({ host, port }) => probeAddress(formatHostPort(host, port))),
    );
    return results.length > 0 && results.every((result) => result);
  }

  /** Formats the error for a join address that does not respond. */
  #describeJoinError({ message }: Error): string {
    if (this.#options.initialMembers.length === 0) return message;
    return `${message}: it may belong to a cluster; start it, or remove it from --join if no cluster exists yet`;
  }

  async #queryInitialMember(member: InitialMember): Promise<void> {
    let response: BootstrapMessage;
    try {
      response = await this.#sendRequest(member.peerAddress);
    } catch (error) {
      this.#errorsByMember.set(member.name, (error as Error).message);
      return;
    }
    this.#errorsByMember.delete(member.name);
    this.#handleResponse(member, response);
  }

  #sendRequest(address: string): Promise<BootstrapMessage> {
    const backoff = { baseMs: REQUEST_TIMEOUT_MS, maxMs: REQUEST_TIMEOUT_MS_MAX };
    return sendBootstrapRequest({
      address,
      request: this.buildMessage(),
      timeoutMs: exponentialDelayMs(backoff, this.#timeouts),
      authenticator: this.#options.authenticator,
    }).catch((error) => {
      if (isDeadlineExceeded(error)) this.#timeouts++;
      throw error;
    });
  }

  #handleResponse(member: InitialMember, response: BootstrapMessage): void {
    const { self, initialMembers } = this.#options;
    const peerLabel = `${member.name} (${member.peerAddress})`;
    this.#checkCluster(response, peerLabel);
    if (response.memberId === self.id)
      throw invalid(`the address of ${peerLabel} points to this member itself`);
    if (response.name !== member.name) {
      throw invalid(`the member at ${member.peerAddress} is ${response.name}, not ${member.name}`);
    }
    const versionError = validateProtocolRange(response, PEER_PROTOCOL_RANGE);
    if (versionError !== undefined) throw invalid(`${peerLabel}: ${versionError}`);
    const clusterEpoch = fromEpochMessage(response);
    if (clusterEpoch !== undefined)
      return this.#handleExistingCluster(clusterEpoch, response, peerLabel);
    const difference = describeDifference(initialMembers, toInitialMembers(response));
    if (difference !== undefined) {
      throw invalid(`the initial members differ from those of ${peerLabel}: ${difference}`);
    }
    const reportedMember = {
      id: asMemberId(response.memberId),
      maxSupportedVersion: response.version,
    };
    const previousMember = this.#discovered.get(member.name);
    if (
      previousMember?.id !== reportedMember.id ||
      previousMember.maxSupportedVersion !== reportedMember.maxSupportedVersion
    )
      this.#agreedMembers.clear();
    this.#discovered.set(member.name, reportedMember);
    if (hasSameMemberView(response, this.#discovered)) this.#agreedMembers.add(member.name);
    else this.#agreedMembers.delete(member.name);
  }

  #checkCluster({ clusterName }: BootstrapMessage, peerLabel: string): void {
    const { cluster } = this.#options;
    if (clusterName === '' || clusterName === cluster) return;
    throw invalid(
      `${peerLabel} belongs to cluster ${clusterName}, but this member is configured for ${cluster}: ` +
        `start it with --cluster ${shellQuote(clusterName)} if it should be part of that cluster`,
    );
  }

  /**
   * Handles a response from an existing cluster. This member must be one of its initial members or
   * be configured to join; otherwise it must not start.
   */
  #handleExistingCluster(
    clusterEpoch: ClusterEpoch,
    response: BootstrapMessage,
    peerLabel: string,
  ): void {
    const { self, joinVia } = this.#options;
    const clusterInfo = toClusterInfo(clusterEpoch, response);
    const isInitialMember = clusterInfo.initialMembers.some(
      ({ name, id }) => name === self.name && id === self.id,
    );
    if (!isInitialMember && joinVia === undefined) {
      const otherAddresses = this.#otherInitialMembers()
        .map(({ peerAddress }) => peerAddress)
        .join(',');
      throw new RollcallError(
        'WRONG_CLUSTER',
        `the data directory is empty but the cluster already exists (${peerLabel} belongs to it); ` +
          `add --join ${shellQuote(otherAddresses)} to rejoin as a new member`,
      );
    }
    this.#clusters.record(clusterInfo, peerLabel);
  }

  /**
   * Returns the new cluster if all initial members agree on its membership, otherwise undefined.
   */
  #tryFormCluster(): ClusterInfo | undefined {
    if (!this.#otherInitialMembers().every(({ name }) => this.#agreedMembers.has(name)))
      return undefined;
    const initialMembers: ConfiguredMember[] = this.#options.initialMembers.map((member) => ({
      id: this.#discovered.get(member.name)!.id,
      name: member.name,
      peerAddress: member.peerAddress,
    }));
    const version = Math.min(
      ...[...this.#discovered.values()].map(({ maxSupportedVersion }) => maxSupportedVersion),
    );
    return {
      clusterEpoch: initialEpoch(computeClusterId(initialMembers)),
      initialMembers,
      version,
    };
  }

  #logProgress(): void {
    const { logger } = this.#options;
    const { conflictingClusters } = this.#clusters;
    if (conflictingClusters !== undefined)
      return logger.warn(
        { event: 'join.ambiguous', clusters: conflictingClusters },
        'members of several clusters responded: this member will join when only one cluster remains, ' +
          'or when --join and --initial-members name only one',
      );
    const errorsByMember = Object.fromEntries(this.#errorsByMember);
    logger.info({ missing: errorsByMember }, 'waiting for other members');
  }

  async #waitForNextRound(): Promise<void> {
    const { signal } = this.#options;
    await delay(POLL_INTERVAL_MS, undefined, signal === undefined ? {} : { signal }).catch(
      (cause) => {
        throw new RollcallError('ABORTED', 'cluster bootstrap was cancelled', { cause });
      },
    );
  }
}

function toClusterInfo(clusterEpoch: ClusterEpoch, response: BootstrapMessage): ClusterInfo {
  return { clusterEpoch, initialMembers: toInitialMembers(response), version: response.version };
}

/** Sends a bootstrap request. The response identifies the member at that address. */
function sendBootstrapRequest(
  call: Omit<PeerUnaryCall<BootstrapMessage, BootstrapMessage>, 'method'>,
): Promise<BootstrapMessage> {
  return callPeerOnce({ ...call, method: PEER_SERVICE.Bootstrap });
}

/** Returns whether a process with this member's ID is running at the member's address. */
export async function isMemberRunning(
  member: ConfiguredMember,
  authenticator?: PeerAuthenticator,
): Promise<boolean> {
  const response = await probeMember(member, authenticator);
  return typeof response === 'object' && response.memberId === member.id;
}

/**
 * Probes a member's address and returns the identity of the process there. Returns undefined if
 * nothing is listening, 'closed' if the process requires authentication first, and 'late' if the
 * probe timed out without being refused.
 */
export async function probeMember(
  { name, peerAddress: address }: InitialMember,
  authenticator?: PeerAuthenticator,
  timeoutMs = DUPLICATE_PROBE_TIMEOUT_MS,
): Promise<BootstrapMessage | 'closed' | 'late' | undefined> {
  const anonymousFields = {
    memberId: '',
    clusterId: '',
    clusterName: '',
    generation: 1,
    nonce: '',
    initialMembers: [],
    version: MAX_SUPPORTED_VERSION,
  };
  const request = { ...anonymousFields, name, ...PEER_PROTOCOL_RANGE };
  try {
    return await sendBootstrapRequest({ address, request, timeoutMs, authenticator });
  } catch (error) {
    if (isDeadlineExceeded(error)) return 'late';
    return isUnauthenticated(error) ? 'closed' : undefined;
  }
}

function invalid(message: string): RollcallError {
  return new RollcallError('INVALID_ARGUMENT', message);
}

export interface InitialMember {
  readonly name: string;
  /** The member's peer address, as HOST:PORT. */
  readonly peerAddress: string;
}

export interface ClusterInfo {
  readonly clusterEpoch: ClusterEpoch;
  readonly initialMembers: readonly ConfiguredMember[];
  /** The initial cluster version: the newest one that all initial members supported. */
  readonly version: number;
}

/** The identity that an initial member reports about itself. */
interface DiscoveredMember {
  readonly id: MemberId;
  /** The newest cluster version that the member supports. */
  readonly maxSupportedVersion: number;
}

const CLUSTER_ID_DIGITS = 32;

/**
 * Computes the cluster ID as the SHA-256 of the sorted lines "name=id", so every initial member
 * gets the same ID regardless of list order.
 */
export function computeClusterId(initialMembers: readonly ConfiguredMember[]): ClusterId {
  const lines = initialMembers.map(({ name, id }) => `${name}=${id}`).sort();
  const hash = createHash('sha256').update(lines.join('\n')).digest('hex');
  return asClusterId(hash.slice(0, CLUSTER_ID_DIGITS));
}

/**
 * Describes the differences between two lists of initial members. Returns undefined if they are
 * equivalent.
 */
export function describeDifference(
  localMembers: readonly InitialMember[],
  remoteMembers: readonly InitialMember[],
): string | undefined {
  const differences: string[] = [];
  const remoteAddresses = new Map(remoteMembers.map((member) => [member.name, member.peerAddress]));
  for (const { name, peerAddress } of localMembers) {
    const remoteAddress = remoteAddresses.get(name);
    if (remoteAddress === undefined) differences.push(`${name} is only in the local list`);
    else if (remoteAddress !== peerAddress) {
      differences.push(
        `${name} is at ${peerAddress} in the local list and at ${remoteAddress} in the remote list`,
      );
    }
    remoteAddresses.delete(name);
  }
  for (const name of remoteAddresses.keys()) differences.push(`${name} is only in the remote list`);
  return differences.length === 0 ? undefined : differences.join('; ');
}

function toInitialMembers(message: BootstrapMessage): ConfiguredMember[] {
  return message.initialMembers.map(({ name, id, peerAddress }) => ({
    id: asMemberId(id),
    name,
    peerAddress,
  }));
}

/**
 * Converts the initial members to their wire form. Members that have not been discovered yet have
 * an empty ID.
 */
function toInitialMemberMessages(
  members: readonly InitialMember[],
  discoveredMembers: ReadonlyMap<string, DiscoveredMember>,
): InitialMemberMessage[] {
  return members.map(({ name, peerAddress }) => {
    const { id = '', maxSupportedVersion = 0 } = discoveredMembers.get(name) ?? {};
    return { name, peerAddress, id, maxSupportedVersion };
  });
}

/**
 * Returns whether the peer reports the same ID and version for every initial member as this member
 * has discovered.
 */
function hasSameMemberView(
  { initialMembers }: BootstrapMessage,
  discoveredMembers: ReadonlyMap<string, DiscoveredMember>,
): boolean {
  return (
    initialMembers.length === discoveredMembers.size &&
    initialMembers.every(({ name, id, maxSupportedVersion }) => {
      const localMember = discoveredMembers.get(name);
      return (
        localMember !== undefined &&
        localMember.id === id &&
        localMember.maxSupportedVersion === maxSupportedVersion
      );
    })
  );
}

/**
 * Tracks the clusters that a joining member has discovered, and decides which one it may join.
 * After a restore, members of two clusters may respond for a while.
 */
class DiscoveredClusters {
  readonly #clustersByEpoch = new Map<
    string,
    { readonly clusterInfo: ClusterInfo; readonly reporters: Set<string> }
  >();

  /** Records that a member belongs to a cluster. `reporter` names that member for log messages. */
  record(clusterInfo: ClusterInfo, reporter: string): void {
    const token = formatEpochToken(clusterInfo.clusterEpoch);
    const entry = this.#clustersByEpoch.get(token);
    if (entry === undefined)
      this.#clustersByEpoch.set(token, { clusterInfo, reporters: new Set([reporter]) });
    else entry.reporters.add(reporter);
  }

  /**
   * The cluster to join: the only one that peers reported, ignoring earlier epochs of a restored
   * cluster. Undefined if they reported none or several.
   */
  get singleCluster(): ClusterInfo | undefined {
    const [firstCluster, ...otherClusters] = this.#currentClusters;
    return otherClusters.length === 0 ? firstCluster?.clusterInfo : undefined;
  }

  /** The members of each cluster if more than one cluster was discovered, otherwise undefined. */
  get conflictingClusters(): Readonly<Record<string, readonly string[]>> | undefined {
    const currentClusters = this.#currentClusters;
    if (currentClusters.length < 2) return undefined;
    return Object.fromEntries(
      currentClusters.map(({ clusterInfo, reporters }) => [
        formatEpochToken(clusterInfo.clusterEpoch),
        [...reporters].sort(),
      ]),
    );
  }

  /** The discovered clusters, excluding those superseded by a later epoch of the same cluster. */
  get #currentClusters() {
    const allClusters = [...this.#clustersByEpoch.values()];
    return allClusters.filter(({ clusterInfo: { clusterEpoch } }) =>
      allClusters.every(({ clusterInfo }) => !isLaterEpoch(clusterInfo.clusterEpoch, clusterEpoch)),
    );
  }
}
