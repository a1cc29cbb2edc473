/**
 * Measures how long a gRPC call has been waiting for its response headers, or for its caller to
 * read. grpc-js tells a picker only the final status, which is the same for a cancelled stream and
 * for a call that hung, so this wraps the subchannel on which the call is created.
 */

import type { Http2Session, Http2Stream } from 'node:http2';
import type { experimental } from '@grpc/grpc-js';
import { ReaderDelay } from '../../shared/reader-delay.js';

type Subchannel = experimental.SubchannelInterface;
type RealSubchannel = ReturnType<Subchannel['getRealSubchannel']>;

export class CallObserver {
  /** The path of the call's method, or empty before the call has started. */
  method = '';
  #halfClosedAtMs: number | undefined;
  #hasHeaders = false;
  #hasStartedReading = false;
  #messageCount = 0;
  #readerDelay: ReaderDelay | undefined;
  readonly #onHeaders: () => void;

  constructor(onHeaders: () => void) {
    this.#onHeaders = onHeaders;
  }

  /** True if the response is a stream that its caller is holding up. */
  get isCallerSlow(): boolean {
    return (
      (this.#hasHeaders && !this.#hasStartedReading) || this.#readerDelay?.isCallerSlow === true
    );
  }

  /** The time since the whole request was sent, or 0 if it was not, or the response has begun. */
  get waitedMs(): number {
    if (this.#hasHeaders || this.#halfClosedAtMs === undefined) return 0;
    return performance.now() - this.#halfClosedAtMs;
  }

  /** `onSession` receives the call's connection. */
  wrap(subchannel: Subchannel, onSession: (session: Http2Session) => void): Subchannel {
    const real = subchannel.getRealSubchannel();
    const createCall: RealSubchannel['createCall'] = (
      metadata,
      host,
      method,
      listener,
      ...rest
    ) => {
      this.method = method;
      const onReceiveMetadata: typeof listener.onReceiveMetadata = (headers) => {
        this.#hasHeaders = true;
        this.#onHeaders();
        listener.onReceiveMetadata(headers);
      };
      const onReceiveMessage: typeof listener.onReceiveMessage = (message) => {
        // A stream waits for `startRead` after each message. A unary call needs no more than one.
        if (++this.#messageCount === 2)
          this.#readerDelay = new ReaderDelay(() => performance.now());
        this.#readerDelay?.pause();
        listener.onReceiveMessage(message);
      };
      const call = real.createCall(
        metadata,
        host,
        method,
        { ...listener, onReceiveMetadata, onReceiveMessage },
        ...rest,
      );
      const session = (call as { readonly http2Stream?: Http2Stream }).http2Stream?.session;
      if (session !== undefined) onSession(session);
      const halfClose = call.halfClose.bind(call);
      call.halfClose = () => {
        this.#halfClosedAtMs = performance.now();
        halfClose();
      };
      const startRead = call.startRead.bind(call);
      call.startRead = () => {
        this.#hasStartedReading = true;
        this.#readerDelay?.resume();
        startRead();
      };
      return call;
    };
    return withOverrides(subchannel, {
      getRealSubchannel: () => withOverrides(real, { createCall }),
    });
  }
}

/** Returns an object that inherits from `target`, which other calls share and which stays as it is. */
function withOverrides<T extends object>(target: T, overrides: Partial<T>): T {
  return Object.assign(Object.create(target), overrides);
}
