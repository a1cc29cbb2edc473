/**
 * Cluster bootstrap. Every initial member polls every other one for its identity, until all of them
 * report the same member IDs; only then is the cluster ID computed. A member never forms a cluster
 * alone, from an unconfirmed member list, or on top of an existing cluster: a member that lost its
 * disk discovers here that it already belonged to one. If members of several clusters respond, it
 * waits until only one cluster remains. It keeps responding after bootstrap, for initial members
 * that start late.
 */

import { createHash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { PEER_PROTOCOL_VERSION } from '../codec/peer.js';
import { exponentialDelayMs } from '../lib/backoff.js';
import type { Logger } from '../lib/environment.js';
import { formatHostPort } from '../lib/net/address.js';
import {
  firstHistory,
  type History,
  historyToken,
  isLaterHistory,
} from '../model/cluster-epoch.js';
import { KNOWN_VERSION } from '../model/cluster-version.js';
import { RollcallError } from '../model/errors.js';
import { asClusterId, asMemberId, type ClusterId, type MemberId } from '../model/ids.js';
import type { ConfiguredMember } from '../model/raft-log.js';
import { resolvePlaces } from './address.js';
import {
  askOnce,
  historyOf,
  type InitialMemberMessage,
  isDenied,
  isLate,
  type MeetMessage,
  PEER_SERVICE,
  type Question,
} from './grpc/service.js';
import type { Prover } from './peer-auth.js';

export interface MeetingOptions {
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
  readonly known?: Founded;
  /**
   * Peer addresses of an existing cluster to join. The cluster ID is learned from the first member
   * that responds. A new cluster is formed only if `initialMembers` is not empty.
   */
  readonly joinVia?: readonly string[];
  readonly logger: Logger;
  readonly signal?: AbortSignal;
  readonly prover?: Prover | undefined;
}

const ASK_TIMEOUT_MS = 1_000;
/**
 * Upper bound for the request timeout, which doubles after each timeout so that a slow network or
 * machine cannot prevent bootstrap.
 */
const ASK_TIMEOUT_MS_MAX = 8_000;
/**
 * Timeout for the startup probe for a duplicate process at a member's address. A refused connection
 * ends the probe immediately.
 */
const TWIN_TIMEOUT_MS = 500;
/**
 * Pause between two polling rounds. It can be short, because bootstrap is rare and involves few
 * members.
 */
const ROUND_MS = 50;
/** Interval at which the members that have not responded are logged. */
const REPORT_MS = 5_000;

export class Meeting {
  readonly #options: MeetingOptions;
  /** The initial members discovered so far, by name, including this one. */
  readonly #met: Map<string, Met>;
  /** Names of the members whose view of all initial members matches this member's. */
  readonly #agreed = new Set<string>();
  /** The last error for each member that has not responded, by name. */
  readonly #missing = new Map<string, string>();
  /** The existing clusters discovered in the current polling round. */
  #clusters = new ToldClusters();
  #founded: Founded | undefined;
  #timeouts = 0;

  constructor(options: MeetingOptions) {
    this.#options = options;
    const { self, maxSupportedVersion } = options;
    this.#met = new Map([[self.name, { id: self.id, maxSupportedVersion }]]);
    this.#founded = options.known;
  }

  /**
   * Builds the message that describes this member, used both as bootstrap request and as response.
   */
  answer(): MeetMessage {
    const { self, initialMembers, cluster: clusterName, maxSupportedVersion } = this.#options;
    const founders = this.#founded?.founders ?? describeFounders(initialMembers, this.#met);
    const { lineage = '', generation = 1, mark = '' } = this.#founded?.history ?? {};
    return {
      name: self.name,
      memberId: self.id,
      clusterId: lineage,
      generation,
      mark,
      initialMembers: founders,
      protocolVersion: PEER_PROTOCOL_VERSION,
      clusterName,
      version: this.#founded?.version ?? maxSupportedVersion,
    };
  }

  async run(): Promise<Founded> {
    if (this.#founded !== undefined) return this.#founded;
    const { initialMembers } = this.#options;
    const isFounder = initialMembers.length > 0;
    if (isFounder) this.#checkSelf();
    let reportAt = performance.now() + REPORT_MS / 2;
    for (;;) {
      this.#clusters = new ToldClusters();
      const isFree = await this.#askToJoin();
      if (isFounder) await this.#askAll();
      this.#founded = this.#clusters.only ?? (isFounder && isFree ? this.#found() : undefined);
      if (this.#founded !== undefined) return this.#founded;
      if (performance.now() >= reportAt) {
        this.#report();
        reportAt = performance.now() + REPORT_MS;
      }
      await this.#pause();
    }
  }

  #checkSelf(): void {
    const { self, initialMembers } = this.#options;
    const names = initialMembers.map((member) => member.name);
    if (!names.includes(self.name)) {
      throw invalid(`this member (${self.name}) is not among the initial members: ${names}`);
    }
    if (new Set(names).size !== names.length) throw invalid(`duplicate name among the initial members: ${names}`);
  }

  #others(): InitialMember[] {
    const { self, initialMembers } = this.#options;
    return initialMembers.filter((member) => member.name !== self.name);
  }

  /**
   * Queries the initial members that have not agreed yet. The others are skipped until this
   * member's view changes.
   */
  async #askAll(): Promise<void> {
    const open = this.#others().filter(({ name }) => !this.#agreed.has(name));
    await Promise.all(open.map((member) => this.#ask(member)));
  }

  /**
   * Probes the join addresses, except those of initial members, which are queried separately.
   * Returns true only if each one reports that it belongs to no cluster. An unreachable member
   * might belong to one, and forming a second cluster would cause split brain.
   */
  async #askToJoin(): Promise<boolean> {
    const { joinVia = [], initialMembers } = this.#options;
    const founders = new Set(initialMembers.map(({ peerAddress }) => peerAddress));
    const others = joinVia.filter((address) => !founders.has(address));
    const answers = await Promise.all(others.map((address) => this.#askBehind(address)));
    return answers.every((isFree) => isFree);
  }

  /**
   * Probes every address behind a join name. One DNS name may resolve to all members, including
   * this one.
   */
  async #askBehind(name: string): Promise<boolean> {
    const silent = (error: Error): void => void this.#missing.set(name, this.#describe(error));
    const places = (await resolvePlaces(name).catch(silent)) ?? [];
    const isFree = async (address: string): Promise<boolean> => {
      const answer = await this.#askAt(address).catch(silent);
      if (answer === undefined) return false;
      const there = `${answer.name} (${address})`;
      this.#checkCluster(answer, there);
      const history = historyOf(answer);
      if (history === undefined) this.#missing.set(name, 'does not belong to a cluster yet');
      else this.#clusters.note(foundedOf(history, answer), there);
      return history === undefined;
    };
    const answers = await Promise.all(
      places.map(({ host, port }) => isFree(formatHostPort(host, port))),
    );
    return answers.length > 0 && answers.every((each) => each);
  }

  /** Formats the error for a join address that does not respond. */
  #describe({ message }: Error): string {
    if (this.#options.initialMembers.length === 0) return message;
    return `${message}: it may belong to a cluster; start it, or remove it from --join if no cluster exists yet`;
  }

  async #ask(member: InitialMember): Promise<void> {
    let answer: MeetMessage;
    try {
      const backoff = { baseMs: ASK_TIMEOUT_MS, maxMs: ASK_TIMEOUT_MS_MAX };
      answer = await this.#askAt(member.peerAddress, exponentialDelayMs(backoff, this.#timeouts));
    } catch (error) {
      this.#missing.set(member.name, (error as Error).message);
      if (isLate(error)) this.#timeouts++;
      return;
    }
    this.#missing.delete(member.name);
    this.#consider(member, answer);
  }

  #askAt(address: string, timeoutMs = ASK_TIMEOUT_MS): Promise<MeetMessage> {
    return askMember({ address, request: this.answer(), timeoutMs, prover: this.#options.prover });
  }

  #consider(member: InitialMember, answer: MeetMessage): void {
    const { self, initialMembers } = this.#options;
    const there = `${member.name} (${member.peerAddress})`;
    this.#checkCluster(answer, there);
    if (answer.memberId === self.id) throw invalid(`the address of ${there} points to this member itself`);
    if (answer.name !== member.name) {
      throw invalid(`the member at ${member.peerAddress} is ${answer.name}, not ${member.name}`);
    }
    if (answer.protocolVersion !== PEER_PROTOCOL_VERSION) {
      throw invalid(
        `${there} uses peer protocol version ${answer.protocolVersion}, expected ${PEER_PROTOCOL_VERSION}`,
      );
    }
    const history = historyOf(answer);
    if (history !== undefined) return this.#adopt(history, answer, there);
    const difference = describeDifference(initialMembers, toFounders(answer));
    if (difference !== undefined) {
      throw invalid(`the initial members differ from those of ${there}: ${difference}`);
    }
    const said = { id: asMemberId(answer.memberId), maxSupportedVersion: answer.version };
    const known = this.#met.get(member.name);
    if (known?.id !== said.id || known.maxSupportedVersion !== said.maxSupportedVersion)
      this.#agreed.clear();
    this.#met.set(member.name, said);
    if (agrees(answer, this.#met)) this.#agreed.add(member.name);
    else this.#agreed.delete(member.name);
  }

  #checkCluster({ clusterName }: MeetMessage, there: string): void {
    const { cluster } = this.#options;
    if (clusterName === '' || clusterName === cluster) return;
    throw invalid(
      `${there} belongs to cluster ${clusterName}, but this member is configured for ${cluster}: ` + `start it with --cluster ${clusterName} if it should be part of that cluster`,
    );
  }

  /**
   * Handles a response from an existing cluster. This member must be one of its initial members or
   * be configured to join; otherwise it must not start.
   */
  #adopt(history: History, answer: MeetMessage, there: string): void {
    const { self, joinVia } = this.#options;
    const founded = foundedOf(history, answer);
    const isFounder = founded.founders.some(({ name, id }) => name === self.name && id === self.id);
    if (!isFounder && joinVia === undefined) {
      const others = this.#others()
        .map(({ peerAddress }) => peerAddress)
        .join(',');
      throw new RollcallError(
        'WRONG_CLUSTER',
        `the data directory is empty but the cluster already exists (${there} belongs to it); ` + `add --join ${others} to rejoin as a new member`,
      );
    }
    this.#clusters.note(founded, there);
  }

  /**
   * Returns the new cluster if all initial members agree on its membership, otherwise undefined.
   */
  #found(): Founded | undefined {
    if (!this.#others().every(({ name }) => this.#agreed.has(name))) return undefined;
    const founders: ConfiguredMember[] = this.#options.initialMembers.map((member) => ({
      id: this.#met.get(member.name)!.id,
      name: member.name,
      peerAddress: member.peerAddress,
    }));
    const version = Math.min(
      ...[...this.#met.values()].map(({ maxSupportedVersion }) => maxSupportedVersion),
    );
    return { history: firstHistory(clusterIdOf(founders)), founders, version };
  }

  #report(): void {
    const { logger } = this.#options;
    const { several } = this.#clusters;
    if (several !== undefined)
      return logger.warn(
        { event: 'join.ambiguous', clusters: several },
        'members of several clusters responded: this member will join when only one cluster remains, ' + 'or when --join and --initial-members name only one',
      );
    const missing = Object.fromEntries(this.#missing);
    logger.info({ missing }, 'waiting for other members');
  }

  async #pause(): Promise<void> {
    const { signal } = this.#options;
    await delay(ROUND_MS, undefined, signal === undefined ? {} : { signal }).catch((cause) => {
      throw new RollcallError('ABORTED', 'cluster bootstrap was cancelled', { cause });
    });
  }
}

