/** Output files that are pipes or belong to another user. */
import { execFileSync } from 'node:child_process';
import { lstatSync, readdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { needs } from '../../../support/needs.js';
import { setUpWrites } from '../../../support/whole-files.js';

test('a pipe is written into and stays a pipe, also behind a link', async () => {
  const { folder, at, write } = setUpWrites();
  execFileSync('mkfifo', [at('pipe')]);
  symlinkSync('pipe', at('link'));
  for (const name of ['pipe', 'link']) {
    const [read] = await Promise.all([readFile(at('pipe'), 'utf8'), write(name, name)]);
    expect(read).toBe(name);
  }
  expect(lstatSync(at('pipe')).isFIFO()).toBe(true);
  expect(readdirSync(folder).sort()).toEqual(['link', 'pipe']);
});

test('root leaves a file to whom it belongs', async (context) => {
  needs(context, process.getuid?.() === 0 ? undefined : 'only root can give files away');
  const { at, write } = setUpWrites();
  writeFileSync(at('file'), 'old');
  execFileSync('chown', ['1234:2345', at('file')]);
  await write('file', 'new');
  expect(statSync(at('file'))).toMatchObject({ uid: 1234, gid: 2345 });
});
