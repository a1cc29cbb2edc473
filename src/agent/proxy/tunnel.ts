/** Forwards the bytes of a client connection: for TCP ports, CONNECT and protocol upgrades. */
import type { Socket } from 'node:net';
import type { Instance } from '../../client/index.js';
import type { Cancel } from '../../common/lib/environment.js';
import { Call, type CallHandler, type CallOptions } from './call.js';
import { CONNECT_TIMEOUT_MS, EXTERNAL_CONNECT_TIMEOUT_MS } from './limits.js';
import { createNotAServiceError, ProxyError, toProxyError } from './proxy-error.js';
import type { Endpoint } from './request-target.js';
import { resetConnection } from './reset.js';
import type { ProxyRuntime } from './runtime.js';

/** Pipes two sockets to each other. Each direction ends separately (half-close). */
export function splice(client: Socket, upstream: Socket): void {
  for (const [from, to] of [
    [client, upstream],
    [upstream, client],
  ] as const) {
    from.allowHalfOpen = true;
    from.pipe(to);
    // After an orderly close, the other socket still has to flush what it has buffered.
    from.once('close', () => (from.readableEnded ? to.destroySoon() : resetConnection(to)));
  }
}

export interface TunnelHandler {
  onConnected(): void;
  onFailed(error: ProxyError): void;
}

export class Tunnel implements CallHandler {
  /** True while connecting, and while the last bytes came from the client. */
  isAwaitingResponse = true;
  readonly #runtime: ProxyRuntime;
  readonly #client: Socket;
  readonly #handler: TunnelHandler;
  #call: Call | undefined;
  #cancelConnect: Cancel | undefined;
  #upstream: Socket | undefined;

  constructor(runtime: ProxyRuntime, client: Socket, handler: TunnelHandler) {
    this.#runtime = runtime;
    this.#client = client;
    this.#handler = handler;
    client.once('close', () => {
      this.#cancelConnect?.();
      this.#call?.end();
    });
  }

  get instance(): Instance | undefined {
    return this.#call?.instance;
  }

  get upstreamSocket(): Socket | undefined {
    return this.#upstream;
  }

  connectToService(options: CallOptions): void {
    try {
      this.#call = new Call(this.#runtime, { ...options, connectOnly: true }, this);
    } catch (error) {
      return this.fail(toProxyError(error));
    }
    this.#call.start();
  }

  connectToHost(endpoint: Endpoint): void {
    if (this.#runtime.network) return this.fail(createNotAServiceError(endpoint.host));
    this.#connect({ ...endpoint, isExternal: true }, EXTERNAL_CONNECT_TIMEOUT_MS);
  }

  onPick({ address: host, port }: Instance): void {
    this.#connect({ host, port, isSecure: false }, CONNECT_TIMEOUT_MS);
  }

  fail(error: ProxyError): void {
    this.#call?.end();
    this.#handler.onFailed(error);
  }

  /** Resets both connections, and discards the data that is buffered for them. */
  abort(): void {
    this.#cancelConnect?.();
    if (this.#upstream) resetConnection(this.#upstream);
    resetConnection(this.#client);
  }

  #connect(endpoint: Endpoint, timeoutMs: number): void {
    this.#cancelConnect = this.#runtime.dialer.connect(endpoint, timeoutMs, (result) => {
      if (result instanceof ProxyError)
        return this.#call === undefined ? this.fail(result) : this.#call.retry(result, 'unsent');
      if (this.#client.destroyed) return void result.destroy();
      this.#call?.report('ok');
      this.#call?.trackSocket(result);
      this.#upstream = result;
      this.#handler.onConnected();
      splice(this.#client, result);
      this.isAwaitingResponse = false;
      for (const socket of [this.#client, result])
        socket.on('data', () => {
          this.isAwaitingResponse = socket === this.#client;
        });
    });
  }
}
