/**
 * Encodes checkpoints for transfer to a backup file or another member: a header, then rows in
 * chunks. The decoders never throw.
 */
import { type History, historyToken, parseHistory } from '../model/cluster-epoch.js';
import { PEER_TEXT_BYTES_MAX } from '../model/limits.js';
import type { CheckpointMeta, CheckpointRow } from '../model/raft-log.js';
import { ByteWriter, decodeWith } from './byte-buffer.js';
import { COUNT, text } from './fields.js';
import { SNAPSHOT } from './log-batch.js';
import { encoded, layout } from './struct.js';

const META = layout<CheckpointMeta>({
  formatVersion: COUNT,
  snapshot: SNAPSHOT,
  time: COUNT,
  digest: text(64),
});

export function encodeCheckpointMeta(meta: CheckpointMeta): Uint8Array {
  return encoded(META, meta);
}

export function decodeCheckpointMeta(bytes: Uint8Array): CheckpointMeta | undefined {
  return decodeWith(bytes, META.read);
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

export interface BackupHead {
  /** The configured cluster name. */
  readonly cluster: string;
  readonly history: History;
  /** The name of the member that produced the backup. */
  readonly member: string;
  /** When the backup was taken, in Unix milliseconds by that member's clock. */
  readonly takenMs: number;
  readonly meta: CheckpointMeta;
}

const TEXT = text(PEER_TEXT_BYTES_MAX);
const HEAD = layout<BackupHead>({
  cluster: TEXT,
  history: {
    write: (writer, history) => writer.text(historyToken(history)),
    read: (reader) => parseHistory(reader.text(256)) ?? reader.fail('invalid cluster epoch'),
  },
  member: TEXT,
  takenMs: COUNT,
  meta: {
    write: (writer, meta) => writer.block(encodeCheckpointMeta(meta)),
    read: (reader) => decodeCheckpointMeta(reader.block()) ?? reader.fail('invalid checkpoint metadata'),
  },
});

export function encodeBackupHead(head: BackupHead): Uint8Array {
  return encoded(HEAD, head);
}

export function decodeBackupHead(bytes: Uint8Array): BackupHead | undefined {
  return decodeWith(bytes, HEAD.read);
}
