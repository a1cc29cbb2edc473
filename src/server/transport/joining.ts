/**
 * Both sides of the protocol for joining a running cluster. The new member keeps sending join
 * requests to the known peer addresses until it has become a voter or a permanent learner. The
 * member that receives a request forwards it to the leader.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { type sendUnaryData, status } from '@grpc/grpc-js';
import type { Logger } from '../../common/lib/environment.js';
import {
  extractHost,
  formatHostPort,
  isLoopback,
  parseHostPort,
  unmapIpv4,
} from '../../common/lib/net/address.js';
import { formatActor, memberIdentity } from '../../common/model/access.js';
import {
  type ClusterEpoch,
  DEFAULT_CLUSTER_NAME,
  formatEpochToken,
  isSameEpoch,
} from '../../common/model/cluster-epoch.js';
import { RollcallError } from '../../common/model/errors.js';
import { asMemberId } from '../../common/model/id-types.js';
import type { ConfiguredMember } from '../../common/model/raft-log.js';
import { validateMemberIdentity } from '../../common/security/tls/uri-identity.js';
import { resolveAllHostPorts } from './address-resolution.js';
import {
  callPeerOnce,
  fromEpochMessage,
  isWrongCluster,
  type JoinMessage,
  type JoinResponseMessage,
  PEER_SERVICE,
  toEpochMessage,
} from './grpc/peer-service.js';
import type { PeerAuthenticator } from './peer-auth.js';
import type { TransportHandler } from './transport.js';

export interface JoinOptions {
  readonly self: ConfiguredMember;
  readonly clusterEpoch: ClusterEpoch;
  /** Peer addresses of existing members. */
  readonly via: readonly string[];
  readonly logger: Logger;
  /** Returns this member's catch-up progress as log fields. */
  readonly progress: () => object;
  /**
   * Returns true if this member has no data, so that joining a different cluster would lose
   * nothing.
   */
  readonly hasNoData: () => boolean;
  readonly signal: AbortSignal;
  readonly authenticator?: PeerAuthenticator | undefined;
}

/**
 * Result of one join attempt. `isWrongCluster` is true if a member of a different cluster
 * responded.
 */
interface JoinAttemptResult extends JoinResponseMessage {
  readonly isWrongCluster?: boolean;
}

/** Timeout of a join request. The leader responds only after the membership change is committed. */
const JOIN_TIMEOUT_MS = 3_000;
/**
 * If only members of another cluster have responded for this long, the intended cluster is
 * considered gone.
 */
const CLUSTER_GONE_TIMEOUT_MS = 10_000;
const RETRY_INTERVAL_MS = 100;
const PROGRESS_LOG_INTERVAL_MS = 5_000;

/**
 * Joins a running cluster. Resolves when this member has become a voter or a permanent learner.
 * Rejects with REMOVED, with ABORTED, or with WRONG_CLUSTER if only members of another cluster
 * remain at the join addresses.
 */
export async function joinCluster(options: JoinOptions): Promise<void> {
  const { logger, signal, progress } = options;
  let reportAt = performance.now() + PROGRESS_LOG_INTERVAL_MS / 10;
  /**
   * The response to log next. A member's response is preferred over a connection error, because it
   * is more informative.
   */
  let lastResponse: JoinResponseMessage | undefined;
  let lastResponseAt = performance.now();
  for (let attempt = 0; ; attempt++) {
    const response = await tryNextMember(attempt, options);
    if (response.settled) return;
    if (response.code === 'REMOVED') throw new RollcallError('REMOVED', response.text);
    if (response.isWrongCluster === false) lastResponseAt = performance.now();
    const isGone =
      response.isWrongCluster === true &&
      performance.now() - lastResponseAt > CLUSTER_GONE_TIMEOUT_MS;
    if (isGone && options.hasNoData()) throw new RollcallError('WRONG_CLUSTER', response.text);
    if (lastResponse === undefined || response.code !== 'UNAVAILABLE') lastResponse = response;
    if (performance.now() >= reportAt) {
      const { code, text } = lastResponse;
      reportAt = performance.now() + PROGRESS_LOG_INTERVAL_MS;
      lastResponse = undefined;
      logger.info(
        { ...progress(), reason: text },
        code === '' ? 'catching up as a learner' : 'waiting to join',
      );
    }
    await delay(RETRY_INTERVAL_MS, undefined, { signal }).catch((cause) => {
      throw new RollcallError('ABORTED', 'joining the cluster was cancelled', { cause });
    });
  }
}

