/**
 * The member side of a simulated connection. Calls that clients start on it run on the production
 * handlers. It decodes requests, forwards the handlers' encoded responses, and signals the end of a
 * call to them as production does.
 */
import type { Metadata } from '@grpc/grpc-js';
import type { ConnectionFence } from '../../../../src/common/model/command.js';
import type { Method } from '../../../../src/common/rpc/message-types.js';
import type { CallStatus } from '../../../../src/protocols/grpc-common/error-status.js';
import { getSendBudget } from '../../../../src/protocols/send-budget.js';
import { COSTS } from '../../cpu.js';
import type { Link, LinkEnd } from '../net/link.js';
import type { MemberSide } from '../net/listener.js';
import type { SimGrpcListener } from './grpc-listener.js';
import { ServerCall } from './server-call.js';

/** The client-side callbacks of a call. */
export interface CallEnd {
  message(bytes: Buffer): void;
  /** Called when the call ends. An undefined status means success. */
  ended(status: CallStatus | undefined, headers: Metadata | undefined): void;
}

export interface CallInit {
  readonly path: string;
  /** The call's timeout, measured on the member's wall clock. Infinity means no deadline. */
  readonly timeoutMs: number;
  readonly metadata?: Metadata | undefined;
  readonly end: CallEnd;
}

export class MemberEnd implements MemberSide {
  readonly fence: ConnectionFence;
  readonly #listener: SimGrpcListener;
  readonly #link: Link<MemberEnd>;
  readonly #stopPings: () => void;
  readonly #calls = new Map<number, ServerCall>();

  constructor(
    listener: SimGrpcListener,
    link: Link<MemberEnd>,
    stopPings: () => void,
    fence: ConnectionFence,
  ) {
    this.fence = fence;
    this.#listener = listener;
    this.#link = link;
    this.#stopPings = stopPings;
  }

  begin(id: number, { path, timeoutMs, metadata, end }: CallInit): void {
    this.#listener.process.charge(COSTS.call);
    const { method, handler } = this.#listener.method(path);
    const deadline = this.#listener.environment.wallMs() + timeoutMs;
    const call = new ServerCall({
      method,
      connection: this,
      deadline,
      peer: this.#link.peer,
      token: this.#link.token,
      metadata,
      write: (bytes, onFlushed) =>
        this.#link.toClient(bytes.length, () => end.message(bytes), onFlushed),
      finished: (status) => {
        this.#link.toClient(0, () => {
          end.ended(status, call.headers);
          this.#link.toMember(0, (member) => member.closed(id));
        });
      },
    });
    this.#calls.set(id, call);
    if (method.requestStream) handler(call);
    else call.onRequest = () => this.#invokeHandler(method, call, handler);
  }

  #invokeHandler(
    method: Method<unknown, unknown>,
    call: ServerCall,
    handler: (call: unknown, reply?: unknown) => void,
  ): void {
    if (method.responseStream) return handler(call);
    handler(call, (error: CallStatus | null, value?: Buffer) => {
      if (error !== null) return void call.emit('error', error);
      call.write(value!, () => undefined);
      call.end();
    });
  }

  message(id: number, bytes: Buffer): void {
    this.#calls.get(id)?.message(bytes);
  }

  halfClose(id: number): void {
    this.#calls.get(id)?.halfClose();
  }

  /** Called when the client has received the end of a call. */
  closed(id: number): void {
    this.#calls.get(id)?.close();
    this.#calls.delete(id);
  }

  cancel(id: number): void {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    call?.cancel('peerClosed');
  }

  ended(reason: LinkEnd): void {
    this.#stopPings();
    this.#listener.forget(this.#link);
    const calls = [...this.#calls.values()];
    this.#calls.clear();
    for (const call of calls) call.cancel(reason === 'peer' ? 'peerClosed' : 'local');
    getSendBudget(this).close();
  }
}
