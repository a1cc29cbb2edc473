/**
 * Golden-file tests that keep the on-disk formats backward compatible. The files in `files/` were
 * written by earlier versions of the code. They must decode to the expected values, and those
 * values must encode to the same bytes. Any layout change fails here; an intentional one needs a
 * new format version, code that reads the old one, and golden files for both. Regenerate the files
 * with `ROLLCALL_GOLDEN=write npx vitest run test/unit/common/codec/golden`.
 */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { decodeCheckpointMeta } from '../../../../../src/common/codec/checkpoint.js';
import { decodeRow } from '../../../../../src/common/codec/checkpoint-row.js';
import { decodeCommand } from '../../../../../src/common/codec/command.js';
import { COMMAND_KINDS } from '../../../../../src/common/codec/command-schemas.js';
import {
  decodeConfiguration,
  encodeConfiguration,
} from '../../../../../src/common/codec/log-batch.js';
import { initialEpoch } from '../../../../../src/common/model/cluster-epoch.js';
import {
  FIRST_VERSION,
  MAX_SUPPORTED_VERSION,
  minVersionForCommand,
} from '../../../../../src/common/model/cluster-version.js';
import { scanSegment } from '../../../../../src/server/storage/log/segment-scan.js';
import { readIdentity } from '../../../../../src/server/storage/member-identity.js';
import { decodeStoredMeta } from '../../../../../src/server/storage/state-database.js';
import { openWal } from '../../../../../src/server/storage/wal.js';
import { MemoryDisk } from '../../../../../src/testing/memory-disk.js';
import { encodeEntry } from '../../../../support/state/driver.js';
import { createRandom } from '../../../../support/storage/wal-support.js';
import {
  BODIES,
  CHECKPOINT,
  CONFIGURATIONS,
  createExampleDisk,
  encodeRow,
  encodeStoredCheckpointMeta,
  encodeWireCheckpointMeta,
  HARD_STATE,
  INITIAL_CONFIGURATION,
  JSON_FILES,
  LOG_BATCHES,
  MASKED_BATCH,
  NAMESPACES,
  OWNER,
  ROWS,
  SEGMENT,
} from './examples.js';

const GOLDEN_DIR = fileURLToPath(new URL('./files/', import.meta.url));
const ROW_FILE = 'rows.txt';
const BODY_FILE = 'bodies.txt';
const CHECKPOINT_FILE = 'checkpoint.hex';
const STORED_CHECKPOINT_FILE = 'checkpoint-2.hex';
const SEGMENT_FILE = `${SEGMENT}.hex`;
const CONFIGURATION_FILE = 'configurations.txt';
const BYTES_PER_LINE = 32;

const disk = await createExampleDisk();
const generatedFiles: ReadonlyMap<string, string> = new Map([
  [SEGMENT_FILE, toHexDump(disk.contents(SEGMENT))],
  [CHECKPOINT_FILE, toHexDump(encodeWireCheckpointMeta())],
  [STORED_CHECKPOINT_FILE, toHexDump(encodeStoredCheckpointMeta())],
  [ROW_FILE, Object.keys(ROWS).map(formatRowEntry).join('')],
  [BODY_FILE, Object.keys(BODIES).map(formatBodyEntry).join('')],
  [CONFIGURATION_FILE, Object.keys(CONFIGURATIONS).map(formatConfigurationEntry).join('')],
  ...JSON_FILES.map(
    (name) => [`${name}.txt`, Buffer.from(disk.contents(name)).toString()] as const,
  ),
]);
if (process.env.ROLLCALL_GOLDEN === 'write') {
  for (const [name, text] of generatedFiles) writeFileSync(`${GOLDEN_DIR}${name}`, text);
}

function toHex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}

function toHexDump(bytes: Uint8Array): string {
  const text = toHex(bytes);
  return `${text.match(new RegExp(`.{1,${BYTES_PER_LINE * 2}}`, 'g'))!.join('\n')}\n`;
}

function fromHexDump(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text.replaceAll('\n', ''), 'hex'));
}

function formatRowEntry(name: string): string {
  const { key, value } = encodeRow(ROWS[name]!);
  return `${name}\n  ${toHex(key)}\n  ${toHex(value)}\n`;
}

function getEnvelopeOverrides(name: string) {
  return NAMESPACES[name] === undefined ? {} : { namespace: NAMESPACES[name] };
}

function formatBodyEntry(name: string): string {
  return `${name}\n  ${toHex(encodeEntry(BODIES[name]!, getEnvelopeOverrides(name)))}\n`;
}

function formatConfigurationEntry(name: string): string {
  return `${name}\n  ${toHex(encodeConfiguration(CONFIGURATIONS[name]!))}\n`;
}

function readGoldenFile(name: string): string {
  return readFileSync(`${GOLDEN_DIR}${name}`, 'utf8');
}

test('everything that a member writes to disk matches the golden files byte for byte', () => {
  expect(readdirSync(GOLDEN_DIR).sort()).toEqual([...generatedFiles.keys()].sort());
  for (const [name, text] of generatedFiles) expect(text, name).toBe(readGoldenFile(name));
});

/**
 * Number of command kinds in the first release. A member of that release stops when it reads any
 * other kind.
 */
const FIRST_RELEASE_KIND_COUNT = 59;

test('every new command kind declares its version in model/cluster-version.ts and has an example in examples.ts', () => {
  const kindsWithExample = new Set(Object.values(BODIES).map(({ kind }) => kind));
  const newerKinds = COMMAND_KINDS.slice(FIRST_RELEASE_KIND_COUNT);
  const isKnown = (version: number) => version > FIRST_VERSION && version <= MAX_SUPPORTED_VERSION;
  expect(COMMAND_KINDS[FIRST_RELEASE_KIND_COUNT - 1]).toBe('setRelease');
  expect(newerKinds.filter((kind) => !isKnown(minVersionForCommand(kind)))).toEqual([]);
  expect(newerKinds.filter((kind) => !kindsWithExample.has(kind))).toEqual([]);
});

