/**
 * Types for `serve`: the supported kinds of application (detected by their methods), the options,
 * and the returned handle.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Server as SecureServer } from 'node:https';
import { invalidArgument, type RollcallError } from '../../../common/model/errors.js';
import type * as api from '../../index.js';
import type { GracefulShutdown } from '../../lifecycle/graceful-shutdown.js';

/** A Node.js HTTP or HTTPS server, whether or not it is listening yet. */
export type HttpServerLike = Server | SecureServer;

/** An Express application, as created by `express()`. */
export interface ExpressLike {
  (request: IncomingMessage, response: ServerResponse): unknown;
  readonly use: (...handlers: never) => unknown;
  readonly listen: (...listenArgs: never) => unknown;
}

/** A Fastify instance, as created by `fastify()`. */
export interface FastifyLike {
  readonly server: object;
  listen(listenArgs: { readonly port: number; readonly host: string }): PromiseLike<unknown>;
  close(): PromiseLike<unknown>;
}

/** A Hono application, as created by `new Hono()`. */
export interface HonoLike {
  readonly fetch: (...request: never) => unknown;
  readonly request: (...request: never) => unknown;
}

/** A `Server` of `@grpc/grpc-js` 1.10 or later. */
export interface GrpcServerLike {
  addService(service: object, implementation: object): void;
  removeService(service: object): void;
  bindAsync(
    address: string,
    credentials: object,
    callback: (error: Error | null, port: number) => void,
  ): void;
  tryShutdown(done: (error?: Error) => void): void;
  forceShutdown(): void;
}

/** Any application or server that `serve` accepts. */
export type App = HttpServerLike | ExpressLike | FastifyLike | HonoLike | GrpcServerLike;

/**
 * Duck-types an application by its methods. It may use its own copy of its framework, so
 * `instanceof` would not work.
 */
export function hasMethods<T>(app: unknown, ...methods: readonly string[]): app is T {
  const isObjectLike = (typeof app === 'object' && app !== null) || typeof app === 'function';
  const properties = app as Readonly<Record<string, unknown>>;
  return isObjectLike && methods.every((method) => typeof properties[method] === 'function');
}

export interface ListenAddress {
  readonly address: string;
  readonly port: number;
}

/**
 * Wraps a listen address in a stub server object for `register`, which then chooses the address to
 * advertise. The listen address itself, such as 0.0.0.0, may not be reachable by clients.
 */
export function createListenerStub(listenAddress: ListenAddress): api.ServerLike {
  const noop = (): void => undefined;
  return { listening: true, address: () => listenAddress, once: noop, off: noop, close: noop };
}

export interface ServerAdapter {
  readonly listenAddress: ListenAddress;
  readonly protocol: string;
  /** Coordinates the server's graceful shutdown. */
  readonly shutdown: GracefulShutdown;
  /**
   * Publishes the result of the application's health check to clients that query the server
   * directly.
   */
  setServing(isServing: boolean): void;
  /** Closes the application's own resources after it has been deregistered. */
  close(): Promise<void>;
}

/**
 * Options for `serve`: the instance's registration fields, where it listens, its health check and
 * its graceful shutdown.
 */
export interface ServeOptions
  extends Omit<
    api.RegisterOptions,
    | 'drainOnSigterm'
    | 'protocolData'
    | 'registeredAt'
    | 'ifFree'
    | 'maintenance'
    | 'isHostMaintenance'
    | 'retry'
    | 'signal'
    | 'timeoutMs'
  > {
  /** The port to listen on. Default 0, which picks a free port. */
  readonly port?: number | undefined;
  /** The address to listen on. Default: all interfaces. */
  readonly host?: string | undefined;
  /** The host on which the instance runs, which is `host` in `register`. Default: `ROLLCALL_HOST`. */
  readonly hostName?: string | undefined;
  /**
   * The application's health check, which is reported with the id `health`. It passes only by
   * returning `true` in time; `signal` aborts on timeout.
   */
  readonly health?: api.CheckFunction | undefined;
  /** The interval between health checks, and the timeout of each, in milliseconds. Default 5000. */
  readonly healthIntervalMs?: number | undefined;
  /**
   * The number of consecutive failed health checks that mark the instance DOWN. One success marks
   * it UP. Default 2.
   */
  readonly healthFailures?: number | undefined;
  /**
   * How long the server keeps accepting connections after it is marked DRAINING, so that callers
   * can be notified, in milliseconds. Default: the cluster's recommendation, at least 250.
   */
  readonly drainWaitMs?: number | undefined;
  /**
   * How long in-flight requests may take after the server stops accepting connections, in
   * milliseconds. They are aborted after that. Default 10000.
   */
  readonly deadlineMs?: number | undefined;
  /**
   * The signals that trigger a graceful shutdown. Default SIGTERM and SIGINT. With `false`, the
   * application must call `stop()` itself.
   */
  readonly signals?: readonly NodeJS.Signals[] | false | undefined;
  /**
   * If true, `serve` fails when the first registration fails. Default false: if the cluster is
   * unreachable, the server starts anyway and registration is retried in the background.
   */
  readonly requireRegistration?: boolean | undefined;
  /**
   * For gRPC: `ServerCredentials` from the application's own copy of grpc-js. Default: insecure.
   */
  readonly credentials?: object | undefined;
  /** For gRPC: the port, if the application has already bound the server. */
  readonly boundPort?: number | undefined;
  /**
   * For gRPC: the service names that `grpc.health.v1` reports on, in addition to the server as a
   * whole.
   */
  readonly healthNames?: readonly string[] | undefined;
  /** Receives background warnings and errors. By default they are not logged. */
  readonly logger?: api.ClientLogger | undefined;
}

/** A running server that `serve` has registered, or is registering, in the catalog. */
export interface RunningServer extends AsyncDisposable {
  /** The URL at which callers reach the server. Until it is registered, this is its local URL. */
  readonly url: string;
  /** The registration. Undefined until the cluster has accepted it. */
  readonly registration: api.Registration | undefined;
  /**
   * Resolves once the server is registered. Rejects if the server is stopped or the registration is
   * rejected first.
   */
  readonly registered: Promise<api.Registration>;
  /**
   * Shuts down gracefully: marks the instance DRAINING, waits for callers to notice, stops
   * accepting connections, finishes in-flight requests, deregisters, and closes the application.
   */
  stop(): Promise<void>;
}

export function listenError(cause: unknown): RollcallError {
  const reason = cause instanceof Error ? `: ${cause.message}` : '';
  return invalidArgument(`the server cannot listen${reason}`, cause);
}
