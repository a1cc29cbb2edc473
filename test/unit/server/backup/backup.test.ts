/**
 * Tests the backup file format: writing a backup atomically, and detecting corruption when reading
 * it.
 */
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  FIRST_VERSION,
  MAX_SUPPORTED_VERSION,
} from '../../../../src/common/model/cluster-version.js';
import { verifyBackup, writeBackup } from '../../../../src/server/backup/backup-file.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { redact } from '../../../support/assertions/redact.js';
import { createSampleState, generateBackupBlocks } from '../../../support/builders/backup.js';

const dir = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
const file = join(dir, 'whole');
let intact: Buffer;

beforeAll(async () => {
  const progressSizes: number[] = [];
  const bytes = await writeBackup(file, generateBackupBlocks(createSampleState()), (size) =>
    progressSizes.push(size),
  );
  intact = readFileSync(file);
  expect([intact.length, progressSizes.at(-1)]).toEqual([bytes, bytes]);
});

afterAll(() => rmSync(dir, { recursive: true }));

const inspectBytes = (bytes: Uint8Array) => {
  const corrupted = join(dir, 'harmed');
  writeFileSync(corrupted, bytes);
  return verifyBackup(corrupted);
};

test('inspecting a backup reports its cluster, member, epoch and the counts of its contents', async () => {
  expect(await verifyBackup(file)).toMatchObject({
    head: { cluster: 'shop', member: 'r2', clusterEpoch: { generation: 1 } },
    nodes: 29,
    instances: 3,
    sessions: 3,
    bytes: intact.length,
  });
});

test('any corrupted byte in a backup is detected, and the reported byte range contains it', async () => {
  const step = 31;
  for (let offset = 0; offset < intact.length; offset += step) {
    const corrupted = Buffer.from(intact);
    corrupted[offset]! ^= 1 << (offset % 8);
    const error: Error = await inspectBytes(corrupted).then(
      () => expect.fail(`the corruption at byte ${offset} was not detected`),
      (thrown) => thrown,
    );
    if (offset < 17) continue;
    const [, from, to] = /\b(\d+)\D+(\d+)\b/.exec(redact(error.message)) ?? [];
    expect([Number(from) <= offset, offset < Number(to)], `${offset}: ${error.message}`).toEqual([
      true,
      true,
    ]);
  }
});

test('a backup truncated at any length is reported as incomplete, not as corrupted data', async () => {
  const messages = new Set<string>();
  for (let length = 1; length < intact.length; length += 301) {
    const error = await inspectBytes(intact.subarray(0, length)).catch((reason) => reason);
    expect(error).toEqual(errorWith('CORRUPT', String(length)));
    messages.add(redact(error.message, { folder: dir, length }));
  }
  expect([...messages]).toMatchInlineSnapshot(`
    [
      "CORRUPT: <folder>/harmed is truncated at byte <length>",
    ]
  `);
});

test.each([
  ['an empty file', () => Buffer.alloc(0), 'CORRUPT'],
  ['a file that is not a backup', () => Buffer.from('{"name":"web"}'), 'INVALID_ARGUMENT'],
  ['two concatenated backups', () => Buffer.concat([intact, intact]), 'CORRUPT'],
  [
    'a backup in a newer format',
    () => Buffer.concat([intact.subarray(0, 16), Buffer.from([9]), intact.subarray(17)]),
    'NEWER_VERSION',
  ],
  [
    'a backup in a pre-release format',
    () => Buffer.concat([intact.subarray(0, 16), Buffer.from([1]), intact.subarray(17)]),
    'OLDER_VERSION',
  ],
])('reading %s as a backup fails with a specific error', async (_, bytes, code) => {
  const error = await inspectBytes(bytes()).catch((reason) => reason);
  expect(error).toEqual(errorWith(code));
  expect(redact(error.message, { folder: dir, length: intact.length })).toMatchSnapshot();
});

test.each([
  [MAX_SUPPORTED_VERSION + 1, 'NEWER_VERSION'],
  [FIRST_VERSION - 2, 'OLDER_VERSION'],
])('a backup of cluster version %i is rejected with %s', async (version, code) => {
  const file = join(dir, code);
  await writeBackup(file, generateBackupBlocks(createSampleState(), version));
  await expect(verifyBackup(file)).rejects.toMatchObject({ code });
});

test('a backup that fails midway leaves no partial file, and keeps an existing file at the same path', async () => {
  async function* failingSource() {
    yield* generateBackupBlocks(createSampleState());
    throw new Error('gone');
  }
  const before = readdirSync(dir);
  await expect(writeBackup(join(dir, 'new'), failingSource())).rejects.toThrow('gone');
  await expect(writeBackup(file, failingSource())).rejects.toThrow('gone');
  await expect(writeBackup(dir, failingSource())).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
  expect(existsSync(join(dir, 'new'))).toBe(false);
  expect(readdirSync(dir)).toEqual(before);
  expect(readFileSync(file).equals(intact)).toBe(true);
});

test('a backup of version 12 is verified against its own digest before it is converted', async () => {
  const fixture = '../../../e2e/core/released-data/fixtures/63fdc8373/backup';
  const bytes = readFileSync(new URL(fixture, import.meta.url));
  const blocks: Buffer[] = [];
  for (let offset = 17; bytes.readUInt32LE(offset) > 0; offset += 12 + blocks.at(-1)!.length)
    blocks.push(bytes.subarray(offset + 12, offset + 12 + bytes.readUInt32LE(offset)));
  const rewriteAndVerify = async () => {
    await writeBackup(join(dir, 'old'), Readable.from(blocks));
    return verifyBackup(join(dir, 'old'));
  };
  expect(await rewriteAndVerify()).toMatchObject({ head: { meta: { formatVersion: 13 } } });
  bytes.write('READ', bytes.indexOf('read only'));
  await expect(rewriteAndVerify()).rejects.toEqual(errorWith('CORRUPT'));
});
