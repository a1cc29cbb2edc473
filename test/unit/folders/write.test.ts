/** Goal: whatever a user names as the file to write, nothing of his is lost but what the old file held. Method: real ones. */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { writeWhole } from '../../../src/folders/write.js';
import { needs } from '../../support/needs.js';

const MODE = 0o640;
let folder: string;
const at = (name: string) => join(folder, name);
const write = (name: string, text: string) =>
  writeWhole(at(name), MODE, (file) => file.writeFile(text));

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

test('a file is made, or replaced by one with the mode that was asked for', async () => {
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

test('a pipe is written into and stays a pipe, also behind a link', async () => {
  execFileSync('mkfifo', [at('pipe')]);
  symlinkSync('pipe', at('link'));
  for (const name of ['pipe', 'link']) {
    const [read] = await Promise.all([readFile(at('pipe'), 'utf8'), write(name, name)]);
    expect(read).toBe(name);
  }
  expect(lstatSync(at('pipe')).isFIFO()).toBe(true);
  expect(readdirSync(folder).sort()).toEqual(['link', 'pipe']);
});

test('a link stays a link: what it leads to is replaced, or made', async () => {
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

test('root leaves a file to whom it belongs', async (context) => {
  needs(context, process.getuid?.() === 0 ? undefined : 'only root can give files away');
  writeFileSync(at('file'), 'old');
  execFileSync('chown', ['1234:2345', at('file')]);
  await write('file', 'new');
  expect(statSync(at('file'))).toMatchObject({ uid: 1234, gid: 2345 });
});
