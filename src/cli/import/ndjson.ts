/**
 * The NDJSON export format: one node per line, readable by people, `grep` and
 * `rollcall tree import`. Parse errors include the line number.
 */

import { createReadStream } from 'node:fs';
import * as v from 'valibot';
import {
  validateAcl,
  validateCount,
  validateSize,
  validateVersion,
} from '../../common/codec/command-field-codecs.js';
import { count } from '../../common/format/units.js';
import { decodeText } from '../../common/lib/file-text.js';
import { CREATE_COUNT_MAX, NODE_DATA_BYTES_MAX } from '../../common/model/limits.js';
import { type AclEntry, type NodeKind, PERMISSIONS_ALL } from '../../common/model/node.js';
import { isWithin, ROOT, validatePath } from '../../common/model/path.js';
import { UsageError } from '../errors.js';
import { EXPORT_LINE_BYTES_MAX } from '../limits.js';
import { describeAcl, parseAclEntry } from '../option-parsers.js';
import { formatJson, note, printable } from '../output.js';
import { toPayloadJson } from '../values/node-data.js';
import type { ExportedNode } from './export-format.js';

const LINE_FEED = 0x0a;
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;
const CountSchema = v.optional(v.pipe(v.number(), v.safeInteger(), v.minValue(0)), 0);

/** Schema of one NDJSON line. Omitted fields take their default values. */
const NodeLineSchema = v.strictObject({
  path: v.string(),
  data: v.optional(v.string(), ''),
  encoding: v.optional(v.picklist(['utf8', 'base64']), 'utf8'),
  isNull: v.optional(v.boolean(), false),
  kind: v.optional(v.picklist(['persistent', 'container', 'ttl']), 'persistent'),
  ttlMs: CountSchema,
  version: CountSchema,
  createCount: CountSchema,
  acl: v.optional(v.array(v.string()), []),
});

export function formatNodeLine({ path, data, acl, ...otherFields }: PortableNode): string {
  const payload = data === null ? { data: new Uint8Array(0), isNull: true as const } : { data };
  const { kind, ttlMs, version, createCount } = otherFields;
  const line: ExportedNode = {
    path,
    ...toPayloadJson(payload),
    kind,
    ...(ttlMs > 0 && { ttlMs }),
    version,
    createCount,
    ...(acl.length > 0 && { acl: describeAcl(acl) }),
  };
  return formatJson(line);
}

/**
 * Parses and validates one NDJSON line. Throws an error that describes the problem if the line is
 * invalid.
 */
export function parseNodeLine(text: string): PortableNode {
  const parseResult = v.safeParse(NodeLineSchema, parseJson(text));
  if (!parseResult.success) throw new Error(describeIssue(parseResult.issues[0]));
  const { data, encoding, isNull, acl, ...otherFields } = parseResult.output;
  if (encoding === 'base64' && !BASE64.test(data)) throw new Error('data is not base64');
  const entries = acl.flatMap((entry) => parseAclEntry(entry));
  const node = { ...otherFields, data: isNull ? null : Buffer.from(data, encoding), acl: entries };
  const validationError = validateNode(node);
  if (validationError !== undefined) throw new Error(validationError);
  return node;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    const hasLoneReturn = text.trim().includes('\r');
    throw new Error(
      `invalid JSON${hasLoneReturn ? ': lines must end with LF or CRLF, not CR' : ''}`,
    );
  }
}

function describeIssue(issue: v.InferIssue<typeof NodeLineSchema>): string {
  const name = v.getDotPath(issue);
  if (name === null) return 'expected a JSON object with a node path';
  if (issue.type === 'strict_object' && issue.expected === 'never')
    return `unknown node field "${name}"`;
  if (issue.received === 'undefined') return `${name} is missing`;
  return `${name} must be ${issue.expected ?? 'a non-negative integer'}, got ${issue.received}`;
}

export interface NumberedNode {
  readonly node: PortableNode;
  readonly line: number;
}

/**
 * Yields the nodes of an NDJSON file, or of standard input if `file` is `-`. Throws at the first
 * invalid line.
 */
export async function* readNodes(file: string): AsyncGenerator<NumberedNode> {
  const name = file === '-' ? 'standard input' : file;
  let line = 0;
  const lineError = (validationError: string): UsageError =>
    new UsageError(
      `${name}, line ${line}: ${validationError}`,
      'fix that line and run the import again',
    );
  for await (const bytes of splitLines(file === '-' ? process.stdin : createReadStream(file))) {
    line++;
    if (bytes === undefined) throw lineError(`longer than ${EXPORT_LINE_BYTES_MAX} bytes`);
    let node: PortableNode;
    try {
      const text = decodeText(bytes);
      if (text.trim() === '') continue;
      node = parseNodeLine(text);
    } catch (error) {
      throw lineError((error as Error).message);
    }
    yield { node, line };
  }
}

/**
 * Splits a byte stream into lines. If a line exceeds the maximum length, yields undefined and
 * stops.
 */
