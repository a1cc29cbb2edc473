/**
 * Reads node data from a command-line argument (literal text, `-` for standard input, or `@FILE`)
 * and formats it for display. Binary data is never displayed as text, and control characters never
 * reach the terminal.
 */
import { createReadStream } from 'node:fs';
import { describeSize } from '../../common/format/units.js';
import { NODE_DATA_BYTES_MAX } from '../../common/model/limits.js';
import type { TreeNode } from '../../common/model/node.js';
import { UsageError } from '../errors.js';
import { printable } from '../output.js';

const DECODER = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Returns the node data that a command-line argument specifies. A missing argument means empty
 * data.
 */
export async function readPayload(argument: string | undefined): Promise<Uint8Array> {
  if (argument === undefined) return new Uint8Array(0);
  if (argument === '-') return readAll(process.stdin, 'standard input');
  if (!argument.startsWith('@')) return Buffer.from(argument, 'utf8');
  const file = argument.slice(1);
  try {
    return await readAll(createReadStream(file), file);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === undefined) throw error;
    throw new UsageError(
      message,
      'put a file name after @; to store text that starts with @, pass - and send it on standard input',
    );
  }
}

async function readAll(stream: AsyncIterable<Buffer>, name: string): Promise<Uint8Array> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of stream) {
    bytes += chunk.length;
    if (bytes > NODE_DATA_BYTES_MAX)
      throw new UsageError(
        `${name} exceeds the maximum node size of 1 MiB`,
        'store the data elsewhere, and put only its location in the node',
      );
    chunks.push(chunk);
  }
  return Buffer.concat(chunks, bytes);
}

type Payload = Pick<TreeNode, 'data' | 'isNull'>;

/** Decodes the data as UTF-8. Returns undefined if it is not valid UTF-8. */
export function decodeText(data: Uint8Array): string | undefined {
  try {
    return DECODER.decode(data);
  } catch {
    return undefined;
  }
}

export type PayloadJson =
  /** `isNull` marks null data, which ZooKeeper clients distinguish from empty data. */
  | { readonly data: string; readonly encoding: 'utf8'; readonly isNull?: true }
  | { readonly data: string; readonly encoding: 'base64' };

/** Converts node data for JSON output: as text if it is valid UTF-8, otherwise as base64. */
export function toPayloadJson({ data, isNull }: Payload): PayloadJson {
  if (isNull) return { data: '', encoding: 'utf8', isNull: true };
  const text = decodeText(data);
  return text === undefined
    ? { data: Buffer.from(data).toString('base64'), encoding: 'base64' }
    : { data: text, encoding: 'utf8' };
}

const PREVIEW_LENGTH_MAX = 60;

/** Returns a one-line preview of node data, for event listings. */
export function describePayload({ data, isNull }: Payload): string {
  if (isNull) return 'null';
  if (data.length === 0) return 'empty';
  const text = decodeText(data);
  if (text === undefined) return `${describeSize(data.length)}, binary`;
  const line = text.replace(/\s+/g, ' ').trim();
  const preview = printable(line.slice(0, PREVIEW_LENGTH_MAX));
  return line.length > PREVIEW_LENGTH_MAX ? `${describeSize(data.length)}, ${preview}…` : preview;
}

/**
 * Formats node data for a terminal. Keeps newlines and tabs, and escapes all other non-printable
 * characters. Returns undefined for binary data.
 */
export function formatForTerminal(data: Uint8Array): string | undefined {
  return decodeText(data)
    ?.split('\n')
    .map((line) => line.split('\t').map(printable).join('\t'))
    .join('\n');
}
