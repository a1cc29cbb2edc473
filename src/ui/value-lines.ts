/** Converts nodes to and from the JSON lines format of `rollcall tree export`. */
import type { NodeLine } from '../model/export-format.js';
import { isWithin, parentPath, pathProblem } from '../model/path.js';
import { textOf } from './value-text.js';

/** A node as the REST API lists it. */
export interface Listed {
  readonly path: string;
  /** The node's value, encoded as base64. */
  readonly data: string;
  readonly nullData: boolean;
  readonly stat: {
    readonly kind: string;
    readonly ttlMs: number;
    readonly version: number;
    readonly createCount: number;
    readonly modifyRevision: number;
    readonly dataLength: number;
    readonly childCount: number;
  };
}

export const bytesIn = (base64: string): ArrayBuffer =>
  Uint8Array.from(atob(base64), (character) => character.charCodeAt(0)).buffer;

/** Returns whether the node is ephemeral. It disappears with its session, so it is not exported. */
export const isEphemeral = ({ stat }: Listed): boolean => stat.kind === 'NODE_KIND_EPHEMERAL';

/**
 * Returns whether the user cannot fully read a node. Listings include such nodes without their data
 * or descendants. `next` is the following node in the listing.
 */
export function isHidden({ path, data, stat }: Listed, next: Listed | undefined): boolean {
  if (data === '' && stat.dataLength > 0) return true;
  return stat.childCount > 0 && (next === undefined || !isWithin(next.path, path));
}

export function lineOf({ path, data, nullData, stat }: Listed): string {
  const { ttlMs, version, createCount } = stat;
  const text = textOf(bytesIn(data));
  const line: NodeLine = {
    path,
    ...(text === undefined ? { data, encoding: 'base64' } : { data: text, encoding: 'utf8' }),
    ...(nullData && { isNull: true }),
    kind: stat.kind.replace('NODE_KIND_', '').toLowerCase() as NonNullable<NodeLine['kind']>,
    ...(ttlMs > 0 && { ttlMs }),
    version,
    createCount,
  };
  return `${JSON.stringify(line)}\n`;
}

export interface Brought {
  readonly path: string;
  readonly data: ArrayBuffer;
  /**
   * Whether the node has an ACL or expires automatically, so that only `rollcall tree import` can
   * write it.
   */
  readonly isSpecial: boolean;
}

/** Parses an export file. Throws an error that names the first invalid line and its problem. */
export function linesIn(text: string): readonly Brought[] {
  return text.split('\n').flatMap((line, i) => {
    if (line.trim() === '') return [];
    try {
      return broughtBy(JSON.parse(line));
    } catch (error) {
      const why = error instanceof SyntaxError ? 'it is not valid JSON' : (error as Error).message;
      throw new Error(`Line ${i + 1} is not a valid node: ${why}.`);
    }
  });
}

function broughtBy(line: Partial<NodeLine> | null): Brought {
  const { path, data = '', encoding = 'utf8', kind = 'persistent', acl = [] } = line ?? {};
  if (typeof path !== 'string') throw new Error('it has no path');
  const problem = pathProblem(path);
  if (problem !== undefined) throw new Error(problem);
  if (typeof data !== 'string') throw new Error('its data is not a string');
  return {
    path,
    data: encoding === 'base64' ? decoded(data) : new TextEncoder().encode(data).buffer,
    isSpecial: kind !== 'persistent' || acl.length > 0,
  };
}

function decoded(data: string): ArrayBuffer {
  try {
    return bytesIn(data);
  } catch {
    throw new Error('its data is not valid base64');
  }
}

/** Returns the paths that have no ancestor in the list. */
export function topsOf(paths: readonly string[]): readonly string[] {
  const all = new Set(paths);
  return paths.filter((path) => {
    for (let above = parentPath(path); above !== undefined; above = parentPath(above))
      if (all.has(above)) return false;
    return true;
  });
}

export function isSame(a: ArrayBuffer, b: ArrayBuffer): boolean {
  const [left, right] = [new Uint8Array(a), new Uint8Array(b)];
  return left.length === right.length && left.every((byte, i) => byte === right[i]);
}
