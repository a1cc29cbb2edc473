/**
 * Fuzz targets for Rollcall's own binary formats: commands, rows, peer messages and frames, as
 * received from peers, disks and clients.
 */
import * as fc from 'fast-check';
import { ByteReader, ByteWriter } from '../../../src/common/codec/byte-buffer.js';
import {
  decodeBackupHeader,
  decodeCheckpointMeta,
  decodeRows,
  encodeBackupHeader,
  encodeCheckpointMeta,
  encodeRows,
} from '../../../src/common/codec/checkpoint.js';
import { decodeRow, type StateRow } from '../../../src/common/codec/checkpoint-row.js';
import { decodeCommand, encodeBody, encodeCommand } from '../../../src/common/codec/command.js';
import { encodeOutcome } from '../../../src/common/codec/command-outcome.js';
import {
  decodeConfiguration,
  encodeConfiguration,
  encodeLogBatch,
} from '../../../src/common/codec/log-batch.js';
import {
  decodeHello,
  decodePeerMessages,
  encodeHello,
  encodeMessage,
} from '../../../src/common/codec/peer-messages.js';
import { initialEpoch } from '../../../src/common/model/cluster-epoch.js';
import { asClusterId, asMemberId } from '../../../src/common/model/id-types.js';
import { encodeFrame, FrameReader, PREFACE } from '../../../src/server/transport/link/frame.js';
import { anyConfiguration, anyLogBatch, anyRaftMessage } from '../../support/codec/arbitraries.js';
import { anyCommandBody, anyOutcome } from '../../support/codec/command-arbitraries.js';
import { decodeLogBatch, decodeMessage, decodeOutcome } from '../../support/codec/decoders.js';
import { anyPeerMessage, encodePeerMessages } from '../../support/codec/peer-arbitraries.js';
import { anyRow, encodeRow } from '../../support/codec/row-arbitraries.js';
import { createMeta } from '../../support/contract/state-database.js';
import { encodeEntry, getRequiredVersion } from '../../support/state/driver.js';
import { roundTrip, type Target } from '../target.js';

/** Returns samples of an arbitrary, with a fixed seed so that every run gets the same ones. */
export function samples<T>(arbitrary: fc.Arbitrary<T>, count = 40): Promise<T[]> {
  return fc.sample(arbitrary, { seed: 1, numRuns: count });
}

function encodeToBytes(write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter();
  write(writer);
  return writer.finish().slice();
}

const command: Target = {
  name: 'command',
  description: 'log entries, from peers and from disk',
  seeds: (await samples(anyCommandBody)).map((body, i) =>
    encodeEntry(body, { session: i, seq: i, epoch: 1 }),
  ),
  run: roundTrip(decodeCommand, ({ envelope, body }) =>
    encodeToBytes((writer) =>
      encodeCommand(envelope, encodeBody(body), writer, getRequiredVersion(body)),
    ),
  ),
};

const outcome: Target = {
  name: 'outcome',
  description: 'stored outcomes of a session',
  seeds: (await samples(anyOutcome)).map((sample) =>
    encodeToBytes((writer) => encodeOutcome(sample, writer)),
  ),
  run: roundTrip(decodeOutcome, (sample) =>
    encodeToBytes((writer) => encodeOutcome(sample, writer)),
  ),
};

const message: Target = {
  name: 'raft-message',
  description: 'consensus messages, from peers',
  seeds: (await samples(anyRaftMessage())).map((sample) =>
    encodeToBytes((writer) => encodeMessage(sample, writer)),
  ),
  run: roundTrip(decodeMessage, (sample) =>
    encodeToBytes((writer) => encodeMessage(sample, writer)),
  ),
};

const peer: Target = {
  name: 'peer-messages',
  description: 'all messages between members',
  seeds: (await samples(fc.array(anyPeerMessage(), { maxLength: 3 }))).map(encodePeerMessages),
  run: roundTrip(decodePeerMessages, encodePeerMessages),
};

const HELLO = {
  clusterEpoch: initialEpoch(asClusterId('c'.repeat(32))),
  memberId: asMemberId('1'.repeat(16)),
  name: 'r1',
  minProtocolVersion: 1,
  maxProtocolVersion: 1,
  proof: 'd'.repeat(64),
};

const hello: Target = {
  name: 'hello',
  description: 'the handshake of a peer, possibly unauthenticated',
  seeds: [encodeHello(HELLO), encodeHello({ ...HELLO, cluster: 'staging' })],
  run: roundTrip(decodeHello, encodeHello),
};

const run: Target = {
  name: 'run',
  description: 'log batches',
  seeds: (await samples(anyLogBatch())).map((sample) =>
    encodeToBytes((writer) => encodeLogBatch(sample, writer)),
  ),
  run: roundTrip(
    (bytes) => decodeLogBatch(new ByteReader(bytes)),
    (sample) => encodeToBytes((writer) => encodeLogBatch(sample, writer)),
  ),
};

const configuration: Target = {
  name: 'configuration',
  description: 'membership configurations in the log',
  seeds: (await samples(anyConfiguration())).map(encodeConfiguration),
  run: roundTrip(decodeConfiguration, encodeConfiguration),
};

/** Packs a row into one input: the key length, the key, then the value. */
function rowBytes(row: StateRow): Uint8Array {
  const { key, value } = encodeRow(row);
  return Uint8Array.from([key.length & 0xff, ...key, ...value]);
}

const row: Target = {
  name: 'row',
  description: 'rows of a checkpoint, from the disk and from a peer',
  seeds: (await samples(anyRow)).map(rowBytes),
  run: roundTrip((bytes) => {
    const keyEnd = 1 + (bytes[0] ?? 0);
    return decodeRow({ key: bytes.slice(1, keyEnd), value: bytes.slice(keyEnd) });
  }, rowBytes),
};

const rows: Target = {
  name: 'rows',
  description: 'a snapshot chunk sent to another member',
  seeds: [
    encodeRows(
      (await samples(anyRow, 5)).map((sample) => {
        const { key, value } = encodeRow(sample);
        return [key, value] as const;
      }),
    ),
  ],
  run: roundTrip(decodeRows, encodeRows),
};

const meta: Target = {
  name: 'checkpoint-meta',
  description: 'checkpoint metadata',
  seeds: [encodeCheckpointMeta(createMeta(7))],
  run: roundTrip(decodeCheckpointMeta, encodeCheckpointMeta),
};

const HEAD = {
  cluster: 'shop',
  clusterEpoch: HELLO.clusterEpoch,
  member: 'r1',
  takenMs: 1_790_000_000_000,
  meta: createMeta(7),
};

const backupHead: Target = {
  name: 'backup-head',
  description: 'the header of an untrusted backup file',
  seeds: [encodeBackupHeader(HEAD)],
  run: roundTrip(decodeBackupHeader, encodeBackupHeader),
};

const frame: Target = {
  name: 'frame',
  description: 'frames between members',
  seeds: (await samples(fc.uint8Array({ maxLength: 60 }))).map((bytes) =>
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
