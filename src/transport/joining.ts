/**
 * Join protocol, both sides. A joining member repeatedly sends requests to the known peer addresses
 * until one reports that its membership is settled. The member that receives a request forwards it
 * to the leader.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { type sendUnaryData, status } from '@grpc/grpc-js';
import type { Logger } from '../lib/environment.js';
import {
  formatHostPort,
  hostOf,
  isLoopback,
  parseHostPort,
  plainAddress,
} from '../lib/net/address.js';
import { memberNamed, signature } from '../model/access.js';
import {
  DEFAULT_CLUSTER,
  type History,
  historyToken,
  isSameHistory,
} from '../model/cluster-epoch.js';
import { RollcallError } from '../model/errors.js';
import { asMemberId } from '../model/ids.js';
import type { ConfiguredMember } from '../model/raft-log.js';
import { identityProblem } from '../security/tls/uri-identity.js';
import { resolvePlaces } from './address.js';
import {
  askOnce,
  historyOf,
  isElsewhere,
  type JoinAnswerMessage,
  type JoinMessage,
  PEER_SERVICE,
  toMessage,
} from './grpc/service.js';
import type { Prover } from './peer-auth.js';
import type { TransportHandler } from './transport.js';

export interface JoinOptions {
  readonly self: ConfiguredMember;
  readonly history: History;
  /** Peer addresses of existing members. */
  readonly via: readonly string[];
  readonly logger: Logger;
  /** Returns this member's catch-up progress as log fields. */
  readonly progress: () => object;
  /**
   * Returns true if this member has no data, so that joining a different cluster would lose
   * nothing.
   */
  readonly holdsNothing: () => boolean;
  readonly signal: AbortSignal;
  readonly prover?: Prover | undefined;
}

/**
 * Result of one join attempt. `isWrongCluster` is true if a member of a different cluster
 * responded.
 */
interface Answer extends JoinAnswerMessage {
  readonly isOther?: boolean;
}

/** Timeout of a join request. The leader responds only after the membership change is committed. */
const ASK_MS = 3_000;
/**
 * If only members of another cluster have responded for this long, the intended cluster is
 * considered gone.
 */
const GONE_MS = 10_000;
const ROUND_MS = 100;
const REPORT_MS = 5_000;

/**
 * Joins a running cluster. Resolves when this member has become a voter or a permanent learner.
 * Rejects with REMOVED, with ABORTED, or with WRONG_CLUSTER if only members of another cluster
 * remain at the join addresses.
 */
export async function joinCluster(options: JoinOptions): Promise<void> {
  const { logger, signal, progress } = options;
  let reportAt = performance.now() + REPORT_MS / 10;
  /**
   * The response to log next. A member's response is preferred over a connection error, because it
   * is more informative.
   */
  let reason: JoinAnswerMessage | undefined;
  let heardAt = performance.now();
  for (let turn = 0; ; turn++) {
    const answer = await askNext(turn, options);
    if (answer.settled) return;
    if (answer.code === 'REMOVED') throw new RollcallError('REMOVED', answer.text);
    if (answer.isOther === false) heardAt = performance.now();
    const isGone = answer.isOther === true && performance.now() - heardAt > GONE_MS;
    if (isGone && options.holdsNothing()) throw new RollcallError('WRONG_CLUSTER', answer.text);
    if (reason === undefined || answer.code !== 'UNAVAILABLE') reason = answer;
    if (performance.now() >= reportAt) {
      const { code, text } = reason;
      reportAt = performance.now() + REPORT_MS;
      reason = undefined;
      logger.info({ ...progress(), reason: text }, code === '' ? 'catching up as a learner' : 'waiting to join');
    }
    await delay(ROUND_MS, undefined, { signal }).catch((cause) => {
      throw new RollcallError('ABORTED', 'joining the cluster was cancelled', { cause });
    });
  }
}

/**
 * Sends a join request to the next member in round-robin order. Skips this member's own addresses,
 * because one DNS name may resolve to all members.
 */
async function askNext(turn: number, options: JoinOptions): Promise<Answer> {
  const { via, self } = options;
  const addresses = await Promise.all([self.peerAddress, ...via].map(addressesBehind));
  const [own, others] = [new Set(addresses[0]), addresses.slice(1).flat()];
  const members = others.filter((address) => !own.has(address));
  if (members.length > 0) return askAt(members[turn % members.length]!, options);
  const text = `no other member found at ${via.join(', ')}`;
  return { code: 'UNAVAILABLE', text, settled: false };
}

const addressesBehind = (name: string): Promise<readonly string[]> =>
  resolvePlaces(name).then(
    (places) => places.map(({ host, port }) => formatHostPort(host, port)),
    () => [],
  );

async function askAt(address: string, { self, history, prover }: JoinOptions): Promise<Answer> {
  const { id: memberId, name, peerAddress } = self;
  const request = { name, memberId, peerAddress, ...toMessage(history) };
  try {
    const asked = { address, method: PEER_SERVICE.Join, request, timeoutMs: ASK_MS, prover };
    return { ...(await askOnce(asked)), isOther: false };
  } catch (error) {
    const text = (error as Error).message;
    return {
      code: 'UNAVAILABLE',
      text,
      settled: false,
      ...(isElsewhere(error) && { isOther: true }),
    };
  }
}

interface Asked {
  /** HOST:PORT from which the request came. */
  readonly from: string;
  /** How the caller authenticated as a member. Undefined if it did not authenticate. */
  readonly proof: string | undefined;
  /** Cluster epoch of the member that receives the request. */
  readonly history: History;
  readonly handler: TransportHandler;
}

/** Validates a join request and submits it as a membership change. */
export function answerJoin(
  request: JoinMessage,
  { from, proof, history, handler }: Asked,
  answer: sendUnaryData<JoinAnswerMessage>,
): void {
  const { name, memberId, peerAddress } = request;
  const wanted = historyOf(request);
  if (wanted === undefined || !isSameHistory(wanted, history)) {
    const asked = wanted === undefined ? request.clusterId : historyToken(wanted);
    const details = `this member belongs to cluster ${historyToken(history)}, not to ${asked}`;
    return answer({ code: status.FAILED_PRECONDITION, details });
  }
  const isNamed = identityProblem({ cluster: DEFAULT_CLUSTER, member: name }) === undefined;
  if (memberId === '' || !isNamed || parseHostPort(peerAddress) === undefined)
    return answer({
      code: status.INVALID_ARGUMENT,
      details: 'a join request must include a valid member name, ID and HOST:PORT',
    });
  if (isLoopback(hostOf(peerAddress)) && !isLoopback(hostOf(from)))
    return answer({
      code: status.INVALID_ARGUMENT,
      details: `${name} advertises the loopback address ${peerAddress}, which other machines cannot reach: start it with --listen and a reachable address`,
    });
  const member = { id: asMemberId(memberId), name, peerAddress };
  const host = plainAddress(hostOf(from));
  const by =
    proof === undefined
      ? { actor: signature(name, [`ip:${host}`]), reason: 'joined without authentication' }
      : {
          actor: signature('', [memberNamed(name)]),
          reason: `joined from ${host}, authenticated by ${proof}`,
        };
  const joining = { action: 'join', member, by } as const;
  handler.changeMembers(joining, ASK_MS, ({ code, text, isSettled }) =>
    answer(null, { code: code ?? '', text, settled: isSettled }),
  );
}
