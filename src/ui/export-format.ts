/** Converts nodes to and from the JSON lines format of `rollcall tree export`. */
import type { ExportedNode } from '../model/export-format.js';
import { isWithin, parentPath, validatePath } from '../model/path.js';
import { decodeUtf8 } from './value-text.js';

/** A node as the REST API lists it. */
export interface ListedNode {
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

export const decodeBase64 = (base64: string): ArrayBuffer =>
  Uint8Array.from(atob(base64), (character) => character.charCodeAt(0)).buffer;

/** Returns whether the node is ephemeral. It disappears with its session, so it is not exported. */
export const isEphemeral = ({ stat }: ListedNode): boolean => stat.kind === 'NODE_KIND_EPHEMERAL';

/**
 * Returns whether the user lacks permission to read a node's data or children. Listings include
 * such nodes without their data or descendants. `nextNode` is the following node in the listing.
 */
export function isHidden(
  { path, data, stat }: ListedNode,
  nextNode: ListedNode | undefined,
): boolean {
  if (data === '' && stat.dataLength > 0) return true;
  return stat.childCount > 0 && (nextNode === undefined || !isWithin(nextNode.path, path));
}

export function toExportLine({ path, data, nullData, stat }: ListedNode): string {
  const { ttlMs, version, createCount } = stat;
  const text = decodeUtf8(decodeBase64(data));
  const line: ExportedNode = {
    path,
    ...(text === undefined ? { data, encoding: 'base64' } : { data: text, encoding: 'utf8' }),
    ...(nullData && { isNull: true }),
    kind: stat.kind.replace('NODE_KIND_', '').toLowerCase() as NonNullable<ExportedNode['kind']>,
    ...(ttlMs > 0 && { ttlMs }),
    version,
    createCount,
  };
  return `${JSON.stringify(line)}\n`;
}

export interface ImportedNode {
  readonly path: string;
  readonly data: ArrayBuffer;
  /**
   * Whether the node has an ACL or expires automatically, so that only `rollcall tree import` can
   * write it.
   */
  readonly isUnsupported: boolean;
}

/** Parses an export file. Throws an error that names the first invalid line and its problem. */
export function parseExport(text: string): readonly ImportedNode[] {
  return text.split('\n').flatMap((line, i) => {
    if (line.trim() === '') return [];
    try {
      return parseExportLine(JSON.parse(line));
    } catch (error) {
      const reason =
        error instanceof SyntaxError ? 'it is not valid JSON' : (error as Error).message;
      throw new Error(`Line ${i + 1} is not a valid node: ${reason}.`);
    }
  });
}

function parseExportLine(line: Partial<ExportedNode> | null): ImportedNode {
  const { path, data = '', encoding = 'utf8', kind = 'persistent', acl = [] } = line ?? {};
  if (typeof path !== 'string') throw new Error('it has no path');
  const validationError = validatePath(path);
  if (validationError !== undefined) throw new Error(validationError);
  if (typeof data !== 'string') throw new Error('its data is not a string');
  return {
    path,
    data: encoding === 'base64' ? decodeData(data) : new TextEncoder().encode(data).buffer,
    isUnsupported: kind !== 'persistent' || acl.length > 0,
  };
}

function decodeData(data: string): ArrayBuffer {
  try {
    return decodeBase64(data);
  } catch {
    throw new Error('its data is not valid base64');
  }
}

/** Returns the paths that have no ancestor in the list. */
export function findRoots(paths: readonly string[]): readonly string[] {
  const pathSet = new Set(paths);
  return paths.filter((path) => {
    for (let ancestor = parentPath(path); ancestor !== undefined; ancestor = parentPath(ancestor))
      if (pathSet.has(ancestor)) return false;
    return true;
  });
}

export function areBytesEqual(a: ArrayBuffer, b: ArrayBuffer): boolean {
  const [left, right] = [new Uint8Array(a), new Uint8Array(b)];
  return left.length === right.length && left.every((byte, i) => byte === right[i]);
}
