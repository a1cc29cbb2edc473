/**
 * The data source for web UI views. It provides what a user may see through this member: the
 * member's local state, available even without a leader, and the responses of the other members.
 */

import { Conversation } from '../../../api/local-client.js';
import { MEMBER, needProblem } from '../../../api/member.js';
import {
  askOthers,
  type Others,
  type Party,
  type RequestOf,
  type ResponseOf,
} from '../../../api/member-fanout.js';
import { answerOf, memberNames } from '../../../api/operation.js';
import type { RollSet } from '../../../catalog/catalog-reader.js';
import { Recent } from '../../../lib/collections/lru-cache.js';
import type { Clock } from '../../../lib/environment.js';
import { isRollcallError, RollcallError } from '../../../model/errors.js';
import { NO_INDEX } from '../../../model/ids.js';
import { PAGE_ANSWERS_MAX } from '../../../model/limits.js';
import { services } from '../../../rpc/definitions.js';
import type { Method, Outgoing } from '../../../rpc/message-types.js';
import { plainOf } from '../../../rpc/schema.js';
import type { Answer, Query } from '../../../server/query.js';
import type { Service } from '../../../server/service.js';
import type { Parts } from '../routes/route.js';

export interface Looker {
  readonly party: Party;
  /** Whether the user is on the member's own machine. */
  readonly isHere: boolean;
}

export type PageParts = Pick<Parts, 'context' | 'member' | 'rolls'>;

/** Timeout for a request to a member. A healthy member responds within milliseconds. */
const MEMBER_MS_MAX = 1_000;
/**
 * Maximum age of cached data. Calls are reported only every ten seconds; other data changes just as
 * rarely or is read locally without caching.
 */
export const AGE_MS_MAX = 5_000;

type Known<Type> = Answer & { readonly type: Type };

export class Sight {
  readonly service: Service;
  readonly looker: Looker;
  /** When the view is built, in Unix milliseconds. */
  readonly time: number;
  readonly nameOfMember: (id: string) => string;
  readonly #parts: PageParts;
  readonly #memory: Memory;
  readonly #talk: Conversation;

  constructor(parts: PageParts, looker: Looker, memory: Memory) {
    this.service = parts.context.service;
    this.looker = looker;
    this.time = parts.context.ports.wallMs();
    this.nameOfMember = memberNames(this.service);
    this.#parts = parts;
    this.#memory = memory;
    this.#talk = new Conversation(parts.context, looker.party, 0);
  }

  close(): void {
    this.#talk.close();
  }

