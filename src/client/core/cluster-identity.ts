/**
 * Which cluster a client belongs to, and which history of it: whose the revisions are that it keeps. Invariant: it
 * leaves a history only for a later one of the same cluster, or for a cluster that has taken the place of its own at
 * every endpoint that answers; then all that is known from there is forgotten at once.
 */

import type { MemberInfo } from '../../gen/index.js';
import type { Cancel, Time } from '../../lib/environment.js';
import { type History, historyToken, isSameHistory } from '../../model/cluster-epoch.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import { services } from '../../rpc/definitions.js';
import type { ClientLogger } from '../types.js';
import type { Channel } from './channel.js';
import type { Endpoints } from './endpoints.js';
import type { Seen } from './operation.js';

export interface OwnClusterTerms {
  readonly endpoints: Endpoints;
  readonly log: ClientLogger;
}

interface Word {
  readonly endpoint: string;
  readonly history: History;
}

const REPLACED = 'another cluster answers now: reading and registering everything again';
const RECOVERED = 'the cluster was restored after a loss: reading and registering everything again';
const STRANGER =
  'an endpoint belongs to another cluster, or to an older state of this one: it is not used';

export class OwnCluster implements Seen {
  revision = 0;
  readonly #terms: OwnClusterTerms;
  readonly #listeners = new Set<() => void>();
  #own: History | undefined;
  history = '';
  /** When a member of ours was last in use. */
  #usedAtMs = 0;

  constructor(terms: OwnClusterTerms) {
    this.#terms = terms;
  }

