/** All known differences between Consul and Rollcall in `/v1/kv`, `/v1/txn` and `/v1/session`. */
import type { Difference, Mismatch } from './difference.js';
import type { Request } from './request.js';

const INDEX_HEADER = 'headers.x-consul-index';

const get = (target: string): Request => ({ method: 'GET', path: `/v1/kv/${target}` });
const put = (target: string, body: string | Buffer = ''): Request => {
  return { method: 'PUT', path: `/v1/kv/${target}`, body };
};
const txn = (...operations: object[]): Request => {
  return { method: 'PUT', path: '/v1/txn', body: JSON.stringify(operations) };
};

const createSession = (fields: object): Request => {
  return { method: 'PUT', path: '/v1/session/create', body: JSON.stringify(fields) };
};

const isEarlier = ({ expected, found }: Mismatch) => Number(found) < Number(expected);
const isLater = ({ expected, found }: Mismatch) => Number(found) > Number(expected);
const hasOption = ({ request }: Pick<Mismatch, 'request'>, name: string) =>
  new URLSearchParams(request.path.split('?')[1]).has(name);
const isListingIndex = (mismatch: Mismatch) =>
  mismatch.field === INDEX_HEADER &&
  (hasOption(mismatch, 'recurse') || hasOption(mismatch, 'keys'));

function isEmpty({ consulResponse: { status, body } }: Mismatch): boolean {
  return status === 404 || (Array.isArray(body) && body.length === 0);
}

interface KvFields {
  readonly Key: string;
  readonly Verb?: string;
  readonly Value?: string | null;
}

/** Returns the entry in Consul's response to which the field belongs. */
function findEntry({ field, consulResponse }: Mismatch): KvFields {
  let value: unknown = consulResponse;
  for (const name of field.split('.').slice(0, -1))
    value = (value as Record<string, unknown>)[name];
  return value as KvFields;
}

/** Returns the key or prefix in the URL of a request to `/v1/kv`. */
function parseKey({ path }: Request): string {
  return decodeURIComponent(path.slice('/v1/kv/'.length).split('?')[0]!);
}

/** Returns the operations of a transaction, or the equivalent of a single write. */
function listOperations(request: Request): KvFields[] {
  const { method, path, body } = request;
  if (path === '/v1/txn') return JSON.parse(String(body)).map(({ KV }: { KV: KvFields }) => KV);
  if (method === 'GET' || !path.startsWith('/v1/kv/')) return [];
  const deleteVerb = hasOption({ request }, 'recurse') ? 'delete-tree' : 'delete';
  return [{ Verb: method === 'PUT' ? 'set' : deleteVerb, Key: parseKey(request) }];
}

const isSet = ({ Verb }: KvFields) => Verb === 'set' || Verb === 'cas';

function listWrittenKeys(request: Request): string[] {
  return listOperations(request)
    .filter(isSet)
    .map(({ Key }) => Key);
}

/** Returns the keys that a transaction sets and then deletes. */
function listTransientKeys(request: Request): string[] {
  const operations = listOperations(request);
  const isDeletedAfter = (key: string, position: number) =>
    operations.slice(position).some(({ Verb, Key }) => Verb?.startsWith('delete') && Key === key);
  return operations
    .filter((it, i) => (isSet(it) || it.Verb === 'lock') && isDeletedAfter(it.Key, i))
    .map(({ Key }) => Key);
}

function isOfTransientKey(mismatch: Mismatch): boolean {
  const { field, request, history } = mismatch;
  if (/^body\.Results\.\d+\.KV\.(Create|Modify)Index$/.test(field))
    return listTransientKeys(request).includes(findEntry(mismatch).Key);
  const isInPrefix = (key: string) => key.startsWith(parseKey(request));
  return isListingIndex(mismatch) && history.flatMap(listTransientKeys).some(isInPrefix);
}

function isOfParentKey(mismatch: Mismatch): boolean {
  const directory = `${findEntry(mismatch).Key}/`;
  return mismatch.history.flatMap(listWrittenKeys).some((key) => key.startsWith(directory));
}

function isWriteResult(mismatch: Mismatch): boolean {
  const { Key, Value } = findEntry(mismatch);
  return Value === null && listWrittenKeys(mismatch.request).includes(Key);
}

