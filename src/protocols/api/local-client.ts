/**
 * In-process client of the member's service: a promise-based API for a few sequential requests on
 * behalf of one external client, all under one deadline.
 */

import type { Cancel, Clock } from '../../common/lib/environment.js';
import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import type { CommandBody } from '../../common/model/command.js';
import { RollcallError } from '../../common/model/errors.js';
import type { CheckResult } from '../../common/model/health-check.js';
import { NO_INDEX } from '../../common/model/id-types.js';
import { REQUEST_TIMEOUT_MS_DEFAULT, REQUEST_TIMEOUT_MS_MAX } from '../../common/model/limits.js';
import { ROOT } from '../../common/model/path.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import type {
  Attachment,
  ConfirmedRisks,
  Delivery,
  MemberApi,
  Request,
} from '../../server/member/member-api.js';
import type { Query } from '../../server/member/read-query-types.js';
import { attachIsolated, type CallContext, type CallSink } from './fault-isolation.js';
import type { Principal, RequestContext } from './member-fanout.js';
import {
  type CallerInfo,
  getRejection,
  type Operation,
  type SuccessDelivery,
  toWriteRequest,
} from './operation.js';

/** A request without its ID and timeout, which the local client assigns. */
export type RequestWithoutId<Variant> = Variant extends { readonly id: number }
  ? Omit<Variant, 'id' | 'timeoutMs'>
  : never;

/** Placeholder caller information for operations that do not register an instance. */
const NO_CALLER_INFO: CallerInfo = { address: '', registeredAt: 0 };

/** A heartbeat of a managed health check: the check, and the status that it must already have. */
interface UnchangedCheck extends Omit<CheckResult, 'output'> {
  readonly service: string;
  readonly id: string;
  readonly checkId: string;
}

interface PendingRequest {
  resolve(delivery: SuccessDelivery): void;
  reject(error: RollcallError): void;
}

/**
 * Runs `action` with a local client and closes it afterwards. A `timeoutMs` of 0 selects the
 * default timeout. If `signal` aborts, writes that have not left this member are cancelled.
 */
export async function withLocalClient<Result>(
  context: CallContext,
  { principal, timeoutMs, signal }: RequestContext,
  action: (client: LocalClient) => Promise<Result>,
): Promise<Result> {
  const client = new LocalClient(context, principal, timeoutMs);
  const cancel = (): void => client.abandon('ABORTED', 'the client has cancelled the request');
  if (signal?.aborted === true) cancel();
  signal?.addEventListener('abort', cancel);
  try {
    return await action(client);
  } finally {
    signal?.removeEventListener('abort', cancel);
    client.close();
  }
}

/**
 * Resolves once every write that a leader has appended so far is applied or can no longer commit.
 * A request that turns out to change nothing must wait for this, and then be evaluated again.
 */
export async function waitForBarrier(
  withClient: WithLocalClient,
  signal?: AbortSignal,
): Promise<void> {
  const read = (client: LocalClient) => client.read({ type: 'stat', path: ROOT }, 'barrier');
  await withClient({ identities: [LOCAL_MEMBER_IDENTITY] }, read, signal);
}

type WithLocalClient = (
  principal: Principal,
  action: (client: LocalClient) => Promise<unknown>,
  signal?: AbortSignal,
) => Promise<unknown>;

export class LocalClient implements CallSink {
  readonly #service: MemberApi;
  readonly #principal: Principal;
  readonly #attachment: Attachment;
  readonly #clock: Clock;
  readonly #deadlineMs: number;
  readonly #pending = new Map<number, PendingRequest>();
  readonly #touches = new Map<number, PendingRequest>();
  readonly #cancelTimeout: Cancel;
  #observer: ((delivery: Delivery) => void) | undefined;
  #lastId = 0;
  #hasOnlyRead = true;
  #failure: RollcallError | undefined;
  /**
   * The error for subsequent heartbeats. Set once the session has ended or has moved to another
   * connection.
   */
  #sessionError: RollcallError | undefined;