function foundedOf(history: History, answer: MeetMessage): Founded {
  return { history, founders: toFounders(answer), version: answer.version };
}

/** Sends a bootstrap request. The response identifies the member at that address. */
function askMember(
  question: Omit<Question<MeetMessage, MeetMessage>, 'method'>,
): Promise<MeetMessage> {
  return askOnce({ ...question, method: PEER_SERVICE.Bootstrap });
}

/** Returns whether a process with this member's ID is running at the member's address. */
export async function isAnswering(member: ConfiguredMember, prover?: Prover): Promise<boolean> {
  const answer = await whoAnswers(member, prover);
  return typeof answer === 'object' && answer.memberId === member.id;
}

/**
 * Probes a member's address and returns the identity of the process there. Returns undefined if
 * nothing is listening, 'closed' if the process requires authentication first, and 'late' if the
 * probe timed out without being refused.
 */
export async function whoAnswers(
  { name, peerAddress: address }: InitialMember,
  prover?: Prover,
  timeoutMs = TWIN_TIMEOUT_MS,
): Promise<MeetMessage | 'closed' | 'late' | undefined> {
  const nobody = {
    memberId: '',
    clusterId: '',
    clusterName: '',
    generation: 1,
    mark: '',
    initialMembers: [],
    version: KNOWN_VERSION,
  };
  const request = { ...nobody, name, protocolVersion: PEER_PROTOCOL_VERSION };
  try {
    return await askMember({ address, request, timeoutMs, prover });
  } catch (error) {
    if (isLate(error)) return 'late';
    return isDenied(error) ? 'closed' : undefined;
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

export interface Founded {
  readonly history: History;
  readonly founders: readonly ConfiguredMember[];
  /** The initial cluster version: the newest one that all initial members supported. */
  readonly version: number;
}

/** The identity that an initial member reports about itself. */
interface Met {
  readonly id: MemberId;
  /** The newest cluster version that the member supports. */
  readonly maxSupportedVersion: number;
}

const CLUSTER_ID_DIGITS = 32;

/**
 * Computes the cluster ID as the SHA-256 of the sorted lines "name=id", so every initial member
 * gets the same ID regardless of list order.
 */
export function clusterIdOf(founders: readonly ConfiguredMember[]): ClusterId {
  const lines = founders.map(({ name, id }) => `${name}=${id}`).sort();
  const hash = createHash('sha256').update(lines.join('\n')).digest('hex');
  return asClusterId(hash.slice(0, CLUSTER_ID_DIGITS));
}

/**
 * Describes the differences between two lists of initial members. Returns undefined if they are
 * equivalent.
 */
export function describeDifference(
  here: readonly InitialMember[],
  there: readonly InitialMember[],
): string | undefined {
  const differences: string[] = [];
  const theirs = new Map(there.map((member) => [member.name, member.peerAddress]));
  for (const { name, peerAddress } of here) {
    const other = theirs.get(name);
    if (other === undefined) differences.push(`${name} is only in the local list`);
    else if (other !== peerAddress) {
      differences.push(`${name} is at ${peerAddress} in the local list and at ${other} in the remote list`);
    }
    theirs.delete(name);
  }
  for (const name of theirs.keys()) differences.push(`${name} is only in the remote list`);
  return differences.length === 0 ? undefined : differences.join('; ');
}

function toFounders(message: MeetMessage): ConfiguredMember[] {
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
function describeFounders(
  members: readonly InitialMember[],
  met: ReadonlyMap<string, Met>,
): InitialMemberMessage[] {
  return members.map(({ name, peerAddress }) => {
    const { id = '', maxSupportedVersion = 0 } = met.get(name) ?? {};
    return { name, peerAddress, id, maxSupportedVersion };
  });
}

/**
 * Returns whether the peer reports the same ID and version for every initial member as this member
 * has discovered.
 */
function agrees({ initialMembers }: MeetMessage, met: ReadonlyMap<string, Met>): boolean {
  return (
    initialMembers.length === met.size &&
    initialMembers.every(({ name, id, maxSupportedVersion }) => {
      const known = met.get(name);
      return (
        known !== undefined && known.id === id && known.maxSupportedVersion === maxSupportedVersion
      );
    })
  );
}

/**
 * Tracks the clusters that a joining member has discovered, and decides which one it may join.
 * After a restore, members of two clusters may respond for a while.
 */
class ToldClusters {
  readonly #told = new Map<string, { readonly founded: Founded; readonly by: Set<string> }>();

  /** Records that a member belongs to a cluster. `reporter` names that member for log messages. */
  note(founded: Founded, by: string): void {
    const token = historyToken(founded.history);
    const known = this.#told.get(token);
    if (known === undefined) this.#told.set(token, { founded, by: new Set([by]) });
    else known.by.add(by);
  }

  /**
   * The only cluster that has not been superseded. Undefined if there is none or if the choice is
   * ambiguous.
   */
  get only(): Founded | undefined {
    const [first, ...others] = this.#present;
    return others.length === 0 ? first?.founded : undefined;
  }

  /** The members of each cluster if more than one cluster was discovered, otherwise undefined. */
  get several(): Readonly<Record<string, readonly string[]>> | undefined {
    const present = this.#present;
    if (present.length < 2) return undefined;
    return Object.fromEntries(
      present.map(({ founded, by }) => [historyToken(founded.history), [...by].sort()]),
    );
  }

  /** The discovered clusters, excluding those superseded by a later epoch of the same cluster. */
  get #present() {
    const all = [...this.#told.values()];
    return all.filter(({ founded: { history } }) =>
      all.every(({ founded }) => !isLaterHistory(founded.history, history)),
    );
  }
}