export const KV_DIFFERENCES: readonly Difference[] = [
  {
    topic: '`LockIndex` after a plain write',
    consul: 'It starts again at 0, so its numbers repeat.',
    rollcall: 'It is kept until the key is deleted.',
    example: [createSession({}), put('a?acquire=session-0'), put('a', 'x'), get('a')],
    covers: (mismatch) =>
      mismatch.field.endsWith('.LockIndex') &&
      isLater(mismatch) &&
      mismatch.history
        .filter(({ path }) => !/acquire|release/.test(path))
        .flatMap(listWrittenKeys)
        .includes(findEntry(mismatch).Key),
  },
  {
    topic: 'A `LockDelay` above 60 s, or an unknown field of a session',
    consul: 'The delay is shortened, and the field is ignored.',
    rollcall: 'They get 400.',
    example: [createSession({ LockDelay: '61s' })],
  },
  {
    topic: 'Catalog operations in a transaction',
    consul: '`Node`, `Service` and `Check` are supported.',
    rollcall: 'They get 501.',
    example: [txn({ Node: { Verb: 'get', Node: { Node: 'c1' } } })],
  },
  {
    topic: 'Empty, `.` and `..` segments',
    consul: 'A URL is redirected, and a transaction stores the key as it is.',
    rollcall:
      'The segments are resolved, and the request is carried out. A recursive delete of `/` or with a dot segment gets 400.',
    example: [put('a//b')],
  },
  {
    topic: 'Long keys',
    consul: 'There is no limit.',
    rollcall: 'More than 64 segments, or a path of more than 4,096 bytes, gets 400.',
    example: [put('k'.repeat(5_000))],
  },
  {
    topic: 'Unprintable characters in a URL',
    consul: 'They get 400, although a transaction can store such a key.',
    rollcall: 'They are accepted.',
    example: [put('a%09b')],
  },
  {
    topic: 'Invalid requests',
    consul:
      'An invalid `cas` or `flags` gets 500, an unknown verb 409, and an unknown method 405. An empty operation is ignored.',
    rollcall: 'They get 400, or 501 for the method. Error texts differ.',
    example: [put('a?cas=x')],
  },
  {
    topic: 'Headers of `raw`',
    consul: 'The content type is guessed from the value.',
    rollcall: 'It is `text/plain`, with headers that stop a browser from running the value.',
    example: [put('a', '<html>'), get('a?raw')],
    covers: (mismatch) =>
      hasOption(mismatch, 'raw') &&
      mismatch.consulResponse.status === 200 &&
      /^headers\.(content-type|x-content-type-options|content-security-policy)$/.test(
        mismatch.field,
      ),
  },
  {
    topic: 'Index when nothing is found',
    consul: 'It is usually that of the last write to any key.',
    rollcall:
      'It is the index at which a key was last created or deleted in the nearest existing directory. A change of another key does not end a blocking query.',
    example: [put('a'), put('a', 'x'), get('b')],
    covers: (mismatch) => mismatch.field === INDEX_HEADER && isEmpty(mismatch),
  },
  {
    topic: 'Index of a prefix',
    consul: 'It is that of the last write or delete with the prefix.',
    rollcall:
      'For a prefix without a final slash, such as `a/b`, it also rises when any key directly in `a/` is created or deleted. That does not end a blocking query.',
    example: [put('a'), put('b'), get('a?recurse')],
    covers: (mismatch) =>
      isListingIndex(mismatch) && isLater(mismatch) && /[^/]$/.test(parseKey(mismatch.request)),
  },
  {
    topic: '`CreateIndex` of a key with keys below it',
    consul: 'It is the index at which the key was created.',
    rollcall:
      'It is the index at which the node was created, which is earlier if the keys below it came first.',
    example: [put('a/b'), put('a'), get('a')],
    covers: (mismatch) =>
      mismatch.field.endsWith('.CreateIndex') && isEarlier(mismatch) && isOfParentKey(mismatch),
  },
  {
    topic: 'Writing the same value in a transaction',
    consul: 'The result has a new `ModifyIndex` that is not stored, so a `cas` with it fails.',
    rollcall: 'The result has the stored `ModifyIndex`.',
    example: [put('a'), txn({ KV: { Verb: 'set', Key: 'a' } })],
    covers: (mismatch) =>
      /^body\.Results\.\d+\.KV\.ModifyIndex$/.test(mismatch.field) &&
      isEarlier(mismatch) &&
      isWriteResult(mismatch),
  },
  {
    topic: 'A key that one transaction creates and deletes',
    consul: 'It raises the index of its prefixes.',
    rollcall: 'It is never written, so it raises no index.',
    example: [
      put('a/b'),
      txn({ KV: { Verb: 'set', Key: 'a/c' } }, { KV: { Verb: 'delete', Key: 'a/c' } }),
      get('a/?keys'),
    ],
    covers: (mismatch) => isEarlier(mismatch) && isOfTransientKey(mismatch),
  },
];