  /** A `timeoutMs` of 0 selects the default timeout. */
  constructor(context: CallContext, principal: Principal, timeoutMs: number) {
    this.#service = context.service;
    this.#principal = principal;
    const waitMs = Math.min(timeoutMs || REQUEST_TIMEOUT_MS_DEFAULT, REQUEST_TIMEOUT_MS_MAX);
    this.#clock = context.deps;
    this.#deadlineMs = context.deps.nowMs() + waitMs;
    this.#attachment = attachIsolated(context, { ...principal, ordered: true }, this);
    this.#cancelTimeout = context.deps.after(waitMs, () =>
      this.abandon('TIMEOUT', 'timed out waiting for confirmation by a leader'),
    );
  }

  /** The time until the deadline. It is at least 1, because 0 would select the default. */
  get #remainingMs(): number {
    return Math.max(1, Math.floor(this.#deadlineMs - this.#clock.nowMs()));
  }

  /**
   * Sends a request. Rejects with a RollcallError if it is rejected, fails, or its session ends.
   */
  send(request: RequestWithoutId<Request>): Promise<SuccessDelivery> {
    const id = ++this.#lastId;
    return this.#submit({ ...request, id, timeoutMs: this.#remainingMs } as Request, id);
  }

  read(
    query: Query,
    consistency: 'linearizable' | 'barrier' | 'session' = 'linearizable',
  ): Promise<SuccessDelivery> {
    return this.send({ type: 'read', query, consistency, minRevision: NO_INDEX });
  }

  /** Runs an API operation and returns its response message. Rejects with a RollcallError. */
  async run<Message, Response>(
    operation: Operation<Message, Response>,
    message: Message,
    caller: CallerInfo = NO_CALLER_INFO,
  ): Promise<Outgoing<Response>> {
    const id = ++this.#lastId;
    const header = { id, seq: 0, timeoutMs: this.#remainingMs };
    const request = operation.toRequest(message, header, caller);
    if (request instanceof RollcallError) throw request;
    const delivery = await this.#submit(request, id);
    const response = operation.toResponse(
      delivery,
      request.responseContext as never,
      this.#service,
      this.#principal,
    );
    if (response instanceof RollcallError) throw response;
    return response;
  }

  /**
   * Sends a write in the attached session. `seq` must be one more than that of the session's last
   * write, or 0 without a session.
   */
  async write(body: CommandBody, seq: number, accepts?: ConfirmedRisks): Promise<SuccessDelivery> {
    const id = ++this.#lastId;
    const timeoutMs = this.#remainingMs;
    // Even closing a session must not happen late, because later requests share the session.
    const request = toWriteRequest(body, { id, seq, timeoutMs, proposalTimeoutMs: timeoutMs });
    if (request instanceof RollcallError) throw request;
    return this.#submit(accepts ? { ...request, accepts } : request, id);
  }

  /** Sends a session heartbeat. Resolves once a leader, confirmed by a quorum, has recorded it. */
  async touch(): Promise<void> {
    // Fail immediately, because a heartbeat for an ended session would never be acknowledged.
    if (this.#sessionError !== undefined) throw this.#sessionError;
    const heartbeatNumber = ++this.#lastId;
    await this.#submit({ type: 'touch', number: heartbeatNumber }, heartbeatNumber, this.#touches);
  }

  /**
   * Restarts the TTL of a managed check without a log entry. Resolves with true once a leader,
   * confirmed by a quorum, has done so. Resolves with false if the leader refused, in which case
   * the caller must write the result. Does not authorize the client.
   */
  async heartbeatCheck({ id: instanceId, ...check }: UnchangedCheck): Promise<boolean> {
    try {
      await this.send({ ...check, type: 'checkHeartbeat', instanceId });
      return true;
    } catch (error) {
      if (error instanceof RollcallError && error.code === 'GUARD_FAILED') return false;
      throw error;
    }
  }

  /**
   * Passes every delivery to `observer`, for a caller that starts watches. Watches outlive the
   * deadline, until the client is closed.
   */
  observe(observer: (delivery: Delivery) => void): void {
    this.#observer = observer;
  }

  close(): void {
    this.#cancelTimeout();
    this.#attachment.close('local');
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) this.#handleDelivery(delivery);
  }

  /** Always 0, because each response is small and awaited. */
  unsentBytes(): number {
    return 0;
  }

  fail(error: RollcallError): void {
    this.#failure ??= error;
    this.#rejectAll(this.#pending, this.#failure);
    this.#rejectAll(this.#touches, this.#failure);
  }

  /** Fails all pending and later requests, with an unknown outcome unless all were reads. */
  abandon(code: 'TIMEOUT' | 'ABORTED', reason: string): void {
    const outcome = this.#hasOnlyRead ? 'not-applied' : 'unknown';
    const text = this.#hasOnlyRead ? reason : `${reason}: the request may have been applied`;
    this.fail(new RollcallError(code, text, { outcome }));
  }

  #rejectAll(pendingRequests: Map<number, PendingRequest>, error: RollcallError): void {
    for (const { reject } of pendingRequests.values()) reject(error);
    pendingRequests.clear();
  }

  #submit(
    request: Request,
    requestId: number,
    pendingRequests = this.#pending,
  ): Promise<SuccessDelivery> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) return reject(this.#failure);
      this.#hasOnlyRead &&= request.type === 'read';
      pendingRequests.set(requestId, { resolve, reject });
      this.#attachment.submit([request]);
    });
  }

  #handleDelivery(delivery: Delivery): void {
    this.#observer?.(delivery);
    switch (delivery.type) {
      case 'touched':
        return this.#settle(this.#touches, delivery.number, delivery);
      case 'sessionEnded':
        // When the session ends, reject only the pending heartbeats, which would otherwise wait
        // forever. Other requests get their own response.
        this.#sessionError = new RollcallError(
          'SESSION_EXPIRED',
          `the session has ended: ${delivery.cause}`,
        );
        return this.#rejectAll(this.#touches, this.#sessionError);
      case 'evicted':
        return this.fail(new RollcallError('DENIED', delivery.reason));
      case 'outcome':
      case 'queryResult':
      case 'failure':
        return this.#settle(this.#pending, delivery.id, delivery);
      default:
        return;
    }
  }

  #settle(
    pendingRequests: Map<number, PendingRequest>,
    requestId: number,
    delivery: Delivery,
  ): void {
    const request = pendingRequests.get(requestId);
    pendingRequests.delete(requestId);
    const rejection = getRejection(delivery);
    if (rejection === undefined) request?.resolve(delivery as SuccessDelivery);
    else request?.reject(rejection.error);
  }
}
