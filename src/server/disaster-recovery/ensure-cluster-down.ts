/**
 * Safety check before disaster recovery: probes the voters recorded in the data directories to
 * verify that the cluster is down. A recovered cluster would shut down a live one, so any doubt is
 * treated as "still alive".
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import type { Secret } from '../../lib/secret.js';
import { type History, historyToken } from '../../model/cluster-epoch.js';
import { RollcallError } from '../../model/errors.js';
import { quorumSize } from '../../model/membership.js';
import type { ConfiguredMember } from '../../model/raft-log.js';
import type { Credentials } from '../../security/tls/credentials.js';
import { ANY } from '../../security/tls/uri-identity.js';
import { resolveHostPort } from '../../transport/address.js';
import { whoAnswers } from '../../transport/bootstrap.js';
import type { MeetMessage } from '../../transport/grpc/service.js';
import { Prover } from '../../transport/peer-auth.js';
import type { Holding } from './survivor.js';

/** The credentials with which the cluster's members authenticate each other. */
export interface Trust {
  /** The cluster name that the operator configured. */
  readonly cluster: string;
  readonly joinSecret?: Secret<Uint8Array> | undefined;
  /** The TLS credentials of any member of the cluster. */
  readonly credentials?: Credentials | undefined;
}

export interface LivingOptions {
  readonly trust?: Trust | undefined;
  /** Timeout for each voter's response. */
  readonly answerMs?: number | undefined;
}

/**
 * Default probe timeout. It is generous, because a live member or its machine may be overloaded.
 */
const ANSWER_MS = 3_000;
const CONNECT_MS = 1_000;

interface Found {
  readonly voter: ConfiguredMember;
  /**
   * The voter's response. 'closed': it requires authentication. 'hung': it accepts connections but
   * does not respond.
   */
  readonly answer: MeetMessage | 'closed' | 'hung' | undefined;
}

/**
 * Verifies that the cluster has lost its quorum. `summary` describes the chosen data directory,
 * with the voters known to any of the directories. Returns the live voters if they are a minority.
 * Rejects with QUORUM_AT_RISK if the cluster is or may be alive, and with WRONG_CLUSTER if it was
 * already recovered.
 */
export async function refuseLiving(
  holding: Holding,
  options: LivingOptions,
): Promise<ConfiguredMember[]> {
  const prover = options.trust && proverOf(holding, options.trust);
  const voters = new Map(
    holding.inForce.flatMap((each) => each.voters.map((voter) => [voter.id, voter])),
  );
  const found = await Promise.all(
    [...voters.values()].map(async (voter): Promise<Found> => {
      return { voter, answer: await ask(voter, prover, options.answerMs ?? ANSWER_MS) };
    }),
  );
  refuseOthers(found, holding, prover !== undefined);
  const answering = found.filter(
    ({ voter, answer }) =>
      answer === 'hung' || (typeof answer === 'object' && answer.memberId === voter.id),
  );
  for (const configuration of holding.inForce) refuseMajority(answering, configuration.voters);
  return answering.map(({ voter }) => voter);
}

/**
 * Creates an authenticator that acts as the data directory's member, or as the member named in the
 * given certificate.
 */
function proverOf(holding: Holding, { cluster, joinSecret: secret, credentials }: Trust): Prover {
  const named = credentials?.identities.find(({ member }) => member !== ANY)?.member;
  const source = credentials && { current: credentials, onChange: () => () => {} };
  return new Prover({
    self: { id: holding.memberId, name: named ?? holding.name },
    cluster,
    secret: secret && { value: secret, mode: 'require' },
    tls: source && { source, mode: 'require' },
  });
}

async function ask(
  voter: ConfiguredMember,
  prover: Prover | undefined,
  answerMs: number,
): Promise<Found['answer']> {
  const answer = await whoAnswers(voter, prover, answerMs);
  if (answer === 'late') return (await takesConnections(voter)) ? 'hung' : undefined;
  // Retry without credentials: a member that expects none, or different ones, responds only to an
  // unauthenticated probe.
  return answer ?? (prover && ask(voter, undefined, answerMs));
}

/**
 * Distinguishes a hung process from a dead machine: both time out, but only the former accepts TCP
 * connections.
 */
async function takesConnections({ peerAddress }: ConfiguredMember): Promise<boolean> {
  const place = await resolveHostPort(peerAddress).catch(() => undefined);
  if (place === undefined) return false;
  const socket = connect(place);
  const taken = once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MS) });
  const isTaken = await taken.then(
    () => true,
    () => false,
  );
  socket.destroy();
  return isTaken;
}

/**
 * Throws if a responding member requires other credentials, is in a later generation, or is unknown
 * to the data directories.
 */
function refuseOthers(found: readonly Found[], holding: Holding, hasProof: boolean): void {
  const { history, inForce } = holding;
  const known = inForce.flatMap(({ voters, learners }) => [...voters, ...learners]);
  for (const { voter, answer } of found) {
    if (answer === 'closed') throw unknownLife(voter, hasProof);
    if (typeof answer !== 'object' || answer.clusterId !== history.lineage) continue;
    if (answer.generation > history.generation) throw recoveredAlready(answer, history);
    // Ignore a new member that is still waiting for the lost majority. It joins the recovered
    // cluster automatically.
    if (answer.empty) continue;
    const isOfNow = answer.generation === history.generation && answer.mark === history.mark;
    if (isOfNow && known.every(({ id }) => id !== answer.memberId))
      throw new RollcallError(
        'QUORUM_AT_RISK',
        `${answer.name} is running at ${voter.peerAddress} but is unknown to these data directories, so they are outdated. ` + `Join the cluster if it is alive; otherwise stop ${answer.name} and specify its data directory too`,
      );
  }
}

function recoveredAlready({ name, generation }: MeetMessage, history: History): RollcallError {
  return new RollcallError(
    'WRONG_CLUSTER',
    `the cluster was already recovered: ${name} is running in generation ${generation}, ` + `but these data directories are from ${historyToken(history)}. Join the recovered cluster`,
  );
}

/**
 * Builds the error for a member that rejects the probe. It may belong to the supposedly lost
 * majority, or to an already recovered cluster.
 */
function unknownLife({ name, peerAddress }: ConfiguredMember, hasProof: boolean): RollcallError {
  const help = hasProof
    ? 'it rejected the given credentials'
    : "pass the members' --join-secret-file, or --tls-cert, --tls-key and --tls-ca";
  return new RollcallError(
    'QUORUM_AT_RISK',
    `a member is running at ${peerAddress}, but requires authentication to report whether the cluster is alive: ${help}. ` + `Join the cluster if it is alive; otherwise stop ${name} and specify its data directory too`,
  );
}

function refuseMajority(answering: readonly Found[], voters: readonly ConfiguredMember[]): void {
  const living = answering.filter(({ voter }) => voters.some(({ id }) => id === voter.id));
  if (living.length < quorumSize(voters.length)) return;
  const nameAll = (some: readonly Found[]) => some.map(({ voter }) => voter.name).join(', ');
  const hung = living.filter(({ answer }) => answer === 'hung');
  const advice =
    hung.length === 0
      ? 'Replace the missing members with `rollcall serve --join`'
      : `However, ${nameAll(hung)} accepts connections without responding: stop that process if it is permanently hung`;
  throw new RollcallError(
    'QUORUM_AT_RISK',
    `${nameAll(living)} are running, a majority of the ${voters.length} voters: the cluster is alive and no data is lost. ${advice}`,
  );
}
