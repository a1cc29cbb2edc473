/** Tests that `--help` and tab completion accept the old names of renamed CLI commands. */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

const main = fileURLToPath(new URL('../../../../dist/cli/main.js', import.meta.url));
const run = (...args: string[]) =>
  execFileSync(process.execPath, [main, ...args], { encoding: 'utf8' });

it('--help and tab completion accept a command’s former name', () => {
  expect(run('member', 'transfer-leader', '--help')).toContain('rollcall members transfer-leader');
  expect(run('__complete', '--', 'service', 's')).toMatch(/^set\t.*\nshow\t|^show\t.*\nset\t/);
});
