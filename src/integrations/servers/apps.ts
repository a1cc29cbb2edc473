/** What can be served, by what it can do, what its application says of that, and what it gets for it. */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Server as SecureServer } from 'node:https';
import type * as api from '../../client/index.js';
import type { Ending } from '../../lifecycle/graceful-shutdown.js';
import { RollcallError } from '../../model/errors.js';

/** A server that listens or will. */
export type HttpServerLike = Server | SecureServer;

/** As `express()` makes it. */
export interface ExpressLike {
  (request: IncomingMessage, response: ServerResponse): unknown;
  readonly use: (...handlers: never) => unknown;
  readonly listen: (...where: never) => unknown;
}

/** As `fastify()` makes it. */
export interface FastifyLike {
  readonly server: object;
  listen(where: { readonly port: number; readonly host: string }): PromiseLike<unknown>;
  close(): PromiseLike<unknown>;
}

/** As `new Hono()` makes it. */
export interface HonoLike {
  readonly fetch: (...request: never) => unknown;
  readonly request: (...request: never) => unknown;
}

/** As `new Server()` of `@grpc/grpc-js`, 1.10 and later. */
export interface GrpcServerLike {
  addService(service: object, implementation: object): void;
  removeService(service: object): void;
  bindAsync(
    at: string,
    credentials: object,
    bound: (error: Error | null, port: number) => void,
  ): void;
  tryShutdown(done: (error?: Error) => void): void;
  forceShutdown(): void;
}

/** Anything that `serve` takes. */
export type App = HttpServerLike | ExpressLike | FastifyLike | HonoLike | GrpcServerLike;

/** An application may have a copy of its framework of its own, so no class of any is asked for. */
export function can<T>(app: unknown, ...methods: readonly string[]): app is T {
  const isAny = (typeof app === 'object' && app !== null) || typeof app === 'function';
  const parts = app as Readonly<Record<string, unknown>>;
  return isAny && methods.every((method) => typeof parts[method] === 'function');
}

export interface Place {
  readonly address: string;
  readonly port: number;
}

/** As `register` takes it: an address that a server listens on need not be one that callers reach. */
export function listenerAt(place: Place): api.ServerLike {
  const nothing = (): void => undefined;
  return { listening: true, address: () => place, once: nothing, off: nothing, close: nothing };
}

export interface ServerDoor {
  readonly place: Place;
  readonly protocol: string;
  /** Whoever ends the server. */
  readonly ending: Ending;
  /** What the application's check says, for those who ask the server itself. */
  say(isServing: boolean): void;
  /** What is the application's own to close, once it is off the roll. */
  close(): Promise<void>;
}

export function invalid(message: string, cause?: unknown): RollcallError {
  return new RollcallError('INVALID_ARGUMENT', message, { cause });
}

/** Of a server that is served: what it says of itself on the roll, and how it listens and leaves. */
export interface ServeOptions
  extends Omit<api.RegisterOptions, 'drainOnSigterm' | 'signal' | 'timeoutMs'> {
  /** Default 0: a free one. */
  readonly port?: number | undefined;
  /** Default: every address of this machine. */
  readonly host?: string | undefined;
  /** Whether it can do its work. Only `true`, in time, says so; `signal` aborts when time is up. */
  readonly health?:
    | ((check: { readonly signal: AbortSignal }) => boolean | Promise<boolean>)
    | undefined;
  /** Between checks, and for how long one may take. Default 5000. */
  readonly healthIntervalMs?: number | undefined;
  /** So many failures in a row make it DOWN; one success makes it UP. Default 2. */
  readonly healthFailures?: number | undefined;
  /** From DRAINING until it stops accepting: callers hear of it meanwhile. Default: as long as the cluster says, 250 or more. */
  readonly drainWaitMs?: number | undefined;
  /** For requests under way, once it has stopped accepting; then they are cut. Default 10000. */
  readonly deadlineMs?: number | undefined;
  /** Which ask it to stop. Default SIGTERM and SIGINT; false: none, the application calls `stop()`. */
  readonly signals?: readonly NodeJS.Signals[] | false | undefined;
  /** Default false: a cluster out of reach is asked again in the background while it serves. */
  readonly requireRegistration?: boolean | undefined;
  /** gRPC: `ServerCredentials` of the application's own grpc-js. Default: insecure. */
  readonly credentials?: object | undefined;
  /** gRPC: the port on which the application has bound the server already. */
  readonly boundPort?: number | undefined;
  /** gRPC: names of services that `grpc.health.v1` answers for, besides the server as a whole. */
  readonly healthNames?: readonly string[] | undefined;
  /** Told of trouble in the background; by default nobody is. */
  readonly logger?: api.ClientLogger | undefined;
}

/** A server on the roll. */
export interface RunningServer extends AsyncDisposable {
  /** Where callers find it; until it is on the roll, where this machine does. */
  readonly url: string;
  /** undefined until the cluster has answered. */
  readonly registration: api.Registration | undefined;
  /** Resolves when it is on the roll; rejects when it was stopped or refused before. */
  readonly registered: Promise<api.Registration>;
  /** Leaves in order: DRAINING, a wait, no new connections, requests under way, off the roll, closed. */
  stop(): Promise<void>;
}

export function cannotListen(cause: unknown): RollcallError {
  const reason = cause instanceof Error ? `: ${cause.message}` : '';
  return invalid(`the server cannot listen${reason}`, cause);
}
