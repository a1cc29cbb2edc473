/**
 * Whether a cluster lives of which only folders are at hand: whoever is at the addresses of its voters is asked. A second
 * cluster beside one that lives would end it, so every doubt counts for life.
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

/** By what its members know each other. */
export interface Trust {
  /** What its operator calls the cluster. */
  readonly cluster: string;
  readonly joinSecret?: Secret<Uint8Array> | undefined;
  /** Of any of its members. */
  readonly credentials?: Credentials | undefined;
}

export interface LivingOptions {
  readonly trust?: Trust | undefined;
  /** For each answer. */
  readonly answerMs?: number | undefined;
}

/** Members that live may be busy, and on machines that are. */
const ANSWER_MS = 3_000;
const CONNECT_MS = 1_000;

interface Found {
  readonly voter: ConfiguredMember;
  /** 'closed': it wants a proof. 'hung': it takes connections, and says nothing. */
  readonly answer: MeetMessage | 'closed' | 'hung' | undefined;
}

/**
 * `holding`: the one that is taken, with what all of them know of the voters. Answers voters that live, when they are too
 * few to decide. Rejects with QUORUM_AT_RISK when the cluster lives or may live, with WRONG_CLUSTER when it was recovered
 * already.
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

/** It speaks as the folder's member, or as the one whose certificate it was given. */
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
  // Where a proof is not wanted, or another one, only who comes without is told so.
  return answer ?? (prover && ask(voter, undefined, answerMs));
}

/** A dead machine answers as late as a process that hangs, but takes no connection. */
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

/** Whoever is there and is none of the folders' members. */
function refuseOthers(found: readonly Found[], holding: Holding, hasProof: boolean): void {
  const { history, inForce } = holding;
  const known = inForce.flatMap(({ voters, learners }) => [...voters, ...learners]);
  for (const { voter, answer } of found) {
    if (answer === 'closed') throw unknownLife(voter, hasProof);
    if (typeof answer !== 'object' || answer.clusterId !== history.lineage) continue;
    if (answer.generation > history.generation) throw recoveredAlready(answer, history);
    // A newcomer that waits for the majority that is lost: it joins the recovered cluster by itself.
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

/** It may be a part of the lost majority, or of a cluster that was recovered already. */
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
