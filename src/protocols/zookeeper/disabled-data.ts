/**
 * The data of an omitted instance when it is read by path: `enabled` is false, and the version is
 * raised. Curator's ServiceCache needs both. After its session has expired, it reads the nodes that
 * it knows instead of the child list, and ignores new data unless the version has changed too.
 */
import { isInstanceOrCopyPath } from '../../common/codec/instance.js';
import { joinFields, splitFields } from '../../common/codec/json-fields.js';
import type { QueryResult } from '../../server/member/read-query-types.js';

const DISABLED_OFFSET = 2 ** 30;
const UTF8_DECODER = new TextDecoder();

export function disableIfOmitted(result: QueryResult): QueryResult {
  if (result.type !== 'node' || result.node === undefined || !result.isOmitted) return result;
  const { node } = result;
  const fields = splitFields(UTF8_DECODER.decode(node.data));
  if (fields.get('enabled') === 'false') return result;
  const data = Buffer.from(joinFields(fields.set('enabled', 'false')));
  const version = node.stat.version + DISABLED_OFFSET;
  const stat = { ...node.stat, version, dataLength: data.length };
  return { ...result, node: { ...node, data, stat } };
}

/** Returns the stored version for one that a client has read, so that conditional writes work. */
export function toStoredVersion(path: string, version: number): number {
  return version >= DISABLED_OFFSET && isInstanceOrCopyPath(path)
    ? version - DISABLED_OFFSET
    : version;
}