/**
 * Sends a join request to the next member in round-robin order. Skips this member's own addresses,
 * because one DNS name may resolve to all members.
 */
async function tryNextMember(attempt: number, options: JoinOptions): Promise<JoinAttemptResult> {
  const { via, self } = options;
  const addresses = await Promise.all([self.peerAddress, ...via].map(resolveAddresses));
  const [ownAddresses, joinAddresses] = [new Set(addresses[0]), addresses.slice(1).flat()];
  const members = joinAddresses.filter((address) => !ownAddresses.has(address));
  if (members.length > 0) return sendJoinRequest(members[attempt % members.length]!, options);
  const text = `no other member found at ${via.join(', ')}`;
  return { code: 'UNAVAILABLE', text, settled: false };
}

const resolveAddresses = (name: string): Promise<readonly string[]> =>
  resolveAllHostPorts(name).then(
    (endpoints) => endpoints.map(({ host, port }) => formatHostPort(host, port)),
    () => [],
  );

async function sendJoinRequest(
  address: string,
  { self, clusterEpoch, authenticator }: JoinOptions,
): Promise<JoinAttemptResult> {
  const { id: memberId, name, peerAddress } = self;
  const request = { name, memberId, peerAddress, ...toEpochMessage(clusterEpoch) };
  try {
    const call = {
      address,
      method: PEER_SERVICE.Join,
      request,
      timeoutMs: JOIN_TIMEOUT_MS,
      authenticator,
    };
    return { ...(await callPeerOnce(call)), isWrongCluster: false };
  } catch (error) {
    const text = (error as Error).message;
    return {
      code: 'UNAVAILABLE',
      text,
      settled: false,
      ...(isWrongCluster(error) && { isWrongCluster: true }),
    };
  }
}

interface JoinContext {
  /** HOST:PORT from which the request came. */
  readonly from: string;
  /** How the caller authenticated as a member. Undefined if it did not authenticate. */
  readonly authMethod: string | undefined;
  /** Cluster epoch of the member that receives the request. */
  readonly clusterEpoch: ClusterEpoch;
  readonly handler: TransportHandler;
}

/** Validates a join request and submits it as a membership change. */
export function handleJoinRequest(
  request: JoinMessage,
  { from, authMethod, clusterEpoch, handler }: JoinContext,
  respond: sendUnaryData<JoinResponseMessage>,
): void {
  const { name, memberId, peerAddress } = request;
  const requestedEpoch = fromEpochMessage(request);
  if (requestedEpoch === undefined || !isSameEpoch(requestedEpoch, clusterEpoch)) {
    const requestedCluster =
      requestedEpoch === undefined ? request.clusterId : formatEpochToken(requestedEpoch);
    const details = `this member belongs to cluster ${formatEpochToken(clusterEpoch)}, not to ${requestedCluster}`;
    return respond({ code: status.FAILED_PRECONDITION, details });
  }
  const hasValidName =
    validateMemberIdentity({ cluster: DEFAULT_CLUSTER_NAME, member: name }) === undefined;
  if (memberId === '' || !hasValidName || parseHostPort(peerAddress) === undefined)
    return respond({
      code: status.INVALID_ARGUMENT,
      details: 'a join request must include a valid member name, ID and HOST:PORT',
    });
  if (isLoopback(extractHost(peerAddress)) && !isLoopback(extractHost(from)))
    return respond({
      code: status.INVALID_ARGUMENT,
      details: `${name} advertises the loopback address ${peerAddress}, which other machines cannot reach: start it with --listen and a reachable address`,
    });
  const member = { id: asMemberId(memberId), name, peerAddress };
  const host = unmapIpv4(extractHost(from));
  const auditInfo =
    authMethod === undefined
      ? { actor: formatActor(name, [`ip:${host}`]), reason: 'joined without authentication' }
      : {
          actor: formatActor('', [memberIdentity(name)]),
          reason: `joined from ${host}, authenticated by ${authMethod}`,
        };
  const change = { action: 'join', member, by: auditInfo } as const;
  handler.changeMembers(change, JOIN_TIMEOUT_MS, ({ code, text, isSettled }) =>
    respond(null, { code: code ?? '', text, settled: isSettled }),
  );
}
