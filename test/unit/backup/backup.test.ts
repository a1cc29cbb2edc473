/**
 * Tests the backup file format: writing a backup atomically, and detecting corruption when reading
 * it.
 */
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { verifyBackup, writeBackup } from '../../../src/backup/backup-file.js';
import { MAX_SUPPORTED_VERSION } from '../../../src/model/cluster-version.js';
import { createSampleState, generateBackupBlocks } from '../../support/backup.js';
import { errorWith } from '../../support/errors.js';
import { redact } from '../../support/redact.js';

const folder = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
const file = join(folder, 'whole');
let whole: Buffer;

beforeAll(async () => {
  const grown: number[] = [];
  const bytes = await writeBackup(file, generateBackupBlocks(createSampleState()), (more) =>
    grown.push(more),
  );
  whole = readFileSync(file);
  expect([whole.length, grown.at(-1)]).toEqual([bytes, bytes]);
});

afterAll(() => rmSync(folder, { recursive: true }));

const survey = (bytes: Uint8Array) => {
  const harmed = join(folder, 'harmed');
  writeFileSync(harmed, bytes);
  return verifyBackup(harmed);
};

test('inspecting a backup reports its cluster, member, epoch and the counts of its contents', async () => {
  expect(await verifyBackup(file)).toMatchObject({
    head: { cluster: 'shop', member: 'r2', history: { generation: 1 } },
    nodes: 29,
    instances: 3,
    sessions: 3,
    bytes: whole.length,
  });
});

test('any corrupted byte in a backup is detected, and the reported byte range contains it', async () => {
  const step = 31;
  for (let at = 0; at < whole.length; at += step) {
    const harmed = Buffer.from(whole);
    harmed[at]! ^= 1 << (at % 8);
    const error: Error = await survey(harmed).then(
      () => expect.fail(`the corruption at byte ${at} was not detected`),
      (found) => found,
    );
    if (at < 17) continue;
    const [, from, to] = /\b(\d+)\D+(\d+)\b/.exec(redact(error.message)) ?? [];
    expect([Number(from) <= at, at < Number(to)], `${at}: ${error.message}`).toEqual([true, true]);
  }
});

test('a backup truncated at any length is reported as incomplete, not as corrupted data', async () => {
  const messages = new Set<string>();
  for (let length = 1; length < whole.length; length += 301) {
    const error = await survey(whole.subarray(0, length)).catch((reason) => reason);
    expect(error).toEqual(errorWith('CORRUPT', String(length)));
    messages.add(redact(error.message, { folder, length }));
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
  ['two concatenated backups', () => Buffer.concat([whole, whole]), 'CORRUPT'],
  [
    'a backup in a newer format',
    () => Buffer.concat([whole.subarray(0, 16), Buffer.from([9]), whole.subarray(17)]),
    'NEWER_VERSION',
  ],
  [
    'a backup in a pre-release format',
    () => Buffer.concat([whole.subarray(0, 16), Buffer.from([1]), whole.subarray(17)]),
    'OLDER_VERSION',
  ],
])('reading %s as a backup fails with a specific error', async (_, bytes, code) => {
  const error = await survey(bytes()).catch((reason) => reason);
  expect(error).toEqual(errorWith(code));
  expect(redact(error.message, { folder, length: whole.length })).toMatchSnapshot();
});

test('a backup of a newer cluster version is rejected with NEWER_VERSION', async () => {
  const newer = join(folder, 'newer');
  await writeBackup(newer, generateBackupBlocks(createSampleState(), MAX_SUPPORTED_VERSION + 1));
  await expect(verifyBackup(newer)).rejects.toMatchObject({ code: 'NEWER_VERSION' });
});

test('a backup whose source fails midway leaves no new file and keeps the existing one', async () => {
  async function* broken() {
    yield* generateBackupBlocks(createSampleState());
    throw new Error('gone');
  }
  const before = readdirSync(folder);
  await expect(writeBackup(join(folder, 'new'), broken())).rejects.toThrow('gone');
  await expect(writeBackup(file, broken())).rejects.toThrow('gone');
  await expect(writeBackup(folder, broken())).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(existsSync(join(folder, 'new'))).toBe(false);
  expect(readdirSync(folder)).toEqual(before);
  expect(readFileSync(file).equals(whole)).toBe(true);
});
