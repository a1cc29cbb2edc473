/**
 * Unary RPCs outside the session stream, sent to the active member or to a specific one. A failed
 * call is retried on another member until its deadline if repeating it is safe. Otherwise the error
 * reports whether the call may have been applied.
 */

import { backoffDelayMs } from '../../common/lib/backoff.js';
import { sleep } from '../../common/lib/time/timeout.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import { SLOW_TRANSFER_MS } from '../../common/model/stream-liveness.js';
import { fromErrorDetail } from '../../common/rpc/error-conversion.js';
import type { Method, Outgoing } from '../../common/rpc/message-types.js';
import { services } from '../../common/rpc/service-definitions.js';
import { TIMEOUT_MS_DEFAULT } from '../limits.js';
import type { MemberCallOptions } from '../types.js';
import type { CallLimiter } from './call-limiter.js';
import type { Channel, ChannelFactory } from './channel.js';
import { onAbort, withDeadline } from './deadline.js';
import { abortedError, clientClosedError, unreachableError, withOutcome } from './errors.js';
import type { FailoverReason } from './member-connections.js';
import { validateRequestSize } from './requests.js';
import type { SessionStreamDeps } from './session-stream.js';
import { REQUEST_BACKOFF } from './timers.js';
import {
  checkRequest,
  checkSignal,
  checkTimeout,
  normalizeEndpoint,
} from './validate-arguments.js';

/** A unary RPC: its method, request and retry semantics. */
export interface UnaryCall<Request, Response> {
  readonly method: Method<Request, Response>;
  readonly request: Outgoing<Request>;
  /**
   * Retry semantics. `read` and `repeatable` calls are always safe to retry; a `once` call is not
   * retried if it may have been applied.
   */
  readonly kind: 'read' | 'repeatable' | 'once';
  /** Per-member timeout. A member that takes longer is considered hung. */
  readonly memberMsMax?: number;
  /** Delays the call while too many others run, unless it is addressed to a specific member. */
  readonly limiter?: CallLimiter;
}

export interface UnaryResult<Response> {
  readonly response: Response;
  /** Address of the member that responded. */
  readonly endpoint: string;
}

/**
 * Default per-member timeout, equal to how long a member tries to serve a read. A healthy member
 * responds within milliseconds.
 */
const MEMBER_TIMEOUT_MS = 2_500;
/**
 * The default timeouts apply once for each this many bytes of a request, because a member cannot
 * report the progress of a unary upload.
 */
const BYTES_PER_TIMEOUT = 64 * 1024;

export interface UnaryOptions extends SessionStreamDeps {
  readonly open: ChannelFactory;
  /** The timeout of the calls that have none of their own, if the application has set one. */
  readonly timeoutMs: number | undefined;
  readonly failFast: boolean;
}

/** Error codes that indicate a problem with the member, so another member may succeed. */
const FAILOVER_CODES: readonly string[] = ['UNAVAILABLE', 'TIMEOUT', 'CLOSED', 'UNAUTHENTICATED'];
/** Error codes that mean that no response was received. */
const NO_RESPONSE_CODES: ReadonlySet<string> = new Set(['UNAVAILABLE', 'TIMEOUT']);
const NOOP_WATCHER = { onConnected: () => undefined, onFailed: () => undefined };

export class UnaryCalls {
  readonly #options: UnaryOptions;

  constructor(options: UnaryOptions) {
    this.#options = options;
  }

