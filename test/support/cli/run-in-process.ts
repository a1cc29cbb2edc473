/** Runs the CLI in the test's process. */
import { vi } from 'vitest';
import { createProgram } from '../../../src/cli/program.js';

/** Runs a CLI command line and returns its stdout and stderr combined. */
export async function runInProcess(address: string, line: string): Promise<string> {
  let printed = '';
  const spies = [process.stdout, process.stderr].map((stream) =>
    vi.spyOn(stream, 'write').mockImplementation((text, ...rest) => {
      printed += text;
      for (const callback of rest) if (typeof callback === 'function') callback();
      return true;
    }),
  );
  const args = [...line.split(' '), '--endpoints', address];
  try {
    await (await createProgram(args)).parseAsync(args, { from: 'user' });
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
  return printed;
}
