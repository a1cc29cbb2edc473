/**
 * Golden-file tests that keep the on-disk formats backward compatible. The files in `files/` were
 * written by earlier versions of the code. They must decode to the expected values, and those
 * values must encode to the same bytes. Any layout change fails here; an intentional one needs a
 * new format version, code that reads the old one, and golden files for both. Regenerate the files
 * with `ROLLCALL_GOLDEN=write npx vitest run test/unit/golden`.
 */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { decodeCheckpointMeta } from '../../../src/codec/checkpoint.js';
import { decodeCommand } from '../../../src/codec/command.js';
import { COMMAND_KINDS } from '../../../src/codec/command-schemas.js';
import { decodeConfiguration, encodeConfiguration } from '../../../src/codec/log-batch.js';
import { decodeRow } from '../../../src/codec/row.js';
import { initialEpoch } from '../../../src/model/cluster-epoch.js';
import {
  FIRST_VERSION,
  MAX_SUPPORTED_VERSION,
  minVersionForCommand,
} from '../../../src/model/cluster-version.js';
import { readIdentity } from '../../../src/storage/identity.js';
import { scanSegment } from '../../../src/storage/log/scan.js';
import { MemoryDisk } from '../../../src/storage/memory-disk.js';
import { decodeStoredMeta } from '../../../src/storage/state-database.js';
import { openWal } from '../../../src/storage/wal.js';
import { encodeEntry } from '../../support/state/driver.js';
import { createRandom } from '../../support/storage/wal-support.js';
import {
  BODIES,
  CHECKPOINT,
  CONFIGURATIONS,
  checkpointDescription,
  encodeRow,
  exampleDisk,
  FOUNDERS,
  HARD_STATE,
  JSON_FILES,
  MASKED,
  NAMESPACES,
  OWNER,
  ROWS,
  RUNS,
  SEGMENT,
  storedDescription,
} from './examples.js';

const FOLDER = fileURLToPath(new URL('./files/', import.meta.url));
const ROW_FILE = 'rows.txt';
const BODY_FILE = 'bodies.txt';
const CHECKPOINT_FILE = 'checkpoint.hex';
const STORED_CHECKPOINT_FILE = 'checkpoint-2.hex';
const SEGMENT_FILE = `${SEGMENT}.hex`;
const CONFIGURATION_FILE = 'configurations.txt';
const BYTES_A_LINE = 32;

const disk = await exampleDisk();
const written: ReadonlyMap<string, string> = new Map([
  [SEGMENT_FILE, dump(disk.contents(SEGMENT))],
  [CHECKPOINT_FILE, dump(checkpointDescription())],
  [STORED_CHECKPOINT_FILE, dump(storedDescription())],
  [ROW_FILE, Object.keys(ROWS).map(rowLine).join('')],
  [BODY_FILE, Object.keys(BODIES).map(bodyLine).join('')],
  [CONFIGURATION_FILE, Object.keys(CONFIGURATIONS).map(configurationLine).join('')],
  ...JSON_FILES.map(
    (name) => [`${name}.txt`, Buffer.from(disk.contents(name)).toString()] as const,
  ),
]);
if (process.env.ROLLCALL_GOLDEN === 'write') {
  for (const [name, text] of written) writeFileSync(`${FOLDER}${name}`, text);
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}

function dump(bytes: Uint8Array): string {
  const text = hex(bytes);
  return `${text.match(new RegExp(`.{1,${BYTES_A_LINE * 2}}`, 'g'))!.join('\n')}\n`;
}

function undump(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text.replaceAll('\n', ''), 'hex'));
}

function rowLine(name: string): string {
  const { key, value } = encodeRow(ROWS[name]!);
  return `${name}\n  ${hex(key)}\n  ${hex(value)}\n`;
}

function askingOf(name: string) {
  return NAMESPACES[name] === undefined ? {} : { namespace: NAMESPACES[name] };
}

function bodyLine(name: string): string {
  return `${name}\n  ${hex(encodeEntry(BODIES[name]!, askingOf(name)))}\n`;
}

function configurationLine(name: string): string {
  return `${name}\n  ${hex(encodeConfiguration(CONFIGURATIONS[name]!))}\n`;
}

function golden(name: string): string {
  return readFileSync(`${FOLDER}${name}`, 'utf8');
}

test('everything that a member writes to disk matches the golden files byte for byte', () => {
  expect(readdirSync(FOLDER).sort()).toEqual([...written.keys()].sort());
  for (const [name, text] of written) expect(text, name).toBe(golden(name));
});

/**
 * Number of command kinds in the first release. A member of that release stops when it reads any
 * other kind.
 */
const FIRST_KINDS = 34;

