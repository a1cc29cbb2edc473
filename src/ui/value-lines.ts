/** Values as the lines of `rollcall tree export`: made of what a member lists, and read from a file. */
import type { NodeLine } from '../model/export-format.js';
import { isWithin, parentPath, pathProblem } from '../model/path.js';
import { textOf } from './value-text.js';

/** As the API lists it. */
export interface Listed {
  readonly path: string;
  /** In base64. */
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

/** It ends with the session that made it, so it belongs into no file. */
export const isEphemeral = ({ stat }: Listed): boolean => stat.kind === 'NODE_KIND_EPHEMERAL';

/** Lists name what may not be read, without its data and what is below it. `next` stands behind it in the list. */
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
  /** It has an access list or ends by itself, which only `rollcall tree import` can write. */
  readonly isSpecial: boolean;
}

/** Throws a text that names the line and what is wrong with it. */
export function linesIn(text: string): readonly Brought[] {
  return text.split('\n').flatMap((line, i) => {
    if (line.trim() === '') return [];
    try {
      return broughtBy(JSON.parse(line));
    } catch (error) {
      const why = error instanceof SyntaxError ? 'it is no JSON' : (error as Error).message;
      throw new Error(`Line ${i + 1} is no value: ${why}.`);
    }
  });
}

function broughtBy(line: Partial<NodeLine> | null): Brought {
  const { path, data = '', encoding = 'utf8', kind = 'persistent', acl = [] } = line ?? {};
  if (typeof path !== 'string') throw new Error('it has no path');
  const problem = pathProblem(path);
  if (problem !== undefined) throw new Error(problem);
  if (typeof data !== 'string') throw new Error('its data is no text');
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
    throw new Error('its data is no base64');
  }
}

/** Those with nothing above them in the same file. */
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
