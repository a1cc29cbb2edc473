/**
 * Node paths, following ZooKeeper's rules: absolute, without empty, "." or ".." segments, and
 * without control, surrogate, private-use or special code units. Because surrogates are rejected,
 * JavaScript string order equals UTF-8 byte order, which every sorted list of names relies on.
 */
import { NAME_BYTES_MAX, PATH_BYTES_MAX } from './limits.js';

export const ROOT = '/';

/** Maximum length of a sequence suffix: the number of digits of the largest safe integer. */
const SUFFIX_BYTES_MAX = 16;

const SLASH = 0x2f;
const DOT = 0x2e;

/**
 * Returns an error message if the path is invalid, otherwise undefined. A sequential create may
 * leave the last segment empty, because the suffix fills it.
 */
export function validatePath(path: string, sequential = false): string | undefined {
  if (path.charCodeAt(0) !== SLASH) return 'path must start with /';
  if (path === ROOT) return undefined;
  if (path.charCodeAt(path.length - 1) === SLASH && !sequential) return 'path must not end with /';
  const bytesMax = sequential ? PATH_BYTES_MAX - SUFFIX_BYTES_MAX : PATH_BYTES_MAX;
  return validateCharacters(path, bytesMax) ?? validateSegments(path, sequential);
}

/**
 * Returns an error message unless the name is a valid single path segment, as service names and
 * instance ids must be.
 */
export function validateName(name: string): string | undefined {
  if (name.length === 0) return 'name must not be empty';
  if (name === '.' || name === '..') return 'name must not be . or ..';
  if (name.includes('/')) return 'name must not contain /';
  return validateCharacters(name, NAME_BYTES_MAX);
}

/** Returns the parent's path, or undefined for a root. */
export function parentPath(path: string): string | undefined {
  if (path === ROOT) return undefined;
  const slashIndex = path.lastIndexOf('/');
  if (slashIndex > 0) return path.slice(0, slashIndex);
  return slashIndex === 0 ? ROOT : undefined;
}

/** Returns the last segment of a path, or an empty string for the root. */
export function lastPathSegment(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

/** Returns the segments of a path. The root has none. */
export function splitPath(path: string): string[] {
  return path.split('/').filter((name) => name !== '');
}

export function childPath(parent: string, name: string): string {
  return parent === ROOT ? `/${name}` : `${parent}/${name}`;
}

/** Whether `path` is `ancestor` or below it. */
export function isWithin(path: string, ancestor: string): boolean {
  if (ancestor === ROOT) return path.charCodeAt(0) === SLASH;
  if (!path.startsWith(ancestor)) return false;
  return path.length === ancestor.length || path.charCodeAt(ancestor.length) === SLASH;
}

/**
 * Compares paths in depth-first order: segment by segment, each by its UTF-8 bytes, so that a
 * subtree is one contiguous range. Returns a negative number, zero or a positive number.
 */
export function comparePaths(a: string, b: string): number {
  const shorterLength = Math.min(a.length, b.length);
  for (let i = 0; i < shorterLength; i++) {
    const codeA = a.charCodeAt(i);
    const codeB = b.charCodeAt(i);
    if (codeA === codeB) continue;
    if (codeA === SLASH) return -1;
    return codeB === SLASH ? 1 : codeA - codeB;
  }
  return a.length - b.length;
}

/** Compares the names of sibling nodes in UTF-8 byte order. */
export function compareNames(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** Returns the UTF-8 length of a path or path segment. Assumes that it contains no surrogates. */
export function pathByteLength(text: string): number {
  let bytes = text.length;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x80) bytes += code < 0x800 ? 1 : 2;
  }
  return bytes;
}

function validateCharacters(text: string, bytesMax: number): string | undefined {
  let bytes = text.length;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code >= 0x20 && code < 0x7f) continue;
    if (isForbidden(code)) return `invalid character at ${i}`;
    bytes += code < 0x800 ? 1 : 2;
  }
  return bytes > bytesMax ? `longer than ${bytesMax} bytes` : undefined;
}

/**
 * Returns whether ZooKeeper forbids the code unit in paths: control characters, surrogates, private
 * use and specials.
 */
function isForbidden(code: number): boolean {
  if (code < 0x20) return true;
  if (code >= 0x7f && code <= 0x9f) return true;
  if (code >= 0xd800 && code <= 0xf8ff) return true;
  return code >= 0xfff0;
}

function validateSegments(path: string, sequential: boolean): string | undefined {
  let start = 1;
  for (let i = 1; i <= path.length; i++) {
    if (i < path.length && path.charCodeAt(i) !== SLASH) continue;
    const isLastSegment = i === path.length;
    if (i === start && !(isLastSegment && sequential)) return 'path must not contain //';
    if (!(isLastSegment && sequential) && isRelative(path, start, i))
      return 'path must not contain . or .. as a name';
    start = i + 1;
  }
  return undefined;
}

function isRelative(path: string, start: number, end: number): boolean {
  const length = end - start;
  if (length > 2 || path.charCodeAt(start) !== DOT) return false;
  return length === 1 || path.charCodeAt(start + 1) === DOT;
}
