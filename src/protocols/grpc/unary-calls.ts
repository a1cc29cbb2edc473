/**
 * Handles unary gRPC calls. Calls on one connection with the same identities and namespace share
 * one caller object. Callers are closed with their connection; above the per-connection limit, an
 * idle one is evicted.
 */

import { attachContained, type CallContext, type CallSink } from '../../api/fault-isolation.js';
import type { Party } from '../../api/member-fanout.js';
import {
  type Answered,
  type Asked,
  type Caller,
  type Failure,
  type Operation,
  refusalIn,
} from '../../api/operation.js';
import { placeOf } from '../../api/registration.js';
import type { Clock } from '../../lib/environment.js';
import { overloaded, RollcallError } from '../../model/errors.js';
import {
  ATTACHMENT_REQUESTS_MAX,
  CALLERS_PER_CONNECTION_MAX,
  REQUEST_TIMEOUT_MS_MAX,
  SLOW_REQUEST_MS,
} from '../../model/limits.js';
import type { DoorMetrics } from '../../server/protocol.js';
import type { Attachment, Delivery, Request, Service } from '../../server/service.js';
import { addressOf, type FromPeer, partyOf } from './principal.js';
import type { AnyCall, AnyReply } from './recovery-interceptor.js';
import { callStatus } from './status.js';
import type { ServerCall } from './wire/call.js';
import { roomOf, type UnsentRoom } from './wire/send-budget.js';

/** An operation together with its method name for metrics. */
type Carried = Operation & { readonly name: string };

export class AnonymousCallers {
  readonly #base: AnonymousBase;
  /** The callers of each connection, keyed by namespace and identities. */
  readonly #known = new Map<UnsentRoom, Map<string, Anonymous>>();

  constructor(base: AnonymousBase) {
    this.#base = base;
  }

