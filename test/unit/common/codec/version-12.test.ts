/** Tests the parts of the conversion that the fixture of test/e2e/core/released-data does not reach. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { listFiles, root } from '../../../../scripts/staleness.mjs';
import { decodeRow } from '../../../../src/common/codec/checkpoint-row.js';
import { convertRow, convertSettings } from '../../../../src/common/codec/version-12.js';

const STAMP = { version: 4, revision: 90 };
const SPLIT = {
  'split.tag': 'v=a=b',
  'split.weight': '0.5',
  'split.seed': 's',
  'split.old': '[""]',
};

test('a repeated step, a shortage and an approved version without a value move to the release', () => {
  const fields = { ...SPLIT, 'split.round': '2', 'versions.shortage': '6', requireRollout: 'v=' };
  expect(convertSettings({ fields: { ...fields, 'x-a': '1.5' } }, STAMP)).toEqual({
    policy: '',
    minimumHealthy: 0,
    fields: { 'x-a': '1.5' },
    ...STAMP,
    release: {
      split: { tag: 'v', value: 'a=b', weight: 0.5, seed: 's', oldValues: [''], round: 2 },
      approved: { tag: 'v', value: '' },
      shortage: 6,
      ...STAMP,
    },
  });
});

test.each(Object.keys(SPLIT))('a split without %s stays unset, as version 12 read it', (name) => {
  const { release } = convertSettings({ fields: { ...SPLIT, [name]: '' } }, STAMP);
  expect(release).toEqual(STAMP);
});

test('automatic upgrades stay on, at version 13', () => {
  const [key, value] = convertRow([Uint8Array.of(8), Uint8Array.of(12, 12, 1)])!;
  expect(decodeRow({ key, value })).toEqual({ table: 'version', version: 13, isAuto: true });
});

test('a row of another format, or a truncated one, is malformed', () => {
  for (const value of [[13, 12, 1], [12, 12], []])
    expect(convertRow([Uint8Array.of(8), Uint8Array.from(value)])).toBeUndefined();
});

test('only the readers of backups and of cached lists import the conversion', () => {
  const isImporter = (file: string) =>
    readFileSync(join(root, file), 'utf8').includes('/version-12.js');
  expect(listFiles('src').filter(isImporter)).toEqual([
    'src/client/discovery/disk-cache.ts',
    'src/server/backup/backup-file.ts',
  ]);
});
