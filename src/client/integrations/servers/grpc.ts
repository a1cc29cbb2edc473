/**
 * The `serve` adapter for gRPC servers. It binds the server unless the application already has, and
 * implements `grpc.health.v1` for it.
 */
import type { ServerWritableStream, sendUnaryData } from '@grpc/grpc-js';
import { formatHostPort } from '../../../common/lib/net/address.js';
import { invalidArgument } from '../../../common/model/errors.js';
import { createSafeLogger } from '../../core/log.js';
import {
  DeferredCalls,
  GracefulShutdown,
  onPortRequested,
  type ServerDrainer,
  type ServerDrainerHooks,
} from '../../lifecycle/graceful-shutdown.js';
import {
  type GrpcServerLike,
  type ListenAddress,
  listenError,
  type ServeOptions,
  type ServerAdapter,
} from './app-types.js';

const ALL_INTERFACES = '::';

export async function startGrpcServer(
  server: GrpcServerLike,
  options: ServeOptions,
): Promise<ServerAdapter> {
  const health = new GrpcHealth(options.healthNames ?? []);
  // Add the health service before binding, because callers treat a server without it as always
  // healthy.
  const isHealthServiceAdded = await health.addTo(server);
  if (!isHealthServiceAdded)
    createSafeLogger(options.logger).debug({}, 'the application implements grpc.health.v1 itself');
  try {
    return createGrpcAdapter(server, health, await ensureBound(server, options));
  } catch (error) {
    if (isHealthServiceAdded) await health.removeFrom(server);
    throw error;
  }
}

function createGrpcAdapter(
  server: GrpcServerLike,
  health: GrpcHealth,
  listenAddress: ListenAddress,
): ServerAdapter {
  return {
    listenAddress,
    protocol: 'grpc',
    shutdown: new GracefulShutdown(
      (exitOptions) => new GrpcShutdown({ server, health, port: listenAddress.port }, exitOptions),
    ),
    setServing: (isServing) => health.setServing(isServing),
    close: async () => undefined,
  };
}

async function ensureBound(server: GrpcServerLike, options: ServeOptions): Promise<ListenAddress> {
  const { boundPort, port = 0, host = ALL_INTERFACES } = options;
  if (boundPort !== undefined) return { address: host, port: boundPort };
  const credentials = options.credentials ?? (await createInsecureCredentials(server));
  return { address: host, port: await bind(server, formatHostPort(host, port), credentials) };
}

/**
 * Creates insecure credentials. Credentials from one copy of grpc-js do not work with a server from
 * another.
 */
async function createInsecureCredentials(server: GrpcServerLike): Promise<object> {
  const { Server, ServerCredentials } = await import('@grpc/grpc-js');
  if (server instanceof Server) return ServerCredentials.createInsecure();
  throw invalidArgument(
    'option credentials is required: pass ServerCredentials from the copy of grpc-js that created the server',
  );
}

function bind(server: GrpcServerLike, address: string, credentials: object): Promise<number> {
  return new Promise((resolve, reject) => {
    server.bindAsync(address, credentials, (error, port) => {
      if (error === null) resolve(port);
      else reject(listenError(error));
    });
  });
}

interface GrpcServerContext {
  readonly server: GrpcServerLike;
  readonly health: GrpcHealth;
  readonly port: number;
}

/**
 * Graceful shutdown of a gRPC server. The health service reports NOT_SERVING first, and in-flight
 * calls then finish or are aborted. The application's own shutdown calls are deferred until clients
 * have been notified. If the application only called `unbind`, the server is not shut down and can
 * bind again.
 */
class GrpcShutdown implements ServerDrainer {
  readonly #context: GrpcServerContext;
  readonly #calls: DeferredCalls;
  readonly #onPortWanted: () => void;
  #unsubscribe: () => void = () => undefined;
  #isPermanent = false;
  #resolveFinish: () => void = () => undefined;

  constructor(
    context: GrpcServerContext,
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
    const isOwnPort = (address: unknown): boolean => String(address).endsWith(`:${context.port}`);
    this.#calls.defer('unbind', onCloseCalled, isOwnPort);
  }

  begin(): void {
    const { health, port } = this.#context;
    health.markShuttingDown();
    this.#unsubscribe = onPortRequested(port, this.#onPortWanted);
  }

  finish(): Promise<void> {
    const { server, health } = this.#context;
    this.#unsubscribe();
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
  readonly #names: ReadonlySet<string>;
  readonly #watches = new Set<HealthWatchCall>();
  #status: ServingStatus = 'NOT_SERVING';
  #isShuttingDown = false;

  constructor(names: readonly string[]) {
    this.#names = new Set(['', ...names]);
  }

  /**
   * Adds the health service to the server. Returns false if the application has already added its
   * own.
   */
  async addTo(server: GrpcServerLike): Promise<boolean> {
    const { healthService } = await import('../../../common/rpc/health-service.js');
    const handlers = {
      check: (call: { readonly request: HealthRequest }, done: sendUnaryData<HealthResponse>) =>
        this.#check(call.request.service, done),
      list: (_: unknown, done: sendUnaryData<{ statuses: Record<string, HealthResponse> }>) => {
        const entries = [...this.#names].map((name) => [name, { status: this.#status }]);
        done(null, { statuses: Object.fromEntries(entries) });
      },
      watch: (call: HealthWatchCall) => this.#watch(call),
    };
    try {
      server.addService(healthService(), handlers);
      return true;
    } catch (error) {
      if (error instanceof Error && error.message.includes('already provided')) return false;
      throw error;
    }
  }

  async removeFrom(server: GrpcServerLike): Promise<void> {
    const { healthService } = await import('../../../common/rpc/health-service.js');
    server.removeService(healthService());
  }

  setServing(isServing: boolean): void {
    if (this.#isShuttingDown) return;
    const status = isServing ? 'SERVING' : 'NOT_SERVING';
    if (status === this.#status) return;
    this.#status = status;
    for (const watch of this.#watches)
      watch.write({ status: this.#getStatus(watch.request.service) });
  }

  /** Reports NOT_SERVING from now on, regardless of the health check. */
  markShuttingDown(): void {
    this.setServing(false);
    this.#isShuttingDown = true;
  }

  endWatches(): void {
    for (const watch of [...this.#watches]) watch.end();
    this.#watches.clear();
  }

  #getStatus(name: string): ServingStatus {
    return this.#names.has(name) ? this.#status : 'SERVICE_UNKNOWN';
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
