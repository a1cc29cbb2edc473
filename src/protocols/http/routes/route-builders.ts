/**
 * Defines a row of the route table, and builds the routes that map to an API operation. Their
 * request fields come from the path, query and body, under the names used in the request message.
 */

import { quotaKey } from '../../../common/admission/fair-share.js';
import type { Messages } from '../../../common/gen/index.js';
import { invalidArgument, RollcallError } from '../../../common/model/errors.js';
import type { Outgoing } from '../../../common/rpc/message-types.js';
import { fieldSchema, fromJson, type JsonSchema, toJson } from '../../../common/rpc/proto-json.js';
import type { CatalogCache } from '../../api/cache/catalog-cache.js';
import type { CallContext } from '../../api/fault-isolation.js';
import { type LocalClient, withLocalClient } from '../../api/local-client.js';
import type { RequestContext } from '../../api/member-fanout.js';
import {
  authorize,
  type MemberContext,
  type MemberOperation,
} from '../../api/member-operations.js';
import type { Operation } from '../../api/operation.js';
import type { TtlRegistrations } from '../../api/ttl-registration.js';
import { formatJson, sendJson } from '../response-writer.js';
import type { EventStreamDeps } from '../sse-stream.js';
import {
  getPrincipal,
  type Parameters,
  parsePathParams,
  type Request,
  type RequestParams,
  readJsonBody,
} from './request-params.js';

export type Verb = 'GET' | 'PUT' | 'DELETE';
export type MessageName = keyof Messages & string;

/** The dependencies of the discovery routes, which members and agents both serve. */
export interface DiscoveryDeps {
  /** An agent has no `service`, and does not list its callers. */
  readonly context: Pick<CallContext, 'deps' | 'onFault'> & Partial<Pick<CallContext, 'service'>>;
  readonly catalogCache: Pick<CatalogCache, 'read' | 'waitForChange' | 'readAll' | 'subscribe'>;
  readonly streams: EventStreamDeps;
  /** Returns how old a state without `staleMs` may be, or undefined while it is current. */
  readonly getStaleAgeMs?: () => number | undefined;
  /** Returns the time since the cluster resumed after a restore or recovery, or 0 if it had none. */
  readonly getEpochAgeMs: () => number;
}

/** The dependencies of a member's route handlers. */
export interface RouteDeps extends DiscoveryDeps {
  readonly context: CallContext;
  readonly member: MemberContext;
  readonly catalogCache: CatalogCache;
  readonly ttlRegistrations: TtlRegistrations;
}

export interface Route<Deps = RouteDeps> {
  readonly verb: Verb;
  /** The path under /api/v1, with {name} placeholders. */
  readonly path: string;
  /** A short description for route listings. */
  readonly summary: string;
  /** The query parameters. */
  readonly parameters: Parameters;
  /** The headers specific to this route, in addition to those that any request may have. */
  readonly headers?: Parameters;
  /**
   * The message type of the JSON body, or 'bytes' for a raw body. Absent if the route takes no
   * body.
   */
  readonly body?: MessageName | 'bytes';
  /** Additional fields allowed in the JSON body. */
  readonly extraParams?: Parameters;
  /** The message type or schema of the JSON response. */
  readonly response: MessageName | JsonSchema;
  /** The media types of non-JSON responses. */
  readonly media?: readonly string[];
  /**
   * Set if only local clients may use the route until access rules are enforced. This always
   * applies to writes.
   */
  readonly isPrivate?: true;
  readonly handle: (c: Request, deps: Deps, query: RequestParams) => Promise<Response>;
}

/** The name of a gRPC method, derived from its `<Method>Request` message. */
type Method = MessageName extends infer Candidate
  ? Candidate extends `${infer Rpc}Request`
    ? Rpc
    : never
  : never;
type RpcRequest<Rpc extends Method> = Messages[`${Rpc}Request` & MessageName];
type RpcResponse<Rpc extends Method> = Messages[`${Rpc}Response` & MessageName];

interface RpcRouteSpec<Rpc extends Method> {
  readonly rpc: Rpc;
  /** The request fields that may be given as query parameters. */
  readonly query?: readonly (keyof RpcRequest<Rpc> & string)[];
  /** Additional query or body parameters, which `mapParams` consumes. */
  readonly extraParams?: Parameters;
  /** Converts the parameters to the fields of the request message. */
  readonly mapParams?: (params: RequestParams, deps: RouteDeps) => RequestParams;
}

/**
 * Creates a route for an operation on the replicated state. `verbAndPath` is, for example, "GET
 * /services".
 */
export function operationRoute<Rpc extends Method>(
  verbAndPath: `${Verb} /${string}`,
  summary: string,
  {
    operation,
    ...spec
  }: RpcRouteSpec<Rpc> & { readonly operation: Operation<RpcRequest<Rpc>, RpcResponse<Rpc>> },
): Route {
  return createRpcRoute(verbAndPath, summary, spec, (readMessage, c, deps) => {
    const message = readMessage();
    return withRequestClient(c, deps, (localClient) => localClient.run(operation, message));
  });
}

/**
 * Creates a route for an operation whose response has a list, of which it has already serialized
 * each element. The other fields must be numbers or strings.
 */
