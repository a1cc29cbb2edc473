/**
 * Tests that after any damage to a file in a LevelDB directory, reading the database either reports
 * the damage or returns what was written. The one exception is a truncated LevelDB log, which may
 * yield an older state, because the Raft log still has the missing entries. The test runs in a
 * child process, because LevelDB aborts on some corrupt tables.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { Level } from 'level';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, test } from 'vitest';
import {
  crc32c,
  LOG_BLOCK_BYTES,
  Manifest,
} from '../../../src/server/storage/level/verify-checksums.js';
import { createLevelDatabases } from '../../../src/server/storage/level-state-database.js';
import { redact } from '../../support/assertions/redact.js';
import { collectRows } from '../../support/contract/state-database.js';
import {
  encodeAddedTables,
  encodeFragment,
  FIRST,
  FULL,
  LAST,
  MIDDLE,
} from '../../support/storage/level-support.js';

const SEEDS = 120;
const MEGABYTES_MAX = 400;

test('damage to any LevelDB file at any offset is detected, or leaves the state readable and correct', async () => {
  const script = fileURLToPath(
    new URL('../../support/programs/damaged-state.mjs', import.meta.url),
  );
  const dir = await mkdtemp(join(tmpdir(), 'rollcall-damaged-'));
  const child = spawn(process.execPath, [script, dir, '1', String(SEEDS + 1)]);
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await rm(dir, { recursive: true, force: true });
  });
  const [output, errors] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'close'),
  ]);
  const [files, ...lines] = output.trimEnd().split('\n');
  expect(errors).toBe('');
  expect(files!.match(/\.ldb/g)).toHaveLength(3);
  const memory = Number(/^megabytes (\d+)$/.exec(lines.pop()!)?.[1]);
  const unexpected: string[] = [];
  const outcomes = new Set<string>();
  for (let i = 0; i < lines.length; i += 2) {
    const [mutation, outcome] = [lines[i]!, lines[i + 1]!];
    outcomes.add(outcome);
    const isLog = /\d+\.log: /.test(mutation);
    if (!['damage', 'mismatch', 'whole', ...(isLog ? ['older'] : [])].includes(outcome))
      unexpected.push(`${mutation}: ${outcome}`);
  }
  expect(unexpected).toEqual([]);
  expect(lines).toHaveLength(2 * SEEDS);
  expect([...outcomes]).toEqual(expect.arrayContaining(['damage', 'whole', 'older']));
  expect(memory).toBeLessThan(MEGABYTES_MAX);
});

describe('LevelDB table verification', () => {
  let directory: string;
  const pathOf = (name: string) => join(directory, 'state-1', name);
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'rollcall-tables-'));
  });
  afterEach(() => rm(directory, { recursive: true }));

  const makeKey = (i: number) => Buffer.from(`/a/rather/long/path/of/a/node/number-${i}`);

  async function writeTable(
    rows: number,
    options: { readonly compression: boolean },
  ): Promise<string> {
    const coding = { keyEncoding: 'view', valueEncoding: 'view' } as const;
    const level = new Level<Uint8Array, Uint8Array>(pathOf(''), { ...coding, ...options });
    const value = Buffer.alloc(200, 'value');
    await level.batch(
      Array.from({ length: rows }, (_, i) => ({ type: 'put', key: makeKey(i), value })),
    );
    await level.close();
    // Reopening makes LevelDB convert its log into a table.
    await level.open(options);
    await level.close();
    return (await readdir(pathOf(''))).find((name) => name.endsWith('.ldb'))!;
  }

  async function countRows(): Promise<number> {
    const state = await createLevelDatabases(directory).open('state-1', 'existing');
    const rows = await collectRows(state.rows());
    await state.close();
    return rows.length;
  }

  async function flipBit(name: string, pickOffset: (bytes: Buffer) => number): Promise<void> {
    const bytes = await readFile(pathOf(name));
    bytes[pickOffset(bytes)]! ^= 1;
    await writeFile(pathOf(name), bytes);
  }

  it('a corrupt LevelDB table is reported with its name and the offset of the damaged block', async () => {
    const table = await writeTable(100, { compression: false });
    expect(await countRows()).toBe(100);
    await flipBit(table, () => 5_000);
    const failure = await countRows().then(() => '', String);
    expect(redact(failure, { table, offset: /\d+/g })).toMatchInlineSnapshot(
      `"StateDamage: <table>: the block at offset <offset> does not match its checksum"`,
    );
  });

  it('compressed LevelDB tables from an earlier version are readable, and their checksums are verified', async () => {
    const table = await writeTable(1_000, { compression: true });
    expect(await countRows()).toBe(1_000);
    const footer = (await readFile(pathOf(table))).subarray(-48 - 5);
    expect(footer[0]).toBe(1); // The index block's type byte: compressed.
    await flipBit(table, (bytes) => bytes.length - 60);
    await expect(countRows()).rejects.toMatchObject({ name: 'StateDamage' });
  });

  it('only LevelDB tables listed in the manifest are verified, since a crash can leave others half written', async () => {
    const table = await writeTable(100, { compression: false });
    const bytes = await readFile(pathOf(table));
    await writeFile(pathOf('000999.ldb'), bytes.subarray(0, 1_000));
    expect(await countRows()).toBe(100);
    await rm(pathOf(table));
    const failure = await countRows().then(() => '', String);
    expect(redact(failure, { table })).toMatchInlineSnapshot(`"StateDamage: <table> is missing"`);
  });
});

describe('the LevelDB manifest parser', () => {
  it('the manifest parser reassembles a record that spans several blocks', () => {
    const record = encodeAddedTables(128, 128 + 9_000);
    const payloadBytes = LOG_BLOCK_BYTES - 7;
    const manifest = new Manifest();
    manifest.add(encodeFragment(FIRST, record.subarray(0, payloadBytes)));
    manifest.add(encodeFragment(MIDDLE, record.subarray(payloadBytes, 2 * payloadBytes)));
    manifest.add(encodeFragment(LAST, record.subarray(2 * payloadBytes)));
    expect(manifest.tables.size).toBe(9_000);
  });

  it('the manifest parser tolerates a truncated last record but rejects incomplete records elsewhere', () => {
    const completeRecord = encodeFragment(FULL, encodeAddedTables(128, 130));
    const nextRecord = encodeFragment(FULL, encodeAddedTables(130, 131));
    for (let length = 0; length < nextRecord.length; length++) {
      const manifest = new Manifest();
      manifest.add(Buffer.concat([completeRecord, nextRecord.subarray(0, length)]));
      expect(manifest.tables.size).toBe(2);
    }
    const orphanedFragment = Buffer.concat([
      encodeFragment(LAST, encodeAddedTables(128, 129)),
      completeRecord,
    ]);
    expect(() => new Manifest().add(orphanedFragment)).toThrowErrorMatchingInlineSnapshot(
      `[DecodeError: a record is incomplete]`,
    );
    expect(() =>
      new Manifest().add(
        Buffer.concat([encodeFragment(FIRST, encodeAddedTables(1, 2)), completeRecord]),
      ),
    ).toThrow();
  });
});

test('crc32c matches the published test vectors, both in one call and incrementally', () => {
  expect(crc32c(Buffer.from('123456789'))).toBe(0xe3069283);
  expect(crc32c(new Uint8Array(32))).toBe(0x8a9136aa);
  expect(crc32c(Buffer.from('6789'), crc32c(Buffer.from('12345')))).toBe(0xe3069283);
});
