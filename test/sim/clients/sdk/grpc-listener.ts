/**
 * The simulated gRPC listener for one boot of a member. It runs the production handlers over
 * in-memory connections, in virtual time.
 */

import type { Method } from '../../../../src/common/rpc/message-types.js';
import { createApiContext } from '../../../../src/protocols/api/api-context.js';
import { createFence } from '../../../../src/protocols/api/session-operations.js';
import { createContext, type GrpcContext } from '../../../../src/protocols/grpc/adapter-context.js';
import { createServiceBindings } from '../../../../src/protocols/grpc/service-bindings.js';
import { shuttingDownError } from '../../../../src/protocols/grpc-common/error-status.js';
import type { Link } from '../net/link.js';
import { type ListenerOptions, METRICS, MemberListener, THROWING_LOGGER } from '../net/listener.js';
import { MemberEnd } from './member-end.js';

export interface Keepalive {
  readonly everyMs: number;
  readonly timeoutMs: number;
}

export type Handler = (call: unknown, reply?: unknown) => void;

export interface MethodEntry {
  readonly method: Method<unknown, unknown>;
  readonly handler: Handler;
}

export class SimGrpcListener extends MemberListener<MemberEnd> {
  readonly #context: GrpcContext;
  readonly #methods = new Map<string, MethodEntry>();
  readonly #keepalive: Keepalive;

  constructor(options: ListenerOptions & { readonly keepalive: Keepalive }) {
    super(options);
    const { service, keepalive } = options;
    this.#keepalive = keepalive;
    this.#context = createContext({
      service,
      metrics: METRICS,
      api: createApiContext({
        service,
        metrics: METRICS,
        logger: THROWING_LOGGER,
        time: this.environment,
      }),
      deps: this.environment,
    });
    for (const { definition, handlers } of createServiceBindings(this.#context))
      this.#registerService(definition, handlers);
  }

  method(path: string): MethodEntry {
    return this.#methods.get(path)!;
  }

  redirectAllClients(): void {
    this.process.run(() => {
      for (const call of [...this.#context.longCalls]) call.fail(shuttingDownError());
    });
  }

  protected open(link: Link<MemberEnd>): MemberEnd {
    return new MemberEnd(this, link, this.#keepAlive(link), createFence(this.#context));
  }

  /** Starts keepalive pings on a connection, and returns a function that stops them. */
  #keepAlive(link: Link<MemberEnd>): () => void {
    const { everyMs, timeoutMs } = this.#keepalive;
    return this.process.every(everyMs, () => {
      const wasAcked = link.pingClient();
      this.process.after(timeoutMs, () => {
        if (!wasAcked() && !link.isClosed) link.closeByMember('silence');
      });
    });
  }

  #registerService(definition: object, handlers: object): void {
    const byName = handlers as Record<string, Handler>;
    for (const [name, method] of Object.entries(
      definition as Record<string, MethodEntry['method']>,
    ))
      this.#methods.set(method.path, { method, handler: byName[name]! });
  }
}
