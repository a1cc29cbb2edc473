/**
 * Parses a request under /api/v1: its principal, and its path, query and body according to the
 * route's declaration.
 */

import type { Context } from 'hono';
import type { InRegion } from '../../../common/catalog/catalog-reader.js';
import { isJsonObject } from '../../../common/codec/untrusted-json.js';
import type { Messages } from '../../../common/gen/index.js';
import { parseDuration } from '../../../common/lib/duration.js';
import { invalidArgument } from '../../../common/model/errors.js';
import { parseRevisionText } from '../../../common/model/id-types.js';
import { HTTP_BODY_BYTES_MAX, HTTP_BODY_DEPTH_MAX } from '../../../common/model/limits.js';
import { DEFAULT_NAMESPACE, validateNamespaceName } from '../../../common/model/namespace.js';
import { fieldSchema, type JsonSchema } from '../../../common/rpc/proto-json.js';
import { NAMESPACE_HEADER } from '../../../common/rpc/service-definitions.js';
import type { Principal } from '../../api/member-fanout.js';
import { readBody } from '../../http-common/request-limits.js';
import type { HttpEnv } from '../auth.js';

export type Request = Context<HttpEnv>;

/** A request's parameters by name, from its path, query or body. */
export type RequestParams = Readonly<Record<string, unknown>>;

/** The schemas of the allowed query parameters, by name. */
export type Parameters = Readonly<Record<string, JsonSchema>>;

export function getPrincipal(c: Request): Principal {
  const namespace = c.req.header(NAMESPACE_HEADER) ?? '';
  const namespaceError = validateNamespaceName(namespace || DEFAULT_NAMESPACE);
  if (namespaceError !== undefined) throw invalidArgument(namespaceError);
  return { identities: c.get('client').identities, namespace };
}

/** Parses the path parameters into the field types of the request message. */
export function parsePathParams(c: Request, request: keyof Messages & string): RequestParams {
  const entries = Object.entries(c.req.param()).map(([name, text]) => {
    return [name, parseParamValue(name, text, fieldSchema(request, name)!)];
  });
  return Object.fromEntries(entries);
}

/**
 * Parses the query parameters. An unknown name is rejected, because it is usually a typo and
 * ignoring it would silently change the request.
 */
export function parseQuery(c: Request, parameters: Parameters): RequestParams {
  const entries = Object.entries(c.req.queries()).map(([name, values = []]) => {
    const schema = Object.hasOwn(parameters, name) ? parameters[name] : undefined;
    if (schema === undefined) {
      const knownNames = Object.keys(parameters).join(', ') || 'none';
      throw invalidArgument(
        `unknown query parameter "${name}"; supported parameters: ${knownNames}`,
      );
    }
    if (schema.type === 'array')
      return [name, values.map((text) => parseParamValue(name, text, schema.items!))];
    if (values.length > 1) throw invalidArgument(`query parameter ${name} is given more than once`);
    return [name, parseParamValue(name, values[0]!, schema)];
  });
  return Object.fromEntries(entries);
}

function parseParamValue(name: string, text: string, { type }: JsonSchema): unknown {
  if (type === 'integer') {
    const value = Number(text);
    if (/^\d+$/.test(text) && Number.isSafeInteger(value)) return value;
    throw invalidArgument(`${name} must be a whole number, not "${text}"`);
  }
  if (type !== 'boolean') return text;
  if (text === 'true' || text === 'false') return text === 'true';
  throw invalidArgument(`${name} must be true or false, not "${text}"`);
}

/** Returns a duration parameter in milliseconds, or undefined if it is absent. */
export function readDuration(params: RequestParams, name: string): number | undefined {
  const text = params[name];
  if (text === undefined) return undefined;
  const ms = typeof text === 'string' ? parseDuration(text) : undefined;
  if (ms === undefined) throw invalidArgument(`${name} must be a duration, such as 15s or 1m30s`);
  return ms;
}

export async function readJsonBody(c: Request): Promise<RequestParams> {
  const text = (await readBodyBytes(c, HTTP_BODY_BYTES_MAX)).toString('utf8');
  try {
    const body: unknown = text === '' ? {} : JSON.parse(text);
    if (isJsonObject(body) && !exceedsDepth(body, HTTP_BODY_DEPTH_MAX))
      return body as RequestParams;
  } catch {
    // Ignore the JSON parse error, because its message quotes part of the input, which may be a
    // secret. A generic error is thrown instead.
  }
  throw invalidArgument('the request body must be a JSON object, such as {"port": 8080}');
}

function exceedsDepth(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return depth === 0 || Object.values(value).some((child) => exceedsDepth(child, depth - 1));
}

export async function readBodyBytes(c: Request, bytesMax: number): Promise<Buffer> {
  // A request to sign in has no authenticated client yet.
  const identities = c.get('client')?.identities ?? [];
  const exchange = { incoming: c.env.incoming!, outgoing: c.env.outgoing! };
  const body = await readBody(exchange, { memory: c.get('clientMemory'), identities }, bytesMax);
  // A client can delay its body until its token is no longer valid.
  const tokenError = c.get('client')?.validate?.();
  if (tokenError !== undefined) throw tokenError;
  return body;
}

/**
 * The precondition of a write: the revision from an ETag, `none` (the node must not exist),
 * `exists` (it must exist, at any revision), or `any` (no condition).
 */
export type WriteCondition = number | 'any' | 'exists' | 'none';

const ETAG_PATTERN = /^"(\d+)"$/;

export function toEtag(revision: number): string {
  return `"${revision}"`;
}

export function parseWriteCondition(c: Request): WriteCondition {
  const [ifMatch, ifNoneMatch] = [c.req.header('if-match'), c.req.header('if-none-match')];
  if (ifMatch !== undefined && ifNoneMatch !== undefined)
    throw invalidArgument('if-match and if-none-match cannot be combined');
  if (ifNoneMatch === '*') return 'none';
  if (ifNoneMatch !== undefined)
    throw invalidArgument('if-none-match must be * on a write request');
  if (ifMatch === undefined) return 'any';
  if (ifMatch === '*') return 'exists';
  const revision = parseRevisionText(ETAG_PATTERN.exec(ifMatch)?.[1]);
  if (revision === undefined)
    throw invalidArgument('if-match must be * or the etag of a previous read, such as "1234"');
  return revision;
}

/** Returns the principal of a lookup, with the region that `?region=` names. */
export function getReader(c: Request): InRegion<Principal> {
  return { ...getPrincipal(c), region: c.req.query('region') };
}
