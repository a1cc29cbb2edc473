/**
 * A row of the table of routes, and how those are answered that carry an operation of the API: their fields come from the path, the
 * query and the body by the names that the request message has for them.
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

/** What the routes answer from. */
export interface Parts {
  readonly context: CallContext;
  readonly member: MemberContext;
  readonly rolls: Rolls;
  readonly kept: KeptRegistrations;
  readonly streams: StreamParts;
}

export interface Route {
  readonly verb: Verb;
  /** Below /api/v1, with its {names}. */
  readonly path: string;
  /** In a few words, for lists. */
  readonly summary: string;
  /** In the query. */
  readonly parameters: Parameters;
  /** That mean something here besides those that all requests may have. */
  readonly headers?: Parameters;
  /** Message of the JSON in the body, or any bytes. Left out: there is none. */
  readonly body?: Name | 'bytes';
  /** What else may stand in that JSON. */
  readonly extra?: Parameters;
  /** Of the JSON. */
  readonly response: Name | JsonSchema;
  /** Of answers that are no JSON. */
  readonly media?: readonly string[];
  /** Until access rules are enforced it is answered on the member's own machine only. Every change is. */
  readonly isPrivate?: true;
  readonly answer: (c: Request, parts: Parts, query: Said) => Promise<Response>;
}

/** By the methods of the gRPC API, which call their messages after themselves. */
type Method = Name extends infer Each ? (Each extends `${infer Of}Request` ? Of : never) : never;
type Asking<Of extends Method> = Messages[`${Of}Request` & Name];
type Answering<Of extends Method> = Messages[`${Of}Response` & Name];

interface MethodRow<Of extends Method> {
  readonly of: Of;
  /** Fields of the request that may stand in the query. */
  readonly query?: readonly (keyof Asking<Of> & string)[];
  /** What else may stand there, or in the body, for `say`. */
  readonly extra?: Parameters;
  /** What was said as the request has it. */
  readonly say?: (said: Said, parts: Parts) => Said;
}

/** What the whole cluster answers. `on`: verb and path. */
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

/** What a member answers for itself. */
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

/** `read` throws when the request is wrong, so `answer` decides what a caller hears first. */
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

/** Whoever does not say who he is, is in the audit by what he has shown, or by his address. */
function withActor(request: Name, said: Said, c: Request, parts: Parts): Said {
  const isAct = said.actor === undefined && fieldSchema(request, 'actor') !== undefined;
  return isAct ? { ...said, actor: actorOf(c, parts) } : said;
}

/** Where there are rules, the member itself adds what he has shown. */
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
