/**
 * The founding meeting: every initial member asks every other who it is, until each has shown that it knows the
 * same ids for all; only then is the cluster's id computed. Nobody founds alone, on a list that another has not
 * confirmed, or over an existing cluster: a member whose disk is empty finds out here that it was one before. Where members
 * of several clusters answer nobody guesses: it waits until only one is left.
 * Goes on answering after it is over, for founders that come late.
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
  /** What its operator calls the cluster. */
  readonly cluster: string;
  /** The newest cluster version that this build knows. */
  readonly maxSupportedVersion: number;
  readonly self: { readonly id: MemberId; readonly name: string };
  readonly initialMembers: readonly InitialMember[];
  /** When this member belongs to a cluster already: nobody is asked, others are answered. */
  readonly known?: Founded;
  /**
   * Peer addresses of a cluster to join where there is one already, whose id is learned from whichever answers first. Without
   * initial members none is founded.
   */
  readonly joinVia?: readonly string[];
  readonly logger: Logger;
  readonly signal?: AbortSignal;
  readonly prover?: Prover | undefined;
}

const ASK_TIMEOUT_MS = 1_000;
/** Asked for longer each time that somebody did not answer: a slow network or machine must not keep a cluster from being. */
const ASK_TIMEOUT_MS_MAX = 8_000;
/** Each start waits so long for an address that nothing answers at; where nobody listens it is told at once. */
const TWIN_TIMEOUT_MS = 500;
/** Between two rounds of questions; founding is rare and small. */
const ROUND_MS = 50;
/** How often the log says who is missing. */
const REPORT_MS = 5_000;

export class Meeting {
  readonly #options: MeetingOptions;
  /** Founders by their names, this one among them. */
  readonly #met: Map<string, Met>;
  /** Those that have heard the same of all founders as this member. */
  readonly #agreed = new Set<string>();
  /** Why the others have not been met, by name. */
  readonly #missing = new Map<string, string>();
  /** Of this round. */
  #clusters = new ToldClusters();
  #founded: Founded | undefined;
  #timeouts = 0;

  constructor(options: MeetingOptions) {
    this.#options = options;
    const { self, maxSupportedVersion } = options;
    this.#met = new Map([[self.name, { id: self.id, maxSupportedVersion }]]);
    this.#founded = options.known;
  }

  /** What this member says of itself to whoever asks. */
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
    if (new Set(names).size !== names.length) throw invalid(`a name stands twice in: ${names}`);
  }

  #others(): InitialMember[] {
    const { self, initialMembers } = this.#options;
    return initialMembers.filter((member) => member.name !== self.name);
  }

  /** Who has agreed is not asked again: it has heard what this member has heard, until something of that changes. */
  async #askAll(): Promise<void> {
    const open = this.#others().filter(({ name }) => !this.#agreed.has(name));
    await Promise.all(open.map((member) => this.#ask(member)));
  }

  /**
   * Founders that are named are asked as such. True when each of the others has said that it belongs to no cluster: one that
   * is down may, and a second cluster beside it would be believed.
   */
  async #askToJoin(): Promise<boolean> {
    const { joinVia = [], initialMembers } = this.#options;
    const founders = new Set(initialMembers.map(({ peerAddress }) => peerAddress));
    const others = joinVia.filter((address) => !founders.has(address));
    const answers = await Promise.all(others.map((address) => this.#askBehind(address)));
    return answers.every((isFree) => isFree);
  }

  /** A name may stand for all members, this one among them. */
  async #askBehind(name: string): Promise<boolean> {
    const silent = (error: Error): void => void this.#missing.set(name, this.#describe(error));
    const places = (await resolvePlaces(name).catch(silent)) ?? [];
    const isFree = async (address: string): Promise<boolean> => {
      const answer = await this.#askAt(address).catch(silent);
      if (answer === undefined) return false;
      const there = `${answer.name} (${address})`;
      this.#checkCluster(answer, there);
      const history = historyOf(answer);
      if (history === undefined) this.#missing.set(name, 'belongs to no cluster yet');
      else this.#clusters.note(foundedOf(history, answer), there);
      return history === undefined;
    };
    const answers = await Promise.all(
      places.map(({ host, port }) => isFree(formatHostPort(host, port))),
    );
    return answers.length > 0 && answers.every((each) => each);
  }

  /** Of an address to join that does not answer. */
  #describe({ message }: Error): string {
    if (this.#options.initialMembers.length === 0) return message;
    return `${message}: it may belong to a cluster; start it, or leave it out of --join if there is none yet`;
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
    if (answer.memberId === self.id) throw invalid(`the address of ${there} is this member's own`);
    if (answer.name !== member.name) {
      throw invalid(`the member at ${member.peerAddress} is ${answer.name}, not ${member.name}`);
    }
    if (answer.protocolVersion !== PEER_PROTOCOL_VERSION) {
      throw invalid(
        `${there} speaks peer protocol ${answer.protocolVersion}, not ${PEER_PROTOCOL_VERSION}`,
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
      `${there} belongs to a cluster called ${clusterName}, and this member to ${cluster}: ` +
        `start it with --cluster ${clusterName} if it is one of them`,
    );
  }

  /** The cluster is founded: this member is one of its founders, or may join it, or must not start. */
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
        `the data directory is empty but the cluster already exists (${there} belongs to it); ` +
          `start it with --join ${others} as well, and it takes its place as a new member`,
      );
    }
    this.#clusters.note(founded, there);
  }

  /** What all of them agree on now. */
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
        'members of several clusters answer: this one joins when only one of them is left, or named in --join and ' +
          '--initial-members',
      );
    const missing = Object.fromEntries(this.#missing);
    logger.info({ missing }, 'waiting for other members');
  }

  async #pause(): Promise<void> {
    const { signal } = this.#options;
    await delay(ROUND_MS, undefined, signal === undefined ? {} : { signal }).catch((cause) => {
      throw new RollcallError('ABORTED', 'the founding meeting was called off', { cause });
    });
  }
}

