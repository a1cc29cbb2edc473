/**
 * Forwards client requests about a specific member from the member that received them to that
 * member. The protocol adapter on the target interprets and authorizes them.
 */

import { holderOf, mayHaveMore, SharedCount } from '../admission/fair-share.js';
import { RollcallError } from '../model/errors.js';
import { PASSED_QUESTIONS_MAX } from '../model/limits.js';
import type { PassedQuestion } from '../model/peer-messages.js';
import type { Transport } from '../transport/transport.js';
import type { Access, Asker, MemberView, Questions, Respond } from './service.js';

interface Ways {
  /** Name of this member. */
  readonly self: () => string;
  readonly members: () => readonly MemberView[];
  readonly transport: Pick<Transport, 'ask'>;
  readonly isOperator: Access['isOperator'];
}

export class PassedQuestions implements Questions {
  readonly #ways: Ways;
  #respond: Respond | undefined;
  /**
   * Forwarded requests in flight, limited per quota key because any client with a role may send
   * them.
   */
  readonly #underWay = new SharedCount(PASSED_QUESTIONS_MAX);

  constructor(ways: Ways) {
    this.#ways = ways;
  }

  answerWith(respond: Respond): void {
    this.#respond = respond;
  }

  /** Serves a request on this member, whether it comes from a local client or was forwarded. */
  async answer(question: PassedQuestion): Promise<Uint8Array> {
    if (this.#respond === undefined)
      throw new RollcallError('UNAVAILABLE', 'the member is still starting');
    return this.#respond(question);
  }

  /** Forwards a request to the named member. Fails immediately if that member is unreachable. */
  async ask(
    name: string,
    question: PassedQuestion,
    { identities, timeoutMs }: Asker,
  ): Promise<Uint8Array> {
    const { members, transport } = this.#ways;
    const self = this.#ways.self();
    if (name === self) return this.answer(question);
    const member = members().find(({ status }) => status.name === name);
    if (member === undefined)
      throw new RollcallError('INVALID_ARGUMENT', `unknown member ${name}`);
    if (!member.reachable) throw new RollcallError('UNAVAILABLE', `${name} is unreachable from ${self}`);
    const holder = holderOf(identities);
    if (!this.#hasRoom(holder, identities))
      throw new RollcallError('OVERLOADED', `${self} has too many forwarded requests in flight`);
    this.#count(holder, 1);
    try {
      return await transport.ask(member.status.id, question, timeoutMs);
    } catch (cause) {
      const { code, message } = cause as RollcallError;
      const why = message.replace(`${code}: `, '');
      throw new RollcallError(code, `${self} failed to forward the request to ${name}: ${why}`, { cause });
    } finally {
      this.#count(holder, -1);
    }
  }

  #hasRoom(holder: string, identities: readonly string[]): boolean {
    const { limit, used, held } = this.#underWay;
    const shared = { limit, used, own: held.of(holder) };
    return mayHaveMore(shared, () => this.#ways.isOperator(identities));
  }

  #count(holder: string, difference: number): void {
    this.#underWay.used += difference;
    this.#underWay.held.add(holder, difference);
  }
}
