/**
 * The database interfaces that the checkpoint store uses. `StateDatabase` is one directory of
 * sorted rows that is changed by atomic batches, and `StateDatabases` creates, lists and removes
 * such directories. After a crash, a directory contains only whole batches, but may lack the latest
 * ones unless they were written durably.
 */

import { crc32 } from 'node:zlib';
import { decodeCheckpointMeta, encodeCheckpointMeta } from '../../common/codec/checkpoint.js';
import type { CheckpointMeta, CheckpointRow as Row } from '../../common/model/raft-log.js';

export type { CheckpointMeta, CheckpointRow as Row } from '../../common/model/raft-log.js';

/**
 * One chunk of a batch, in which each key appears at most once. The database consumes its bytes
 * before it requests the next chunk.
 */
export interface RowSlice {
  readonly puts: readonly Row[];
  readonly deletes: readonly Uint8Array[];
}

/**
 * A batch, split into chunks of a few milliseconds of work each, so that a large batch is never
 * held in memory as a whole.
 */
export type RowSlices = Iterable<RowSlice> | AsyncIterable<RowSlice>;

export interface WriteOptions {
  /**
   * If true, the batch is on disk when the write resolves. Otherwise it becomes durable with the
   * next durable write or `settle`.
   */
  readonly durable: boolean;
  /** New checkpoint metadata, written atomically with the rows. */
  readonly meta?: CheckpointMeta;
}

export interface RowPage {
  readonly rows: readonly Row[];
  readonly done: boolean;
}

/** A consistent snapshot of the rows at one point in time. */
export interface StateView {
  readonly meta: CheckpointMeta | undefined;
  /** Reads the rows after a key, up to `bytesMax` bytes but at least one row. */
  read(after: Uint8Array | undefined, bytesMax: number): Promise<RowPage>;
  close(): Promise<void>;
}

export interface StateDatabase {
  view(): Promise<StateView>;
  /** Iterates over all rows in key order, in chunks. */
  rows(): AsyncIterable<readonly Row[]>;
  /** Writes a batch atomically: either all its chunks are applied or none. */
  write(slices: RowSlices, options: WriteOptions): Promise<void>;
  /**
   * Flushes all writes to disk and reopens the database, so that later reads return what is
   * actually stored.
   */
  settle(): Promise<void>;
  close(): Promise<void>;
}

export interface StateDatabases {
  /**
   * Opens a state directory; with `create`, it starts empty. Rejects with `StateDamage` if an
   * existing directory cannot be opened.
   */
  open(name: string, mode: 'create' | 'existing'): Promise<StateDatabase>;
  list(): Promise<string[]>;
  /**
   * Renames the directories to keep them for later inspection. Directories that were moved aside
   * earlier are deleted.
   */
  setAside(names: readonly string[]): Promise<void>;
  remove(name: string): Promise<void>;
}

/** Error for stored state that is corrupt: it differs from anything that was ever written. */
export class StateDamage extends Error {
  override readonly name = 'StateDamage';
}

/**
 * Format version, stored in the first byte of the metadata row. The checksum and the metadata
 * follow it.
 */
const META_FORMAT_VERSION = 2;
const META_HEADER_BYTES = 5;

/**
 * Encodes checkpoint metadata for its row, with a checksum. The checksum is needed because the
 * digest in the metadata covers only the other rows. A flipped bit in the index would otherwise
 * resume the log at the wrong position, undetected.
 */
export function encodeStoredMeta(meta: CheckpointMeta): Uint8Array {
  const encodedMeta = encodeCheckpointMeta(meta);
  const storedBytes = new Uint8Array(META_HEADER_BYTES + encodedMeta.length);
  storedBytes[0] = META_FORMAT_VERSION;
  new DataView(storedBytes.buffer).setUint32(1, crc32(encodedMeta), true);
  storedBytes.set(encodedMeta, META_HEADER_BYTES);
  return storedBytes;
}

/** Decodes the checkpoint metadata row. Throws `StateDamage` if it is corrupt. */
export function decodeStoredMeta(storedBytes: Uint8Array): CheckpointMeta {
  const encodedMeta = verifyMetaChecksum(storedBytes);
  const meta = encodedMeta && decodeCheckpointMeta(encodedMeta);
  if (meta === undefined) throw new StateDamage('the checkpoint metadata is corrupt');
  return meta;
}

function verifyMetaChecksum(storedBytes: Uint8Array): Uint8Array | undefined {
  if (storedBytes.length < META_HEADER_BYTES || storedBytes[0] !== META_FORMAT_VERSION)
    return undefined;
  const encodedMeta = storedBytes.subarray(META_HEADER_BYTES);
  const checksum = new DataView(storedBytes.buffer, storedBytes.byteOffset).getUint32(1, true);
  return crc32(encodedMeta) === checksum ? encodedMeta : undefined;
}