  /** Calls at every move to another history, when the old one is forgotten. */
  onMove(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** A member has said whose it is. False: not ours. An unknown epoch is accepted. */
  hear(endpoint: string, history: History | undefined, nowMs: number): boolean {
    if (history === undefined) return true;
    this.#terms.endpoints.told(endpoint, history);
    const own = this.#own;
    if (own === undefined) this.#set(history);
    else if (!isSameHistory(own, history)) {
      if (!this.#mayFollow(own, { endpoint, history }, nowMs)) return false;
      this.#move(own, { endpoint, history });
    }
    this.used(nowMs);
    return true;
  }

  /** A member of ours answers: whoever is another's will be so for long, and is not followed when ours is away. */
  used(nowMs: number): void {
    this.#usedAtMs = nowMs;
    const own = this.#own;
    if (own === undefined) return;
    for (const stranger of this.#terms.endpoints.shunOthers(own))
      this.#terms.log.warn(fieldsOf(own, stranger), STRANGER);
  }

  #mayFollow(own: History, { endpoint, history }: Word, nowMs: number): boolean {
    const isOurCluster = history.lineage === own.lineage;
    if (isOurCluster && history.generation !== own.generation)
      return history.generation > own.generation;
    return this.#terms.endpoints.haveLeft(own, endpoint, nowMs - this.#usedAtMs);
  }

  #move(own: History, there: Word): void {
    const isOther = there.history.lineage !== own.lineage;
    this.#terms.log.warn(fieldsOf(own, there), isOther ? REPLACED : RECOVERED);
    this.#set(there.history);
    this.#terms.endpoints.forgetHistories();
    this.revision = 0;
    for (const listener of [...this.#listeners]) listener();
  }

  #set(history: History): void {
    this.#own = history;
    this.history = historyToken(history);
  }
}

function fieldsOf(own: History, { endpoint, history }: Word): object {
  return { endpoint, history: historyToken(history), own: historyToken(own) };
}

/** For both, from the first connection on; members that are well answer in milliseconds. */
const WAIT_MS = 500;
const MEMBERS = 2;
/** After endpoints of two clusters were found, calls fail for this long even if one endpoint is silent: its member may only be late. */
const TORN_KEPT_MS = 10_000;
/** The role of a member that the one that answers has not heard of lately. */
const UNREACHABLE = 'unreachable';

/** Endpoints were found to belong to different clusters. */
interface Tear {
  readonly error: RollcallError;
  readonly atMs: number;
}

interface ContactTerms {
  readonly time: Time;
  readonly endpoints: Pick<Endpoints, 'all'>;
  /** With an error when they belong to different clusters. `members`: none when nobody has named them. */
  readonly over: (error: RollcallError | undefined, members: readonly MemberInfo[]) => void;
  /** One member has not settled it: another is to be met. */
  readonly undecided: () => void;
}

/**
 * A client that was given several endpoints asks whose they are before it sends anything: endpoints of two clusters would
 * answer by turns, and each answer would look right. One member settles it when it is in touch with all of them; otherwise
 * two are asked. A silent member is not waited for, and does not undo a finding of two clusters from the last `TORN_KEPT_MS`.
 */
export class FirstContact {
  readonly #terms: ContactTerms;
  /** The cluster epoch of each endpoint that responded; undefined if it sent none. */
  readonly #words = new Map<string, History | undefined>();
  /** As the last that answered has them. */
  #members: readonly MemberInfo[] = [];
  #isAlone = false;
  #isOver = false;
  /** Another member is wanted at once. */
  isUndecided = false;
  #cancel: Cancel | undefined;
  #tear: Tear | undefined;

  /** `former`: the contact before this one, which found different clusters. */
  constructor(terms: ContactTerms, former?: FirstContact) {
    this.#terms = terms;
    if (former !== undefined) this.#tear = former.#tear;
  }

  /** A connection was made. `refused`: the member does not let this client in. */
  meet(channel: Channel, refused: (error: RollcallError) => void): void {
    if (this.#isOver) return;
    this.#cancel ??= this.#terms.time.after(WAIT_MS, () => this.#end());
    // Every answer says whose the member is. This one is wanted anyway, and thousands may open at once.
    channel.ask(services.Cluster.Members, {}, { timeoutMs: WAIT_MS }).then(
      ({ members }) => this.#heard(channel, members),
      (error: unknown) => {
        if (isRollcallError(error, 'UNAUTHENTICATED')) refused(error);
        this.alone();
        this.#needAnother();
      },
    );
  }

  /** Nobody else can be asked now. */
  alone(): void {
    this.#isAlone = true;
    if (this.#words.size > 0) this.#end();
  }

  stop(): void {
    this.#isOver = true;
    this.#cancel?.();
  }

  #heard({ endpoint, history }: Channel, members: readonly MemberInfo[]): void {
    this.#words.set(endpoint, history);
    this.#members = members;
    if (this.#isAlone || this.#isSettled) return this.#end();
    this.#needAnother();
  }

  #needAnother(): void {
    this.isUndecided = true;
    if (!this.#isOver) this.#terms.undecided();
  }

  /** Enough members have answered. An address that the cluster does not reach now may be another's by now. */
  get #isSettled(): boolean {
    if (this.#words.size >= MEMBERS) return true;
    const reached = new Set(
      this.#members.map(({ address, role }) => role !== UNREACHABLE && address),
    );
    return this.#terms.endpoints.all.every((endpoint) => reached.has(endpoint));
  }

  #end(): void {
    if (this.#isOver) return;
    this.stop();
    const lineages = new Set([...this.#words.values()].flatMap((word) => word?.lineage ?? []));
    const nowMs = this.#terms.time.nowMs();
    if (lineages.size > 1) this.#tear = { error: torn(this.#words), atMs: nowMs };
    else if (this.#isSettled) this.#tear = undefined;
    const isTorn = this.#tear !== undefined && nowMs - this.#tear.atMs < TORN_KEPT_MS;
    this.#terms.over(isTorn ? this.#tear?.error : undefined, this.#members);
  }
}

function torn(words: ReadonlyMap<string, History | undefined>): RollcallError {
  const each = [...words].map(([endpoint, word]) => `${endpoint} to ${word?.lineage}`);
  const text = `the endpoints belong to different clusters: ${each.join(', ')}; use endpoints of only one`;
  return new RollcallError('WRONG_CLUSTER', text);
}
