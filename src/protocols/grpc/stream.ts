/**
 * A session stream. It receives batches of operations and sends one message of items per event-loop
 * iteration. The attachment guarantees ordering; this class tracks only pending IDs, the state
 * needed to respond, and limits. An invalid operation gets an error response; only a malformed
 * frame closes the stream.
 */
import { CATALOG, filterFrom, OF_REGISTRATION } from '../../api/catalog.js';
import {
  type Answered,
  type AnswerTo,
  type Asked,
  type Caller,
  type Failure,
  type Frame,
  type Refusal,
  refusalIn,
  writeRequest,
} from '../../api/operation.js';
import { placeOf } from '../../api/registration.js';
import { OF_SESSION } from '../../api/sessions.js';
import { TREE, watchRequest } from '../../api/tree.js';
import { RollSieve } from '../../catalog/shared-filter.js';
import type * as wire from '../../gen/index.js';
import { invalid, RollcallError } from '../../model/errors.js';
import {
  ATTACHMENT_REQUESTS_MAX,
  SLOW_REQUEST_MS,
  UNREAD_OPERATIONS_MAX,
} from '../../model/limits.js';
import { wholeMs } from '../../rpc/convert.js';
import { errorDetail } from '../../rpc/failure.js';
import type { Outgoing } from '../../rpc/message-types.js';
import type { Delivery, Request, Service } from '../../server/service.js';
import type { GrpcContext } from './context.js';
import { StreamFrames } from './fast-encoders.js';
import { addressOf } from './principal.js';
import { Malformed } from './recovery-interceptor.js';
import { AttachedCall } from './stream-writer.js';
import { tooManyCalls } from './unary-calls.js';
import { watchResponses } from './watch-encoder.js';
import type { ServerCall } from './wire/call.js';

type Call = ServerCall<wire.StreamRequest | Malformed, Buffer>;

/** An operation that is waiting for its response. */
interface Open extends Remembered {
  readonly startedMs: number;
  readonly request: Request | undefined;
}

export class SessionStream extends AttachedCall {
  readonly #caller: Caller;
  /** The source address of the stream's connection. */
  readonly #from: string;
  readonly #open = new Map<number, Open>();
  /** The instance filters of filtered watches, by watch ID. */
  readonly #sieves = new Map<number, RollSieve>();
  readonly #frames = new StreamFrames();
  readonly #acks = new AckBound();
  #unread = 0;
  #takenSeen = 0;

  constructor(context: GrpcContext, call: Call) {
    super(context, call, { ordered: true, followsMembers: true });
    const from = addressOf(call);
    this.#from = from;
    this.#caller = {
      // Computed lazily because it is rarely needed: most sessions have a name and register
      // nothing.
      get address() {
        return placeOf(from, context.service);
      },
      // The client supplies the registration time, because a retried request must encode to the
      // same bytes.
      registeredAt: 0,
    };
    call.on('data', (frame: wire.StreamRequest | Malformed) => this.#take(frame));
    call.on('end', () => this.#ended(call.endedBy));
  }

  static begin(context: GrpcContext, call: Call): RollcallError | undefined {
    const problem = context.history.problem(call);
    if (problem === undefined) new SessionStream(context, call);
    return problem;
  }

  deliver(batch: readonly Delivery[]): void {
    const now = this.context.ports.nowMs();
    const openBefore = this.#open.size;
    for (const delivery of batch) this.#add(delivery, now);
    this.context.metrics.inFlight(this.#open.size - openBefore);
    this.#send();
  }

  #take(frame: wire.StreamRequest | Malformed): void {
    try {
      this.#receive(frame);
    } catch (error) {
      this.fail(this.context.fault(error));
    }
  }

  #receive(frame: wire.StreamRequest | Malformed): void {
    if (frame instanceof Malformed) return this.fail(frame.error);
    if (!this.#isRead(frame))
      return this.fail(new RollcallError('OVERLOADED', 'the client is not reading its responses'));
    const requests: Request[] = [];
    const openBefore = this.#open.size;
    const now = this.context.ports.nowMs();
    for (const operation of frame.operations) this.#accept(operation, requests, now);
    const problem = this.#acknowledge(frame.ackedSeq);
    if (problem !== undefined) return this.fail(problem);
    if (frame.touch > 0) requests.push({ type: 'touch', number: frame.touch });
    if (frame.calls !== undefined) requests.push({ type: 'calls', services: frame.calls.services });
    this.context.metrics.inFlight(this.#open.size - openBefore);
    this.attachment.submit(requests);
    this.#send();
  }

  #acknowledge(ackedSeq: number): RollcallError | undefined {
    if (ackedSeq === 0) return undefined;
    const problem = this.#acks.acked(ackedSeq);
    if (problem === undefined) this.attachment.acknowledge(ackedSeq);
    return problem;
  }

  /**
   * Returns false once the client has sent too many operations without reading any response. Even
   * rejections take up buffer space, so such a client is disconnected.
   */
  #isRead({ operations }: wire.StreamRequest): boolean {
    if (this.#takenSeen !== this.outlet.taken || this.outlet.unsentBytes() === 0) {
      this.#takenSeen = this.outlet.taken;
      this.#unread = 0;
    }
    this.#unread += 1 + operations.length;
    return this.#unread <= UNREAD_OPERATIONS_MAX;
  }

