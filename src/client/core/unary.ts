/**
 * Calls of their own, outside any stream: to the member in use or to a named one. Whoever fails is left
 * for the next until the deadline, as long as asking twice does no harm; otherwise the failure says
 * whether the call may have been applied.
 */

import { delayMs } from '../../lib/backoff.js';
import { pause } from '../../lib/time/timeout.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import { services } from '../../rpc/definitions.js';
import { errorFrom } from '../../rpc/failure.js';
import type { Method, Outgoing } from '../../rpc/message-types.js';
import type { MemberCallOptions } from '../types.js';
import type { Channel, ChannelFactory } from './channel.js';
import { onAbort, underLimit } from './deadline.js';
import { aborted, closed, lost, unreachable, withOutcome } from './operation.js';
import type { StreamTerms } from './session-stream.js';
import { REQUEST_BACKOFF } from './time.js';
import { checkedEndpoint, checkRequest, checkSignal, checkTimeout } from './validate.js';

/** A call of its own, outside any stream, and what comes of it. */
export interface Question<Request, Response> {
  readonly method: Method<Request, Response>;
  readonly request: Outgoing<Request>;
  /** `once`: not to be sent again when it may have been applied. */
  readonly kind: 'read' | 'repeatable' | 'once';
  /** A member that takes longer is hung. */
  readonly memberMsMax?: number;
}

export interface Answered<Response> {
  readonly answer: Response;
  /** The member that answered. */
  readonly endpoint: string;
}

/** As long as a member tries to serve a read; a healthy one answers in milliseconds. */
const MEMBER_MS_MAX = 2_500;

export interface UnaryOptions extends StreamTerms {
  readonly open: ChannelFactory;
  readonly timeoutMs: number;
  readonly failFast: boolean;
}

/** The member is at fault: another one may do better. */
const ELSEWHERE: readonly string[] = ['UNAVAILABLE', 'TIMEOUT', 'CLOSED', 'UNAUTHENTICATED'];
/** No member has said anything. */
const SILENCE: ReadonlySet<string> = new Set(['UNAVAILABLE', 'TIMEOUT']);
const UNHEARD = { connected: () => undefined, failed: () => undefined };

export class UnaryCalls {
  readonly #options: UnaryOptions;

  constructor(options: UnaryOptions) {
    this.#options = options;
  }

  async ask<Request, Response>(
    question: Question<Request, Response>,
    options: MemberCallOptions = {},
  ): Promise<Answered<Response>> {
    const { timeoutMs = this.#options.timeoutMs, signal, endpoint, member } = options;
    if (member !== undefined) return this.#askThrough(question, member, options);
    checkTimeout(timeoutMs);
    checkSignal(signal);
    checkRequest(question.method.requestProblem(question.request));
    if (signal?.aborted === true) throw aborted(signal);
    const dueMs = this.#options.time.nowMs() + timeoutMs;
    return underLimit({ time: this.#options.time, timeoutMs, signal }, async (limit) => {
      const attempt = new Attempt(this.#options, question, { timeoutMs, dueMs, limit });
      try {
        return endpoint === undefined ? await attempt.any() : await attempt.one(endpoint);
      } catch (error) {
        throw signal?.aborted === true ? aborted(signal, attempt.outcome) : attempt.reason(error);
      }
    });
  }

  /**
   * Asks another member, which passes it on: `endpoint` of the answer is that one's. Why `member` gave no answer is no failure of
   * it.
   */
  async #askThrough<Request, Response>(
    { method, request, memberMsMax = MEMBER_MS_MAX }: Question<Request, Response>,
    member: string,
    options: MemberCallOptions,
  ): Promise<Answered<Response>> {
    const name = method.path.slice(method.path.lastIndexOf('/') + 1);
    const passed = { member, method: name, request: method.requestSerialize(request) };
    const question = {
      method: services.Cluster.ForwardToMember,
      request: passed,
      kind: 'read',
    } as const;
    // It gives the other half of this time.
    const terms = { ...question, memberMsMax: 2 * memberMsMax };
    const { answer, endpoint } = await this.ask(terms, { ...options, member: undefined });
    if (answer.error !== undefined) throw errorFrom(answer.error);
    return { answer: method.responseDeserialize(Buffer.from(answer.response ?? [])), endpoint };
  }
}

interface AttemptTerms {
  readonly timeoutMs: number;
  readonly dueMs: number;
  /** Aborts at the deadline, or when the caller does. */
  readonly limit: AbortSignal;
}

class Attempt<Request, Response> {
  readonly #options: UnaryOptions;
  readonly #question: Question<Request, Response>;
  readonly #terms: AttemptTerms;
  /** What a failure now says about its effect. */
  outcome: 'not-applied' | 'unknown' = 'not-applied';
  /** What a member said last: that it does not know the credentials, say, or has no quorum. */
  #refusal: RollcallError | undefined;
  /** The caller's time has ended while a member was asked. */
  #isOver = false;

  constructor(options: UnaryOptions, question: Question<Request, Response>, terms: AttemptTerms) {
    this.#options = options;
    this.#question = question;
    this.#terms = terms;
  }

