/**
 * Makes a grpc-js server a target of `register`: shuts it down gracefully, and implements
 * `grpc.health.v1` for it.
 */
import type { ServerWritableStream, sendUnaryData } from '@grpc/grpc-js';
import { check } from '../../../common/model/check-options.js';
import type { InstanceTarget } from '../../index.js';
import { DeferredCalls } from '../../lifecycle/deferred-calls.js';
import {
  GracefulShutdown,
  type ServerDrainer,
  type ServerDrainerHooks,
} from '../../lifecycle/graceful-shutdown.js';
import { onPortRequested } from '../../lifecycle/port-requests.js';
import { SERVER_ADAPTER, type ServerAdapter } from '../../lifecycle/server-adapter.js';

/** A `Server` of any copy of `@grpc/grpc-js` 1.10 or later. */
export interface GrpcServerLike {
  addService(service: object, implementation: object): void;
  tryShutdown(done: (error?: Error) => void): void;
  forceShutdown(): void;
}

/** One adapter per server, however many ports and service names it is registered under. */
const adapters = new WeakMap<GrpcServerLike, GrpcAdapter>();

/**
 * Returns the target with which `register` registers a bound gRPC server. The server then reports
 * its health checks and its shutdown through `grpc.health.v1`, unless it implements that itself.
 *
 * @param port The port that `bindAsync` returned.
 * @param healthNames The names that the health service accepts in addition to `''`.
 * @throws RollcallError with code INVALID_ARGUMENT if an argument is invalid.
 * @example
 * ```ts
 * await client.register('echo', createGrpcTarget(server, port));
 * ```
 */
export function createGrpcTarget(
  server: GrpcServerLike,
  port: number,
  healthNames: readonly string[] = [],
): InstanceTarget {
  check('server', typeof server?.tryShutdown === 'function', 'a Server of @grpc/grpc-js');
  check('port', Number.isInteger(port) && port > 0, 'the port that bindAsync returned');
  const areNames =
    Array.isArray(healthNames) && healthNames.every((name) => typeof name === 'string');
  check('healthNames', areNames, 'an array of gRPC service names');
  const adapter = adapters.get(server) ?? new GrpcAdapter(server);
  adapters.set(server, adapter);
  adapter.ports.add(port);
  for (const name of healthNames) adapter.health.names.add(name);
  const target = { port, [SERVER_ADAPTER]: adapter };
  return target;
}

class GrpcAdapter implements ServerAdapter {
  readonly protocol = 'grpc';
  readonly server: GrpcServerLike;
  readonly health = new GrpcHealth();
  readonly ports = new Set<number>();
  #shutdown: GracefulShutdown | undefined;

  constructor(server: GrpcServerLike) {
    this.server = server;
  }

  async prepare(): Promise<void> {
    await this.health.addTo(this.server);
    // A server that was only unbound can be registered again.
    this.health.isShuttingDown = false;
  }

  getShutdown(): GracefulShutdown {
    if (!this.#shutdown?.acceptsParticipants)
      this.#shutdown = new GracefulShutdown((hooks) => new GrpcShutdown(this, hooks));
    return this.#shutdown;
  }

  /** grpc-js has no public way to observe a running server. Without this field, nothing is seen. */
  listNodeServers(): readonly object[] {
    const servers: unknown = Reflect.get(this.server, 'http2Servers');
    return servers instanceof Map ? [...servers.keys()] : [];
  }

  setServing(isServing: boolean): void {
    this.health.setServing(isServing);
  }
}

/**
 * Graceful shutdown of a gRPC server. The health service reports NOT_SERVING first, and in-flight
 * calls then finish or are aborted. The application's own shutdown calls are deferred until clients
 * have been notified. If the application only called `unbind`, the server is not shut down and can
 * bind again.
 */
class GrpcShutdown implements ServerDrainer {
  readonly #context: GrpcAdapter;
  readonly #calls: DeferredCalls;
  readonly #onPortWanted: () => void;
  #subscriptions: (() => void)[] = [];
  #isPermanent = false;
  #resolveFinish: () => void = () => undefined;

