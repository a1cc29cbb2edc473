/**
 * Encodes checkpoints for transfer to a backup file or another member: a header, then rows in
 * chunks. The decoders never throw.
 */
import { type ClusterEpoch, formatEpochToken, parseEpochToken } from '../model/cluster-epoch.js';
import { PEER_TEXT_BYTES_MAX } from '../model/limits.js';
import type { CheckpointMeta, CheckpointRow } from '../model/raft-log.js';
import { ByteWriter, decodeWith } from './byte-buffer.js';
import { COUNT, text } from './command-field-codecs.js';
import { SNAPSHOT } from './log-batch.js';
import { encodeWith, structCodec } from './struct-codec.js';

const CHECKPOINT_META_SCHEMA = structCodec<CheckpointMeta>({
  formatVersion: COUNT,
  snapshot: SNAPSHOT,
  time: COUNT,
  digest: text(64),
});

export function encodeCheckpointMeta(meta: CheckpointMeta): Uint8Array {
  return encodeWith(CHECKPOINT_META_SCHEMA, meta);
}

export function decodeCheckpointMeta(bytes: Uint8Array): CheckpointMeta | undefined {
  return decodeWith(bytes, CHECKPOINT_META_SCHEMA.read);
}

export function encodeRows(rows: readonly CheckpointRow[]): Uint8Array {
  const writer = new ByteWriter(64 * 1024);
  writer.varint(rows.length);
  for (const [key, value] of rows) {
    writer.block(key);
    writer.block(value);
  }
  return writer.finish();
}

/** Decodes a chunk of checkpoint rows. The keys and values are views of the input. */
export function decodeRows(bytes: Uint8Array): CheckpointRow[] | undefined {
  return decodeWith(bytes, (reader) => {
    const rows: CheckpointRow[] = [];
    for (let count = reader.count(2); count > 0; count--)
      rows.push([reader.block(), reader.block()]);
    return rows;
  });
}

export interface BackupHeader {
  /** The configured cluster name. */
  readonly cluster: string;
  readonly clusterEpoch: ClusterEpoch;
  /** The name of the member that produced the backup. */
  readonly member: string;
  /**
   * Time at which the backup was taken, in Unix milliseconds by the clock of the member that
   * produced it.
   */
  readonly takenMs: number;
  readonly meta: CheckpointMeta;
}

const TEXT = text(PEER_TEXT_BYTES_MAX);
const BACKUP_HEADER_SCHEMA = structCodec<BackupHeader>({
  cluster: TEXT,
  clusterEpoch: {
    write: (writer, clusterEpoch) => writer.text(formatEpochToken(clusterEpoch)),
    read: (reader) => parseEpochToken(reader.text(256)) ?? reader.fail('invalid cluster epoch'),
  },
  member: TEXT,
  takenMs: COUNT,
  meta: {
    write: (writer, meta) => writer.block(encodeCheckpointMeta(meta)),
    read: (reader) =>
      decodeCheckpointMeta(reader.block()) ?? reader.fail('invalid checkpoint metadata'),
  },
});

export function encodeBackupHeader(header: BackupHeader): Uint8Array {
  return encodeWith(BACKUP_HEADER_SCHEMA, header);
}

export function decodeBackupHeader(bytes: Uint8Array): BackupHeader | undefined {
  return decodeWith(bytes, BACKUP_HEADER_SCHEMA.read);
}
