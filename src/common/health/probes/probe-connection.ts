/**
 * A connection of the default probe. It outlasts a run that times out, so that a busy or frozen server
 * does not collect them. It is never reset, because that ends a server without an error
 * handler, and many others log it.
 */
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import type { Cancel } from '../../lib/environment.js';
import { TLS_PROTOCOLS } from '../../model/instance.js';
import { CHECK_TIMERS } from '../check-loop.js';
import type { DefaultTarget } from '../default-probe.js';
import { DEFAULT_PROBE_INTERVAL_MS, LINGER_MS } from '../limits.js';

/**
 * The first bytes from the server, or how the connection ended without any. It is `turned-away` if
 * the server ended it instead of a greeting. A TLS alert counts as `closed`.
 */
export type Reaction = Buffer | 'handshake' | 'closed' | 'reset' | 'turned-away';

export interface ConnectionOptions {
  /** Without a request, the probe ends its side of the connection at once. */
  readonly request?: Buffer;
  /** The time that the server gets to speak first, in which case nothing is sent to it. */
  readonly greetingWaitMs?: number | undefined;
  readonly alpnProtocols?: readonly string[];
}

const RESET_CODES: ReadonlySet<string | undefined> = new Set(['ECONNRESET', 'EPIPE', 'ENOTCONN']);

/** It is shared, because creating one costs more than a handshake. No certificate is verified. */
let secureContext: SecureContext | undefined;

export class ProbeConnection {
  /** Rejects if the connection cannot be opened, or is dropped. */
  readonly reaction: Promise<Reaction>;
  /** Resolves when the server's host has accepted the connection. It never rejects. */
  readonly accepted: Promise<'accepted'>;
  /** True until `reaction` settles. */
  isPending = true;
  readonly #target: DefaultTarget;
  readonly #options: ConnectionOptions;
  readonly #outcome = Promise.withResolvers<Reaction>();
  readonly #tcpSocket: Socket;
  /** The TCP socket, or the TLS socket above it. */
  #socket: Socket;
  #phase: 'connecting' | 'greeting' | 'waiting' = 'connecting';
  #cancelGreeting: Cancel | undefined;
  #cancelDrop: Cancel | undefined;

  constructor(target: DefaultTarget, options: ConnectionOptions) {
    const socket = connect({ host: target.host, port: target.port }).unref();
    this.#target = target;
    this.#options = options;
    this.#tcpSocket = socket;
    this.#socket = this.#listen(socket);
    this.reaction = this.#outcome.promise;
    this.reaction.catch(() => {});
    this.accepted = new Promise((resolve) =>
      socket.once('connect', () => {
        this.#onConnected();
        if (this.isPending) resolve('accepted');
      }),
    );
  }

  /**
   * Takes the connection over for another run. Without TCP keepalive, it would stay pending for ever
   * if the server's machine is reset.
   */
  retain(): this {
    this.#cancelDrop?.();
    this.#tcpSocket.setKeepAlive(true, DEFAULT_PROBE_INTERVAL_MS);
    return this;
  }

  /** Gives the server time to finish, and the next run time to retain the connection. */
  release(): void {
    this.#cancelDrop?.();
    if (this.#socket.destroyed) return;
    const drop = (): void => {
      this.#settle(new Error('the probe has ended'));
      this.#socket.destroy();
    };
    // The kernel repeats an unanswered SYN ever more rarely, so the next run dials again.
    if (this.#phase === 'connecting') drop();
    else this.#cancelDrop = CHECK_TIMERS.after(LINGER_MS, drop);
  }

  #listen(socket: Socket): Socket {
    const onEnd = (error?: NodeJS.ErrnoException): void => this.#onEnd(error);
    return socket
      .on('data', (bytes: Buffer) => this.#settle(bytes))
      .on('end', onEnd)
      .on('error', onEnd)
      .on('close', () => this.#cancelDrop?.());
  }

  #onConnected(): void {
    const { localAddress, localPort, remoteAddress, remotePort } = this.#socket;
    // The kernel can choose a closed local port as the source of a connection to that port.
    if (localPort === remotePort && localAddress === remoteAddress)
      return this.#settle(Object.assign(new Error('nothing listens'), { code: 'ECONNREFUSED' }));
    const { greetingWaitMs } = this.#options;
    if (greetingWaitMs === undefined) return this.#send();
    this.#phase = 'greeting';
    // After a pause of this process, the greeting or the end may already be buffered.
    const sendIfSilent = (): void => {
      if (this.isPending) this.#send();
    };
    this.#cancelGreeting = CHECK_TIMERS.after(greetingWaitMs, () =>
      CHECK_TIMERS.defer(sendIfSilent),
    );
  }

  #send(): void {
    const { request, alpnProtocols = [] } = this.#options;
    const { host, protocol } = this.#target;
    this.#phase = 'waiting';
    if (!TLS_PROTOCOLS.has(protocol))
      return void (request === undefined ? this.#socket.end() : this.#socket.write(request));
    secureContext ??= createSecureContext();
    const socket = connectTls({
      socket: this.#socket,
      secureContext,
      rejectUnauthorized: false,
      ALPNProtocols: [...alpnProtocols],
      ...(isIP(host) === 0 && { servername: host }),
    });
    this.#socket = this.#listen(socket).once('secureConnect', () =>
      request === undefined ? this.#settle('handshake') : socket.write(request),
    );
  }

  #onEnd(error: NodeJS.ErrnoException | undefined): void {
    const isReset = RESET_CODES.has(error?.code);
    const isEarlyReset =
      this.#phase === 'connecting' && isReset && this.#options.greetingWaitMs !== undefined;
    if (this.#phase === 'greeting' || isEarlyReset) this.#settle('turned-away');
    else if (isReset) this.#settle('reset');
    else this.#settle(error === undefined || error.code?.startsWith('ERR_SSL_') ? 'closed' : error);
    this.#socket.destroy();
  }

  #settle(outcome: Reaction | Error): void {
    if (!this.isPending) return;
    this.isPending = false;
    this.#cancelGreeting?.();
    if (outcome instanceof Error) {
      this.#socket.destroy();
      return this.#outcome.reject(outcome);
    }
    this.#outcome.resolve(outcome);
    const isOpen = outcome instanceof Buffer || outcome === 'handshake';
    if (isOpen && !this.#socket.writableEnded) this.#socket.end();
  }
}
