/**
 * Parses a request under /api/v1: its principal, and its path, query and body according to the
 * route's declaration.
 */

import type { Context } from 'hono';
import type { Party } from '../../../api/member-fanout.js';
import type { Messages } from '../../../gen/index.js';
import { parseDuration } from '../../../lib/duration.js';
import { invalid } from '../../../model/errors.js';
import { HTTP_BODY_BYTES_MAX, HTTP_BODY_DEPTH_MAX } from '../../../model/limits.js';
import { DEFAULT_NAMESPACE, namespaceProblem } from '../../../model/namespace.js';
import { NAMESPACE_HEADER } from '../../../rpc/definitions.js';
import { fieldSchema, type JsonSchema } from '../../../rpc/json.js';
import { readBody } from '../../http-common/request-limits.js';
import type { Exchange } from '../auth.js';

export type Request = Context<Exchange>;

/** A request's parameters by name, from its path, query or body. */
export type Said = Readonly<Record<string, unknown>>;

/** The schemas of the allowed query parameters, by name. */
export type Parameters = Readonly<Record<string, JsonSchema>>;

export function partyOf(c: Request): Party {
  const namespace = c.req.header(NAMESPACE_HEADER) ?? '';
  const misnamed = namespaceProblem(namespace || DEFAULT_NAMESPACE);
  if (misnamed !== undefined) throw invalid(misnamed);
  return { identities: c.get('visitor').identities, namespace };
}

/** Parses the path parameters into the field types of the request message. */
export function placeOf(c: Request, request: keyof Messages & string): Said {
  const entries = Object.entries(c.req.param()).map(([name, text]) => {
    return [name, valueFrom(name, text, fieldSchema(request, name)!)];
  });
  return Object.fromEntries(entries);
}

/**
 * Parses the query parameters. An unknown name is rejected, because it is usually a typo and
 * ignoring it would silently change the request.
 */
export function queryOf(c: Request, parameters: Parameters): Said {
  const entries = Object.entries(c.req.queries()).map(([name, texts]) => {
    const schema = Object.hasOwn(parameters, name) ? parameters[name] : undefined;
    if (schema === undefined) {
      const known = Object.keys(parameters).join(', ') || 'none';
      throw invalid(`unknown query parameter "${name}"; supported parameters: ${known}`);
    }
    if (schema.type === 'array')
      return [name, texts.map((text) => valueFrom(name, text, schema.items!))];
    if (texts.length > 1) throw invalid(`query parameter ${name} is given more than once`);
    return [name, valueFrom(name, texts[0]!, schema)];
  });
  return Object.fromEntries(entries);
}

function valueFrom(name: string, text: string, { type }: JsonSchema): unknown {
  if (type === 'integer') {
    const value = Number(text);
    if (/^\d+$/.test(text) && Number.isSafeInteger(value)) return value;
    throw invalid(`${name} must be a whole number, not "${text}"`);
  }
  if (type !== 'boolean') return text;
  if (text === 'true' || text === 'false') return text === 'true';
  throw invalid(`${name} must be true or false, not "${text}"`);
}

/** Returns a duration parameter in milliseconds, or undefined if it is absent. */
export function durationOf(said: Said, name: string): number | undefined {
  const text = said[name];
  if (text === undefined) return undefined;
  const ms = typeof text === 'string' ? parseDuration(text) : undefined;
  if (ms === undefined) throw invalid(`${name} must be a duration, such as 15s or 1m30s`);
  return ms;
}

export async function jsonOf(c: Request): Promise<Said> {
  const text = (await bytesOf(c, HTTP_BODY_BYTES_MAX)).toString('utf8');
  try {
    const body: unknown = text === '' ? {} : JSON.parse(text);
    const isObject = typeof body === 'object' && body !== null && !Array.isArray(body);
    if (isObject && !isDeeper(body, HTTP_BODY_DEPTH_MAX)) return body as Said;
  } catch {
    // Reported below with a generic message, because the parser's error quotes part of the input,
    // which may be a secret.
  }
  throw invalid('the request body must be a JSON object, such as {"port": 8080}');
}

function isDeeper(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return depth === 0 || Object.values(value).some((one) => isDeeper(one, depth - 1));
}

export function bytesOf(c: Request, bytesMax: number): Promise<Buffer> {
  return readBody(c.env.incoming!, c.get('bodies'), bytesMax);
}

/**
 * The precondition of a write: the revision from an ETag, `none` (the node must not exist), `there`
 * (it must exist, at any revision), or `any` (no condition).
 */
export type Seen = number | 'any' | 'there' | 'none';

const TAG = /^"(\d{1,15})"$/;

export function tagOf(number: number): string {
  return `"${number}"`;
}

export function conditionOf(c: Request): Seen {
  const [match, noneMatch] = [c.req.header('if-match'), c.req.header('if-none-match')];
  if (match !== undefined && noneMatch !== undefined)
    throw invalid('if-match and if-none-match cannot be combined');
  if (noneMatch === '*') return 'none';
  if (noneMatch !== undefined) throw invalid('if-none-match must be * on a write request');
  if (match === undefined) return 'any';
  if (match === '*') return 'there';
  const [, number] = TAG.exec(match) ?? [];
  if (number === undefined)
    throw invalid('if-match must be * or the etag of a previous read, such as "1234"');
  return Number(number);
}
