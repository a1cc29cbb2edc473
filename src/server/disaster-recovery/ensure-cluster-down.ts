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
        `${answer.name} answers at ${voter.peerAddress}, and these folders do not know it: the cluster went on after ` +
          `they were left. Join it if it lives, else stop ${answer.name} and name its folder too`,
      );
  }
}

function recoveredAlready({ name, generation }: MeetMessage, history: History): RollcallError {
  return new RollcallError(
    'WRONG_CLUSTER',
    `the cluster was recovered already: ${name} answers for generation ${generation}, ` +
      `and these folders are of ${historyToken(history)}. Join that one`,
  );
}

/**
 * Builds the error for a member that rejects the probe. It may belong to the supposedly lost
 * majority, or to an already recovered cluster.
 */
function unknownLife({ name, peerAddress }: ConfiguredMember, hasProof: boolean): RollcallError {
  const help = hasProof
    ? 'it does not accept the credentials that were given'
    : 'give --join-secret-file or --tls-cert, --tls-key and --tls-ca as its members have them';
  return new RollcallError(
    'QUORUM_AT_RISK',
    `a member answers at ${peerAddress}, and tells only members whether the cluster lives: ${help}. Join that one if ` +
      `it does, else stop ${name} and name its folder too`,
  );
}

function refuseMajority(answering: readonly Found[], voters: readonly ConfiguredMember[]): void {
  const living = answering.filter(({ voter }) => voters.some(({ id }) => id === voter.id));
  if (living.length < quorumSize(voters.length)) return;
  const nameAll = (some: readonly Found[]) => some.map(({ voter }) => voter.name).join(', ');
  const hung = living.filter(({ answer }) => answer === 'hung');
  const advice =
    hung.length === 0
      ? 'Replace what is missing with `rollcall serve --join`'
      : `But ${nameAll(hung)} takes connections and says nothing: end that process if it hangs for good`;
  throw new RollcallError(
    'QUORUM_AT_RISK',
    `${nameAll(living)} answer, a majority of the ${voters.length} voters: the cluster lives, and nothing is lost. ${advice}`,
  );
}
