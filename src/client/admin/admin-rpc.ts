/**
 * Sends admin RPCs to a member. Reads and idempotent actions are retried on another member. Other
 * actions fail with outcome `unknown` if their result cannot be determined.
 */

import type { Method, Outgoing } from '../../common/rpc/message-types.js';
import { toPlainMessage } from '../../common/rpc/protobuf-schema.js';
import { CallLimiter } from '../core/call-limiter.js';
import { epochChangedError } from '../core/errors.js';
import {
  type ObservedRevision,
  type ReadConsistency,
  toReadConsistency,
} from '../core/requests.js';
import { UnaryCalls, type UnaryOptions, type UnaryResult } from '../core/unary-calls.js';
import type { AuditInfo, CallOptions, MemberCallOptions } from '../types.js';
import { type AuditFields, auditInfo } from './audit-actor.js';

/**
 * Each attempt has a short timeout, to detect a hung member. If a thousand large reads waited at the
 * member, they would all time out and be sent again, and so many cancellations end the connection.
 */
const CONCURRENT_READS_MAX = 32;

export class AdminRpc extends UnaryCalls {
  readonly #limiter = new CallLimiter(CONCURRENT_READS_MAX);
  readonly #clusterState: ObservedRevision;

  constructor(options: UnaryOptions) {
    super(options);
    this.#clusterState = options.clientState.cluster;
  }

  get clusterEpoch(): string {
    return this.#clusterState.clusterEpoch;
  }

  /**
   * Throws if the cluster epoch is no longer `epoch`, because a paginated listing cannot continue
   * in a different epoch.
   */
  checkEpoch(epoch: string): void {
    if (epoch !== '' && epoch !== this.#clusterState.clusterEpoch) throw epochChangedError();
  }

  readOptions(options: CallOptions): ReadConsistency {
    return toReadConsistency(options, this.#clusterState);
  }

  /**
   * Sends a read RPC. `memberMsMax` is how long to wait for one member before trying another; raise
   * it for slow reads.
   */
  read<Request, Response extends object>(
    method: Method<Request, Response>,
    request: Outgoing<Request>,
    options: MemberCallOptions & { readonly memberMsMax?: number },
  ): Promise<Response> {
    return this.readMessage(method, request, options).then(toPlainMessage);
  }

  /** Like `read`, for a caller that converts the message itself. */
  readMessage<Request, Response extends object>(
    method: Method<Request, Response>,
    request: Outgoing<Request>,
    options: MemberCallOptions & { readonly memberMsMax?: number },
  ): Promise<Response> {
    const { memberMsMax, ...callOptions } = options;
    const kind = {
      kind: 'read',
      limiter: this.#limiter,
      ...(memberMsMax && { memberMsMax }),
    } as const;
    return this.#trackRevision(this.send({ method, request, ...kind }, callOptions));
  }

  /**
   * Sends an operator action with its audit fields. `kind` specifies whether the action is safe to
   * retry.
   */
  write<Request extends AuditFields, Response extends object>(
    method: Method<Request, Response>,
    request: Outgoing<Omit<Request, keyof AuditFields>>,
    options: CallOptions & AuditInfo,
    kind: 'repeatable' | 'once' = 'repeatable',
  ): Promise<Response> {
    const auditedRequest = { ...(request as object), ...auditInfo(options) } as Outgoing<Request>;
    const call = this.send({ method, request: auditedRequest, kind }, options);
    return this.#trackRevision(call).then(toPlainMessage);
  }

  async #trackRevision<Response extends object>(
    pendingCall: Promise<UnaryResult<Response>>,
  ): Promise<Response> {
    const { clusterEpoch } = this.#clusterState;
    const { response } = await pendingCall;
    const { revision = 0 } = response as { readonly revision?: number };
    const isSameEpoch = clusterEpoch === '' || clusterEpoch === this.#clusterState.clusterEpoch;
    // Record the revision, so that this client's later session reads are at least as recent.
    if (isSameEpoch && revision > this.#clusterState.revision)
      this.#clusterState.revision = revision;
    return response;
  }
}
