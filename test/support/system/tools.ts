/** Runs the repository's own programs, such as the fuzzer and the soak test, as tests. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, onTestFinished } from 'vitest';
import { killDescendants } from '../../../scripts/process-tree.mjs';
import { root } from '../../../scripts/staleness.mjs';

export const MINUTE_MS = 60_000;

/**
 * Runs `program`, a path from the repository's root, and resolves with its output. Fails the test,
 * with that output and the command that repeats the run, unless the exit code is 0.
 */
export async function runTool(program: string, ...args: (string | number)[]): Promise<string> {
  const command = [program, ...args.map(String)];
  const child = spawn(process.execPath, command, { cwd: root });
  onTestFinished(() => {
    if (child.exitCode !== null || child.signalCode !== null) return;
    killDescendants(child.pid!);
    child.kill('SIGKILL');
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  const [code] = await once(child, 'close');
  expect(code, `node ${command.join(' ')}\n${output}`).toBe(0);
  return output;
}
