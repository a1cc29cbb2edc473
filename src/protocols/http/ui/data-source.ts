/**
 * What somebody who looks at the page can see through this member: the state as the member knows it, also while there is no leader, and
 * what all members say.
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
  /** He sits at the member's own machine. */
  readonly isHere: boolean;
}

export type PageParts = Pick<Parts, 'context' | 'member' | 'rolls'>;

/** One that is well takes some milliseconds. */
const MEMBER_MS_MAX = 1_000;
/** Calls are reported every ten seconds; the rest changes as seldom, or is seen at this member at once. */
export const AGE_MS_MAX = 5_000;

type Known<Type> = Answer & { readonly type: Type };

export class Sight {
  readonly service: Service;
  readonly looker: Looker;
  /** Milliseconds since 1970. */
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

  /** Rejects with DENIED where he may not see it. */
  async read<Type extends Answer['type']>(query: Query, type: Type): Promise<Known<Type>> {
    const asked = { type: 'read', query, consistency: 'session', minRevision: NO_INDEX } as const;
    return answerOf(await this.#talk.ask(asked), type);
  }

  /** Undefined where he may not see it. */
  async glimpse<Type extends Answer['type']>(
    query: Query,
    type: Type,
  ): Promise<Known<Type> | undefined> {
    return this.read(query, type).catch(unlessDenied);
  }

  /** Held true for as long as somebody looks, so ten thousand instances are not read again for each view. */
  roll(service: string): Promise<RollSet> {
    // To wait for no time is not to be counted among those who hear of a change late.
    return this.#parts.rolls.next(service, this.looker.party, { after: -1, waitMs: 0 });
  }

  /** Of this member alone, as it is now. Undefined where he may not see it. */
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

  /** Of the others, as they were some seconds ago. */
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

  /** Whether he, or somebody like him, asks for that for the first time. */
  isFirst(question: string): boolean {
    return this.#memory.isFirst(question);
  }

  /** When something began that has lasted for so long by now; undefined: nobody knows for how long. */
  began(what: string, forMs?: number): number {
    return this.#memory.began(what, this.time, forMs);
  }

  /** What costs more than a look: as it was some seconds ago. */
  lately<Found>(question: string, ask: () => Promise<Found>): Promise<Found> {
    return this.#memory.lately(question, AGE_MS_MAX, ask);
  }
}

function unlessDenied(error: unknown): undefined {
  if (!isRollcallError(error, 'DENIED')) throw error;
}

/** Clocks are set by less, and nothing ends and begins again within it. */
const SAME_MS = 1_000;
/** What was not seen for so long was over meanwhile. */
const FORGOTTEN_MS = 10_000;

interface Kept {
  askedAtMs: number;
  answer: Promise<unknown>;
}

/**
 * What takes more than a look at this member's own state: asked for again when it is old, while what was answered last is still shown.
 * So a view never waits for a member that hangs, but the first time.
 */
export class Memory {
  readonly #clock: Clock;
  /** By the question; what was asked for last comes last. */
  readonly #kept = new Recent<string, Kept>(PAGE_ANSWERS_MAX);
  /** How often something new was answered. */
  news = 0;

  readonly #began = new Map<string, { readonly since: number; readonly seenAt: number }>();

  readonly #asked = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * When something began that lasts: the same each time, or nothing would ever stay as it is. `forMs`: for how long it has lasted by
   * `time`; undefined: nobody knows, so it began when it was seen first.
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

  /** `ask` is called when the last answer is older than `ageMsMax`. */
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
      // Whoever waits for it hears why; the next one asks again.
      () => this.#kept.delete(question),
    );
    return kept.answer as Promise<Answer>;
  }
}
