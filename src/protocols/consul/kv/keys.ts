/**
 * The mapping between Consul's keys and the nodes below KV_ROOT. The key `a/b` is the node
 * `/kv/a/b`, and the folder key `a/` is `/kv/a/%`. Bytes that a path cannot contain, and `%`
 * itself, are percent-encoded. A node with null data is only a parent, not a key.
 */

import { invalidArgument } from '../../../common/model/errors.js';
import { KV_ROOT } from '../../../common/model/key-locks.js';
import { NULL_DATA, type TreeNode } from '../../../common/model/node.js';
import { parentPath, validateName, validatePath } from '../../../common/model/path.js';
import { CONSUL_KEY_SEGMENTS_MAX } from '../limits.js';

/** The node name of an empty last segment. */
const FOLDER_NAME = '%';

/**
 * A key or key prefix with one character for each byte. Consul's keys need not be valid UTF-8, and
 * in this form string order is byte order.
 */
export type Key = string;

/** The keys that a request refers to: one key, or all that start with a prefix. */
export interface Scope {
  readonly key: Key;
  readonly isPrefix: boolean;
}

/** Matches a UTF-8 sequence by its shape, or any other byte that is not printable ASCII. */
const SPECIAL_BYTES =
  /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^ -$&-~]/g;

export function textToKey(text: string): Key {
  return Buffer.from(text).toString('latin1');
}

/** Decodes a key for JSON. Each invalid byte becomes U+FFFD, as in Go. */
export function keyToText(key: Key): string {
  return key.replace(
    SPECIAL_BYTES,
    (bytes) => decodeCharacter(bytes) ?? '\ufffd'.repeat(bytes.length),
  );
}

function decodeCharacter(bytes: string): string | undefined {
  const character = Buffer.from(bytes, 'latin1').toString();
  return textToKey(character) === bytes ? character : undefined;
}

export function percentDecode(text: string): Key {
  return text.replace(/%([0-9a-f]{2})/gi, (_, hex) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}

function encodeSegments(key: Key): string {
  return key.replace(SPECIAL_BYTES, (bytes) => {
    const character = bytes === '%' ? undefined : decodeCharacter(bytes);
    if (character !== undefined && validateName(character) === undefined) return character;
    return Buffer.from(bytes, 'latin1').toString('hex').toUpperCase().replace(/../g, '%$&');
  });
}

export function keyToPath(key: Key): string {
  return `${KV_ROOT}/${encodeSegments(key)}${key.endsWith('/') ? FOLDER_NAME : ''}`;
}

/** Returns undefined if no key maps to the path, such as `/kv/100%`. */
export function pathToKey(path: string): Key | undefined {
  const encoded = path.slice(KV_ROOT.length + 1).replace(/\/%$/, '/');
  const key = percentDecode(textToKey(encoded));
  return key !== '' && keyToPath(key) === path ? key : undefined;
}

export function holdsValue(node: Pick<TreeNode, 'data'>): boolean {
  return node.data !== NULL_DATA;
}

/** Returns the key of the path if the scope includes it. */
export function findKeyInScope(path: string, scope: Scope): Key | undefined {
  const key = pathToKey(path);
  return (scope.isPrefix ? key?.startsWith(scope.key) : key === scope.key) ? key : undefined;
}

/**
 * Removes empty, `.` and `..` segments, which no path can contain, and validates the result. Consul
 * redirects such URLs, and most clients then lose the request's method or body.
 */
export function normalizeKey(key: Key): Key {
  const segments: string[] = [];
  for (const segment of key.split('/')) {
    if (segment === '' || segment === '.') continue;
    if (segment !== '..') segments.push(segment);
    else if (segments.pop() === undefined)
      throw invalidArgument('the key leaves the KV store: remove its ".." segments');
  }
  if (segments.length === 0) return '';
  if (segments.length > CONSUL_KEY_SEGMENTS_MAX)
    throw invalidArgument(
      `the key has ${segments.length} segments: use at most ${CONSUL_KEY_SEGMENTS_MAX}`,
    );
  const normalized = segments.join('/') + (key.endsWith('/') ? '/' : '');
  const pathError = validatePath(keyToPath(normalized));
  if (pathError === undefined) return normalized;
  throw invalidArgument(`the path of the key's node is ${pathError}: use a shorter key`);
}

/** Like `normalizeKey`, but rejects a prefix that would then match many more keys. */
export function normalizeDeletePrefix(prefix: Key): Key {
  if (!/(^|\/)\.\.?(\/|$)|^\/+$/.test(prefix)) return normalizeKey(prefix);
  throw invalidArgument(
    `the prefix "${keyToText(prefix)}" is ambiguous in a recursive delete: remove its leading slashes and its "." and ".." segments`,
  );
}

/** The nodes that can hold the keys of a prefix. They are contiguous in a subtree listing. */
export interface PathRange {
  /** The node whose subtree contains the range. */
  readonly base: string;
  /** The text with which every path in the range starts. */
  readonly start: string;
}

export function toPathRange(prefix: Key): PathRange {
  // The encoding of the last bytes depends on those that follow, unless they are ASCII.
  const start = `${KV_ROOT}/${encodeSegments(prefix.replace(/[\x80-\xff]+$/, ''))}`;
  return { base: start.slice(0, start.lastIndexOf('/')), start };
}

/** Returns the ancestors of a path, from its parent to the root of the namespace. */
export function listAncestors(path: string): string[] {
  const ancestors: string[] = [];
  for (let above = parentPath(path); above !== undefined; above = parentPath(above))
    ancestors.push(above);
  return ancestors;
}
