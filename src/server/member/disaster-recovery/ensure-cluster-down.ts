/**
 * Safety check before disaster recovery: probes the voters recorded in the data directories to
 * verify that the cluster is down. A recovered cluster would shut down a live one, so any doubt is
 * treated as "still alive".
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import type { Secret } from '../../../common/lib/secret.js';
import { type ClusterEpoch, formatEpochToken } from '../../../common/model/cluster-epoch.js';
import { RollcallError } from '../../../common/model/errors.js';
import { quorumSize } from '../../../common/model/membership.js';
import type { ConfiguredMember } from '../../../common/model/raft-log.js';
import type { Credentials } from '../../../common/security/tls/credentials.js';
import { ANY_MEMBER } from '../../../common/security/tls/uri-identity.js';
import { resolveHostPort } from '../../transport/address-resolution.js';
import { probeMember } from '../../transport/bootstrap.js';
import type { BootstrapMessage } from '../../transport/grpc/peer-service.js';
import { PeerAuthenticator } from '../../transport/peer-auth.js';
import type { DataDirSummary } from './surviving-data-dir.js';

/** The credentials with which the cluster's members authenticate each other. */
export interface PeerAuthConfig {
  /** The cluster name that the operator configured. */
  readonly cluster: string;
  readonly joinSecret?: Secret<Uint8Array> | undefined;
  /** The TLS credentials of any member of the cluster. */
  readonly credentials?: Credentials | undefined;
}

export interface ClusterDownCheckOptions {
  readonly trust?: PeerAuthConfig | undefined;
  /** Timeout for each voter's response. */
  readonly probeTimeoutMs?: number | undefined;
}

/**
 * Default probe timeout. It is generous, because a live member or its machine may be overloaded.
 */
const PROBE_TIMEOUT_MS = 3_000;
const CONNECT_TIMEOUT_MS = 1_000;

interface VoterProbe {
  readonly voter: ConfiguredMember;
  /**
   * The voter's response to the probe, or 'closed' if the voter requires authentication, 'hung' if
   * it accepts connections but does not respond, and undefined if it is unreachable.
   */
  readonly response: BootstrapMessage | 'closed' | 'hung' | undefined;
}

/**
 * Verifies that the cluster has lost its quorum. `summary` describes the chosen data directory,
 * with the voters known to any of the directories. Returns the live voters if they are a minority.
 * Rejects with QUORUM_AT_RISK if the cluster is or may be alive, and with WRONG_CLUSTER if it was
 * already recovered.
 */
export async function ensureClusterDown(
  summary: DataDirSummary,
  options: ClusterDownCheckOptions,
): Promise<ConfiguredMember[]> {
  const authenticator = options.trust && createAuthenticator(summary, options.trust);
  const voters = new Map(
    summary.inForce.flatMap((config) => config.voters.map((voter) => [voter.id, voter])),
  );
  const probes = await Promise.all(
    [...voters.values()].map(async (voter): Promise<VoterProbe> => {
      return {
        voter,
        response: await probeVoter(
          voter,
          authenticator,
          options.probeTimeoutMs ?? PROBE_TIMEOUT_MS,
        ),
      };
    }),
  );
  ensureNoUnknownMembers(probes, summary, authenticator !== undefined);
  const liveVoters = probes.filter(
    ({ voter, response }) =>
      response === 'hung' || (typeof response === 'object' && response.memberId === voter.id),
  );
  for (const configuration of summary.inForce)
    ensureNoLiveMajority(liveVoters, configuration.voters);
  return liveVoters.map(({ voter }) => voter);
}

/**
 * Creates an authenticator that acts as the data directory's member, or as the member named in the
 * given certificate.
 */
function createAuthenticator(
  summary: DataDirSummary,
  { cluster, joinSecret: secret, credentials }: PeerAuthConfig,
): PeerAuthenticator {
  const certificateName = credentials?.identities.find(
    ({ member }) => member !== ANY_MEMBER,
  )?.member;
  const source = credentials && { current: credentials, onChange: () => () => {} };
  return new PeerAuthenticator({
    self: { id: summary.memberId, name: certificateName ?? summary.name },
    cluster,
    secret: secret && { value: secret, mode: 'require' },
    tls: source && { source, mode: 'require' },
  });
}

