/**
 * The port below the checkpoint store: one directory of sorted rows, changed by atomic batches, and a
 * place where such directories are made, listed and removed. A crash leaves a directory as after some
 * completed batch; `settle` makes sure that it is the last one.
 */

import { crc32 } from 'node:zlib';
import { decodeCheckpointMeta, encodeCheckpointMeta } from '../codec/checkpoint.js';
import type { CheckpointMeta, CheckpointRow as Row } from '../model/raft-log.js';

export type { CheckpointMeta, CheckpointRow as Row } from '../model/raft-log.js';

/** A piece of a batch, in which each key is named once. Its bytes are read before the next piece is asked for. */
export interface RowSlice {
  readonly puts: readonly Row[];
  readonly deletes: readonly Uint8Array[];
}

/** A batch in pieces of a few milliseconds' work each: a large one is never held as a whole here. */
export type RowSlices = Iterable<RowSlice> | AsyncIterable<RowSlice>;

export interface WriteOptions {
  /** On disk when it resolves; otherwise at the next durable write, or at `settle`. */
  readonly durable: boolean;
  /** The description changes with the rows. */
  readonly meta?: CheckpointMeta;
}

export interface RowPage {
  readonly rows: readonly Row[];
  readonly done: boolean;
}

/** The rows as they were at one moment. */
export interface StateView {
  readonly meta: CheckpointMeta | undefined;
  /** Rows behind a key, at least one, until their bytes exceed the maximum. */
  read(after: Uint8Array | undefined, bytesMax: number): Promise<RowPage>;
  close(): Promise<void>;
}

export interface StateDatabase {
  view(): Promise<StateView>;
  /** All rows in slices, in order. */
  rows(): AsyncIterable<readonly Row[]>;
  /** All slices or nothing. */
  write(slices: RowSlices, options: WriteOptions): Promise<void>;
  /** Brings all that was written to disk and opens it again, so that what is read then is what was stored. */
  settle(): Promise<void>;
  close(): Promise<void>;
}

export interface StateDatabases {
  /** A directory made by `create` is empty. Rejects with `StateDamage` when what is there cannot be opened. */
  open(name: string, mode: 'create' | 'existing'): Promise<StateDatabase>;
  list(): Promise<string[]>;
  /** Keeps them for a look later, under other names; what was set aside before goes. */
  setAside(names: readonly string[]): Promise<void>;
  remove(name: string): Promise<void>;
}

/** What is on disk is no state that was ever written. */
export class StateDamage extends Error {
  override readonly name = 'StateDamage';
}

/** Behind it come the checksum and the description. */
const FORMAT = 2;
const HEAD_BYTES = 5;

/**
 * The description of a checkpoint as it stands in its row: sealed by a checksum, since the digest that it brings
 * covers the other rows and not itself. A flipped bit in its index would make the log go on from a wrong place, and
 * nothing else on the disk could tell.
 */
export function encodeStoredMeta(meta: CheckpointMeta): Uint8Array {
  const description = encodeCheckpointMeta(meta);
  const stored = new Uint8Array(HEAD_BYTES + description.length);
  stored[0] = FORMAT;
  new DataView(stored.buffer).setUint32(1, crc32(description), true);
  stored.set(description, HEAD_BYTES);
  return stored;
}

/** Throws `StateDamage` for anything else than what was stored. */
export function decodeStoredMeta(stored: Uint8Array): CheckpointMeta {
  const description = unsealed(stored);
  const meta = description && decodeCheckpointMeta(description);
  if (meta === undefined) throw new StateDamage('the description of the checkpoint is damaged');
  return meta;
}

function unsealed(stored: Uint8Array): Uint8Array | undefined {
  if (stored.length < HEAD_BYTES || stored[0] !== FORMAT) return undefined;
  const description = stored.subarray(HEAD_BYTES);
  const checksum = new DataView(stored.buffer, stored.byteOffset).getUint32(1, true);
  return crc32(description) === checksum ? description : undefined;
}
