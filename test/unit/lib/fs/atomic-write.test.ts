import {
  chmodSync,
  lstatSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { expect, test } from 'vitest';
import { writeWhole } from '../../../../src/lib/fs/atomic-write.js';
import { MODE, setUpWrites } from '../../../support/whole-files.js';

test('a file is made, or replaced by one with the mode that was asked for', async () => {
  const { folder, at, write } = setUpWrites();
  await write('made', 'one');
  writeFileSync(at('there'), 'old');
  chmodSync(at('there'), 0o666);
  await write('there', 'two');
  expect([readFileSync(at('made'), 'utf8'), readFileSync(at('there'), 'utf8')]).toEqual([
    'one',
    'two',
  ]);
  expect(statSync(at('there')).mode & 0o777).toBe(MODE);
  expect(readdirSync(folder).sort()).toEqual(['made', 'there']);
});

test('a link stays a link: what it leads to is replaced, or made', async () => {
  const { at, write } = setUpWrites();
  writeFileSync(at('file'), 'old');
  symlinkSync('file', at('near'));
  symlinkSync(at('near'), at('far'));
  await write('far', 'new');
  symlinkSync('later', at('open'));
  await write('open', 'first');
  expect([readFileSync(at('file'), 'utf8'), readFileSync(at('later'), 'utf8')]).toEqual([
    'new',
    'first',
  ]);
  for (const name of ['near', 'far', 'open'])
    expect(lstatSync(at(name)).isSymbolicLink()).toBe(true);
});

test('a writing that fails leaves the old file, and nothing beside it', async () => {
  const { folder, at, write } = setUpWrites();
  writeFileSync(at('file'), 'old');
  const failing = writeWhole(at('file'), MODE, async (file) => {
    await file.writeFile('half');
    throw new Error('no more');
  });
  await expect(failing).rejects.toThrow('no more');
  expect(readFileSync(at('file'), 'utf8')).toBe('old');
  await expect(write('.', 'x')).rejects.toMatchObject({ code: 'EISDIR' });
  expect(readdirSync(folder)).toEqual(['file']);
});