async function probeVoter(
  voter: ConfiguredMember,
  authenticator: PeerAuthenticator | undefined,
  probeTimeoutMs: number,
): Promise<VoterProbe['response']> {
  const response = await probeMember(voter, authenticator, probeTimeoutMs);
  if (response === 'late') return (await acceptsConnections(voter)) ? 'hung' : undefined;
  // Retry without credentials: a member that expects none, or different ones, responds only to an
  // unauthenticated probe.
  return response ?? (authenticator && probeVoter(voter, undefined, probeTimeoutMs));
}

/**
 * Distinguishes a hung process from a dead machine: both time out, but only the former accepts TCP
 * connections.
 */
async function acceptsConnections({ peerAddress }: ConfiguredMember): Promise<boolean> {
  const hostPort = await resolveHostPort(peerAddress).catch(() => undefined);
  if (hostPort === undefined) return false;
  const socket = connect(hostPort);
  const connected = once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
  const isConnected = await connected.then(
    () => true,
    () => false,
  );
  socket.destroy();
  return isConnected;
}

/**
 * Throws if a member that responded to the probe requires other credentials, belongs to a later
 * cluster epoch (the cluster was already recovered), or is not listed in the surviving data
 * directories.
 */
function ensureNoUnknownMembers(
  probes: readonly VoterProbe[],
  summary: DataDirSummary,
  hasCredentials: boolean,
): void {
  const { clusterEpoch, inForce } = summary;
  const knownMembers = inForce.flatMap(({ voters, learners }) => [...voters, ...learners]);
  for (const { voter, response } of probes) {
    if (response === 'closed') throw unknownClusterStateError(voter, hasCredentials);
    if (typeof response !== 'object' || response.clusterId !== clusterEpoch.clusterId) continue;
    if (response.generation > clusterEpoch.generation)
      throw alreadyRecoveredError(response, clusterEpoch);
    // Ignore a new member that is still waiting for the lost majority. It joins the recovered
    // cluster automatically.
    if (response.empty) continue;
    const isSameEpoch =
      response.generation === clusterEpoch.generation && response.nonce === clusterEpoch.nonce;
    if (isSameEpoch && knownMembers.every(({ id }) => id !== response.memberId))
      throw new RollcallError(
        'QUORUM_AT_RISK',
        `${response.name} is running at ${voter.peerAddress} but is unknown to these data directories, so they are outdated. ` +
          `Join the cluster if it is alive; otherwise stop ${response.name} and specify its data directory too`,
      );
  }
}

function alreadyRecoveredError(
  { name, generation }: BootstrapMessage,
  clusterEpoch: ClusterEpoch,
): RollcallError {
  return new RollcallError(
    'WRONG_CLUSTER',
    `the cluster was already recovered: ${name} is running in generation ${generation}, ` +
      `but these data directories are from ${formatEpochToken(clusterEpoch)}. Join the recovered cluster`,
  );
}

/**
 * Builds the error for a member that rejects the liveness probe as unauthenticated. Recovery must
 * not proceed, because that member may belong to the supposedly lost majority or to an already
 * recovered cluster.
 */
function unknownClusterStateError(
  { name, peerAddress }: ConfiguredMember,
  hasCredentials: boolean,
): RollcallError {
  const hint = hasCredentials
    ? 'it rejected the given credentials'
    : "pass the members' --join-secret-file, or --tls-cert, --tls-key and --tls-ca";
  return new RollcallError(
    'QUORUM_AT_RISK',
    `a member is running at ${peerAddress}, but requires authentication to report whether the cluster is alive: ${hint}. ` +
      `Join the cluster if it is alive; otherwise stop ${name} and specify its data directory too`,
  );
}

function ensureNoLiveMajority(
  liveVoters: readonly VoterProbe[],
  voters: readonly ConfiguredMember[],
): void {
  const liveInConfig = liveVoters.filter(({ voter }) => voters.some(({ id }) => id === voter.id));
  if (liveInConfig.length < quorumSize(voters.length)) return;
  const joinNames = (voterProbes: readonly VoterProbe[]) =>
    voterProbes.map(({ voter }) => voter.name).join(', ');
  const hung = liveInConfig.filter(({ response }) => response === 'hung');
  const hint =
    hung.length === 0
      ? 'Replace the missing members with `rollcall serve --join`'
      : `However, ${joinNames(hung)} accepts connections without responding: stop that process if it is permanently hung`;
  throw new RollcallError(
    'QUORUM_AT_RISK',
    `${joinNames(liveInConfig)} are running, a majority of the ${voters.length} voters: the cluster is alive and no data is lost. ${hint}`,
  );
}
