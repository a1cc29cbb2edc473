/**
 * The connections of one run of the default probe. A server that has responded gets time to finish,
 * because many servers log a connection that is reset under them.
 */
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import type { Cancel } from '../../lib/environment.js';
import { TLS_PROTOCOLS } from '../../model/instance.js';
import { CHECK_TIMERS } from '../check-loop.js';
import type { DefaultTarget } from '../default-probe.js';
import { CLOSE_WAIT_MS, GREETING_WAIT_MS } from '../limits.js';

/**
 * The first bytes from the server, or how the connection ended without any. It is `turned-away` if
 * the server ended it instead of a greeting. A TLS alert counts as `closed`.
 */
export type Reaction = Buffer | 'closed' | 'reset' | 'turned-away' | 'silent';

export interface ConnectionOptions {
  /** Without a request, the probe ends its side of the connection at once. */
  readonly request?: Buffer;
  /** If true, the server gets a moment to speak first, in which case nothing is sent to it. */
  readonly awaitsGreeting?: boolean;
  /** The time after the connection has opened at which the reaction is `silent`. Default: never. */
  readonly silenceMs?: number;
}

const RESET_CODES: ReadonlySet<string | undefined> = new Set(['ECONNRESET', 'EPIPE', 'ENOTCONN']);

/** It is shared, because creating one costs more than a handshake. No certificate is verified. */
let secureContext: SecureContext | undefined;

export class ProbeConnections {
  readonly #target: DefaultTarget;
  readonly #alpnProtocols: readonly string[];
  readonly #signal: AbortSignal;
  /** Each function drops a connection that has had no reaction. */
  readonly #pending = new Set<Cancel>();
  readonly #onAbort = () => this.close();

  constructor(target: DefaultTarget, alpnProtocols: readonly string[], signal: AbortSignal) {
    this.#target = target;
    this.#alpnProtocols = alpnProtocols;
    this.#signal = signal;
    signal.addEventListener('abort', this.#onAbort);
  }

  /** Rejects if the connection cannot be opened, or is dropped by `close` or the signal. */
  open({ request, awaitsGreeting, silenceMs }: ConnectionOptions): Promise<Reaction> {
    this.#signal.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<Reaction>();
    const tcpSocket = connect({ host: this.#target.host, port: this.#target.port });
    let socket = tcpSocket;
    let phase: 'connecting' | 'greeting' | 'waiting' = 'connecting';
    let cancelTimer: Cancel | undefined;
    const settle = (outcome: Reaction | Error): void => {
      if (!this.#pending.delete(drop)) return;
      cancelTimer?.();
      if (outcome instanceof Error) reject(outcome);
      else resolve(outcome);
      if (outcome instanceof Buffer) closeGracefully(socket);
      else if (outcome instanceof Error || outcome === 'silent') reset(tcpSocket);
      else socket.destroy();
    };
    const drop = () => settle(new Error('the probe has ended'));
    const onEnd = (error?: NodeJS.ErrnoException): void => {
      const isReset = RESET_CODES.has(error?.code);
      if (phase === 'greeting' || (phase === 'connecting' && isReset && awaitsGreeting))
        settle('turned-away');
      else if (isReset) settle('reset');
      else settle(error === undefined || error.code?.startsWith('ERR_SSL_') ? 'closed' : error);
    };
    const listen = (source: Socket) =>
      source.on('data', settle).on('end', onEnd).on('error', onEnd);
    const send = (): void => {
      phase = 'waiting';
      const speak = () => void (request === undefined ? socket.end() : socket.write(request));
      if (TLS_PROTOCOLS.has(this.#target.protocol))
        socket = listen(this.#startTls(tcpSocket)).once('secureConnect', speak);
      else speak();
      if (silenceMs !== undefined)
        cancelTimer = CHECK_TIMERS.after(silenceMs, () => settle('silent'));
    };
    this.#pending.add(drop);
    listen(tcpSocket).once('connect', () => {
      if (!awaitsGreeting) return send();
      if (isConnectedToItself(tcpSocket))
        return settle(Object.assign(new Error('nothing listens'), { code: 'ECONNREFUSED' }));
      phase = 'greeting';
      cancelTimer = CHECK_TIMERS.after(GREETING_WAIT_MS, send);
    });
    return promise;
  }

  /** Drops the connections that have had no reaction. */
  close(): void {
    this.#signal.removeEventListener('abort', this.#onAbort);
    for (const drop of this.#pending) drop();
  }

  #startTls(socket: Socket): Socket {
    const { host } = this.#target;
    secureContext ??= createSecureContext();
    return connectTls({
      socket,
      secureContext,
      rejectUnauthorized: false,
      ALPNProtocols: [...this.#alpnProtocols],
      ...(isIP(host) === 0 && { servername: host }),
    });
  }
}

/** The kernel can choose a closed local port as the source of a connection to that port. */
function isConnectedToItself(socket: Socket): boolean {
  return socket.localPort === socket.remotePort && socket.localAddress === socket.remoteAddress;
}

function closeGracefully(socket: Socket): void {
  const cancel = CHECK_TIMERS.after(CLOSE_WAIT_MS, () => socket.destroy());
  socket.once('close', cancel).unref();
  // A second `end` would create an error object.
  if (!socket.writableEnded) socket.end();
}

/** A reset also frees the server's side of a connection whose end the server ignores. */
function reset(socket: Socket): void {
  // Node.js cannot reset a socket while it is opening or shutting down.
  if (socket.connecting || socket.destroyed || socket.writableEnded !== socket.writableFinished)
    socket.destroy();
  else socket.resetAndDestroy();
}
