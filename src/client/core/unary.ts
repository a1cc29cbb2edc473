/**
 * Unary RPCs outside the session stream, sent to the active member or to a specific one. A failed
 * call is retried on another member until its deadline if repeating it is safe. Otherwise the error
 * reports whether the call may have been applied.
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

/** A unary RPC: its method, request and retry semantics. */
export interface Question<Request, Response> {
  readonly method: Method<Request, Response>;
  readonly request: Outgoing<Request>;
  /**
   * Retry semantics. `read` and `repeatable` calls are always safe to retry; a `once` call is not
   * retried if it may have been applied.
   */
  readonly kind: 'read' | 'repeatable' | 'once';
  /** Per-member timeout. A member that takes longer is considered hung. */
  readonly memberMsMax?: number;
}

export interface Answered<Response> {
  readonly answer: Response;
  /** Address of the member that responded. */
  readonly endpoint: string;
}

/**
 * Default per-member timeout, equal to how long a member tries to serve a read. A healthy member
 * responds within milliseconds.
 */
const MEMBER_MS_MAX = 2_500;

export interface UnaryOptions extends StreamTerms {
  readonly open: ChannelFactory;
  readonly timeoutMs: number;
  readonly failFast: boolean;
}

/** Error codes that indicate a problem with the member, so another member may succeed. */
const ELSEWHERE: readonly string[] = ['UNAVAILABLE', 'TIMEOUT', 'CLOSED', 'UNAUTHENTICATED'];
/** Error codes that mean that no response was received. */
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
   * Sends the call through another member, which forwards it to `member`. The result's `endpoint`
   * is that of the forwarding member, and an error from the target does not count against it.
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
    // Double the timeout, because the forwarding member gives the target only half of it.
    const terms = { ...question, memberMsMax: 2 * memberMsMax };
    const { answer, endpoint } = await this.ask(terms, { ...options, member: undefined });
    if (answer.error !== undefined) throw errorFrom(answer.error);
    return { answer: method.responseDeserialize(Buffer.from(answer.response ?? [])), endpoint };
  }
}

interface AttemptTerms {
  readonly timeoutMs: number;
  readonly dueMs: number;
  /** Aborts at the deadline or when the caller cancels. */
  readonly limit: AbortSignal;
}

class Attempt<Request, Response> {
  readonly #options: UnaryOptions;
  readonly #question: Question<Request, Response>;
  readonly #terms: AttemptTerms;
  /** The outcome to report if the call fails now: `unknown` if it may have been applied. */
  outcome: 'not-applied' | 'unknown' = 'not-applied';
  /** The most recent error that a member returned, such as invalid credentials or no quorum. */
  #refusal: RollcallError | undefined;
  /** True if the caller's deadline expired while a request was in flight. */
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

  /**
   * Returns the error to report. An earlier rejection by one member is more useful than a timeout
   * while trying another, so it takes precedence.
   */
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
          // The member may have had only the last moments of the deadline, so probe it instead of
          // abandoning it.
          links.doubt(channel);
          throw error;
        }
        if (isRollcallError(error, 'WRONG_CLUSTER')) links.misdirected(channel, history);
        else if (!this.#mayRepeat(error)) throw error;
        else if (ELSEWHERE.includes(error.code)) {
          links.leave(channel, error);
          // One member may accept a CA or token that another does not know yet, so try each, but
          // fail as soon as all have rejected it.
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
      throw new RollcallError('TIMEOUT', `request timed out after ${this.#terms.timeoutMs} ms`, {
        outcome: this.outcome,
      });
    }
  }

  /**
   * Sets the error's outcome for the call as a whole. A read has no effect, and an earlier attempt
   * may have been applied even if a later one was rejected.
   */
  #asSeen(error: unknown): unknown {
    return isRollcallError(error) ? withOutcome(error, this.outcome) : error;
  }

  #mayRepeat(error: unknown): error is RollcallError {
    if (!isRollcallError(error) || this.#terms.limit.aborted) return false;
    const isSafe = this.#question.kind !== 'once' || error.outcome === 'not-applied';
    return isSafe && (error.retryable || ELSEWHERE.includes(error.code));
  }

  /** Waits until a channel to a member of the verified cluster is available. */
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

  /**
   * Waits until the endpoints are verified to belong to one cluster, or until the channel is
   * abandoned or the deadline expires.
   */
  async #untilSure(channel: Channel): Promise<void> {
    const { links, time } = this.#options;
    const { limit } = this.#terms;
    // Enforce the connect timeout here. The first two dialed members may both hang, and nothing
    // else detects that while no call can be sent.
    const stopWaiting = time.after(links.connectMsMax, () => {
      if (!channel.isConnected)
        links.leave(channel, lost(channel.endpoint, 'timed out while connecting'));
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