  constructor(
    context: GrpcAdapter,
    { onCloseCalled, onPortNeeded, deregistered }: ServerDrainerHooks,
  ) {
    this.#context = context;
    this.#onPortWanted = onPortNeeded;
    this.#calls = new DeferredCalls(context.server, deregistered);
    const onShutdown = (): void => {
      this.#isPermanent = true;
      onCloseCalled();
    };
    this.#calls.defer('tryShutdown', onShutdown);
    this.#calls.defer('forceShutdown', onShutdown);
    const isOwnPort = (address: unknown): boolean =>
      context.ports.has(Number(String(address).split(':').at(-1)));
    this.#calls.defer('unbind', onCloseCalled, isOwnPort);
  }

  begin(): void {
    const { health, ports } = this.#context;
    health.markShuttingDown();
    this.#subscriptions = [...ports].map((port) => onPortRequested(port, this.#onPortWanted));
  }

  finish(): Promise<void> {
    const { server, health } = this.#context;
    for (const unsubscribe of this.#subscriptions) unsubscribe();
    health.endWatches();
    const isUnbound = this.#calls.release() && !this.#isPermanent;
    return new Promise((resolve) => {
      this.#resolveFinish = resolve;
      if (isUnbound) resolve();
      else server.tryShutdown(() => resolve());
    });
  }

  forceClose(): void {
    this.#context.server.forceShutdown();
    this.#resolveFinish();
  }

  detach(): void {
    this.#calls.detach();
  }
}

type ServingStatus = 'SERVING' | 'NOT_SERVING' | 'SERVICE_UNKNOWN';
type HealthRequest = { readonly service: string };
type HealthResponse = { readonly status: ServingStatus };
type HealthWatchCall = Pick<
  ServerWritableStream<HealthRequest, HealthResponse>,
  'request' | 'write' | 'end' | 'on'
>;

const NOT_FOUND = 5;

/**
 * The `grpc.health.v1` service of a gRPC server. It reports one status, taken from the
 * application's health check, for the server and all configured service names. Its watches end on
 * shutdown, so that they do not delay it.
 */
class GrpcHealth {
  readonly names = new Set(['']);
  readonly #watches = new Set<HealthWatchCall>();
  #status: ServingStatus = 'NOT_SERVING';
  isShuttingDown = false;

  /** Adds the health service to the server, unless it has one. */
  async addTo(server: GrpcServerLike): Promise<void> {
    const { healthService } = await import('../../../common/rpc/health-service.js');
    const handlers = {
      check: (call: { readonly request: HealthRequest }, done: sendUnaryData<HealthResponse>) =>
        this.#check(call.request.service, done),
      list: (_: unknown, done: sendUnaryData<{ statuses: Record<string, HealthResponse> }>) => {
        const entries = [...this.names].map((name) => [name, { status: this.#status }]);
        done(null, { statuses: Object.fromEntries(entries) });
      },
      watch: (call: HealthWatchCall) => this.#watch(call),
    };
    try {
      server.addService(healthService(), handlers);
    } catch (error) {
      if (!(error instanceof Error && error.message.includes('already provided'))) throw error;
    }
  }

  setServing(isServing: boolean): void {
    if (this.isShuttingDown) return;
    const status = isServing ? 'SERVING' : 'NOT_SERVING';
    if (status === this.#status) return;
    this.#status = status;
    for (const watch of this.#watches)
      watch.write({ status: this.#getStatus(watch.request.service) });
  }

  /** Reports NOT_SERVING from now on, regardless of the health check. */
  markShuttingDown(): void {
    this.setServing(false);
    this.isShuttingDown = true;
  }

  endWatches(): void {
    for (const watch of [...this.#watches]) watch.end();
    this.#watches.clear();
  }

  #getStatus(name: string): ServingStatus {
    return this.names.has(name) ? this.#status : 'SERVICE_UNKNOWN';
  }

  #check(name: string, done: sendUnaryData<HealthResponse>): void {
    const status = this.#getStatus(name);
    if (status === 'SERVICE_UNKNOWN') done({ code: NOT_FOUND, details: `unknown service ${name}` });
    else done(null, { status });
  }

  #watch(call: HealthWatchCall): void {
    this.#watches.add(call);
    call.on('cancelled', () => this.#watches.delete(call));
    call.write({ status: this.#getStatus(call.request.service) });
  }
}
