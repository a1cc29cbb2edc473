/** Tests that each shell can parse its completion script. Needs bash, zsh and fish. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { completionScript, SHELLS } from '../../../src/cli/commands/completion.js';

/** For each shell, the flag that checks a script's syntax without running it. */
const SYNTAX_CHECK_FLAGS = { bash: '-n', zsh: '-n', fish: '--no-execute' } as const;

/**
 * Writes the script to a temporary file. fish does not read standard input if it is a socket, as it
 * is for a child process of Node.js.
 */
function writeScript(script: string): string {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-completion-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const file = join(dir, 'script');
  writeFileSync(file, script);
  return file;
}

describe.each(SHELLS)('%s completion', (shell) => {
  it('the shell parses its completion script without errors', (context) => {
    const args = [SYNTAX_CHECK_FLAGS[shell], writeScript(completionScript(shell))];
    const { error, status, stderr } = spawnSync(shell, args, { encoding: 'utf8' });
    if (error !== undefined) context.skip(`${shell} is not installed`);
    expect(stderr).toBe('');
    expect(status).toBe(0);
  });
});

it('zsh offers each candidate, and appends no space to a directory', (context) => {
  // Outside an interactive completion there is no `compadd`, so this one prints its arguments.
  const program = `
    compdef() {}
    compadd() { print -r -- "\${@[1,-3]}: \${(P)@[-1]}" }
    fake() { print -l /config/ /limit }
    source ${writeScript(completionScript('zsh'))}
    words=(fake tree get /) CURRENT=4 PREFIX=/
    _rollcall`;
  const { error, stdout } = spawnSync('zsh', ['-f', '-c', program], { encoding: 'utf8' });
  if (error !== undefined) context.skip('zsh is not installed');
  expect(stdout).toBe('-l -d shown: /limit\n-S : /config/\n');
});
