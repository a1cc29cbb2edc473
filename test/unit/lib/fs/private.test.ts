import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { restrictToOwner } from '../../../../src/lib/fs/directories.js';

let folder: string;
const at = (name: string): string => join(folder, 'data', name);
const modeOf = (path: string): string => (statSync(path).mode & 0o7777).toString(8);

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'rollcall-private-'));
  mkdirSync(at('state'), { recursive: true });
  writeFileSync(at('log'), 'values');
  chmodSync(at(''), 0o2775);
  chmodSync(at('state'), 0o755);
  chmodSync(at('log'), 0o644);
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

it('removes group and other permissions from a directory and its contents, idempotently', async () => {
  expect(await restrictToOwner(at(''))).toEqual({ closed: 3, open: 0 });
  expect([at(''), at('state'), at('log')].map(modeOf)).toEqual(['2700', '700', '600']);
  expect(await restrictToOwner(at(''))).toEqual({ closed: 0, open: 0 });
});

it('restricting permissions does not follow symlinks', async () => {
  const elsewhere = join(folder, 'elsewhere');
  writeFileSync(elsewhere, 'of somebody else');
  chmodSync(elsewhere, 0o644);
  symlinkSync(elsewhere, at('link'));
  await restrictToOwner(at(''));
  expect(modeOf(elsewhere)).toBe('644');
});

it('restricting permissions skips a directory owned by another user but covers own files inside it', async () => {
  const isRoot = process.getuid?.() === 0;
  if (isRoot) chownSync(at(''), 65_534, 65_534);
  expect(await restrictToOwner(isRoot ? at('') : '/usr')).toEqual({
    closed: isRoot ? 2 : 0,
    open: 0,
  });
  expect(modeOf(at(''))).toBe('2775');
});
