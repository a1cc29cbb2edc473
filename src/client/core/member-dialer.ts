/**
 * Opens an HTTP/2 session to an endpoint. The addresses of a host name race, as in Happy Eyeballs
 * (RFC 8305), until one sends its SETTINGS frame. The same option of `node:net` stops at the TCP
 * handshake, which the kernel also completes for a member that hangs.
 */
import { lookup } from 'node:dns';
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2';
import { connect as connectTcp, isIP, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import type { Cancel } from '../../common/lib/environment.js';
import { parseHostPort } from '../../common/lib/net/address.js';
import { realTimers, systemTime } from '../../common/lib/time/system-clock.js';
import { NEXT_ADDRESS_DELAY_MS, TCP_KEEPALIVE_MS } from '../limits.js';

export interface DialListener {
  /** Called when a TCP handshake has completed. */
  onReached(): void;
  /** `socket` is the TCP socket, below any TLS. */
  onConnected(session: ClientHttp2Session, socket: Socket): void;
  /** Called once: when every address has failed, or when the established session has ended. */
  onEnd(error: Error): void;
}

interface Attempt {
  readonly socket: Socket;
  session?: ClientHttp2Session;
}

const CLOSED_BY_SERVER =
  'the server closed the connection; check whether it expects TLS or another protocol';
const SESSION_OPTIONS = {
  // The callers limit what they send. Node.js would reset new streams above 10 MB of unsent data.
  maxSessionMemory: Number.MAX_SAFE_INTEGER,
};

export class MemberDialer {
  readonly #port: number;
  readonly #tls: ConnectionOptions | undefined;
  readonly #listener: DialListener;
  /** The attempts that are neither established nor have failed. */
  readonly #attempts = new Set<Attempt>();
  #addresses: string[] = [];
  #established: Attempt | undefined;
  /** The error of an address that was reached says more than a refusal by another. */
  #reachedError: Error | undefined;
  #cancelTimer: Cancel | undefined;
  #isCancelled = false;

  constructor(endpoint: string, tls: ConnectionOptions | undefined, listener: DialListener) {
    const { host, port } = parseHostPort(endpoint)!;
    this.#port = port;
    this.#tls = tls;
    this.#listener = listener;
    if (isIP(host) !== 0) this.#attempt(host);
    else
      lookup(host, { all: true }, (error, addresses) => {
        if (this.#isCancelled) return;
        if (error !== null) return listener.onEnd(error);
        this.#addresses = addresses.map(({ address }) => address);
        this.#attemptNext();
      });
  }

  /**
   * Ends the attempts that are not established. A reset lets a member discard a connection in its
   * accept queue without any handshake.
   */
  cancel(): void {
    this.#isCancelled = true;
    this.#cancelTimer?.();
    for (const { socket, session } of this.#attempts) {
      if (socket.readyState === 'open') socket.resetAndDestroy();
      else socket.destroy();
      session?.destroy();
    }
    this.#attempts.clear();
  }

  #attemptNext(): void {
    this.#cancelTimer?.();
    this.#attempt(this.#addresses.shift()!);
    if (this.#addresses.length > 0)
      this.#cancelTimer = systemTime.after(NEXT_ADDRESS_DELAY_MS, () => this.#attemptNext());
  }

  #attempt(host: string): void {
    const socket = connectTcp({
      host,
      port: this.#port,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: TCP_KEEPALIVE_MS,
    });
    const attempt = { socket };
    this.#attempts.add(attempt);
    this.#observe(attempt, socket).once('connect', () => {
      this.#listener.onReached();
      if (this.#tls === undefined) return this.#openSession(attempt, socket);
      const secureSocket = connectTls({ ...this.#tls, socket, ALPNProtocols: ['h2'] });
      this.#observe(attempt, secureSocket).once('secureConnect', () =>
        this.#openSession(attempt, secureSocket),
      );
    });
  }

  #openSession(attempt: Attempt, socket: Socket): void {
    if (!this.#attempts.has(attempt)) return;
    const session = connectHttp2(`${this.#tls === undefined ? 'http' : 'https'}://member`, {
      ...SESSION_OPTIONS,
      createConnection: () => socket,
    });
    attempt.session = this.#observe(attempt, session);
    // A member that hangs must not keep the process alive.
    session.unref();
    session.once('remoteSettings', () => {
      if (session.destroyed || !this.#attempts.delete(attempt)) return;
      this.#established = attempt;
      this.cancel();
      this.#listener.onConnected(session, attempt.socket);
    });
    session.once('goaway', () => this.#onEnd(attempt, new Error(CLOSED_BY_SERVER)));
  }

  /** Ends the attempt when one of its layers ends. */
  #observe<Layer extends Socket | ClientHttp2Session>(attempt: Attempt, layer: Layer): Layer {
    layer.on('error', (error: Error) => this.#onEnd(attempt, error));
    // Another layer may still report the reason.
    layer.once('close', () =>
      realTimers.setImmediate(() => this.#onEnd(attempt, new Error(CLOSED_BY_SERVER))),
    );
    return layer;
  }

  #onEnd(attempt: Attempt, error: NodeJS.ErrnoException): void {
    if (attempt === this.#established) {
      this.#established = undefined;
      return this.#listener.onEnd(error);
    }
    if (!this.#attempts.delete(attempt)) return;
    attempt.session?.destroy();
    attempt.socket.destroy();
    if (error.syscall !== 'connect') this.#reachedError = error;
    if (this.#addresses.length > 0) this.#attemptNext();
    else if (this.#attempts.size === 0) this.#listener.onEnd(this.#reachedError ?? error);
  }
}