describe('the golden log segment', () => {
  const readGoldenSegment = () => fromHexDump(readGoldenFile(SEGMENT_FILE));

  test('scanning the golden log segment yields the expected operations', () => {
    const scan = scanSegment(readGoldenSegment(), { owner: OWNER, number: 1 });
    expect(scan.verdict).toEqual({ type: 'intact' });
    expect(scan.preamble).toMatchObject({ ...OWNER, number: 1 });
    expect(scan.hardState).toEqual(HARD_STATE);
    const batchOperations = scan.operations.filter(({ type }) => type === 'run');
    expect(
      batchOperations.map((operation) => 'run' in operation && toComparable(operation.run)),
    ).toEqual([...LOG_BATCHES, MASKED_BATCH].map(toComparable));
    expect(scan.operations.find(({ type }) => type === 'trim')).toEqual({
      type: 'trim',
      base: CHECKPOINT.snapshot,
    });
  });

  test('log recovery from the golden segment yields the expected base, hard state and entries', async () => {
    const goldenDisk = new MemoryDisk();
    goldenDisk.overwrite(SEGMENT, readGoldenSegment());
    const options = {
      ...OWNER,
      initialConfiguration: INITIAL_CONFIGURATION,
      random: createRandom(2),
    };
    const { recovered } = await openWal(goldenDisk, options);
    expect(recovered.damage).toBeUndefined();
    expect(recovered.base).toEqual(CHECKPOINT.snapshot);
    expect(recovered.hardState).toEqual(HARD_STATE);
    expect(recovered.runs.map(toComparable)).toEqual(
      [LOG_BATCHES[1]!, MASKED_BATCH].map(toComparable),
    );
  });
});

describe('the golden checkpoint rows', () => {
  const lines = readGoldenFile(ROW_FILE).split('\n');
  const goldenRows = Array.from({ length: Math.floor(lines.length / 3) }, (_, i) => ({
    name: lines[i * 3]!,
    key: fromHexDump(lines[i * 3 + 1]!.trim()),
    value: fromHexDump(lines[i * 3 + 2]!.trim()),
  }));

  test.each(goldenRows)(
    'the golden row for $name decodes to its example and encodes to the same bytes',
    ({ name, key, value }) => {
      expect(decodeRow({ key, value })).toEqual(ROWS[name]);
      expect(encodeRow(ROWS[name]!)).toEqual({ key, value });
    },
  );

  test('the golden row keys cover every table and sort by table, with parents before children', () => {
    const keys = goldenRows.map(({ key }) => Buffer.from(key));
    expect([...keys].sort(Buffer.compare)).toEqual(keys);
    expect(new Set(keys.map((key) => key[0]))).toEqual(
      new Set([
        1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 15, 16, 18, 19, 20, 21, 22, 23, 24, 25, 26,
      ]),
    );
  });
});

test.each(Object.entries(BODIES))(
  'the golden log entry for %s decodes to its example command',
  (name, body) => {
    const [, bytes = ''] = readGoldenFile(BODY_FILE).split(`${name}\n  `);
    expect(decodeCommand(fromHexDump(bytes.split('\n')[0]!))?.body).toEqual(body);
  },
);

test.each(Object.entries(CONFIGURATIONS))(
  'the golden Raft configuration decodes to its example: %s',
  (name, configuration) => {
    const [, bytes = ''] = readGoldenFile(CONFIGURATION_FILE).split(`${name}\n  `);
    expect(decodeConfiguration(fromHexDump(bytes.split('\n')[0]!))).toEqual(configuration);
  },
);

test('the golden checkpoint metadata decodes in both its wire form and its stored form', () => {
  expect(decodeCheckpointMeta(fromHexDump(readGoldenFile(CHECKPOINT_FILE)))).toEqual(CHECKPOINT);
  expect(decodeStoredMeta(fromHexDump(readGoldenFile(STORED_CHECKPOINT_FILE)))).toEqual(CHECKPOINT);
});

test('the golden identity.json decodes to the expected member identity', async () => {
  const goldenDisk = new MemoryDisk();
  goldenDisk.overwrite(
    'identity.json',
    new Uint8Array(Buffer.from(readGoldenFile('identity.json.txt'))),
  );
  const { memberId, clusterId } = OWNER;
  const identity = {
    memberId,
    clusterEpoch: initialEpoch(clusterId),
    initialConfiguration: INITIAL_CONFIGURATION,
    version: 13,
    boot: 4,
    name: 'r1',
  };
  expect(await readIdentity(goldenDisk)).toEqual(identity);
});

test('the golden quarantine.json is recovered with its reason and hard state flag', async () => {
  const goldenDisk = await createExampleDisk();
  goldenDisk.overwrite(
    'quarantine.json',
    new Uint8Array(Buffer.from(readGoldenFile('quarantine.json.txt'))),
  );
  const options = {
    ...OWNER,
    initialConfiguration: INITIAL_CONFIGURATION,
    random: createRandom(2),
  };
  const { recovered } = await openWal(goldenDisk, options);
  expect(recovered).toMatchObject({ damage: 'no frame at 4096', hardStateIntact: true });
});

/**
 * Converts a log batch to plain values, so that views on larger buffers are compared by content.
 */
function toComparable(run: (typeof LOG_BATCHES)[number]) {
  return { ...run, bytes: toHex(run.bytes), offsets: [...run.offsets] };
}