  async one(text: string): Promise<Answered<Response>> {
    const channel = this.#options.open(checkedEndpoint(text));
    channel.connect(UNHEARD);
    try {
      return await this.#ask(channel);
    } finally {
      channel.close();
    }
  }

  /** Whoever was refused by one member is to read that, though the time ended while another was asked. */
  reason(error: unknown): unknown {
    const isSilence = isRollcallError(error) && SILENCE.has(error.code);
    return isSilence && this.#refusal !== undefined ? this.#asSeen(this.#refusal) : error;
  }

  async any(): Promise<Answered<Response>> {
    const { links, random, time } = this.#options;
    for (let failures = 0; ; failures++) {
      const channel = await this.#channel();
      const { history } = links.cluster;
      try {
        const answered = await this.#ask(channel, history);
        if (links.heard(channel) || this.#question.kind !== 'read') return answered;
      } catch (error) {
        if (isRollcallError(error) && !SILENCE.has(error.code)) this.#refusal = error;
        if (this.#isOver) {
          // It may have had only the last moments of that time, so nothing is said against it yet.
          links.doubt(channel);
          throw error;
        }
        if (isRollcallError(error, 'WRONG_CLUSTER')) links.misdirected(channel, history);
        else if (!this.#mayRepeat(error)) throw error;
        else if (ELSEWHERE.includes(error.code)) {
          links.leave(channel, error);
          // One member may know a CA or token that another does not know yet: no need to wait once all have refused.
          if (error.code === 'UNAUTHENTICATED' && links.isExhausted) throw error;
        } else {
          const backoffMs = delayMs(REQUEST_BACKOFF, failures, random);
          await pause(time, Math.max(error.retryAfterMs ?? 0, backoffMs), this.#terms.limit);
          if (this.#terms.limit.aborted) throw error;
        }
      }
    }
  }

  async #ask(channel: Channel, history?: string): Promise<Answered<Response>> {
    const { method, request, kind, memberMsMax = MEMBER_MS_MAX } = this.#question;
    const leftMs = Math.max(1, this.#terms.dueMs - this.#options.time.nowMs());
    const timeoutMs = kind === 'once' ? leftMs : Math.min(leftMs, memberMsMax);
    const before = this.outcome;
    try {
      if (kind !== 'read') this.outcome = 'unknown';
      const { limit: signal } = this.#terms;
      const answer = await channel.ask(method, request, { timeoutMs, signal, history });
      return { answer, endpoint: channel.endpoint };
    } catch (error) {
      const wasApplied = kind !== 'read' && isRollcallError(error) && error.outcome === 'unknown';
      this.outcome = wasApplied ? 'unknown' : before;
      const isLate = this.#terms.limit.aborted || isRollcallError(error, 'TIMEOUT');
      if (!isLate || timeoutMs < leftMs || !channel.isConnected) throw this.#asSeen(error);
      this.#isOver = true;
      throw new RollcallError('TIMEOUT', `not answered within ${this.#terms.timeoutMs} ms`, {
        outcome: this.outcome,
      });
    }
  }

  /** A read has no effect, and what an earlier attempt may have done is not undone by a later one's refusal. */
  #asSeen(error: unknown): unknown {
    return isRollcallError(error) ? withOutcome(error, this.outcome) : error;
  }

  #mayRepeat(error: unknown): error is RollcallError {
    if (!isRollcallError(error) || this.#terms.limit.aborted) return false;
    const isSafe = this.#question.kind !== 'once' || error.outcome === 'not-applied';
    return isSafe && (error.retryable || ELSEWHERE.includes(error.code));
  }

  /** Waits for a member to ask. */
  async #channel(): Promise<Channel> {
    const { links, failFast, time } = this.#options;
    for (;;) {
      const channel = links.current();
      if (typeof channel !== 'number' && links.isSure) return channel;
      if (links.state.value === 'CLOSED') throw closed(this.outcome);
      if (failFast && links.isExhausted) throw unreachable(this.outcome, links.lastError);
      if (typeof channel === 'number') await pause(time, channel, this.#terms.limit);
      else await this.#untilSure(channel);
      if (this.#terms.limit.aborted) throw unreachable(this.outcome, links.lastError);
    }
  }

  /** That the endpoints belong to one cluster, or until there is reason to look for another member. */
  async #untilSure(channel: Channel): Promise<void> {
    const { links, time } = this.#options;
    const { limit } = this.#terms;
    // The first two that were dialled may both hang, and nobody else notices while nothing can be sent.
    const stopWaiting = time.after(links.connectMsMax, () => {
      if (!channel.isConnected)
        links.leave(channel, lost(channel.endpoint, 'takes too long to connect'));
    });
    let forget: (() => void)[] = [];
    await new Promise<void>((resolve, reject) => {
      forget = [links.onLeave(() => resolve()), onAbort(limit, () => resolve())];
      links.onceSure((error) => (error === undefined ? resolve() : reject(this.#asSeen(error))));
    }).finally(() => {
      stopWaiting();
      for (const stop of forget) stop();
    });
  }
}