function foundedOf(history: History, answer: MeetMessage): Founded {
  return { history, founders: toFounders(answer), version: answer.version };
}

/** Who answers there. */
function askMember(
  question: Omit<Question<MeetMessage, MeetMessage>, 'method'>,
): Promise<MeetMessage> {
  return askOnce({ ...question, method: PEER_SERVICE.Bootstrap });
}

/** Whether a process runs as that member, at its address. */
export async function isAnswering(member: ConfiguredMember, prover?: Prover): Promise<boolean> {
  const answer = await whoAnswers(member, prover);
  return typeof answer === 'object' && answer.memberId === member.id;
}

/**
 * Who answers at a member's address; undefined: nobody. 'closed': somebody who wants a proof first. 'late': nobody in
 * time, and nobody says that nobody is there.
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
  /** HOST:PORT. */
  readonly peerAddress: string;
}

export interface Founded {
  readonly history: History;
  readonly founders: readonly ConfiguredMember[];
  /** The cluster version that it began with: the newest that all founders knew. */
  readonly version: number;
}

/** What a founder says of itself. */
interface Met {
  readonly id: MemberId;
  /** The newest cluster version. */
  readonly maxSupportedVersion: number;
}

const CLUSTER_ID_DIGITS = 32;

/** The same on every founder, whatever the order of its list: SHA-256 over the sorted lines "name=id". */
export function clusterIdOf(founders: readonly ConfiguredMember[]): ClusterId {
  const lines = founders.map(({ name, id }) => `${name}=${id}`).sort();
  const hash = createHash('sha256').update(lines.join('\n')).digest('hex');
  return asClusterId(hash.slice(0, CLUSTER_ID_DIGITS));
}

/** Where two lists of initial members differ, for people; `undefined` when they name the same. */
export function describeDifference(
  here: readonly InitialMember[],
  there: readonly InitialMember[],
): string | undefined {
  const differences: string[] = [];
  const theirs = new Map(there.map((member) => [member.name, member.peerAddress]));
  for (const { name, peerAddress } of here) {
    const other = theirs.get(name);
    if (other === undefined) differences.push(`${name} is only here`);
    else if (other !== peerAddress) {
      differences.push(`${name} is at ${peerAddress} here and at ${other} there`);
    }
    theirs.delete(name);
  }
  for (const name of theirs.keys()) differences.push(`${name} is only there`);
  return differences.length === 0 ? undefined : differences.join('; ');
}

function toFounders(message: MeetMessage): ConfiguredMember[] {
  return message.initialMembers.map(({ name, id, peerAddress }) => ({
    id: asMemberId(id),
    name,
    peerAddress,
  }));
}

/** The ids of those that were not met yet are empty. */
function describeFounders(
  members: readonly InitialMember[],
  met: ReadonlyMap<string, Met>,
): InitialMemberMessage[] {
  return members.map(({ name, peerAddress }) => {
    const { id = '', maxSupportedVersion = 0 } = met.get(name) ?? {};
    return { name, peerAddress, id, maxSupportedVersion };
  });
}

/** Whether the other side has heard the same of every one of these. */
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
 * Which clusters the members belong to that a newcomer has asked, and which of these it may join. After a restore
 * members of two may answer for a while. Pure.
 */
class ToldClusters {
  readonly #told = new Map<string, { readonly founded: Founded; readonly by: Set<string> }>();

  /** `by`: who belongs to it, for people. */
  note(founded: Founded, by: string): void {
    const token = historyToken(founded.history);
    const known = this.#told.get(token);
    if (known === undefined) this.#told.set(token, { founded, by: new Set([by]) });
    else known.by.add(by);
  }

  /** The only one that goes on; undefined: there is none, or nobody can tell which is meant. */
  get only(): Founded | undefined {
    const [first, ...others] = this.#present;
    return others.length === 0 ? first?.founded : undefined;
  }

  /** Who belongs to which, when there are several; else undefined. */
  get several(): Readonly<Record<string, readonly string[]>> | undefined {
    const present = this.#present;
    if (present.length < 2) return undefined;
    return Object.fromEntries(
      present.map(({ founded, by }) => [historyToken(founded.history), [...by].sort()]),
    );
  }

  /** Without those that went on as another one of them. */
  get #present() {
    const all = [...this.#told.values()];
    return all.filter(({ founded: { history } }) =>
      all.every(({ founded }) => !isLaterHistory(founded.history, history)),
    );
  }
}
