/**
 * Stores small records as human-readable JSON files with a trailing checksum line. Files are
 * replaced atomically, so a reader gets the old or the new content, or detects corruption.
 */
import { crc32 } from 'node:zlib';
import type { Disk, DiskFile } from '../../common/lib/environment.js';

export type StoredJson =
  | { readonly type: 'missing' }
  | { readonly type: 'damaged' }
  | { readonly type: 'value'; readonly value: unknown };

/** Atomically replaces a JSON file, and resolves when the change is durable. */
export async function writeStoredJson(disk: Disk, name: string, value: object): Promise<void> {
  const body = `${JSON.stringify(value, null, 2)}\n`;
  const text = `${body}crc32 ${computeChecksum(body)}\n`;
  const tempName = `${name}.tmp`;
  await withFile(await disk.open(tempName, 'create'), async (file) => {
    await file.write(0, [Buffer.from(text)]);
  });
  await disk.rename(tempName, name);
  await disk.syncDirectory();
}

export async function readStoredJson(disk: Disk, name: string): Promise<StoredJson> {
  if (!(await disk.exists(name))) return { type: 'missing' };
  const bytes = await withFile(await disk.open(name, 'existing'), async (file) =>
    file.read(0, await file.size()),
  );
  return parseStoredJson(Buffer.from(bytes).toString('utf8'));
}

export async function removeStoredJson(disk: Disk, name: string): Promise<void> {
  if (!(await disk.exists(name))) return;
  await disk.remove(name);
  await disk.syncDirectory();
}

/**
 * Returns a string field of a parsed JSON value, or undefined if it is missing or has another type.
 */
export function getStringField(value: unknown, name: string): string | undefined {
  const field = getField(value, name);
  return typeof field === 'string' ? field : undefined;
}

/**
 * Returns a field that is a non-negative safe integer, or undefined if it is missing or invalid.
 */
export function getCountField(value: unknown, name: string): number | undefined {
  const field = getField(value, name);
  return typeof field === 'number' && Number.isSafeInteger(field) && field >= 0 ? field : undefined;
}

export function getField(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  return Object.getOwnPropertyDescriptor(value, name)?.value;
}

export async function withFile<T>(file: DiskFile, use: (file: DiskFile) => Promise<T>): Promise<T> {
  try {
    return await use(file);
  } finally {
    await file.close();
  }
}

function parseStoredJson(text: string): StoredJson {
  const match = /^(.*\n)crc32 ([0-9a-f]{8})\n$/s.exec(text);
  if (match === null || computeChecksum(match[1]!) !== match[2]) return { type: 'damaged' };
  try {
    return { type: 'value', value: JSON.parse(match[1]!) };
  } catch {
    return { type: 'damaged' };
  }
}

function computeChecksum(text: string): string {
  return crc32(text).toString(16).padStart(8, '0');
}