export function serializedListRoute<Rpc extends Method>(
  verbAndPath: `${Verb} /${string}`,
  summary: string,
  { operation, ...spec }: RpcRouteSpec<Rpc> & { readonly operation: Operation<RpcRequest<Rpc>> },
): Route {
  return createRpcRoute(verbAndPath, summary, spec, async (readMessage, c, deps) => {
    const message = readMessage();
    const response = await withRequestClient(c, deps, (client) => client.run(operation, message));
    return formatJson(response as object, String);
  });
}

/** Creates a route for a write that consists of several requests to the replicated state. */
export function taskRoute<Rpc extends Method>(
  verbAndPath: `${Verb} /${string}`,
  summary: string,
  {
    task,
    ...spec
  }: RpcRouteSpec<Rpc> & {
    readonly task: (
      message: RpcRequest<Rpc>,
      context: CallContext,
      requestContext: RequestContext,
    ) => Promise<Outgoing<RpcResponse<Rpc>>>;
  },
): Route {
  return createRpcRoute(verbAndPath, summary, spec, (readMessage, c, { context }) =>
    task(readMessage(), context, {
      principal: getPrincipal(c),
      timeoutMs: 0,
      signal: c.req.raw.signal,
    }),
  );
}

/** Creates a route for an operation that the receiving member handles locally. */
export function memberRoute<Rpc extends Method>(
  verbAndPath: `${Verb} /${string}`,
  summary: string,
  {
    memberOperation,
    ...spec
  }: RpcRouteSpec<Rpc> & {
    readonly memberOperation: MemberOperation<RpcRequest<Rpc>, RpcResponse<Rpc>>;
  },
): Route {
  return createRpcRoute(verbAndPath, summary, spec, async (readMessage, c, { member }) => {
    const principal = getPrincipal(c);
    const denial = await new Promise<RollcallError | undefined>((resolve) =>
      authorize(memberOperation.requires, principal, member.service, resolve),
    );
    const result =
      denial ?? (await memberOperation.handle(readMessage(), member, { principal, timeoutMs: 0 }));
    if (result instanceof RollcallError) throw result;
    return result as Outgoing<RpcResponse<Rpc>>;
  });
}

/**
 * Builds a REST route for a gRPC method. `execute` receives a `readMessage` function that parses
 * and validates the request, so that it can check authorization before any validation error is
 * thrown. It returns the response message, or its JSON.
 */
function createRpcRoute<Rpc extends Method>(
  verbAndPath: `${Verb} /${string}`,
  summary: string,
  { rpc, query = [], extraParams = {}, mapParams = (params) => params }: RpcRouteSpec<Rpc>,
  execute: (
    readMessage: () => RpcRequest<Rpc>,
    c: Request,
    deps: RouteDeps,
  ) => Promise<Outgoing<RpcResponse<Rpc>> | string>,
): Route {
  const [verb, path] = verbAndPath.split(' ') as [Verb, string];
  const [request, response] = [`${rpc}Request`, `${rpc}Response`] as [MessageName, MessageName];
  const hasBody = verb === 'PUT';
  return {
    verb,
    path,
    summary,
    response,
    ...(hasBody && { body: request, extraParams }),
    get parameters() {
      const fields = query.map((name) => [name, fieldSchema(request, name)!]);
      return { ...Object.fromEntries(fields), ...extraParams };
    },
    handle: async (c, deps, queryParams) => {
      const body = hasBody ? await readJsonBody(c) : {};
      const readMessage = () => {
        const repeated = Object.keys(queryParams).find((name) => Object.hasOwn(body, name));
        if (repeated !== undefined)
          throw invalidArgument(`${repeated} is in both the query and the body: send it once`);
        const params = mapParams({ ...body, ...queryParams, ...parsePathParams(c, request) }, deps);
        return fromJson(request, withActor(request, params, c, deps)) as RpcRequest<Rpc>;
      };
      const result = await execute(readMessage, c, deps);
      return sendJson(
        c,
        typeof result === 'string' ? result : toJson<MessageName>(response, result),
      );
    },
  };
}

/**
 * Fills in the actor for the audit log if the client gave none, using its authenticated identity or
 * its address.
 */
function withActor(
  request: MessageName,
  params: RequestParams,
  c: Request,
  deps: RouteDeps,
): RequestParams {
  const needsActor = params.actor === undefined && fieldSchema(request, 'actor') !== undefined;
  return needsActor ? { ...params, actor: getDefaultActor(c, deps) } : params;
}

/**
 * Returns the actor to record in the audit log when the client names none. This is the client's
 * identity or address, or just "http" if the member appends the authenticated identity itself, as
 * it does when access rules exist.
 */
export function getDefaultActor(c: Request, { member }: RouteDeps): string {
  const { identities } = c.get('client');
  return member.service.access.formatActor('', identities) === '' ? quotaKey(identities) : 'http';
}

export function withRequestClient<Result>(
  c: Request,
  { context }: RouteDeps,
  task: (localClient: LocalClient) => Promise<Result>,
): Promise<Result> {
  const signal = c.req.method === 'GET' ? undefined : c.req.raw.signal;
  return withLocalClient(context, { principal: getPrincipal(c), timeoutMs: 0, signal }, task);
}
