/**
 * The bidirectional gRPC stream of a client session. It receives batches of operations, and sends
 * the responses and events of each event-loop iteration as one message. The member's core
 * guarantees their order; this class only tracks pending requests and enforces limits. An invalid
 * operation gets an error response; only a malformed frame closes the stream.
 */

import { SharedFilter } from '../../common/catalog/shared-watch-filter.js';
import type * as wire from '../../common/gen/index.js';
import type { SessionAttached } from '../../common/model/command-outcome.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import {
  ATTACHMENT_REQUESTS_MAX,
  SESSION_LABEL_BYTES_MAX,
  SLOW_REQUEST_MS,
} from '../../common/model/limits.js';
import { SLOW_TRANSFER_MS } from '../../common/model/stream-liveness.js';
import { toErrorDetail } from '../../common/rpc/error-conversion.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { toWireMs } from '../../common/rpc/proto-conversions.js';
import type { Delivery, MemberApi, Request } from '../../server/member/member-api.js';
import {
  CATALOG_OPERATIONS,
  parseInstanceFilter,
  SESSION_REGISTRATION_OPERATIONS,
} from '../api/catalog-operations.js';
import { toAnnounceRequest } from '../api/host-operations.js';
import type { Principal } from '../api/member-fanout.js';
import {
  type CallerInfo,
  type FailureDelivery,
  getRejection,
  type OperationRequest,
  type Rejection,
  type RequestHeader,
  type ResponseBuilder,
  type SuccessDelivery,
  toWriteRequest,
} from '../api/operation.js';
import { resolveClientAddress } from '../api/registration.js';
import { SESSION_OPERATIONS, SESSION_STREAM_OPERATIONS } from '../api/session-operations.js';
import { TREE_OPERATIONS, toWatchRequest } from '../api/tree-operations.js';
import { getPeerAddress, getPrincipal } from '../grpc-common/principal.js';
import { MalformedRequest } from '../grpc-common/recovery-interceptor.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { GrpcContext } from './adapter-context.js';
import { AttachedCall } from './attached-call.js';
import { STALLED_STREAM_OPERATIONS_MAX } from './limits.js';
import { SessionShares } from './session-shares.js';
import { StreamFrames } from './stream-frames.js';
import { startHeartbeats } from './stream-heartbeats.js';
import { StreamTouches } from './stream-touches.js';
import { tooManyCalls } from './unary-calls.js';
import { encodeWatchResponses, frameWatchResponses, type WatchFormat } from './watch-encoder.js';

type Call = ServerCall<wire.StreamRequest | MalformedRequest, Buffer>;

const BOOKMARK_ON_TOUCH: Request = { type: 'bookmarkOnTouch' };

/** An operation that is waiting for its response. */
interface PendingOperation extends ResponseContext {
  readonly startedMs: number;
  readonly request: Request | undefined;
}

export class SessionStream extends AttachedCall {
  readonly #call: Call;
  #hasReceived = false;
  readonly #caller: CallerInfo;
  /** The source address of the stream's connection. */
  readonly #sourceAddress: string;
  readonly #pending = new Map<number, PendingOperation>();
  /** The formats of the watches that have a filter or want protocol data, by watch ID. */
  readonly #watchFormats = new Map<number, WatchFormat>();
  readonly #frames = new StreamFrames();
  readonly #principal: Principal;
  readonly #acks = new AckValidator();
  /** The group participants of the attached session. Undefined until one shares keys. */
  #shares: SessionShares | undefined;
  #attached: SessionAttached | undefined;
  readonly #touches: StreamTouches;
  #operationsSinceRead = 0;
  #lastCompletedWrites = 0;
  /** If true, the leader is not notified when the client closes the stream. */
  #outlivesClient = false;
  /** The age of the client's incomplete message when its progress was last reported. */
  #reportedAgeMs = 0;
  /** How long the message that is being processed took to arrive, if it was a slow transfer. */
  #uploadMs = 0;

