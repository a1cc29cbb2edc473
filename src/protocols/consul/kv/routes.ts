/** Consul's `/v1/kv` and `/v1/txn` endpoints. As in Consul, an option counts by its presence. */

import { invalidArgument, isRollcallError, RollcallError } from '../../../common/model/errors.js';
import { copyUnpooled } from '../../api/cache/response-cache.js';
import type {
  CompatDeps,
  CompatRequest,
  CompatResponse,
  CompatRoute,
} from '../../http-common/compat-api.js';
import { encodeInSlices, joinLazily } from '../../http-common/response-body.js';
import { JSON_TYPE, jsonResponse } from '../catalog-endpoints.js';
import { allowsStaleRead, getLeaderContact, toLeaderHeaders } from '../consistency.js';
import { CONSUL_KV_BODY_BYTES_MAX } from '../limits.js';
import { jsonArray } from '../list-responses.js';
import { parseWaitOptions, toPrincipal } from '../query-options.js';
import { deletePrefix, runTransaction } from './commit.js';
import {
  type Key,
  keyToText,
  normalizeDeletePrefix,
  normalizeKey,
  percentDecode,
  textToKey,
} from './keys.js';
import { type KvFormat, queryKeys } from './query.js';
import type { KvContext } from './reader.js';
import {
  type Entry,
  type KvOperation,
  OPERATION_DEFAULTS,
  type TransactionResult,
  VERBS,
} from './transaction.js';
import { parseFlags, parseTransaction } from './txn-request.js';

/** A browser must not interpret a value, which any writer controls, as a page. */
const RAW_HEADERS = {
  'content-type': 'text/plain; charset=utf-8',
  'x-content-type-options': 'nosniff',
  'content-security-policy': 'sandbox',
};
/** The verb that each option of a PUT request selects. */
const PUT_VERBS = new Map<string, KvOperation['verb']>([
  ['cas', 'cas'],
  ['acquire', 'lock'],
  ['release', 'unlock'],
]);
const NANOSECONDS_PER_MS = 1_000_000;

function toContext(request: CompatRequest, deps: CompatDeps): KvContext {
  return { deps, principal: toPrincipal(request), lease: request.lease, signal: request.signal };
}

/** Returns the key as the client sent it. Its slashes may be percent-encoded. */
function readKey({ rawPath }: CompatRequest): Key {
  if (/%(?![0-9a-f]{2})/i.test(rawPath))
    throw invalidArgument('the key has an invalid percent-encoding: write "%" as %25');
  const match = /^\/v1\/kv(?:\/(.*))?$/s.exec(percentDecode(rawPath));
  if (match === null) throw invalidArgument('the path must start with /v1/kv/');
  return match[1] ?? '';
}

function requireKeyName(request: CompatRequest): Key {
  const key = normalizeKey(readKey(request));
  if (key === '') throw invalidArgument('Missing key name');
  return key;
}

function readUnsigned(query: URLSearchParams, name: string): number | undefined {
  const text = query.get(name);
  if (text === null) return undefined;
  if (/^\d{1,20}$/.test(text)) return Number(text);
  throw invalidArgument(`${name} must be a non-negative integer, got "${text}"`);
}

function rejectConflicts(query: URLSearchParams, names: readonly string[]): void {
  const present = names.filter((name) => query.has(name));
  if (present.length > 1) throw invalidArgument(`Conflicting flags: ${present.join(', ')}`);
}

/** The error has Consul's text, which makes OpenTofu split its state into chunks. */
export async function readLimitedBody(request: CompatRequest): Promise<Buffer> {
  try {
    return await request.bytes(CONSUL_KV_BODY_BYTES_MAX);
  } catch (error) {
    if (!isRollcallError(error, 'TOO_LARGE')) throw error;
    const size = request.headers['content-length'] ?? `more than ${CONSUL_KV_BODY_BYTES_MAX}`;
    const text = `Request body(${size} bytes) too large, max size: ${CONSUL_KV_BODY_BYTES_MAX} bytes`;
    throw new RollcallError('TOO_LARGE', text);
  }
}

function serializePair(entry: Entry): string {
  const { key, value, flags, holder, lockIndex } = entry;
  const rest = JSON.stringify({
    Value: value.length === 0 ? null : Buffer.from(value).toString('base64'),
    Session: holder || undefined,
    CreateIndex: entry.createIndex,
    ModifyIndex: entry.modifyIndex,
  });
  // JSON.stringify cannot write a 64-bit integer.
  return `{"LockIndex":${lockIndex},"Key":${JSON.stringify(keyToText(key))},"Flags":${flags},${rest.slice(1)}`;
}

/** Cuts each key after the first separator behind the prefix, and removes duplicates. */
function listKeyNames(entries: readonly Entry[], prefix: Key, separator: Key): Key[] {
  const names = entries.map(({ key }) => {
    const position = separator === '' ? -1 : key.indexOf(separator, prefix.length);
    return position < 0 ? key : key.slice(0, position + separator.length);
  });
  return [...new Set(names)];
}

const PAIRS_FORMAT: KvFormat = {
  key: 'pairs',
  serialize: (entries) => jsonArray(entries, serializePair),
};
const RAW_FORMAT: KvFormat = {
  key: 'raw',
  serialize: (entries) => entries.map(({ value }) => copyUnpooled(value)),
};