  async send<Request, Response>(
    call: UnaryCall<Request, Response>,
    options: MemberCallOptions = {},
  ): Promise<UnaryResult<Response>> {
    const { timeoutMs: givenMs = this.#options.timeoutMs, signal, endpoint, member } = options;
    if (member !== undefined) return this.#forwardToMember(call, member, options);
    if (givenMs !== undefined) checkTimeout(givenMs);
    checkSignal(signal);
    checkRequest(call.method.validateRequest(call.request));
    const bytes = call.method.requestSerialize(call.request).length;
    const sizeError = validateRequestSize(bytes);
    if (sizeError !== undefined) throw sizeError;
    if (signal?.aborted === true) throw abortedError(signal);
    const { time, clientState } = this.#options;
    const factor = 1 + Math.floor(bytes / BYTES_PER_TIMEOUT);
    const timeoutMs = givenMs ?? factor * (clientState.outageTimeoutMs ?? TIMEOUT_MS_DEFAULT);
    const timing: CallTiming = {
      timeoutMs,
      memberMsMax: factor * (call.memberMsMax ?? MEMBER_TIMEOUT_MS),
      dueMs: time.nowMs() + timeoutMs,
      hasSlowTransfer: false,
    };
    const isProgressing = (): boolean => {
      if (givenMs !== undefined || !timing.hasSlowTransfer) return false;
      timing.dueMs = time.nowMs() + timeoutMs;
      timing.hasSlowTransfer = false;
      return true;
    };
    return withDeadline({ time, timeoutMs, isProgressing, signal }, async (limit) => {
      const retryingCall = new RetryingUnaryCall(this.#options, call, timing, limit);
      try {
        return endpoint === undefined
          ? await retryingCall.sendWhenAdmitted()
          : await retryingCall.sendToEndpoint(endpoint);
      } catch (error) {
        throw signal?.aborted === true
          ? abortedError(signal, retryingCall.outcome)
          : retryingCall.selectError(error);
      } finally {
        retryingCall.hasEnded = true;
      }
    });
  }

  /**
   * Sends the call through another member, which forwards it to `member`. The result's `endpoint`
   * is that of the forwarding member, and an error from the target does not count against it.
   */
  async #forwardToMember<Request, Response>(
    { method, request, memberMsMax = MEMBER_TIMEOUT_MS }: UnaryCall<Request, Response>,
    member: string,
    options: MemberCallOptions,
  ): Promise<UnaryResult<Response>> {
    const name = method.path.slice(method.path.lastIndexOf('/') + 1);
    const forwardRequest = { member, method: name, request: method.requestSerialize(request) };
    const call = {
      method: services.Cluster.ForwardToMember,
      request: forwardRequest,
      kind: 'read',
    } as const;
    // Double the timeout, because the forwarding member gives the target only half of it.
    const forwardedCall = { ...call, memberMsMax: 2 * memberMsMax };
    const { response, endpoint } = await this.send(forwardedCall, {
      ...options,
      member: undefined,
    });
    if (response.error !== undefined) throw fromErrorDetail(response.error);
    return { response: method.responseDeserialize(Buffer.from(response.response ?? [])), endpoint };
  }
}

interface CallTiming {
  readonly timeoutMs: number;
  /** The timeout of the first attempt. */
  readonly memberMsMax: number;
  dueMs: number;
  /** True if a slow transfer of the response has made progress since the timeout last started. */
  hasSlowTransfer: boolean;
}

class RetryingUnaryCall<Request, Response> {
  readonly #options: UnaryOptions;
  readonly #call: UnaryCall<Request, Response>;
  readonly #timing: CallTiming;
  /** Aborts at the deadline or when the caller cancels. */
  readonly #limit: AbortSignal;
  /** The outcome to report if the call fails now: `unknown` if it may have been applied. */
  outcome: 'not-applied' | 'unknown' = 'not-applied';
  hasEnded = false;
  /** The most recent error that a member returned, such as invalid credentials or no quorum. */
  #lastRejection: RollcallError | undefined;
  /** True if the caller's deadline expired while a request was in flight. */
  #isDeadlineExceeded = false;
  /** Each timeout doubles the time for the next attempt, because all members may be slow. */
  #timeoutCount = 0;
  /** The member may be partitioned from the others. The client moves only to one with a quorum. */
  readonly #noQuorum: FailoverReason = {
    kind: 'unhealthy',
    text: 'has no quorum',
    applies: () => !this.hasEnded,
  };

