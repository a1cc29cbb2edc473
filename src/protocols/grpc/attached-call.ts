/** The base class of the streaming calls that use the member's API. */

import type { RollcallError } from '../../common/model/errors.js';
import type { Attachment, AttachOptions, Delivery } from '../../server/member/member-api.js';
import { attachIsolated, type CallSink } from '../api/fault-isolation.js';
import { getPrincipal } from '../grpc-common/principal.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import { StreamWriter, type WritableCall } from '../grpc-common/stream-writer.js';
import type { GrpcContext, LongCall } from './adapter-context.js';

/**
 * Base class for a streaming call that has its own connection to the member's API (an
 * `Attachment`), and forwards its responses and events to the client until either side closes.
 */
export abstract class AttachedCall implements CallSink, LongCall {
  protected readonly context: GrpcContext;
  protected readonly writer: StreamWriter;
  protected readonly attachment: Attachment;

  constructor(
    context: GrpcContext,
    call: ServerCall<unknown, never>,
    options: Pick<AttachOptions, 'ordered' | 'followsMembers' | 'protocol'> = {
      ordered: false,
      protocol: 'grpc',
    },
  ) {
    this.context = context;
    this.writer = new StreamWriter(
      call as WritableCall,
      () => this.drained(),
      context.epochInterceptor.preface,
    );
    this.attachment = attachIsolated(context, { ...getPrincipal(call), ...options }, this);
    context.longCalls.add(this);
    call.on('cancelled', () => this.close(call.endedBy));
  }

  abstract deliver(batch: readonly Delivery[]): void;

  unsentBytes(measureNext?: () => number): number {
    return this.writer.backpressureBytes(measureNext);
  }

  /**
   * Fails the call. Its connection to the member's API is closed in a later event-loop iteration,
   * because that API must not be called from inside one of its own callbacks.
   */
  fail(error: RollcallError): void {
    this.writer.fail(error);
    this.context.deps.defer(() => this.close('local'));
  }

  protected drained(): void {
    this.attachment.drained();
  }

  /** Closes this call's connection to the member's API. Returns false if it was already closed. */
  protected close(reason: 'peerClosed' | 'local'): boolean {
    if (!this.context.longCalls.delete(this)) return false;
    this.attachment.close(reason);
    return true;
  }
}
