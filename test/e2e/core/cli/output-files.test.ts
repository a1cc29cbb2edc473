/**
 * Tests that the CLI writes its output files correctly when the destination is a named pipe or
 * belongs to another user.
 */
import { execFileSync } from 'node:child_process';
import { lstatSync, readdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { skipIfMissing } from '../../../support/runner/skip-if-missing.js';
import { setUpWrites } from '../../../support/storage/atomic-write-setup.js';

test('an output file that is a pipe is written to and stays a pipe, even through a symlink', async () => {
  const { dir, pathTo, write } = setUpWrites();
  execFileSync('mkfifo', [pathTo('pipe')]);
  symlinkSync('pipe', pathTo('link'));
  for (const name of ['pipe', 'link']) {
    const [content] = await Promise.all([readFile(pathTo('pipe'), 'utf8'), write(name, name)]);
    expect(content).toBe(name);
  }
  expect(lstatSync(pathTo('pipe')).isFIFO()).toBe(true);
  expect(readdirSync(dir).sort()).toEqual(['link', 'pipe']);
});

test('replacing an output file as root preserves its owner', async (context) => {
  skipIfMissing(
    context,
    process.getuid?.() === 0 ? undefined : 'only root can change the owner of a file',
  );
  const { pathTo, write } = setUpWrites();
  writeFileSync(pathTo('file'), 'old');
  execFileSync('chown', ['1234:2345', pathTo('file')]);
  await write('file', 'new');
  expect(statSync(pathTo('file'))).toMatchObject({ uid: 1234, gid: 2345 });
});