  /** Reads the member's local state. Rejects with DENIED if the user may not see it. */
  async read<Type extends Answer['type']>(query: Query, type: Type): Promise<Known<Type>> {
    const asked = { type: 'read', query, consistency: 'session', minRevision: NO_INDEX } as const;
    return answerOf(await this.#talk.ask(asked), type);
  }

  /** Like `read`, but returns undefined if the user may not see the result. */
  async glimpse<Type extends Answer['type']>(
    query: Query,
    type: Type,
  ): Promise<Known<Type> | undefined> {
    return this.read(query, type).catch(unlessDenied);
  }

  /**
   * Returns a service's state from the catalog cache, which stays current while it is in use, so
   * that ten thousand instances are not reread for each view.
   */
  roll(service: string): Promise<RollSet> {
    // A long poll with no wait avoids being recorded as a polling reader that draining instances
    // must wait for.
    return this.#parts.rolls.next(service, this.looker.party, { after: -1, waitMs: 0 });
  }

  /**
   * Runs a member operation on this member, without caching. Returns undefined if the user may not
   * see the result.
   */
  async own<Asked extends keyof typeof MEMBER>(
    name: Asked,
    request: Outgoing<RequestOf<Asked>>,
  ): Promise<ResponseOf<Asked> | undefined> {
    const { party } = this.looker;
    const { needs, answer } = MEMBER[name];
    if (needProblem(needs, party, this.service) !== undefined) return undefined;
    const method = services.Cluster[name] as unknown as Method<RequestOf<Asked>, ResponseOf<Asked>>;
    const asked = method.requestDeserialize(method.requestSerialize(request)) as never;
    const found = await answer(asked, this.#parts.member, { party, timeoutMs: MEMBER_MS_MAX });
    if (found instanceof RollcallError) return unlessDenied(found);
    return plainOf(
      method.responseDeserialize(method.responseSerialize(found as never)) as object,
    ) as never;
  }

  /** Runs a member operation on all other members. The responses are cached for a few seconds. */
  others<Asked extends keyof typeof MEMBER>(
    name: Asked,
    request: Outgoing<RequestOf<Asked>>,
  ): Promise<Others<ResponseOf<Asked>>> {
    const { party } = this.looker;
    return this.lately(`${name} ${JSON.stringify(request)}`, async () => {
      const terms = { party, timeoutMs: MEMBER_MS_MAX };
      const { answers, silent } = await askOthers(this.service, { name, request }, terms);
      return { answers: answers.map((one) => plainOf(one as object) as never), silent };
    });
  }

  /**
   * Returns whether this is the first request for `key` by this user or one with the same
   * identities.
   */
  isFirst(question: string): boolean {
    return this.#memory.isFirst(question);
  }

  /**
   * Returns when a condition began, given that it has lasted `forMs` so far. `forMs` is undefined
   * if the duration is unknown.
   */
  began(what: string, forMs?: number): number {
    return this.#memory.began(what, this.time, forMs);
  }

  /** Returns the cached result of an expensive `load`, which may be a few seconds old. */
  lately<Found>(question: string, ask: () => Promise<Found>): Promise<Found> {
    return this.#memory.lately(question, AGE_MS_MAX, ask);
  }
}

function unlessDenied(error: unknown): undefined {
  if (!isRollcallError(error, 'DENIED')) throw error;
}

/**
 * Start times closer than this count as the same. Clock adjustments are smaller, and no condition
 * clears and recurs within it.
 */
const SAME_MS = 1_000;
/** A condition that has not been observed for this long is considered to have cleared. */
const FORGOTTEN_MS = 10_000;

interface Kept {
  askedAtMs: number;
  answer: Promise<unknown>;
}

/**
 * Stale-while-revalidate cache for data that costs more than a read of local state. An old entry is
 * refreshed in the background while its last result is still served, so a view waits for a hung
 * member only the first time.
 */
export class Memory {
  readonly #clock: Clock;
  /** The entries by key, in LRU order with the most recently used last. */
  readonly #kept = new Recent<string, Kept>(PAGE_ANSWERS_MAX);
  /** The number of loads that have completed. */
  news = 0;

  readonly #began = new Map<string, { readonly since: number; readonly seenAt: number }>();

  readonly #asked = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns a stable start time for an ongoing condition; otherwise every rebuild of a view would
   * differ. `forMs` is how long the condition has lasted at `time`. If it is undefined, the
   * condition began when it was first observed.
   */
  began(what: string, time: number, forMs: number | undefined): number {
    const known = this.#began.get(what);
    const since = Math.round(time - (forMs ?? 0));
    const isSame =
      forMs === undefined
        ? known !== undefined && time - known.seenAt < FORGOTTEN_MS
        : known !== undefined && Math.abs(known.since - since) < SAME_MS;
    const found = isSame ? known!.since : since;
    this.#began.set(what, { since: found, seenAt: time });
    return found;
  }

  isFirst(question: string): boolean {
    const isFirst = !this.#asked.has(question);
    this.#asked.add(question);
    return isFirst;
  }

  /**
   * Returns the cached result for `key`. Calls `load` if there is none or it is older than
   * `ageMsMax`.
   */
  lately<Answer>(question: string, ageMsMax: number, ask: () => Promise<Answer>): Promise<Answer> {
    const nowMs = this.#clock.nowMs();
    const known = this.#kept.get(question);
    if (known !== undefined && nowMs - known.askedAtMs < ageMsMax)
      return known.answer as Promise<Answer>;
    const asked = ask();
    const kept: Kept = { askedAtMs: nowMs, answer: known?.answer ?? asked };
    this.#kept.set(question, kept);
    asked.then(
      () => {
        kept.answer = asked;
        this.news++;
      },
      // Any waiting caller gets the error; drop the entry so that the next call retries.
      () => this.#kept.delete(question),
    );
    return kept.answer as Promise<Answer>;
  }
}
