/**
 * Tracks the cluster ID and cluster epoch that this client's revisions belong to.
 *
 * Invariant: the client switches only to a later epoch of the same cluster, or to a cluster that
 * has replaced its own at every reachable endpoint. On a switch, it discards all state from the old
 * epoch at once.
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

const REPLACED = 'the cluster was replaced by a different one; reloading all data and re-registering';
const RECOVERED = 'the cluster was restored by disaster recovery; reloading all data and re-registering';
const STRANGER =
  'ignoring an endpoint that belongs to a different cluster or an older cluster epoch';

export class OwnCluster implements Seen {
  revision = 0;
  readonly #terms: OwnClusterTerms;
  readonly #listeners = new Set<() => void>();
  #own: History | undefined;
  history = '';
  /** Time at which a member of this client's cluster last responded. */
  #usedAtMs = 0;

  constructor(terms: OwnClusterTerms) {
    this.#terms = terms;
  }

  /**
   * Registers a listener that is called after each switch to another cluster epoch. Returns a
   * function that removes it.
   */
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

  /**
   * Records that a member of this cluster responded, and marks endpoints in other epochs as
   * foreign. Those are likely misconfigured, so the client does not switch to them during an
   * ordinary outage.
   */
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

/**
 * Total time to wait for both members, measured from the first connection. Healthy members respond
 * within milliseconds.
 */
const WAIT_MS = 500;
const MEMBERS = 2;
/**
 * After endpoints of two clusters were detected, calls keep failing for this long even if one
 * endpoint stops responding, because its member may only be slow.
 */
const TORN_KEPT_MS = 10_000;
/** Role reported for a member that the responding member has had no recent contact with. */
const UNREACHABLE = 'unreachable';

/** A finding that the configured endpoints belong to different clusters. */
interface Tear {
  readonly error: RollcallError;
  readonly atMs: number;
}

interface ContactTerms {
  readonly time: Time;
  readonly endpoints: Pick<Endpoints, 'all'>;
  /**
   * Called when the check completes, with an error if the endpoints belong to different clusters.
   * `members` is empty if no member responded.
   */
  readonly over: (error: RollcallError | undefined, members: readonly MemberInfo[]) => void;
  /** Called when one member's response was not conclusive and another member must be queried. */
  readonly undecided: () => void;
}

/**
 * Checks that all of a client's endpoints belong to one cluster before it sends any request.
 * Otherwise responses from two clusters could alternate, and each would look valid. One member is
 * enough if it is in contact with all endpoints; otherwise two are queried. The check does not wait
 * for an unresponsive member, and such a member does not clear a mismatch found within the last
 * `MISMATCH_RETENTION_MS`.
 */
export class FirstContact {
  readonly #terms: ContactTerms;
  /** The cluster epoch of each endpoint that responded; undefined if it sent none. */
  readonly #words = new Map<string, History | undefined>();
  /** The member list from the most recent response. */
  #members: readonly MemberInfo[] = [];
  #isAlone = false;
  #isOver = false;
  /** True if another member should be queried immediately. */
  isUndecided = false;
  #cancel: Cancel | undefined;
  #tear: Tear | undefined;

  /** `previousCheck` is an earlier check that found a cluster mismatch, which this one inherits. */
  constructor(terms: ContactTerms, former?: FirstContact) {
    this.#terms = terms;
    if (former !== undefined) this.#tear = former.#tear;
  }

  /**
   * Queries the member on a newly connected channel. Calls `onUnauthenticated` if the member
   * rejects this client's credentials.
   */
  meet(channel: Channel, refused: (error: RollcallError) => void): void {
    if (this.#isOver) return;
    this.#cancel ??= this.#terms.time.after(WAIT_MS, () => this.#end());
    // Any response carries the cluster epoch. Use Members because the client needs that list
    // anyway, and thousands of clients may connect at once.
    channel.ask(services.Cluster.Members, {}, { timeoutMs: WAIT_MS }).then(
      ({ members }) => this.#heard(channel, members),
      (error: unknown) => {
        if (isRollcallError(error, 'UNAUTHENTICATED')) refused(error);
        this.alone();
        this.#needAnother();
      },
    );
  }

  /**
   * Records that no other endpoint is reachable, so the check completes after the first response.
   */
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

  /**
   * True if enough members have responded. An address that the cluster cannot currently reach does
   * not count, because it may now belong to another cluster.
   */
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
  const each = [...words].map(([endpoint, word]) => `${endpoint} in cluster ${word?.lineage}`);
  const text = `the endpoints belong to different clusters: ${each.join(', ')}; use endpoints of a single cluster`;
  return new RollcallError('WRONG_CLUSTER', text);
}
