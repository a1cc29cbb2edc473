/**
 * Measures how long a gRPC call has been waiting for its response headers. grpc-js tells a picker
 * only the final status, which is the same for a cancelled stream and for a call that hung, so this
 * wraps the subchannel on which the call is created.
 */

import type { Http2Session, Http2Stream } from 'node:http2';
import type { experimental } from '@grpc/grpc-js';

type Subchannel = experimental.SubchannelInterface;
type RealSubchannel = ReturnType<Subchannel['getRealSubchannel']>;

export class CallObserver {
  /** The path of the call's method, or empty before the call has started. */
  method = '';
  #halfClosedAtMs: number | undefined;
  #hasHeaders = false;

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
        listener.onReceiveMetadata(headers);
      };
      const call = real.createCall(
        metadata,
        host,
        method,
        { ...listener, onReceiveMetadata },
        ...rest,
      );
      const session = (call as { readonly http2Stream?: Http2Stream }).http2Stream?.session;
      if (session !== undefined) onSession(session);
      const halfClose = call.halfClose.bind(call);
      call.halfClose = () => {
        this.#halfClosedAtMs = performance.now();
        halfClose();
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
