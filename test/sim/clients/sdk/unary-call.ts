/**
 * A unary call on a simulated connection: one request, one response, and cancellation at its
 * deadline.
 */
import type { IncomingHttpHeaders } from 'node:http2';
import { Metadata } from '@grpc/grpc-js';
import {
  CANCELLED,
  CONNECTION_LOST,
  DEADLINE_EXCEEDED,
} from '../../../../src/client/core/call-status.js';
import type { UnaryCallOptions } from '../../../../src/client/core/channel.js';
import type { Time } from '../../../../src/common/lib/environment.js';
import type { Method, Outgoing } from '../../../../src/common/rpc/message-types.js';
import { CLUSTER_EPOCH_HEADER } from '../../../../src/common/rpc/service-definitions.js';
import type { CallStatus } from '../../../../src/protocols/grpc-common/error-status.js';
import type { Link } from '../net/link.js';
import type { MemberEnd } from './member-end.js';

export function createEpochMetadata(epoch: string): Metadata {
  return Metadata.fromHttp2Headers(epoch === '' ? {} : { [CLUSTER_EPOCH_HEADER]: epoch });
}

/** Converts a member's status to the form in which the SDK reads it from the wire. */
export function toClientStatus({ code, details, metadata }: CallResult) {
  return { code, details, trailers: metadata?.toHttp2Headers() as IncomingHttpHeaders };
}

export type CallResult = Pick<CallStatus, 'code' | 'details'> & {
  readonly metadata?: CallStatus['metadata'];
  readonly response?: Buffer | undefined;
  /** The response headers, which arrive before the response message. */
  readonly headers?: Metadata | undefined;
};

interface CallOptions<Request, Response> extends UnaryCallOptions {
  readonly id: number;
  readonly method: Method<Request, Response>;
  readonly request: Outgoing<Request>;
  readonly time: Time;
}

export class UnaryCall<Request, Response> {
  readonly #options: CallOptions<Request, Response>;
  readonly #settle: (outcome: CallResult) => void;
  readonly #stopWaiting: () => void;
  #response: Buffer | undefined;
  #link: Link<MemberEnd> | undefined;

  /** `onSettled` may be called more than once; only the first call counts. */
  constructor(options: CallOptions<Request, Response>, onSettled: (outcome: CallResult) => void) {
    const { time, timeoutMs, signal } = options;
    this.#options = options;
    this.#settle = onSettled;
    const stopTimer = time.after(timeoutMs, () => this.#cancel(DEADLINE_EXCEEDED));
    const cancel = (): void => this.#cancel(CANCELLED);
    signal?.addEventListener('abort', cancel);
    this.#stopWaiting = () => {
      stopTimer();
      signal?.removeEventListener('abort', cancel);
    };
  }

  begin(link: Link<MemberEnd>): void {
    const { id, method, request, timeoutMs, clusterEpoch = '' } = this.#options;
    const { path } = method;
    const bytes = method.requestSerialize(request);
    this.#link = link;
    const end = {
      message: (response: Buffer) => {
        this.#response = response;
      },
      ended: (status: CallStatus | undefined, headers: Metadata | undefined) =>
        this.#end(status, headers),
    };
    const metadata = createEpochMetadata(clusterEpoch);
    link.toMember(bytes.length, (member) => {
      member.begin(id, { path, timeoutMs, metadata, end });
      member.message(id, bytes);
      member.halfClose(id);
    });
  }

  lost(): void {
    this.#stopWaiting();
    this.#settle(CONNECTION_LOST);
  }

  #end(status: CallStatus | undefined, headers: Metadata | undefined): void {
    this.#stopWaiting();
    this.#settle(status ?? { code: 0, details: '', response: this.#response, headers });
  }

  #cancel(status: CallResult): void {
    const { id } = this.#options;
    this.#stopWaiting();
    this.#link?.toMember(0, (member) => member.cancel(id));
    this.#settle(status);
  }
}