export async function* splitLines(
  stream: AsyncIterable<Buffer>,
): AsyncGenerator<Uint8Array | undefined> {
  let parts: Buffer[] = [];
  let bufferedBytes = 0;
  for await (const chunk of stream) {
    let lineStart = 0;
    for (
      let lineEnd = chunk.indexOf(LINE_FEED);
      lineEnd >= 0;
      lineEnd = chunk.indexOf(LINE_FEED, lineStart)
    ) {
      yield Buffer.concat([...parts, chunk.subarray(lineStart, lineEnd)]);
      parts = [];
      bufferedBytes = 0;
      lineStart = lineEnd + 1;
    }
    parts.push(chunk.subarray(lineStart));
    bufferedBytes += chunk.length - lineStart;
    if (bufferedBytes > EXPORT_LINE_BYTES_MAX) return yield undefined;
  }
  if (bufferedBytes > 0) yield Buffer.concat(parts);
}

/**
 * A node being exported or imported, with the attributes that can be carried over to another tree.
 */
export interface PortableNode {
  readonly path: string;
  /** The node's data. Null means no data, which ZooKeeper clients distinguish from empty data. */
  readonly data: Uint8Array | null;
  readonly kind: Exclude<NodeKind, 'ephemeral'>;
  readonly ttlMs: number;
  /** The node's ACL. An empty list grants all permissions to everyone. */
  readonly acl: readonly AclEntry[];
  /** Number of times the data has been changed. */
  readonly version: number;
  /** Number of children ever created under the node, which is also the next sequential suffix. */
  readonly createCount: number;
}

/** Returns the reason why a Rollcall tree cannot store the node, or undefined if it is valid. */
export function validateNode(node: PortableNode): string | undefined {
  const { path, data, acl, version, createCount, kind, ttlMs } = node;
  if ((kind === 'ttl') !== ttlMs > 0)
    return 'ttlMs must be above 0 for nodes of kind ttl, and omitted for other kinds';
  if (createCount > CREATE_COUNT_MAX) return `createCount is above ${CREATE_COUNT_MAX}`;
  return (
    validatePath(path) ??
    validateSize('data', data?.length ?? 0, NODE_DATA_BYTES_MAX) ??
    validateAcl(acl) ??
    validateCount('version', version) ??
    validateVersion(version) ??
    validateCount('createCount', createCount)
  );
}

/**
 * Converts the fully open ACL (world, all permissions) to the empty list, which is how Rollcall
 * stores it.
 */
export function normalizeAcl(acl: readonly AclEntry[]): readonly AclEntry[] {
  const [firstEntry] = acl;
  const isOpen = firstEntry?.scheme === 'world' && firstEntry.permissions === PERMISSIONS_ALL;
  return acl.length === 1 && isOpen ? [] : acl;
}

/**
 * Returns whether an ACL has masked digests. A client without the admin permission sees "x" instead
 * of each digest, and importing such an ACL would lock everyone out.
 */
export function hasMaskedDigest(acl: readonly AclEntry[]): boolean {
  return acl.some(({ scheme, id }) => scheme === 'digest' && id.endsWith(':x'));
}

export const MASKED_ACL_REASON = 'reading its full ACL requires the admin permission';

/**
 * Moves a path from under `oldRoot` to under `newRoot`. Returns undefined if the path is not within
 * `oldRoot`.
 */
export function rebasePath(path: string, oldRoot: string, newRoot: string): string | undefined {
  if (!isWithin(path, oldRoot)) return undefined;
  const relativePath = path === oldRoot ? '' : path.slice(oldRoot === ROOT ? 0 : oldRoot.length);
  return (newRoot === ROOT ? relativePath : newRoot + relativePath) || ROOT;
}

/**
 * Maximum number of problem nodes to report individually. Further ones show up once these are
 * fixed.
 */
const REPORTED_NODES_MAX = 20;

/**
 * The result of importing one node. `unchanged`: an identical node already exists. `differing`: a
 * different node exists and was left as it is.
 */
export type ImportOutcome = 'created' | 'unchanged' | 'differing' | 'replaced';

export class ImportStats {
  readonly outcomeCounts: Record<ImportOutcome, number> = {
    created: 0,
    unchanged: 0,
    differing: 0,
    replaced: 0,
  };
  ephemerals = 0;
  skipped = 0;
  #reportedCount = 0;

  recordOutcome(path: string, outcome: ImportOutcome): void {
    this.outcomeCounts[outcome]++;
    if (outcome === 'differing')
      this.#report(`${path}: differs from the existing node, which was kept`);
  }

  /** Records a node that is skipped together with its subtree. */
  recordSkipped(path: string, reason: string): void {
    this.skipped++;
    this.#report(`${path}: skipped: ${reason}`);
  }

  get changed(): number {
    return this.outcomeCounts.created + this.outcomeCounts.replaced;
  }

  describe(): string {
    const { created, unchanged, differing, replaced } = this.outcomeCounts;
    const parts = [
      `${count(created, 'node')} created`,
      ...(replaced > 0 ? [`${replaced} replaced`] : []),
      ...(unchanged > 0 ? [`${unchanged} already present`] : []),
      ...(differing > 0 ? [`${differing} differ and were kept (--overwrite replaces them)`] : []),
      ...(this.ephemerals > 0 ? [`${this.ephemerals} ephemeral, not copied`] : []),
      ...(this.skipped > 0 ? [`${this.skipped} skipped`] : []),
    ];
    return parts.join(', ');
  }

  #report(line: string): void {
    if (this.#reportedCount++ < REPORTED_NODES_MAX) note(printable(line));
    else if (this.#reportedCount === REPORTED_NODES_MAX + 1) note('…and more');
  }
}
