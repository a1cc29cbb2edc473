/**
 * One HTTP/2 connection to a member, which carries gRPC calls. It is dialed on first use and never
 * again, and ignores proxy environment variables. A call is sent only after the member's SETTINGS
 * frame has arrived, so that a failure before `isConnected` proves that nothing was sent.
 */
import type { ClientHttp2Session, OutgoingHttpHeaders } from 'node:http2';
import type { Socket } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { runOutsideContext } from '../../common/lib/async/async-context.js';
import { realTimers, systemTime, TIMER_MS_MAX } from '../../common/lib/time/system-clock.js';
import type { Method } from '../../common/rpc/message-types.js';
import { ReceiveWindow } from '../../common/rpc/receive-window.js';
import { type CallStatus, CONNECTION_LOST, STATUS } from './call-status.js';
import { type CallListener, GrpcCall } from './grpc-call.js';
import { type DialListener, MemberDialer } from './member-dialer.js';

export interface GrpcConnectionOptions {
  readonly endpoint: string;
  /** Undefined for plaintext. */
  readonly tls: ConnectionOptions | undefined;
  /** The interval between pings, and the time that the member has to respond to one. */
  readonly pingIntervalMs: number;
}

export interface GrpcConnectionWatcher {
  onConnected(): void;
  /** Called once if the connection fails or accepts no more calls, and never after `close`. */
  onFailed(status: CallStatus): void;
}

type AnyCall = Pick<GrpcCall<unknown, unknown>, 'headers' | 'start' | 'end'>;

/** HTTP/2 never reuses the ID of a stream, so a connection carries a billion calls at most. */
const STREAM_ID_MAX = 2 ** 31 - 1;

export class GrpcConnection {
  /** True once the TCP handshake has completed. */
  isReached = false;
  /** True from the member's first frame on, also after the connection is lost. */
  isConnected = false;
  readonly #options: GrpcConnectionOptions;
  readonly #calls = new Set<AnyCall>();
  #watcher: GrpcConnectionWatcher | undefined;
  #dialer: MemberDialer | undefined;
  /** Keeps the process alive while calls wait for the connection. */
  #keepAlive: NodeJS.Timeout | undefined;
  #isUnreferenced = false;
  #socket: Socket | undefined;
  #session: ClientHttp2Session | undefined;
  #window: ReceiveWindow | undefined;
  /** True from a ping until the member responds, or sends a part of a message that may delay that. */
  #isPingPending = false;
  /** The status of new calls, once the connection has failed or was closed. */
  #failure: CallStatus | undefined;

  constructor(options: GrpcConnectionOptions) {
    this.#options = options;
  }

  connect(watcher: GrpcConnectionWatcher): void {
    this.#watcher = watcher;
    this.#ensureDialed();
  }

  /** Starts a call. The listener is not called before this method has returned. */
  call<Request, Response>(
    method: Method<Request, Response>,
    headers: OutgoingHttpHeaders,
    listener: CallListener<Response>,
  ): GrpcCall<Request, Response> {
    const onEnd = (status: CallStatus): void => {
      this.#calls.delete(call);
      if (this.#calls.size === 0) this.#onIdle();
      listener.onEnd(status);
    };
    const onTransfer = (ageMs: number, bytes: number): void => {
      this.#isPingPending = false;
      this.#window?.record(bytes, systemTime.nowMs());
      listener.onTransfer?.(ageMs, bytes);
    };
    const call = new GrpcCall(method, headers, { ...listener, onTransfer, onEnd });
    this.#calls.add(call);
    this.#ensureDialed();
    this.#ref();
    if (this.isConnected || this.#failure !== undefined) this.#start(call);
    return call;
  }

  /** Closes the connection after the calls that were sent have ended. */
  close(): void {
    this.#watcher = undefined;
    this.#fail(new Error('the connection was closed'));
  }

  /** Resets the TCP connection, which discards what the member has not acknowledged. */
  reset(): void {
    if (this.#socket?.readyState === 'open') this.#socket.resetAndDestroy();
  }

  /** Stops calls from keeping the process alive. */
  unref(): void {
    this.#isUnreferenced = true;
    this.#releaseKeepAlive();
    this.#session?.unref();
  }

  #ref(): void {
    if (this.#isUnreferenced) return;
    if (this.#session !== undefined) this.#session.ref();
    else this.#keepAlive ??= realTimers.setInterval(() => {}, TIMER_MS_MAX);
  }

  #ensureDialed(): void {
    if (this.#dialer !== undefined || this.#failure !== undefined) return;
    const listener: DialListener = {
      onReached: () => {
        this.isReached = true;
      },
      onConnected: (session, socket) => this.#onConnected(session, socket),
      onEnd: (error) => this.#fail(error),
    };
    const { endpoint, tls } = this.#options;
    // The connection is shared, so it must not capture the async context of a request.
    this.#dialer = runOutsideContext(() => new MemberDialer(endpoint, tls, listener));
  }

  #onConnected(session: ClientHttp2Session, socket: Socket): void {
    this.isConnected = true;
    this.#session = session;
    this.#socket = socket;
    this.#window = new ReceiveWindow(session);
    if (this.#calls.size > 0) this.#ref();
    this.#releaseKeepAlive();
    this.#startPings(session);
    for (const call of this.#calls) this.#start(call);
    this.#watcher?.onConnected();
  }

  #releaseKeepAlive(): void {
    realTimers.clearInterval(this.#keepAlive);
    this.#keepAlive = undefined;
  }

  #start(call: AnyCall): void {
    const session = this.#session;
    if (this.#failure !== undefined || session === undefined || session.closed || session.destroyed)
      return realTimers.nextTick(() => call.end(this.#failure ?? CONNECTION_LOST));
    const stream = session.request({ ':authority': this.#options.endpoint, ...call.headers });
    call.start(stream);
    if (stream.id! >= STREAM_ID_MAX) this.#fail(new Error('no stream IDs are left'));
  }

  #startPings(session: ClientHttp2Session): void {
    const ping = (): void => {
      if (this.#isPingPending || session.destroyed) return session.destroy();
      this.#isPingPending = true;
      session.ping(() => {
        this.#isPingPending = false;
      });
    };
    // After a pause of this process, the response may be waiting in the socket.
    const pingAfterReads = (): void => void realTimers.setImmediate(ping);
    const timer = realTimers.setInterval(pingAfterReads, this.#options.pingIntervalMs).unref();
    session.once('close', () => realTimers.clearInterval(timer));
  }

  /** Stops accepting calls. Those that were sent end with their streams. */
  #fail(error: Error): void {
    if (this.#failure !== undefined) return;
    const failure = this.isConnected
      ? CONNECTION_LOST
      : { code: STATUS.unavailable, details: error.message, connectError: error };
    this.#failure = failure;
    if (!this.isConnected) {
      this.#dialer?.cancel();
      for (const call of this.#calls) this.#start(call);
    } else if (this.#calls.size === 0) this.#onIdle();
    // The statuses that have arrived with the end of the connection say more, so they come first.
    realTimers.setImmediate(() => this.#watcher?.onFailed(failure));
  }

  #onIdle(): void {
    this.#releaseKeepAlive();
    this.#session?.unref();
    if (this.#failure !== undefined) this.#session?.close();
  }
}