  constructor(context: GrpcContext, call: Call) {
    super(context, call, { ordered: true, followsMembers: true, protocol: 'sdk' });
    const sourceAddress = getPeerAddress(call);
    this.#call = call;
    this.#sourceAddress = sourceAddress;
    this.#principal = getPrincipal(call);
    this.#touches = new StreamTouches(context, this.attachment);
    this.#caller = {
      // Resolve the client's address lazily. It is needed only as a default session label or
      // instance address, which most sessions never use.
      get address() {
        return resolveClientAddress(sourceAddress, context.service);
      },
      // Use no default registration time. The client must supply it, so that a retried request
      // encodes to the same bytes.
      registeredAt: 0,
      fence: call.connection.fence,
    };
    call.on('data', (frame: wire.StreamRequest | MalformedRequest) => this.#onFrame(frame));
    call.on('transfer', (ageMs: number, isComplete: boolean) =>
      this.#onTransfer(ageMs, isComplete),
    );
    call.on('end', () => this.#onEnd(call.endedBy));
  }

  static begin(context: GrpcContext, call: Call): RollcallError | undefined {
    const error = context.epochInterceptor.checkEpoch(call);
    if (error === undefined) new SessionStream(context, call);
    return error;
  }

  deliver(batch: readonly Delivery[]): void {
    const first = batch[0]!;
    if (batch.length === 1 && first.type === 'events') {
      const responses = encodeWatchResponses(first, this.#watchFormats.get(first.watch));
      for (const frame of frameWatchResponses(first.watch, responses)) this.writer.write(frame);
      return;
    }
    const now = this.context.deps.nowMs();
    const previousPendingCount = this.#pending.size;
    for (const delivery of batch) this.#addDelivery(delivery, now);
    this.context.metrics.inFlight(this.#pending.size - previousPendingCount);
    this.#send();
  }

  /** Reports the progress of a slow upload, which the client would take for a hung member. */
  #onTransfer(ageMs: number, isComplete: boolean): void {
    const isDue = ageMs >= SLOW_TRANSFER_MS + (isComplete ? 0 : this.#reportedAgeMs);
    if (!isDue) return;
    this.#reportedAgeMs = isComplete ? 0 : ageMs;
    this.#uploadMs = isComplete ? toWireMs(ageMs) : 0;
    // Data that the client has yet to read is a sign of life too, so these messages never pile up.
    if (!isComplete && this.writer.unsentBytes() > 0) return;
    this.#frames.add({ receivingMs: toWireMs(ageMs) });
    this.#send();
  }

  #onFrame(frame: wire.StreamRequest | MalformedRequest): void {
    if (!this.context.longCalls.has(this)) return;
    try {
      this.#receive(frame);
    } catch (error) {
      this.fail(this.context.onFault(error));
    }
    this.#uploadMs = 0;
  }

  #receive(frame: wire.StreamRequest | MalformedRequest): void {
    if (frame instanceof MalformedRequest) return this.fail(frame.error);
    if (frame.leaving) return this.#onEnd('local');
    const heartbeatError = this.#hasReceived ? undefined : this.#startHeartbeats(frame);
    if (heartbeatError !== undefined) return this.fail(heartbeatError);
    this.#hasReceived = true;
    this.#outlivesClient ||= frame.outlivesClient;
    if (!this.#isClientReading(frame))
      return this.fail(new RollcallError('OVERLOADED', 'the client is not reading its responses'));
    if (Buffer.byteLength(frame.label) > SESSION_LABEL_BYTES_MAX)
      return this.fail(invalidArgument(`label must be at most ${SESSION_LABEL_BYTES_MAX} bytes`));
    const requests: Request[] = [];
    const previousPendingCount = this.#pending.size;
    const now = this.context.deps.nowMs();
    this.#shares?.onActivity(now);
    if (frame.label !== '') requests.push({ type: 'label', label: frame.label });
    if (frame.bookmarkOnTouch) requests.push(BOOKMARK_ON_TOUCH);
    if (frame.withPenalties) requests.push({ type: 'optIn', delivery: 'penalties' });
    if (frame.answersPings) requests.push({ type: 'optIn', delivery: 'ping' });
    for (const operation of frame.operations) this.#accept(operation, requests, now);
    const error = this.#acknowledge(frame.ackedSeq);
    if (error !== undefined) return this.fail(error);
    if (frame.touch > 0) requests.push({ type: 'touch', number: frame.touch });
    if (frame.calls !== undefined) requests.push({ type: 'calls', services: frame.calls.services });
    if (frame.activeRequests !== undefined)
      requests.push({ type: 'activeRequests', instances: frame.activeRequests.instances });
    if (frame.polls.length > 0) requests.push({ type: 'polls', polls: frame.polls });
    if (frame.signals.length > 0)
      requests.push({ type: 'signals', signals: frame.signals.slice(0, ATTACHMENT_REQUESTS_MAX) });
    this.context.metrics.inFlight(this.#pending.size - previousPendingCount);
    this.attachment.submit(requests);
    this.#send();
  }

  /** An empty message follows, to carry the cluster epoch to a client that sends no operation. */
  #startHeartbeats({ heartbeatIntervalMs }: wire.StreamRequest): RollcallError | undefined {
    if (!heartbeatIntervalMs) return undefined;
    const error = startHeartbeats(this.context, this.#call, heartbeatIntervalMs);
    if (error === undefined) this.writer.write(Buffer.alloc(0));
    return error;
  }

  #acknowledge(ackedSeq: number): RollcallError | undefined {
    if (ackedSeq === 0) return undefined;
    const error = this.#acks.recordAck(ackedSeq);
    if (error === undefined) this.attachment.acknowledge(ackedSeq);
    return error;
  }

  /**
   * Returns false once the client has sent too many operations without reading any response. Even
   * rejections take up buffer space, so such a client is disconnected.
   */
  #isClientReading({ operations }: wire.StreamRequest): boolean {
    if (
      this.#lastCompletedWrites !== this.writer.completedWrites ||
      this.writer.unsentBytes() === 0
    ) {
      this.#lastCompletedWrites = this.writer.completedWrites;
      this.#operationsSinceRead = 0;
    }
    this.#operationsSinceRead += 1 + operations.length;
    return this.#operationsSinceRead <= STALLED_STREAM_OPERATIONS_MAX;
  }

  #accept(message: wire.StreamOperation, requests: Request[], startedMs: number): void {
    const { id, seq, timeoutMs } = message;
    const proposalTimeoutMs = getProposalTimeoutMs(message, this.#uploadMs);
    this.#acks.recordSent(seq);
    const name = message.operation;
    if (name === 'unwatch') {
      requests.push({ type: 'unwatch', watch: message.unwatch! });
      this.#watchFormats.delete(message.unwatch!);
      return this.#frames.add({ response: { id, done: 0 } });
    }
    if (name === 'share') return this.#share(id, message.share!);
    const error = this.#checkAdmission(id);
    if (error !== undefined) return this.#reject(id, error);
    const operation = getOperationSpec(name);
    const header = { id, seq, timeoutMs, proposalTimeoutMs };
    const request = operation.toRequest(message[name!] as never, header, this.#caller, message);
    if (!(request instanceof RollcallError)) {
      if (message.watchInstance && (request.type === 'write' || request.type === 'openSession'))
        request.watchesInstance = true;
      const { responseContext: responseState } = request;
      this.#pending.set(id, {
        operation,
        startedMs,
        responseState,
        request,
        validationError: undefined,
      });
      requests.push(request);
    } else if (seq > 0) {
      const rejectedFields = {
        responseState: undefined,
        request: undefined,
        validationError: request,
      };
      this.#pending.set(id, { operation, startedMs, ...rejectedFields });
      requests.push(toWriteRequest({ kind: 'skip' }, header) as Request);
    } else {
      this.context.metrics.request(operation.name, request.code, 0);
      this.#reject(id, request);
    }
  }

