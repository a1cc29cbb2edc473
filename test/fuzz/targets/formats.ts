/**
 * Fuzz targets for Rollcall's own binary formats: commands, rows, peer messages and frames, as
 * received from peers, disks and clients.
 */
import fc from 'fast-check';
import { ByteReader, ByteWriter } from '../../../src/codec/byte-buffer.js';
import {
  decodeBackupHeader,
  decodeCheckpointMeta,
  decodeRows,
  encodeBackupHeader,
  encodeCheckpointMeta,
  encodeRows,
} from '../../../src/codec/checkpoint.js';
import { decodeCommand, encodeBody, encodeCommand } from '../../../src/codec/command.js';
import {
  decodeConfiguration,
  decodeLogBatch,
  encodeConfiguration,
  encodeLogBatch,
} from '../../../src/codec/log-batch.js';
import { decodeOutcome, encodeOutcome } from '../../../src/codec/outcome.js';
import {
  decodeHello,
  decodeMessage,
  decodePeerMessages,
  encodeHello,
  encodeMessage,
} from '../../../src/codec/peer.js';
import { decodeRow, type StateRow } from '../../../src/codec/row.js';
import { initialEpoch } from '../../../src/model/cluster-epoch.js';
import { asClusterId, asMemberId } from '../../../src/model/ids.js';
import { encodeFrame, FrameReader, PREFACE } from '../../../src/transport/link/frame.js';
import { anyConfiguration, anyLogBatch, anyRaftMessage } from '../../support/codec/arbitraries.js';
import { anyCommandBody, anyOutcome } from '../../support/codec/command-arbitraries.js';
import { anyPeerMessage, encodePeerMessages } from '../../support/codec/peer-arbitraries.js';
import { anyRow, encodeRow } from '../../support/codec/row-arbitraries.js';
import { createMeta } from '../../support/contract/state-database.js';
import { encodeEntry, getRequiredVersion } from '../../support/state/driver.js';
import { roundTrip, type Target } from '../target.js';

/** Returns samples of an arbitrary, with a fixed seed so that every run gets the same ones. */
export function samples<T>(arbitrary: fc.Arbitrary<T>, count = 40): T[] {
  return fc.sample(arbitrary, { seed: 1, numRuns: count });
}

function written(write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter();
  write(writer);
  return writer.finish().slice();
}

const command: Target = {
  name: 'command',
  about: 'log entries, from peers and from disk',
  seeds: samples(anyCommandBody).map((body, i) =>
    encodeEntry(body, { session: i, seq: i, epoch: 1 }),
  ),
  run: roundTrip(decodeCommand, ({ envelope, body }) =>
    written((writer) =>
      encodeCommand(envelope, encodeBody(body), writer, getRequiredVersion(body)),
    ),
  ),
};

const outcome: Target = {
  name: 'outcome',
  about: 'stored outcomes of a session',
  seeds: samples(anyOutcome).map((one) => written((writer) => encodeOutcome(one, writer))),
  run: roundTrip(decodeOutcome, (one) => written((writer) => encodeOutcome(one, writer))),
};

const message: Target = {
  name: 'raft-message',
  about: 'consensus messages, from peers',
  seeds: samples(anyRaftMessage()).map((one) => written((writer) => encodeMessage(one, writer))),
  run: roundTrip(decodeMessage, (one) => written((writer) => encodeMessage(one, writer))),
};

const peer: Target = {
  name: 'peer-messages',
  about: 'all messages between members',
  seeds: samples(fc.array(anyPeerMessage(), { maxLength: 3 })).map(encodePeerMessages),
  run: roundTrip(decodePeerMessages, encodePeerMessages),
};

const HELLO = {
  history: initialEpoch(asClusterId('c'.repeat(32))),
  memberId: asMemberId('1'.repeat(16)),
  name: 'r1',
  protocolVersion: 1,
  proof: 'd'.repeat(64),
};

const hello: Target = {
  name: 'hello',
  about: 'the handshake of a peer, possibly unauthenticated',
  seeds: [encodeHello(HELLO), encodeHello({ ...HELLO, cluster: 'staging' })],
  run: roundTrip(decodeHello, encodeHello),
};

const run: Target = {
  name: 'run',
  about: 'log batches',
  seeds: samples(anyLogBatch()).map((one) => written((writer) => encodeLogBatch(one, writer))),
  run: roundTrip(
    (bytes) => decodeLogBatch(new ByteReader(bytes)),
    (one) => written((writer) => encodeLogBatch(one, writer)),
  ),
};

const configuration: Target = {
  name: 'configuration',
  about: 'membership configurations in the log',
  seeds: samples(anyConfiguration()).map(encodeConfiguration),
  run: roundTrip(decodeConfiguration, encodeConfiguration),
};

/** Packs a row into one input: the key length, the key, then the value. */
function rowBytes(row: StateRow): Uint8Array {
  const { key, value } = encodeRow(row);
  return Uint8Array.from([key.length & 0xff, ...key, ...value]);
}

const row: Target = {
  name: 'row',
  about: 'rows of a checkpoint, from the disk and from a peer',
  seeds: samples(anyRow).map(rowBytes),
  run: roundTrip((bytes) => {
    const keyEnd = 1 + (bytes[0] ?? 0);
    return decodeRow({ key: bytes.slice(1, keyEnd), value: bytes.slice(keyEnd) });
  }, rowBytes),
};

const rows: Target = {
  name: 'rows',
  about: 'a snapshot chunk sent to another member',
  seeds: [
    encodeRows(
      samples(anyRow, 5).map((one) => {
        const { key, value } = encodeRow(one);
        return [key, value] as const;
      }),
    ),
  ],
  run: roundTrip(decodeRows, encodeRows),
};

const meta: Target = {
  name: 'checkpoint-meta',
  about: 'checkpoint metadata',
  seeds: [encodeCheckpointMeta(createMeta(7))],
  run: roundTrip(decodeCheckpointMeta, encodeCheckpointMeta),
};

const HEAD = {
  cluster: 'shop',
  history: HELLO.history,
  member: 'r1',
  takenMs: 1_790_000_000_000,
  meta: createMeta(7),
};

const backupHead: Target = {
  name: 'backup-head',
  about: 'the header of an untrusted backup file',
  seeds: [encodeBackupHeader(HEAD)],
  run: roundTrip(decodeBackupHeader, encodeBackupHeader),
};

const frame: Target = {
  name: 'frame',
  about: 'frames between members',
  seeds: samples(fc.uint8Array({ maxLength: 60 })).map((bytes) =>
    Buffer.concat([PREFACE, encodeFrame('messages', [bytes]), encodeFrame('ping')]),
  ),
  run: (input) => {
    const reader = new FrameReader(() => undefined);
    reader.push(input.subarray(0, input.length >> 1));
    reader.push(input.subarray(input.length >> 1));
  },
};

export const FORMATS: readonly Target[] = [
  command,
  outcome,
  message,
  peer,
  hello,
  run,
  configuration,
  row,
  rows,
  meta,
  backupHead,
  frame,
];