  #accept(message: wire.StreamOperation, requests: Request[], startedMs: number): void {
    const { id, seq, timeoutMs } = message;
    this.#acks.sent(seq);
    const name = message.operation;
    if (name === 'unwatch') {
      requests.push({ type: 'unwatch', watch: message.unwatch! });
      this.#sieves.delete(message.unwatch!);
      return this.#frames.add({ response: { id, done: 0 } });
    }
    const problem = this.#roomProblem(id);
    if (problem !== undefined) return this.#refuse(id, problem);
    const operation = streamed(name);
    const frame = { id, seq, timeoutMs };
    const request = operation.ask(message[name!] as never, frame, this.#caller, message);
    if (!(request instanceof RollcallError)) {
      const { kept } = request;
      this.#open.set(id, { operation, startedMs, kept, request, invalid: undefined });
      requests.push(request);
    } else if (seq > 0) {
      const refused = { kept: undefined, request: undefined, invalid: request };
      this.#open.set(id, { operation, startedMs, ...refused });
      requests.push(writeRequest({ kind: 'skip' }, frame) as Request);
    } else {
      this.context.metrics.request(operation.name, request.code, 0);
      this.#refuse(id, request);
    }
  }

  #refuse(id: number, error: RollcallError): void {
    addError(this.#frames, id, { error, position: 0 });
  }