  of(call: FromPeer & { readonly connection: object }): Anonymous {
    const party = partyOf(call);
    const key = [party.namespace, ...party.identities].join('\n');
    const room = roomOf(call.connection);
    const there = this.#known.get(room) ?? this.#begin(room);
    const known = there.get(key);
    if (known !== undefined) return known;
    if (there.size >= CALLERS_PER_CONNECTION_MAX) letGo(there);
    const caller = new Anonymous(this.#base, { address: addressOf(call), room, ...party });
    there.set(key, caller);
    return caller;
  }

  close(): void {
    for (const room of [...this.#known.keys()]) this.#end(room);
  }

  #begin(room: UnsentRoom): Map<string, Anonymous> {
    const there = new Map<string, Anonymous>();
    this.#known.set(room, there);
    room.onceOver(() => this.#end(room));
    return there;
  }

  #end(room: UnsentRoom): void {
    for (const caller of this.#known.get(room)?.values() ?? []) caller.close();
    this.#known.delete(room);
  }
}

/**
 * Evicts the oldest caller, or moves it to the back if it is busy. Callers exceed the limit only
 * while they have open calls.
 */
function letGo(there: Map<string, Anonymous>): void {
  const [first] = there;
  const [key, caller] = first!;
  there.delete(key);
  if (caller.isIdle) caller.close();
  else there.set(key, caller);
}

/**
 * Number of responses written before yielding to the event loop: one or two milliseconds of HTTP/2
 * work.
 */
const ANSWERS_PER_SLICE = 64;

export interface AnonymousBase extends CallContext {
  readonly metrics: DoorMetrics;
}

/**
 * The attachment shared by all unary calls of one client on one connection. Calls that arrive in
 * the same event-loop iteration are submitted as one batch, and responses are written in slices so
 * that a burst does not delay other clients. While the client is not reading, its reads are paused
 * and nothing is buffered for them. At the limit of pending calls, a call is rejected before
 * anything is proposed.
 */
class Anonymous implements CallSink, Caller {
  readonly #base: AnonymousBase;
  readonly #peer: string;
  readonly #attachment: Attachment;
  readonly #pending = new Map<number, Pending>();
  #lastId = 0;
  #queue: Request[] = [];
  #answers: Delivery[] = [];
  #isSlicing = false;
  readonly #room: UnsentRoom;
  readonly #onRoom = (): void => this.#attachment.drained();

  /** `options.address` is the source address of all of this caller's calls. */
  constructor(
    base: AnonymousBase,
    who: Party & { readonly address: string; readonly room: UnsentRoom },
  ) {
    const { address, room, ...party } = who;
    this.#base = base;
    this.#peer = address;
    this.#room = room;
    this.#attachment = attachContained(base, { ...party, ordered: false }, this);
  }

  get address(): string {
    return placeOf(this.#peer, this.#base.service);
  }

  get registeredAt(): number {
    return this.#base.ports.wallMs();
  }

  get isIdle(): boolean {
    return this.#pending.size === 0;
  }

  /** Returns the ID for the next request, or undefined if too many calls are pending. */
  nextId(): number | undefined {
    return this.#pending.size >= ATTACHMENT_REQUESTS_MAX ? undefined : ++this.#lastId;
  }

  submit(pending: Pending): void {
    const { request } = pending;
    this.#pending.set(request.id, pending);
    if (this.#queue.push(request) === 1) this.#base.ports.defer(this.#flush);
  }

  deliver(batch: readonly Delivery[]): void {
    if (!this.#isSlicing && batch.length <= ANSWERS_PER_SLICE) return this.#answerAll(batch);
    for (const delivery of batch) this.#answers.push(delivery);
    if (this.#isSlicing) return;
    this.#isSlicing = true;
    this.#base.ports.defer(this.#slice);
  }

  /**
   * Always 0: responses to writes are small and each has a waiting call, so they are never held
   * back.
   */
  unsentBytes(): number {
    return 0;
  }

  /** Fails all pending calls with the error. */
  fail(error: RollcallError): void {
    for (const pending of this.#pending.values()) fail(pending.reply, error);
    this.#base.metrics.inFlight(-this.#pending.size);
    this.#pending.clear();
  }

  close(): void {
    this.#room.forget(this.#onRoom);
    this.#attachment.close('local');
    this.#base.metrics.inFlight(-this.#pending.size);
    this.#pending.clear();
  }

  readonly #flush = (): void => {
    const requests = this.#queue;
    this.#queue = [];
    this.#base.metrics.inFlight(requests.length);
    this.#attachment.submit(requests);
  };

  readonly #slice = (): void => {
    this.#answerAll(this.#answers.splice(0, ANSWERS_PER_SLICE));
    this.#isSlicing = this.#answers.length > 0;
    if (this.#isSlicing) this.#base.ports.defer(this.#slice);
  };

  #answerAll(batch: readonly Delivery[]): void {
    const now = this.#base.ports.nowMs();
    let answered = 0;
    for (const delivery of batch) {
      const pending = 'id' in delivery ? this.#pending.get(delivery.id) : undefined;
      if (pending === undefined || !isAnswer(delivery)) continue;
      this.#pending.delete(delivery.id);
      answered++;
      const code = this.#answer(pending, delivery);
      const ms = now - pending.startedMs;
      const { name } = pending.operation;
      this.#base.metrics.request(name, code, ms / 1000);
      if (ms >= SLOW_REQUEST_MS)
        this.#base.metrics.slow({
          method: name,
          code,
          ms,
          request: pending.request,
          from: this.#peer,
        });
    }
    this.#base.metrics.inFlight(-answered);
    if (!this.#room.isFullForReads) return;
    this.#attachment.holdReads();
    this.#room.wait(this.#onRoom);
  }

  /** Sends one response. A failure does not affect the other responses in the batch. */
  #answer(pending: Pending, delivery: Answered | Failure): string {
    try {
      return answer(pending, delivery, this.#base.service);
    } catch (error) {
      return fail(pending.reply, this.#base.fault(error));
    }
  }
}

function isAnswer(delivery: Delivery): delivery is Answered | Failure {
  const { type } = delivery;
  return type === 'outcome' || type === 'answer' || type === 'failure';
}

/** A unary call that is waiting for its response. */
export interface Pending {
  readonly operation: Carried;
  readonly request: Asked;
  readonly reply: AnyReply;
  readonly startedMs: number;
  readonly call: Pick<AnyCall, 'isOver'>;
}

/** Sends the response to a call, and returns its result code for metrics. */
function answer(
  { operation, request, reply, call }: Pending,
  delivery: Answered | Failure,
  service: Service,
): string {
  const refusal = refusalIn(delivery);
  if (refusal !== undefined) return fail(reply, refusal.error, refusal.position);
  // When a client that read nothing disconnects, its paused reads resume. Skip encoding their
  // responses, which can be a megabyte each.
  if (call.isOver) return 'OK';
  const response = operation.answer(delivery as Answered, request.kept as never, service);
  if (response instanceof RollcallError) return fail(reply, response);
  reply(null, response);
  return 'OK';
}

function fail(reply: AnyReply, error: RollcallError, position = 0): string {
  reply(callStatus(error, position));
  return error.code;
}

export const tooManyCalls = () => overloaded('too many calls are in flight on this member');

type Handler = (call: ServerCall, reply: AnyReply) => void;

interface UnaryContext extends Pick<AnonymousBase, 'metrics' | 'ports'> {
  readonly callers: AnonymousCallers;
}

/**
 * Creates the unary handlers of a service. Each call becomes a service request, which is batched
 * with the caller's other requests, and its response completes the call.
 */
export function unaryHandlers(
  context: UnaryContext,
  service: string,
  operations: Readonly<Record<string, Operation>>,
): Readonly<Record<string, Handler>> {
  const handlers = Object.entries(operations).map(([method, operation]) => {
    return [method, unary(context, { ...operation, name: `${service}/${method}` })];
  });
  return Object.fromEntries(handlers);
}

function unary(context: UnaryContext, operation: Carried): Handler {
  const { callers, metrics, ports } = context;
  const refuse = (reply: AnyReply, error: RollcallError): void => {
    metrics.request(operation.name, error.code, 0);
    reply(callStatus(error));
  };
  return (call, reply) => {
    const anonymous = callers.of(call);
    const id = anonymous.nextId();
    if (id === undefined) return refuse(reply, tooManyCalls());
    const request = operation.ask(
      call.request as never,
      { id, seq: 0, timeoutMs: timeoutOf(call, ports) },
      anonymous,
    );
    if (request instanceof RollcallError) return refuse(reply, request);
    const startedMs = ports.nowMs();
    anonymous.submit({ operation, request, reply, startedMs, call });
  };
}

/**
 * Returns a function that completes a call handled outside the request pipeline, with an error or a
 * response. If `name` is given, the call is recorded in metrics under it.
 */
export function endOf(
  { metrics, ports }: Pick<AnonymousBase, 'metrics' | 'ports'>,
  reply: AnyReply,
  name?: string,
): (found: unknown) => void {
  const startedMs = ports.nowMs();
  return (found) => {
    const isError = found instanceof RollcallError;
    const seconds = (ports.nowMs() - startedMs) / 1000;
    if (name !== undefined) metrics.request(name, isError ? found.code : 'OK', seconds);
    if (isError) reply(callStatus(found));
    else reply(null, found);
  };
}

/**
 * Returns a timeout slightly shorter than the call's deadline, so that the outcome reaches the
 * client before it gives up. Returns 0 if the client set no deadline.
 */
export function timeoutOf(call: { getDeadline(): Date | number }, ports: Clock): number {
  const deadline = Number(call.getDeadline());
  if (deadline === Number.POSITIVE_INFINITY) return 0;
  const remaining = deadline - ports.wallMs();
  const margin = Math.min(50, remaining / 10);
  return Math.min(REQUEST_TIMEOUT_MS_MAX, Math.max(1, Math.floor(remaining - margin)));
}
