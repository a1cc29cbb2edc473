/**
 * The `serve` adapter for gRPC servers. It binds the server unless the application already has, and
 * implements `grpc.health.v1` for it.
 */
import type { ServerWritableStream, sendUnaryData } from '@grpc/grpc-js';
import { guarded } from '../../client/core/log.js';
import { formatHostPort } from '../../lib/net/address.js';
import {
  Ending,
  type Exit,
  type ExitTerms,
  HeldCalls,
  onWanted,
} from '../../lifecycle/graceful-shutdown.js';
import {
  cannotListen,
  type GrpcServerLike,
  invalid,
  type Place,
  type ServeOptions,
  type ServerDoor,
} from './apps.js';

const EVERY = '::';

export async function openGrpc(server: GrpcServerLike, options: ServeOptions): Promise<ServerDoor> {
  const health = new GrpcHealth(options.healthNames ?? []);
  // Add the health service before binding, because callers treat a server without it as always
  // healthy.
  const isOurs = await health.addTo(server);
  if (!isOurs) guarded(options.logger).debug({}, 'the application implements grpc.health.v1 itself');
  try {
    return grpcDoor(server, health, await boundPlace(server, options));
  } catch (error) {
    if (isOurs) await health.removeFrom(server);
    throw error;
  }
}

function grpcDoor(server: GrpcServerLike, health: GrpcHealth, place: Place): ServerDoor {
  return {
    place,
    protocol: 'grpc',
    ending: new Ending((terms) => new GrpcExit({ server, health, port: place.port }, terms)),
    say: (isServing) => health.say(isServing),
    close: async () => undefined,
  };
}

async function boundPlace(server: GrpcServerLike, options: ServeOptions): Promise<Place> {
  const { boundPort, port = 0, host = EVERY } = options;
  if (boundPort !== undefined) return { address: host, port: boundPort };
  const credentials = options.credentials ?? (await insecure(server));
  return { address: host, port: await bind(server, formatHostPort(host, port), credentials) };
}

/**
 * Creates insecure credentials. Credentials from one copy of grpc-js do not work with a server from
 * another.
 */
async function insecure(server: GrpcServerLike): Promise<object> {
  const { Server, ServerCredentials } = await import('@grpc/grpc-js');
  if (server instanceof Server) return ServerCredentials.createInsecure();
  throw invalid('option credentials is required: pass ServerCredentials from the copy of grpc-js that created the server');
}

function bind(server: GrpcServerLike, at: string, credentials: object): Promise<number> {
  return new Promise((resolve, reject) => {
    server.bindAsync(at, credentials, (error, port) => {
      if (error === null) resolve(port);
      else reject(cannotListen(error));
    });
  });
}

interface Served {
  readonly server: GrpcServerLike;
  readonly health: GrpcHealth;
  readonly port: number;
}

/**
 * Graceful shutdown of a gRPC server. The health service reports NOT_SERVING first, and in-flight
 * calls then finish or are aborted. The application's own shutdown calls are deferred until callers
 * have been notified. Calling `unbind` on its port leaves the server able to bind again.
 */
class GrpcExit implements Exit {
  readonly #served: Served;
  readonly #calls: HeldCalls;
  readonly #wanted: () => void;
  #unlisten: () => void = () => undefined;
  #isForGood = false;
  #over: () => void = () => undefined;

  constructor(served: Served, { closed, wanted, left }: ExitTerms) {
    this.#served = served;
    this.#wanted = wanted;
    this.#calls = new HeldCalls(served.server, left);
    const shut = (): void => {
      this.#isForGood = true;
      closed();
    };
    this.#calls.hold('tryShutdown', shut);
    this.#calls.hold('forceShutdown', shut);
    const isOurs = (at: unknown): boolean => String(at).endsWith(`:${served.port}`);
    this.#calls.hold('unbind', closed, isOurs);
  }

  begin(): void {
    const { health, port } = this.#served;
    health.leave();
    this.#unlisten = onWanted(port, this.#wanted);
  }

  finish(): Promise<void> {
    const { server, health } = this.#served;
    this.#unlisten();
    health.endWatches();
    const isUnbound = this.#calls.release() && !this.#isForGood;
    return new Promise((resolve) => {
      this.#over = resolve;
      if (isUnbound) resolve();
      else server.tryShutdown(() => resolve());
    });
  }

  cut(): void {
    this.#served.server.forceShutdown();
    this.#over();
  }

  detach(): void {
    this.#calls.detach();
  }
}

type Status = 'SERVING' | 'NOT_SERVING' | 'SERVICE_UNKNOWN';
type Asked = { readonly service: string };
type Answer = { readonly status: Status };
type Watch = Pick<ServerWritableStream<Asked, Answer>, 'request' | 'write' | 'end' | 'on'>;

const NOT_FOUND = 5;

/**
 * The `grpc.health.v1` service of a gRPC server. It reports one status, taken from the
 * application's health check, for the server and all configured service names. Its watches end on
 * shutdown, so that they do not delay it.
 */
class GrpcHealth {
  readonly #names: ReadonlySet<string>;
  readonly #watches = new Set<Watch>();
  #status: Status = 'NOT_SERVING';
  #isOver = false;

  constructor(names: readonly string[]) {
    this.#names = new Set(['', ...names]);
  }

  /**
   * Adds the health service to the server. Returns false if the application has already added its
   * own.
   */
  async addTo(server: GrpcServerLike): Promise<boolean> {
    const { healthService } = await import('../../rpc/health-service.js');
    const handlers = {
      check: (call: { readonly request: Asked }, done: sendUnaryData<Answer>) =>
        this.#check(call.request.service, done),
      list: (_: unknown, done: sendUnaryData<{ statuses: Record<string, Answer> }>) => {
        const all = [...this.#names].map((name) => [name, { status: this.#status }]);
        done(null, { statuses: Object.fromEntries(all) });
      },
      watch: (call: Watch) => this.#watch(call),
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
    const { healthService } = await import('../../rpc/health-service.js');
    server.removeService(healthService());
  }

  say(isServing: boolean): void {
    if (this.#isOver) return;
    const status = isServing ? 'SERVING' : 'NOT_SERVING';
    if (status === this.#status) return;
    this.#status = status;
    for (const watch of this.#watches) watch.write({ status: this.#of(watch.request.service) });
  }

  /** Reports NOT_SERVING from now on, regardless of the health check. */
  leave(): void {
    this.say(false);
    this.#isOver = true;
  }

  endWatches(): void {
    for (const watch of [...this.#watches]) watch.end();
    this.#watches.clear();
  }

  #of(name: string): Status {
    return this.#names.has(name) ? this.#status : 'SERVICE_UNKNOWN';
  }

  #check(name: string, done: sendUnaryData<Answer>): void {
    const status = this.#of(name);
    if (status === 'SERVICE_UNKNOWN')
      done({ code: NOT_FOUND, details: `unknown service ${name}` });
    else done(null, { status });
  }

  #watch(call: Watch): void {
    this.#watches.add(call);
    call.on('cancelled', () => this.#watches.delete(call));
    call.write({ status: this.#of(call.request.service) });
  }
}