  #share(id: number, message: wire.StreamShareRequest): void {
    if (this.#attached === undefined)
      return this.#reject(id, new RollcallError('NO_SESSION', 'open or attach a session first'));
    this.#shares ??= new SessionShares(this.context, this.#principal, this.#attached, (share) => {
      this.#frames.add({ share });
      this.#send();
    });
    const error = this.#shares.receive(message);
    if (error === undefined) this.#frames.add({ response: { id, done: 0 } });
    else this.#reject(id, error);
  }

  #setSession(attached: SessionAttached | undefined, reason: 'peerClosed' | 'local'): void {
    this.#shares?.close(reason);
    this.#shares = undefined;
    this.#attached = attached;
  }

  #reject(id: number, error: RollcallError): void {
    addError(this.#frames, id, { error, position: 0 });
  }

  #checkAdmission(id: number): RollcallError | undefined {
    if (this.#pending.size >= ATTACHMENT_REQUESTS_MAX) return tooManyCalls();
    if (!this.#pending.has(id)) return undefined;
    return new RollcallError('PROTOCOL', `id ${id} is already used by a pending request`);
  }

  #addDelivery(delivery: Delivery, now: number): void {
    switch (delivery.type) {
      case 'outcome':
      case 'queryResult':
      case 'failure':
        return this.#respond(delivery, now);
      case 'events':
      case 'snapshot':
        for (const bytes of encodeWatchResponses(delivery, this.#watchFormats.get(delivery.watch)))
          this.#frames.addWatch(delivery.watch, bytes);
        return;
      case 'evicted': {
        const error = new RollcallError('DENIED', delivery.reason);
        if (delivery.watch === undefined) return this.fail(error);
        this.#watchFormats.delete(delivery.watch);
        return this.#reject(delivery.watch, error);
      }
      default:
        if (delivery.type === 'sessionEnded') this.#setSession(undefined, 'local');
        if (delivery.type === 'touched') this.#touches.onAcknowledged(delivery.number);
        return this.#frames.add(toStreamItem(delivery));
    }
  }

  #respond(delivery: SuccessDelivery | FailureDelivery, now: number): void {
    const pendingOperation = this.#pending.get(delivery.id);
    if (pendingOperation === undefined) return;
    this.#pending.delete(delivery.id);
    this.#recordAttach(delivery, pendingOperation);
    this.#recordWatchFormat(delivery, pendingOperation);
    const code = addResponse(
      this.#frames,
      delivery,
      pendingOperation,
      this.context.service,
      this.#principal,
    );
    const { metrics } = this.context;
    const ms = now - pendingOperation.startedMs;
    const { name: method } = pendingOperation.operation;
    metrics.request(method, code, ms / 1000);
    if (ms >= SLOW_REQUEST_MS)
      metrics.slow({
        method,
        code,
        ms,
        request: pendingOperation.request,
        from: this.#sourceAddress,
      });
  }

  #recordAttach(delivery: SuccessDelivery | FailureDelivery, { request }: PendingOperation): void {
    if (delivery.type !== 'outcome' || delivery.outcome.type !== 'attached') return;
    this.#setSession(delivery.outcome, 'local');
    if (request !== undefined && 'secretHash' in request)
      this.#touches.onAttached(request.secretHash);
    const error = this.#acks.recordAttach(delivery.outcome.lastSeq);
    if (error !== undefined) this.fail(error);
  }

  /**
   * Stores the format of a watch that has just started successfully, replacing that of any earlier
   * watch with the same ID.
   */
  #recordWatchFormat(
    delivery: SuccessDelivery | FailureDelivery,
    { operation, responseState }: PendingOperation,
  ): void {
    if (delivery.type !== 'outcome') return;
    const { id, isWatching } = delivery;
    if (isWatching) this.#watchFormats.delete(id);
    if (operation !== WATCH) return;
    if (responseState === undefined) this.#watchFormats.delete(id);
    else
      this.#watchFormats.set(
        id,
        (responseState as WatchFormatFactory)(() => this.context.service.regions.localName),
      );
  }

  #send(): void {
    for (const frame of this.#frames.take()) this.writer.write(frame);
  }

  #onEnd(reason: 'peerClosed' | 'local'): void {
    this.close(reason);
    this.writer.end();
  }

  protected override close(reason: 'peerClosed' | 'local'): boolean {
    if (!super.close(this.#outlivesClient ? 'local' : reason)) return false;
    this.#setSession(undefined, reason);
    this.context.metrics.inFlight(-this.#pending.size);
    this.#pending.clear();
    this.#touches.onDetached();
    return true;
  }
}

/**
 * Returns the time that a write has left to enter the log. The upload has used some of its caller's
 * time, and a write must not take effect long after its caller has given up (guarantee C8).
 */
function getProposalTimeoutMs(
  { proposalTimeoutMs, excludesUpload }: wire.StreamOperation,
  uploadMs: number,
): number {
  if (proposalTimeoutMs === 0 || excludesUpload) return proposalTimeoutMs;
  return Math.max(1, proposalTimeoutMs - uploadMs);
}

/**
 * Validates the sequence numbers that a session's client acknowledges. It may acknowledge only
 * requests that it sent on this stream or that were applied before the stream attached to the
 * session. A client that acknowledges more has mixed up its sessions, and the server would discard
 * results that it still needs.
 */
export class AckValidator {
  /**
   * The highest request sequence number that the client has sent or that is known to be applied.
   */
  #seq = 0;
  #acked = 0;
  #isAttached = false;

  recordSent(seq: number): void {
    if (seq > this.#seq) this.#seq = seq;
  }

  recordAck(ackedSeq: number): RollcallError | undefined {
    if (ackedSeq > this.#acked) this.#acked = ackedSeq;
    return this.#validate();
  }

  /**
   * Records the sequence number of the session's last applied request, which becomes known when the
   * stream attaches to the session.
   */
  recordAttach(lastSeq: number): RollcallError | undefined {
    this.#isAttached = true;
    this.recordSent(lastSeq);
    return this.#validate();
  }

  #validate(): RollcallError | undefined {
    if (!this.#isAttached || this.#acked <= this.#seq + 1) return undefined;
    const text = `the client acknowledged results below seq ${this.#acked}, but the last seq was ${this.#seq}`;
    return new RollcallError('PROTOCOL', text);
  }
}

interface OperationSpec<Message> {
  /**
   * Converts the message to a service request. `envelope` is the StreamOperation that contained it.
   */
  readonly toRequest: (
    message: Message,
    frame: RequestHeader,
    caller: CallerInfo,
    envelope: wire.StreamOperation,
  ) => OperationRequest | RollcallError;
  readonly toResponse?: ResponseBuilder<unknown>;
  /**
   * The field of the response message that carries this operation's result. If omitted, the
   * response only confirms completion.
   */
  readonly field?: keyof wire.OperationResponse;
}

interface StreamOperationSpec extends OperationSpec<never> {
  /** The method name used in metrics. */
  readonly name: string;
}

/** The operations that become service requests. The stream handles the others itself. */
type OperationName = Exclude<NonNullable<wire.StreamOperation['operation']>, 'unwatch' | 'share'>;

const OPERATIONS: {
  readonly [Key in OperationName]: OperationSpec<NonNullable<wire.StreamOperation[Key]>>;
} = {
  open: { ...SESSION_STREAM_OPERATIONS.open, field: 'open' },
  attach: { ...SESSION_STREAM_OPERATIONS.attach, field: 'open' },
  close: {
    toRequest: (_, header) =>
      toWriteRequest({ kind: 'closeSession' }, { ...header, proposalTimeoutMs: 0 }),
  },
  skip: { toRequest: (_, header) => toWriteRequest({ kind: 'skip' }, header) },
  create: { ...TREE_OPERATIONS.Create, field: 'create' },
  set: { ...TREE_OPERATIONS.Set, field: 'set' },
  delete: { ...TREE_OPERATIONS.Delete, field: 'delete' },
  transact: { ...TREE_OPERATIONS.Transact, field: 'transact' },
  get: { ...TREE_OPERATIONS.Get, field: 'get' },
  list: { ...TREE_OPERATIONS.List, field: 'list' },
  getAcl: { ...TREE_OPERATIONS.GetAcl, field: 'getAcl' },
  setAcl: { ...TREE_OPERATIONS.SetAcl, field: 'set' },
  history: { ...TREE_OPERATIONS.History, field: 'history' },
  watch: { toRequest: watch },
  services: { ...CATALOG_OPERATIONS.Services, field: 'services' },
  instances: { ...CATALOG_OPERATIONS.Instances, field: 'instances' },
  register: { ...SESSION_REGISTRATION_OPERATIONS.register, field: 'register' },
  updateInstance: { ...SESSION_REGISTRATION_OPERATIONS.updateInstance, field: 'set' },
  announceHost: { toRequest: toAnnounceRequest },
  getSession: { ...SESSION_OPERATIONS.Get, field: 'getSession' },
  deregister: { ...CATALOG_OPERATIONS.Deregister, field: 'delete' },
};

/** Builds a watch request, and attaches the format of its responses unless it is the default. */
function watch(
  message: wire.WatchRequest,
  header: RequestHeader,
  _: CallerInfo,
  { watchFilter }: wire.StreamOperation,
): OperationRequest | RollcallError {
  const filter = parseInstanceFilter(watchFilter);
  if (filter instanceof RollcallError) return filter;
  const request = toWatchRequest(message, header);
  const { withProtocolData } = message;
  if (request instanceof RollcallError || !(filter || withProtocolData)) return request;
  const createFormat: WatchFormatFactory = (getLocalRegion) => {
    return { filter: filter && new SharedFilter(filter, getLocalRegion), withProtocolData };
  };
  return { ...request, responseContext: createFormat };
}

type WatchFormatFactory = (getLocalRegion: () => string) => WatchFormat;

const operationsByName = new Map<string | undefined, StreamOperationSpec>(
  Object.entries(OPERATIONS).map(([name, spec]) => {
    return [name, { ...spec, name: `Stream/${name}` } as StreamOperationSpec];
  }),
);

const UNKNOWN_OPERATION: StreamOperationSpec = {
  name: 'Stream/none',
  toRequest: () =>
    invalidArgument('the operation is missing, or needs a newer version than this member runs'),
};

export function getOperationSpec(name: wire.StreamOperation['operation']): StreamOperationSpec {
  return operationsByName.get(name) ?? UNKNOWN_OPERATION;
}

const WATCH = getOperationSpec('watch');

/** The state needed to build the response to a pending operation. */
export interface ResponseContext {
  readonly operation: StreamOperationSpec;
  readonly responseState: unknown;
  /**
   * The error to respond with if the operation was invalid. A no-op command is still written in its
   * place, so that the session's sequence numbers have no gap.
   */
  readonly validationError: RollcallError | undefined;
}

type Item = Outgoing<wire.StreamItem>;

/** Adds the response to an operation, and returns its result code for metrics. */
function addResponse(
  frames: StreamFrames,
  delivery: SuccessDelivery | FailureDelivery,
  { operation, responseState, validationError }: ResponseContext,
  service: MemberApi,
  principal: Principal,
): string {
  const isSkip = validationError !== undefined && delivery.type !== 'failure';
  const rejection = isSkip ? { error: validationError, position: 0 } : getRejection(delivery);
  if (rejection !== undefined) return addError(frames, delivery.id, rejection);
  const { id, revision } = delivery as SuccessDelivery;
  const response = operation.toResponse?.(
    delivery as SuccessDelivery,
    responseState as never,
    service,
    principal,
  );
  if (response instanceof RollcallError)
    return addError(frames, id, { error: response, position: 0 });
  const watching = (delivery.type === 'outcome' && delivery.isWatching) || undefined;
  if (response === undefined) frames.add({ response: { id, done: revision } });
  else frames.add({ response: { id, watching, [operation.field!]: response } });
  return 'OK';
}

function addError(frames: StreamFrames, id: number, { error, position }: Rejection): string {
  frames.add({ response: { id, error: toErrorDetail(error, position) } });
  return error.code;
}

type Notice = Exclude<
  Delivery,
  { readonly type: 'outcome' | 'queryResult' | 'failure' | 'events' | 'snapshot' }
>;

function toStreamItem(notice: Notice): Item {
  switch (notice.type) {
    case 'touched':
      return { touched: notice.number };
    case 'bookmark':
      return { bookmark: notice.revision };
    case 'stale':
      return { stale: { ageMs: toWireMs(notice.ageMs), clusterWide: notice.isClusterWide } };
    case 'live':
      return { live: notice.revision };
    case 'sessionEnded':
      return { ended: { cause: notice.cause } };
    case 'members':
      return { members: { addresses: notice.addresses } };
    case 'penalties':
      return { penalties: { service: notice.service, ids: notice.ids } };
    case 'ping':
      return { ping: { service: notice.service, id: notice.instanceId } };
    case 'moveTo':
      return { moveTo: notice.address };
    default:
      return { progress: true };
  }
}
