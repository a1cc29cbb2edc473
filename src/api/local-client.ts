/**
 * In-process client of the member's service: a promise-based API for a few sequential requests on
 * behalf of one external client, all under one deadline.
 */

import type { Cancel } from '../lib/environment.js';
import type { CommandBody } from '../model/command.js';
import { RollcallError } from '../model/errors.js';
import { REQUEST_TIMEOUT_MS_DEFAULT, REQUEST_TIMEOUT_MS_MAX } from '../model/limits.js';
import type { Outgoing } from '../rpc/message-types.js';
import type { Attachment, Delivery, Request, Service } from '../server/service.js';
import { attachContained, type CallContext, type CallSink } from './fault-isolation.js';
import type { Party, Questioner } from './member-fanout.js';
import {
  type Answered,
  type Caller,
  type Operation,
  refusalIn,
  writeRequest,
} from './operation.js';

/** A request without its ID and timeout, which the local client assigns. */
export type Unnumbered<Each> = Each extends { readonly id: number }
  ? Omit<Each, 'id' | 'timeoutMs'>
  : never;

/** Placeholder caller information for operations that do not register an instance. */
const NOWHERE: Caller = { address: '', registeredAt: 0 };

interface Waiting {
  resolve(delivery: Answered): void;
  reject(error: RollcallError): void;
}

/**
 * Runs `action` with a local client and closes it afterwards. A `timeoutMs` of 0 selects the
 * default timeout.
 */
export async function converse<Result>(
  context: CallContext,
  { party, timeoutMs }: Questioner,
  about: (talk: Conversation) => Promise<Result>,
): Promise<Result> {
  const talk = new Conversation(context, party, timeoutMs);
  try {
    return await about(talk);
  } finally {
    talk.close();
  }
}

export class Conversation implements CallSink {
  readonly #service: Service;
  readonly #attachment: Attachment;
  readonly #timeoutMs: number;
  readonly #waiting = new Map<number, Waiting>();
  readonly #touches = new Map<number, Waiting>();
  readonly #cancel: Cancel;
  #lastId = 0;
  #failure: RollcallError | undefined;
  /** Set once the session has ended or another connection has attached to it. */
  #sessionEnd: RollcallError | undefined;

  /** A `timeoutMs` of 0 selects the default timeout. */
  constructor(context: CallContext, party: Party, timeoutMs: number) {
    this.#service = context.service;
    this.#timeoutMs = Math.min(timeoutMs || REQUEST_TIMEOUT_MS_DEFAULT, REQUEST_TIMEOUT_MS_MAX);
    this.#attachment = attachContained(context, { ...party, ordered: true }, this);
    this.#cancel = context.ports.after(this.#timeoutMs, () => {
      const text = 'timed out waiting for confirmation by a leader: the request may have been applied';
      this.fail(new RollcallError('TIMEOUT', text, { outcome: 'unknown' }));
    });
  }

  /**
   * Sends a request. Rejects with a RollcallError if it is rejected, fails, or its session ends.
   */
  ask(request: Unnumbered<Request>): Promise<Answered> {
    const id = ++this.#lastId;
    return this.#send({ ...request, id, timeoutMs: this.#timeoutMs } as Request, id);
  }

  /** Runs an API operation and returns its response message. Rejects with a RollcallError. */
  async run<Message, Response>(
    operation: Operation<Message, Response>,
    message: Message,
    caller: Caller = NOWHERE,
  ): Promise<Outgoing<Response>> {
    const id = ++this.#lastId;
    const frame = { id, seq: 0, timeoutMs: this.#timeoutMs };
    const request = operation.ask(message, frame, caller);
    if (request instanceof RollcallError) throw request;
    const delivery = await this.#send(request, id);
    const answer = operation.answer(delivery, request.kept as never, this.#service);
    if (answer instanceof RollcallError) throw answer;
    return answer;
  }

  /**
   * Sends a write in the attached session. `seq` must be one more than that of the session's last
   * write.
   */
  async change(body: CommandBody, seq: number): Promise<Answered> {
    const id = ++this.#lastId;
    const request = writeRequest(body, { id, seq, timeoutMs: this.#timeoutMs });
    if (request instanceof RollcallError) throw request;
    return this.#send(request, id);
  }

  /** Touches the session. Resolves once a leader with a quorum has recorded that it is alive. */
  async touch(): Promise<void> {
    // Fail immediately: a touch without a session would never be acknowledged.
    if (this.#sessionEnd !== undefined) throw this.#sessionEnd;
    const number = ++this.#lastId;
    await this.#send({ type: 'touch', number }, number, this.#touches);
  }

  close(): void {
    this.#cancel();
    this.#attachment.close('local');
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) this.#take(delivery);
  }

  /** Always 0, because each response is small and awaited. */
  unsentBytes(): number {
    return 0;
  }

  fail(error: RollcallError): void {
    this.#failure ??= error;
    this.#endAll(this.#waiting, this.#failure);
    this.#endAll(this.#touches, this.#failure);
  }

  #endAll(waiting: Map<number, Waiting>, error: RollcallError): void {
    for (const { reject } of waiting.values()) reject(error);
    waiting.clear();
  }

  #send(request: Request, number: number, waiting = this.#waiting): Promise<Answered> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) return reject(this.#failure);
      waiting.set(number, { resolve, reject });
      this.#attachment.submit([request]);
    });
  }

  #take(delivery: Delivery): void {
    switch (delivery.type) {
      case 'touched':
        return this.#settle(this.#touches, delivery.number, delivery);
      case 'sessionEnded':
        // Reject only the touches, which would otherwise wait forever. Other requests get their own
        // response.
        this.#sessionEnd = new RollcallError(
          'SESSION_EXPIRED',
          `the session has ended: ${delivery.cause}`,
        );
        return this.#endAll(this.#touches, this.#sessionEnd);
      case 'dismissed':
        return this.fail(new RollcallError('DENIED', delivery.why));
      case 'outcome':
      case 'answer':
      case 'failure':
        return this.#settle(this.#waiting, delivery.id, delivery);
      default:
        return;
    }
  }

  #settle(waiting: Map<number, Waiting>, number: number, delivery: Delivery): void {
    const found = waiting.get(number);
    waiting.delete(number);
    const refusal = refusalIn(delivery);
    if (refusal === undefined) found?.resolve(delivery as Answered);
    else found?.reject(refusal.error);
  }
}