  constructor(
    options: UnaryOptions,
    call: UnaryCall<Request, Response>,
    timing: CallTiming,
    limit: AbortSignal,
  ) {
    this.#options = options;
    this.#call = call;
    this.#timing = timing;
    this.#limit = limit;
  }

  async sendToEndpoint(endpoint: string): Promise<UnaryResult<Response>> {
    const channel = this.#options.open(normalizeEndpoint(endpoint));
    channel.connect(NOOP_WATCHER);
    try {
      return await this.#sendOnChannel(channel);
    } finally {
      channel.close();
    }
  }

  /**
   * Returns the error to report. An earlier rejection by one member is more useful than a timeout
   * while trying another, so it takes precedence.
   */
  selectError(error: unknown): unknown {
    const isNoResponse = isRollcallError(error) && NO_RESPONSE_CODES.has(error.code);
    return isNoResponse && this.#lastRejection !== undefined
      ? this.#withCallOutcome(this.#lastRejection)
      : error;
  }

  async sendWhenAdmitted(): Promise<UnaryResult<Response>> {
    const { limiter } = this.#call;
    if (limiter === undefined) return this.#sendToAnyMember();
    if (!(await limiter.acquire(this.#limit))) {
      const text = `request timed out after ${this.#timing.timeoutMs} ms behind this client's other calls: make fewer at once`;
      throw new RollcallError('TIMEOUT', text);
    }
    return this.#sendToAnyMember().finally(() => limiter.release());
  }

  async #sendToAnyMember(): Promise<UnaryResult<Response>> {
    const { clientState, random, time } = this.#options;
    // A call that cannot be retried would wait at a hung member until its deadline.
    if (this.#call.kind === 'once') await this.#waitForPing();
    for (let failures = 0; ; failures++) {
      const channel = await this.#waitForChannel();
      const { clusterEpoch } = clientState.cluster;
      const sentAtMs = time.nowMs();
      try {
        const result = await this.#sendOnChannel(channel, clusterEpoch);
        if (clientState.recordResponse(channel) || this.#call.kind !== 'read') return result;
      } catch (error) {
        if (isRollcallError(error) && !NO_RESPONSE_CODES.has(error.code))
          this.#lastRejection = error;
        const isAbandonedWrite = this.#limit.aborted && this.outcome === 'unknown';
        if (this.#isDeadlineExceeded || isAbandonedWrite) {
          // The caller's deadline may have left this member very little time, so the timeout does
          // not prove that it is hung. Probe it instead of abandoning it.
          clientState.probe(channel);
          throw error;
        }
        if (isRollcallError(error, 'WRONG_CLUSTER'))
          clientState.handleWrongCluster(channel, clusterEpoch);
        else if (!this.#canRetry(error)) throw error;
        else if (this.#shouldFailOver(error, channel, sentAtMs)) {
          clientState.abandon(channel, error);
          // One member may accept a CA or token that another does not know yet, so try each, but
          // fail as soon as all have rejected it.
          if (error.code === 'UNAUTHENTICATED' && clientState.haveAllEndpointsFailed) throw error;
        } else {
          if (error.code === 'NO_QUORUM' && this.#call.kind === 'read')
            clientState.requestFailover(channel, this.#noQuorum);
          const backoffMs = backoffDelayMs(REQUEST_BACKOFF, failures, random);
          await sleep(time, Math.max(error.retryAfterMs ?? 0, backoffMs), this.#limit);
          if (this.#limit.aborted) throw error;
        }
      }
    }
  }

  async #sendOnChannel(channel: Channel, clusterEpoch?: string): Promise<UnaryResult<Response>> {
    const { method, request, kind } = this.#call;
    const { memberMsMax } = this.#timing;
    const remainingMs = Math.max(1, this.#timing.dueMs - this.#options.time.nowMs());
    const timeoutMs =
      kind === 'once' ? remainingMs : Math.min(remainingMs, memberMsMax * 2 ** this.#timeoutCount);
    const previousOutcome = this.outcome;
    try {
      if (kind !== 'read') this.outcome = 'unknown';
      const response = await channel.callUnary(method, request, {
        timeoutMs,
        isWrite: kind !== 'read',
        signal: this.#limit,
        clusterEpoch,
        onTransfer: (ageMs) => {
          this.#options.clientState.recordTransfer(channel, ageMs);
          this.#timing.hasSlowTransfer ||= ageMs >= SLOW_TRANSFER_MS;
        },
      });
      return { response, endpoint: channel.endpoint };
    } catch (error) {
      const mayBeApplied = kind !== 'read' && isRollcallError(error) && error.outcome === 'unknown';
      this.outcome = mayBeApplied ? 'unknown' : previousOutcome;
      const isLate = this.#limit.aborted || isRollcallError(error, 'TIMEOUT');
      if (isLate) this.#timeoutCount++;
      const hasTimeLeft = timeoutMs < remainingMs && !this.#limit.aborted;
      if (!isLate || hasTimeLeft || !channel.isConnected) throw this.#withCallOutcome(error);
      this.#isDeadlineExceeded = true;
      throw this.#createTimeoutError();
    }
  }

  #createTimeoutError(): RollcallError {
    const text = `request timed out after ${this.#timing.timeoutMs} ms`;
    return new RollcallError('TIMEOUT', text, { outcome: this.outcome });
  }

  /**
   * Sets the error's outcome for the call as a whole. A read has no effect, and an earlier attempt
   * may have been applied even if a later one was rejected.
   */
  #withCallOutcome(error: unknown): unknown {
    return isRollcallError(error) ? withOutcome(error, this.outcome) : error;
  }

  /** A member that timed out is busy rather than hung if it has sent anything else since. */
  #shouldFailOver({ code }: RollcallError, channel: Channel, sentAtMs: number): boolean {
    if (code === 'TIMEOUT') return !this.#options.clientState.hasRespondedSince(channel, sentAtMs);
    return FAILOVER_CODES.includes(code);
  }

  #canRetry(error: unknown): error is RollcallError {
    if (!isRollcallError(error) || this.#limit.aborted) return false;
    const isSafe = this.#call.kind !== 'once' || error.outcome === 'not-applied';
    return isSafe && (error.retryable || FAILOVER_CODES.includes(error.code));
  }

  async #waitForPing(): Promise<void> {
    await new Promise<void>((resolve) => {
      const removeListener = onAbort(this.#limit, () => resolve());
      void this.#options.clientState.ping().then(removeListener).then(resolve);
    });
    if (this.#limit.aborted) throw this.#createTimeoutError();
  }

  /** Waits until a channel to a member of the verified cluster is available. */
  async #waitForChannel(): Promise<Channel> {
    const { clientState, failFast, time } = this.#options;
    for (;;) {
      const channel = clientState.getActiveChannel();
      if (typeof channel !== 'number' && clientState.isClusterVerified) return channel;
      if (clientState.state.value === 'CLOSED') throw clientClosedError(this.outcome);
      if (failFast && clientState.mayFailFast)
        throw unreachableError(this.outcome, clientState.lastError);
      if (typeof channel === 'number') await sleep(time, channel, this.#limit);
      else await this.#waitForClusterCheck();
      if (this.#limit.aborted) throw unreachableError(this.outcome, clientState.lastError);
    }
  }

  /**
   * Waits until the endpoints are verified to belong to one cluster, or until the channel is
   * abandoned or the deadline expires.
   */
  async #waitForClusterCheck(): Promise<void> {
    const { clientState } = this.#options;
    let listenerRemovers: (() => void)[] = [];
    await new Promise<void>((resolve, reject) => {
      listenerRemovers = [
        clientState.listen({ onAbandoned: () => resolve() }),
        onAbort(this.#limit, () => resolve()),
      ];
      clientState.onceClusterVerified((error) =>
        error === undefined ? resolve() : reject(this.#withCallOutcome(error)),
      );
    }).finally(() => {
      for (const removeListener of listenerRemovers) removeListener();
    });
  }
}