function selectFormat(query: URLSearchParams, prefix: Key): KvFormat {
  if (!query.has('keys'))
    return query.has('raw') && !query.has('recurse') ? RAW_FORMAT : PAIRS_FORMAT;
  // Consul also accepts the misspelling of its first releases.
  const separator = textToKey(query.get('separator') ?? query.get('seperator') ?? '');
  return {
    key: `keys ${separator}`,
    serialize: (entries) =>
      jsonArray(listKeyNames(entries, prefix, separator), (name) =>
        JSON.stringify(keyToText(name)),
      ),
  };
}

async function getKeys(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const { query } = request;
  const isKeysOnly = query.has('keys');
  const isPrefix = isKeysOnly || query.has('recurse');
  const key = isPrefix ? normalizeKey(readKey(request)) : requireKeyName(request);
  const wait = parseWaitOptions(query, Math.random());
  const allowsStale = allowsStaleRead(query, deps.service);
  const format = selectFormat(query, key);
  const { isEmpty, index, body } = await queryKeys(
    toContext(request, deps),
    { key, isPrefix, withValues: !isKeysOnly, allowsStale, wait, format },
    request.longPoll,
  );
  const headers = {
    'x-consul-index': String(index),
    ...toLeaderHeaders(getLeaderContact(deps.service)),
  };
  if (isEmpty && !(isKeysOnly && key === '')) return { status: 404, headers };
  return { headers: { ...headers, ...(format === RAW_FORMAT ? RAW_HEADERS : JSON_TYPE) }, body };
}

async function putKey(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const { query } = request;
  const key = requireKeyName(request);
  rejectConflicts(query, [...PUT_VERBS.keys()]);
  return runOperation(toContext(request, deps), {
    verb: [...PUT_VERBS].find(([option]) => query.has(option))?.[1] ?? 'set',
    key,
    index: readUnsigned(query, 'cas') ?? 0,
    flags: parseFlags(query.get('flags'), 'flags'),
    session: query.get('acquire') ?? query.get('release') ?? '',
    value: await readLimitedBody(request),
  });
}

async function deleteKeys(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const { query } = request;
  const context = toContext(request, deps);
  rejectConflicts(query, ['cas', 'recurse']);
  if (query.has('recurse')) {
    await deletePrefix(context, normalizeDeletePrefix(readKey(request)));
    return jsonResponse(true);
  }
  const key = requireKeyName(request);
  const index = readUnsigned(query, 'cas');
  const verb = index === undefined ? 'delete' : 'delete-cas';
  return runOperation(context, { ...OPERATION_DEFAULTS, verb, key, index: index ?? 0 });
}

async function runOperation(context: KvContext, operation: KvOperation): Promise<CompatResponse> {
  const { errors } = await runTransaction(context, [operation]);
  if (errors[0]?.isSessionError) throw new RollcallError('NO_SESSION', errors[0].message);
  return jsonResponse(errors.length === 0);
}

async function putTransaction(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const operations = parseTransaction((await readLimitedBody(request)).toString());
  const isReadOnly = operations.every(({ verb }) => !VERBS[verb].isWrite);
  const staleFrom = isReadOnly && allowsStaleRead(request.query, deps.service) ? 0 : undefined;
  const missingKeys = operations.flatMap(({ verb, key }, position) =>
    key === '' && verb !== 'delete-tree' ? [{ position, message: 'Must provide key' }] : [],
  );
  const result =
    missingKeys.length > 0
      ? { results: [], errors: missingKeys }
      : await runTransaction(toContext(request, deps), operations, staleFrom);
  const contact = getLeaderContact(deps.service);
  const queryMeta = {
    Index: 0,
    LastContact: contact.ageMs * NANOSECONDS_PER_MS,
    KnownLeader: contact.isKnown,
    ConsistencyLevel: '',
  };
  return {
    status: result.errors.length > 0 ? 409 : 200,
    headers: { ...JSON_TYPE, ...(isReadOnly && toLeaderHeaders(contact)) },
    body: await encodeInSlices(
      serializeResult(result, isReadOnly ? queryMeta : {}),
      deps.time,
      undefined,
    ),
  };
}

function* serializeResult({ results, errors }: TransactionResult, extraFields: object) {
  if (errors.length > 0) {
    const Errors = errors.map(({ position, message }) => ({ OpIndex: position, What: message }));
    yield `${JSON.stringify({ Results: null, Errors, ...extraFields })}\n`;
    return;
  }
  yield '{"Results":[';
  yield* joinLazily(results, (entry) => `{"KV":${serializePair(entry)}}`, ',');
  yield `],${JSON.stringify({ Errors: null, ...extraFields }).slice(1)}\n`;
}

export const KV_ROUTES: readonly CompatRoute[] = [
  { verb: 'GET', path: '/v1/kv/*', handle: getKeys },
  { verb: 'PUT', path: '/v1/kv/*', handle: putKey },
  { verb: 'DELETE', path: '/v1/kv/*', handle: deleteKeys },
  { verb: 'PUT', path: '/v1/txn', handle: putTransaction },
];
