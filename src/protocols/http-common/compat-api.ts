/**
 * The interface that a compatibility API (Consul, Eureka) implements: a route table, plus how its
 * protocol carries tokens and errors.
 */

import type { IncomingHttpHeaders } from 'node:http';
import type { Time } from '../../common/lib/environment.js';
import {
  type ErrorCode,
  messageWithoutCode,
  type RollcallError,
} from '../../common/model/errors.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import type { MemberApi } from '../../server/member/member-api.js';
import type { CatalogCache } from '../api/cache/catalog-cache.js';
import type { LocalClient } from '../api/local-client.js';
import type { ManagedInstances } from '../api/managed-instances.js';
import type { Principal } from '../api/member-fanout.js';
import type { Operation } from '../api/operation.js';
import type { TtlRegistrations } from '../api/ttl-registration.js';
import type { ResponseBody } from './response-body.js';
import type { ResponseLease } from './response-lease.js';

/** One request to a compatibility API. */
export interface CompatRequest {
  /** The decoded path parameters, one for each `:name` in the route. */
  readonly pathParams: Readonly<Record<string, string>>;
  /** The path as the client sent it, neither decoded nor normalized. */
  readonly rawPath: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
  readonly identities: readonly string[];
  /** Identifies the client's connection. A forwarded request has none. */
  readonly connection?: object;
  /** The client's source address. */
  readonly address: string;
  /** The host of the agent that forwarded the request, if one did. It is not verified. */
  readonly agentHost?: string;
  /** Aborts when the client disconnects. GET requests have none, because they write nothing. */
  readonly signal?: AbortSignal | undefined;
  /** Accounts for the memory of the response, and shows whether the client still waits for it. */
  readonly lease: ResponseLease;
  /** Reads the request body. Rejects with TOO_LARGE if it exceeds the limit. */
  text(): Promise<string>;
  /** Like `text`, for a binary body with its own limit. */
  bytes(bytesMax: number): Promise<Buffer>;
  /**
   * Runs `task` as a long poll that waits for changes. `signal` aborts when the client disconnects
   * or the listener closes.
   */
  longPoll<Result>(task: (signal: AbortSignal) => Promise<Result>): Promise<Result>;
}

export interface CompatResponse {
  /** The HTTP status. Defaults to 200. */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /**
   * The response body. Reuse the same `ResponseBody` for identical responses, so that it is compressed only
   * once for all clients.
   */
  readonly body?: string | Uint8Array | ResponseBody;
}

/** The dependencies available to the handlers of a compatibility API. */
export interface CompatDeps {
  readonly time: Time;
  readonly service: MemberApi;
  /** The listener's fixed namespace, if it has one. Principals must name it. */
  readonly namespace?: string | undefined;
  readonly catalogCache: CatalogCache;
  readonly ttlRegistrations: TtlRegistrations;
  readonly managedInstances: ManagedInstances;
  /** Runs an API operation on behalf of the principal. Rejects with a RollcallError. */
  run<Message, Response>(
    operation: Operation<Message, Response>,
    message: Message,
    principal: Principal,
  ): Promise<Outgoing<Response>>;
  /** Runs `action` with a local client of the principal, and closes the client afterwards. */
  withClient<Result>(
    principal: Principal,
    action: (client: LocalClient) => Promise<Result>,
    signal?: AbortSignal,
  ): Promise<Result>;
}

export interface CompatRoute<Deps = CompatDeps> {
  readonly verb: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /**
   * The route pattern, such as "/v1/health/service/:name". A trailing slash in a request is
   * ignored.
   */
  readonly path: string;
  /** Set if the route needs no role. All other routes reject a client without one. */
  readonly isPublic?: true;
  readonly handle: (request: CompatRequest, deps: Deps) => CompatResponse | Promise<CompatResponse>;
}

/**
 * Returns a function that converts an error to a response with the mapped HTTP status and a
 * one-line message. Unmapped codes get status 500. The message has no final line break, because
 * some Consul clients compare it to decide whether to register again.
 */
export function createErrorMapper(
  statuses: Partial<Record<ErrorCode, number>>,
): (error: RollcallError) => CompatResponse {
  return (error) => ({
    status: statuses[error.code] ?? 500,
    headers: { 'content-type': 'text/plain; charset=utf-8' },
    body: messageWithoutCode(error),
  });
}

export interface CompatApi<Deps = CompatDeps> {
  /** The protocol's name, used in metrics. */
  readonly name: string;
  readonly routes: readonly CompatRoute<Deps>[];
  /** Returns the request's credential as "Bearer TOKEN", or undefined if it has none. */
  readonly getAuthorization: (
    request: Pick<CompatRequest, 'headers' | 'query'>,
  ) => string | undefined;
  /** Returns true for a credential of the emulated product. Only `enforce` mode refuses it. */
  readonly isForeignCredential?: (authorization: string) => boolean;
  /**
   * Returns the principal of a request. Needed for protocols in which requests name a namespace.
   */
  readonly getPrincipal?: (request: CompatRequest) => Principal;
  /**
   * Starts background work that runs while the listener is open. Returns a function that stops it.
   */
  readonly startBackgroundTasks?: (deps: Deps) => () => void;
  /** Converts an error to a response in this protocol's format. */
  readonly toErrorResponse: (error: RollcallError) => CompatResponse;
}
