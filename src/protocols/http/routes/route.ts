/**
 * Defines a row of the route table, and builds the routes that map to an API operation. Their
 * request fields come from the path, query and body, under the names used in the request message.
 */

import { holderOf } from '../../../admission/fair-share.js';
import type { Rolls } from '../../../api/cache/catalog-cache.js';
import type { CallContext } from '../../../api/fault-isolation.js';
import { type Conversation, converse } from '../../../api/local-client.js';
import { type MemberContext, type Question, whenJudged } from '../../../api/member.js';
import type { Operation } from '../../../api/operation.js';
import type { KeptRegistrations } from '../../../api/ttl-registration.js';
import type { Messages } from '../../../gen/index.js';
import { RollcallError } from '../../../model/errors.js';
import { fieldSchema, fromJson, type JsonSchema, toJson } from '../../../rpc/json.js';
import type { Outgoing } from '../../../rpc/message-types.js';
import type { StreamParts } from '../event-stream.js';
import { sendJson } from '../response.js';
import { jsonOf, type Parameters, partyOf, placeOf, type Request, type Said } from './request.js';

export type Verb = 'GET' | 'PUT' | 'DELETE';
export type Name = keyof Messages & string;

/** The dependencies of route handlers. */
export interface Parts {
  readonly context: CallContext;
  readonly member: MemberContext;
  readonly rolls: Rolls;
  readonly kept: KeptRegistrations;
  readonly streams: StreamParts;
}

export interface Route {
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
  readonly body?: Name | 'bytes';
  /** Additional fields allowed in the JSON body. */
  readonly extra?: Parameters;
  /** The message type or schema of the JSON response. */
  readonly response: Name | JsonSchema;
  /** The media types of non-JSON responses. */
  readonly media?: readonly string[];
  /**
   * Set if only local clients may use the route until access rules are enforced. This always
   * applies to writes.
   */
  readonly isPrivate?: true;
  readonly answer: (c: Request, parts: Parts, query: Said) => Promise<Response>;
}

/** The name of a gRPC method, derived from its `<Method>Request` message. */
type Method = Name extends infer Each ? (Each extends `${infer Of}Request` ? Of : never) : never;
type Asking<Of extends Method> = Messages[`${Of}Request` & Name];
type Answering<Of extends Method> = Messages[`${Of}Response` & Name];

interface MethodRow<Of extends Method> {
  readonly of: Of;
  /** The request fields that may be given as query parameters. */
  readonly query?: readonly (keyof Asking<Of> & string)[];
  /** Additional query or body parameters, which `mapParams` consumes. */
  readonly extra?: Parameters;
  /** Converts the parameters to the fields of the request message. */
  readonly say?: (said: Said, parts: Parts) => Said;
}

/**
 * Creates a route for an operation on the replicated state. `verbAndPath` is, for example, "GET
 * /services".
 */
export function operation<Of extends Method>(
  on: `${Verb} /${string}`,
  summary: string,
  { runs, ...row }: MethodRow<Of> & { readonly runs: Operation<Asking<Of>, Answering<Of>> },
): Route {
  return carrying(on, summary, row, (read, c, parts) => {
    const message = read();
    return talk(c, parts, (talking) => talking.run(runs, message));
  });
}

/** Creates a route for an operation that the receiving member handles locally. */
export function question<Of extends Method>(
  on: `${Verb} /${string}`,
  summary: string,
  { asks, ...row }: MethodRow<Of> & { readonly asks: Question<Asking<Of>, Answering<Of>> },
): Route {
  return carrying(on, summary, row, async (read, c, { member }) => {
    const party = partyOf(c);
    const problem = await new Promise<RollcallError | undefined>((resolve) =>
      whenJudged(asks.needs, party, member.service, resolve),
    );
    const answer = problem ?? (await asks.answer(read(), member, { party, timeoutMs: 0 }));
    if (answer instanceof RollcallError) throw answer;
    return answer as Outgoing<Answering<Of>>;
  });
}

/**
 * Builds a route for a gRPC method. `readMessage` throws if the request is invalid, so `execute`
 * decides whether authorization or validation errors come first.
 */
function carrying<Of extends Method>(
  on: `${Verb} /${string}`,
  summary: string,
  { of, query = [], extra = {}, say = (said) => said }: MethodRow<Of>,
  answer: (read: () => Asking<Of>, c: Request, parts: Parts) => Promise<Outgoing<Answering<Of>>>,
): Route {
  const [verb, path] = on.split(' ') as [Verb, string];
  const [request, response] = [`${of}Request`, `${of}Response`] as [Name, Name];
  const hasBody = verb === 'PUT';
  return {
    verb,
    path,
    summary,
    response,
    ...(hasBody && { body: request, extra }),
    get parameters() {
      const fields = query.map((name) => [name, fieldSchema(request, name)!]);
      return { ...Object.fromEntries(fields), ...extra };
    },
    answer: async (c, parts, asked) => {
      const body = hasBody ? await jsonOf(c) : {};
      const read = () => {
        const said = say({ ...body, ...asked, ...placeOf(c, request) }, parts);
        return fromJson(request, withActor(request, said, c, parts)) as Asking<Of>;
      };
      return sendJson(c, toJson(response, await answer(read, c, parts)));
    },
  };
}

/**
 * Fills in the actor for the audit log if the client gave none, using its authenticated identity or
 * its address.
 */
function withActor(request: Name, said: Said, c: Request, parts: Parts): Said {
  const isAct = said.actor === undefined && fieldSchema(request, 'actor') !== undefined;
  return isAct ? { ...said, actor: actorOf(c, parts) } : said;
}

/**
 * Returns the default actor for the audit log. If access rules exist, the member appends the
 * client's identity itself, so "http" is enough.
 */
export function actorOf(c: Request, { member }: Parts): string {
  const { identities } = c.get('visitor');
  return member.service.access.sign('', identities) === '' ? holderOf(identities) : 'http';
}

export function talk<Result>(
  c: Request,
  { context }: Parts,
  about: (talking: Conversation) => Promise<Result>,
): Promise<Result> {
  return converse(context, { party: partyOf(c), timeoutMs: 0 }, about);
}
