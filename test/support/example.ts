/** The examples of this repository, run as a reader would run them. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished } from 'vitest';

/** What it printed, once it has ended by itself and with one of the codes. */
export async function runExample(
  name: string,
  args: readonly string[],
  codes: readonly number[] = [0],
): Promise<string> {
  const program = fileURLToPath(new URL(`../../docs/examples/${name}/run.mjs`, import.meta.url));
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