test('every new command kind declares its version in model/cluster-version.ts and has an example in examples.ts', () => {
  const shown = new Set(Object.values(BODIES).map(({ kind }) => kind));
  const newer = COMMAND_KINDS.slice(FIRST_KINDS);
  const isKnown = (version: number) => version > FIRST_VERSION && version <= MAX_SUPPORTED_VERSION;
  expect(COMMAND_KINDS[FIRST_KINDS - 1]).toBe('reportTimeout');
  expect(newer.filter((kind) => !isKnown(minVersionForCommand(kind)))).toEqual([]);
  expect(newer.filter((kind) => !shown.has(kind))).toEqual([]);
});

describe('the golden log segment', () => {
  const read = () => undump(golden(SEGMENT_FILE));

  test('scanning the golden log segment yields the expected operations', () => {
    const scan = scanSegment(read(), { owner: OWNER, number: 1 });
    expect(scan.verdict).toEqual({ type: 'sound' });
    expect(scan.preamble).toMatchObject({ ...OWNER, number: 1 });
    expect(scan.hardState).toEqual(HARD_STATE);
    const runs = scan.operations.filter(({ type }) => type === 'run');
    expect(runs.map((operation) => 'run' in operation && plain(operation.run))).toEqual(
      [...RUNS, MASKED].map(plain),
    );
    expect(scan.operations.find(({ type }) => type === 'trim')).toEqual({
      type: 'trim',
      base: CHECKPOINT.snapshot,
    });
  });

  test('log recovery from the golden segment yields the expected base, hard state and entries', async () => {
    const found = new MemoryDisk();
    found.overwrite(SEGMENT, read());
    const options = { ...OWNER, founders: FOUNDERS, random: createRandom(2) };
    const { recovered } = await openWal(found, options);
    expect(recovered.damage).toBeUndefined();
    expect(recovered.base).toEqual(CHECKPOINT.snapshot);
    expect(recovered.hardState).toEqual(HARD_STATE);
    expect(recovered.runs.map(plain)).toEqual([RUNS[1]!, MASKED].map(plain));
  });
});

describe('the golden checkpoint rows', () => {
  const lines = golden(ROW_FILE).split('\n');
  const found = Array.from({ length: Math.floor(lines.length / 3) }, (_, i) => ({
    name: lines[i * 3]!,
    key: undump(lines[i * 3 + 1]!.trim()),
    value: undump(lines[i * 3 + 2]!.trim()),
  }));

  test.each(found)('the golden row for $name decodes to its example and encodes to the same bytes', ({ name, key, value }) => {
    expect(decodeRow({ key, value })).toEqual(ROWS[name]);
    expect(encodeRow(ROWS[name]!)).toEqual({ key, value });
  });

  test('the golden row keys cover every table and sort by table, with parents before children', () => {
    const keys = found.map(({ key }) => Buffer.from(key));
    expect([...keys].sort(Buffer.compare)).toEqual(keys);
    expect(new Set(keys.map((key) => key[0]))).toEqual(
      new Set([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]),
    );
  });
});

test.each(Object.entries(BODIES))('the golden log entry for %s decodes to its example command', (name, body) => {
  const [, bytes = ''] = golden(BODY_FILE).split(`${name}\n  `);
  expect(decodeCommand(undump(bytes.split('\n')[0]!))?.body).toEqual(body);
});

test.each(Object.entries(CONFIGURATIONS))('the golden Raft configuration decodes to its example: %s', (name, configuration) => {
  const [, bytes = ''] = golden(CONFIGURATION_FILE).split(`${name}\n  `);
  expect(decodeConfiguration(undump(bytes.split('\n')[0]!))).toEqual(configuration);
});

test('the golden checkpoint metadata decodes in both its wire form and its stored form', () => {
  expect(decodeCheckpointMeta(undump(golden(CHECKPOINT_FILE)))).toEqual(CHECKPOINT);
  expect(decodeStoredMeta(undump(golden(STORED_CHECKPOINT_FILE)))).toEqual(CHECKPOINT);
});

test('the golden identity.json decodes to the expected member identity', async () => {
  const found = new MemoryDisk();
  found.overwrite('identity.json', new Uint8Array(Buffer.from(golden('identity.json.txt'))));
  const { memberId, clusterId } = OWNER;
  const identity = {
    memberId,
    history: initialEpoch(clusterId),
    founders: FOUNDERS,
    version: 12,
    boot: 4,
    name: 'r1',
  };
  expect(await readIdentity(found)).toEqual(identity);
});

test('the golden quarantine.json is recovered with its reason and hard state flag', async () => {
  const found = await exampleDisk();
  found.overwrite('quarantine.json', new Uint8Array(Buffer.from(golden('quarantine.json.txt'))));
  const options = { ...OWNER, founders: FOUNDERS, random: createRandom(2) };
  const { recovered } = await openWal(found, options);
  expect(recovered).toMatchObject({ damage: 'no frame at 4096', hardStateIntact: true });
});

/**
 * Converts a log batch to plain values, so that views on larger buffers are compared by content.
 */
function plain(run: (typeof RUNS)[number]) {
  return { ...run, bytes: hex(run.bytes), offsets: [...run.offsets] };
}
