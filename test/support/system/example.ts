/** Runs the examples in docs/examples the way a user would. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished } from 'vitest';

/** Runs an example and returns its output. Asserts that it exits with one of the given codes. */
export async function runExample(
  name: string,
  args: readonly string[],
  codes: readonly number[] = [0],
): Promise<string> {
  const program = fileURLToPath(new URL(`../../../docs/examples/${name}/run.mjs`, import.meta.url));
  const child = spawn(process.execPath, [program, ...args]);
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  const [code] = await once(child, 'close');
  expect(codes.includes(code), output).toBe(true);
  return output;
}