  #roomProblem(id: number): RollcallError | undefined {
    if (this.#open.size >= ATTACHMENT_REQUESTS_MAX) return tooManyCalls();
    if (!this.#open.has(id)) return undefined;
    return new RollcallError('PROTOCOL', `id ${id} is already used by a pending request`);
  }

  #add(delivery: Delivery, now: number): void {
    switch (delivery.type) {
      case 'outcome':
      case 'answer':
      case 'failure':
        return this.#answer(delivery, now);
      case 'events':
      case 'snapshot':
        for (const bytes of watchResponses(delivery, this.#sieves.get(delivery.watch)))
          this.#frames.addWatch(delivery.watch, bytes);
        return;
      case 'dismissed':
        return this.fail(new RollcallError('DENIED', delivery.why));
      default:
        return this.#frames.add(itemOf(delivery));
    }
  }

  #answer(delivery: Answered | Failure, now: number): void {
    const open = this.#open.get(delivery.id);
    if (open === undefined) return;
    this.#open.delete(delivery.id);
    this.#noteAttached(delivery);
    this.#noteWatch(delivery, open);
    const code = addAnswer(this.#frames, delivery, open, this.context.service);
    const { metrics } = this.context;
    const ms = now - open.startedMs;
    const { name: method } = open.operation;
    metrics.request(method, code, ms / 1000);
    if (ms >= SLOW_REQUEST_MS)
      metrics.slow({ method, code, ms, request: open.request, from: this.#from });
  }

  #noteAttached(delivery: Answered | Failure): void {
    if (delivery.type !== 'outcome' || delivery.outcome.type !== 'attached') return;
    const problem = this.#acks.attached(delivery.outcome.lastSeq);
    if (problem !== undefined) this.fail(problem);
  }

  /**
   * Records the filter of a watch that starts after this response. It may replace an earlier watch
   * with the same ID.
   */
  #noteWatch({ id, type }: Answered | Failure, { operation, kept }: Open): void {
    if (operation !== WATCH || type !== 'outcome') return;
    if (kept === undefined) this.#sieves.delete(id);
    else this.#sieves.set(id, kept as RollSieve);
  }

  #send(): void {
    for (const frame of this.#frames.take()) this.outlet.write(frame);
  }

  #ended(reason: 'peerClosed' | 'local'): void {
    this.close(reason);
    this.outlet.end();
  }

  protected override close(reason: 'peerClosed' | 'local'): boolean {
    if (!super.close(reason)) return false;
    this.context.metrics.inFlight(-this.#open.size);
    this.#open.clear();
    return true;
  }
}

/**
 * Validates the client's acknowledgements. It may acknowledge only requests sent on this stream or
 * applied before it attached. A client that acknowledges more has mixed up its sessions, and would
 * lose results that it still needs.
 */
export class AckBound {
  /** The highest seq sent or known to be applied. */
  #seq = 0;
  #acked = 0;
  #isAttached = false;

  sent(seq: number): void {
    if (seq > this.#seq) this.#seq = seq;
  }

  acked(ackedSeq: number): RollcallError | undefined {
    if (ackedSeq > this.#acked) this.#acked = ackedSeq;
    return this.#problem();
  }

  /** Records the last applied seq, which is known only once the session is attached. */
  attached(lastSeq: number): RollcallError | undefined {
    this.#isAttached = true;
    this.sent(lastSeq);
    return this.#problem();
  }

  #problem(): RollcallError | undefined {
    if (!this.#isAttached || this.#acked <= this.#seq + 1) return undefined;
    const text = `the client acknowledged results below seq ${this.#acked}, but the last seq was ${this.#seq}`;
    return new RollcallError('PROTOCOL', text);
  }
}

interface Row<Message> {
  /**
   * Converts the message to a service request. `envelope` is the StreamOperation that contained it.
   */
  readonly ask: (
    message: Message,
    frame: Frame,
    caller: Caller,
    whole: wire.StreamOperation,
  ) => Asked | RollcallError;
  readonly answer?: AnswerTo<unknown>;
  /** The response field that carries the result. Without one, the response is just "done". */
  readonly field?: keyof wire.OperationResponse;
}

interface Streamed extends Row<never> {
  /** The method name used in metrics. */
  readonly name: string;
}

/** The operations that become service requests. The stream handles `unwatch` itself. */
type Name = Exclude<NonNullable<wire.StreamOperation['operation']>, 'unwatch'>;

const OPERATIONS: { readonly [Each in Name]: Row<NonNullable<wire.StreamOperation[Each]>> } = {
  open: { ...OF_SESSION.open, field: 'open' },
  attach: { ...OF_SESSION.attach, field: 'open' },
  close: { ask: (_, frame) => writeRequest({ kind: 'closeSession' }, frame) },
  skip: { ask: (_, frame) => writeRequest({ kind: 'skip' }, frame) },
  create: { ...TREE.Create, field: 'create' },
  set: { ...TREE.Set, field: 'set' },
  delete: { ...TREE.Delete, field: 'delete' },
  transact: { ...TREE.Transact, field: 'transact' },
  get: { ...TREE.Get, field: 'get' },
  list: { ...TREE.List, field: 'list' },
  getAcl: { ...TREE.GetAcl, field: 'getAcl' },
  setAcl: { ...TREE.SetAcl, field: 'set' },
  history: { ...TREE.History, field: 'history' },
  watch: { ask: watch },
  services: { ...CATALOG.Services, field: 'services' },
  instances: { ...CATALOG.Instances, field: 'instances' },
  register: { ...OF_REGISTRATION.register, field: 'register' },
  updateInstance: { ...OF_REGISTRATION.updateInstance, field: 'set' },
  deregister: { ...CATALOG.Deregister, field: 'delete' },
};

/** Builds a watch request, and attaches the filter that its events must pass. */
function watch(
  message: wire.WatchRequest,
  frame: Frame,
  _: Caller,
  { watchFilter }: wire.StreamOperation,
): Asked | RollcallError {
  const filter = filterFrom(watchFilter);
  if (filter instanceof RollcallError) return filter;
  const request = watchRequest(message, frame);
  if (request instanceof RollcallError || filter === undefined) return request;
  return { ...request, kept: new RollSieve(filter) };
}

const byName = new Map<string | undefined, Streamed>(
  Object.entries(OPERATIONS).map(([name, row]) => {
    return [name, { ...row, name: `Stream/${name}` } as Streamed];
  }),
);

const UNKNOWN: Streamed = {
  name: 'Stream/none',
  ask: () => invalid('the operation is missing, or needs a newer version than this member runs'),
};

export function streamed(name: wire.StreamOperation['operation']): Streamed {
  return byName.get(name) ?? UNKNOWN;
}

const WATCH = streamed('watch');

/** The state needed to build the response to a pending operation. */
export interface Remembered {
  readonly operation: Streamed;
  readonly kept: unknown;
  /**
   * Set if the operation was invalid. A skip command consumes its seq, and this error is its
   * response.
   */
  readonly invalid: RollcallError | undefined;
}

type Item = Outgoing<wire.StreamItem>;

/**
 * Encodes frequent responses by hand, producing the same bytes as protobuf.js much faster. Returns
 * false for any other response.
 */
function addHotAnswer(frames: StreamFrames, delivery: Answered | Failure, kept: unknown): boolean {
  if (delivery.type === 'outcome') {
    const { id, outcome, revision } = delivery;
    // The response to a draining instance also includes how long to wait, so it needs the generic
    // encoder.
    if (outcome.type === 'set' && kept !== undefined) return false;
    if (outcome.type === 'set') frames.addSet(id, outcome, revision);
    else if (outcome.type === 'created') frames.addCreated(id, outcome, revision);
    else if (outcome.type === 'deleted') frames.addDeleted(id, revision);
    else return false;
    return true;
  }
  if (delivery.type !== 'answer' || delivery.answer.type !== 'node') return false;
  frames.addNode(delivery.id, delivery.answer.node, delivery.revision);
  return true;
}

/** Adds the response to an operation, and returns its result code for metrics. */
function addAnswer(
  frames: StreamFrames,
  delivery: Answered | Failure,
  { operation, kept, invalid }: Remembered,
  service: Service,
): string {
  if (invalid === undefined && addHotAnswer(frames, delivery, kept)) return 'OK';
  const isSkip = invalid !== undefined && delivery.type !== 'failure';
  const refusal = isSkip ? { error: invalid, position: 0 } : refusalIn(delivery);
  if (refusal !== undefined) return addError(frames, delivery.id, refusal);
  const { id, revision } = delivery as Answered;
  const response = operation.answer?.(delivery as Answered, kept as never, service);
  if (response instanceof RollcallError)
    return addError(frames, id, { error: response, position: 0 });
  if (response === undefined) frames.add({ response: { id, done: revision } });
  else frames.add({ response: { id, [operation.field!]: response } });
  return 'OK';
}

function addError(frames: StreamFrames, id: number, { error, position }: Refusal): string {
  frames.add({ response: { id, error: errorDetail(error, position) } });
  return error.code;
}

type Notice = Exclude<
  Delivery,
  { readonly type: 'outcome' | 'answer' | 'failure' | 'events' | 'snapshot' }
>;

function itemOf(notice: Notice): Item {
  switch (notice.type) {
    case 'touched':
      return { touched: notice.number };
    case 'bookmark':
      return { bookmark: notice.revision };
    case 'stale':
      return { stale: { ageMs: wholeMs(notice.ageMs) } };
    case 'live':
      return { live: notice.revision };
    case 'sessionEnded':
      return { ended: { cause: notice.cause } };
    case 'members':
      return { members: { addresses: notice.addresses } };
    default:
      return { progress: true };
  }
}
