/** Runs a script of this repository as a child process, and keeps its output. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { root } from './staleness.mjs';

/**
 * Runs Node.js with `args`, and both prints and returns its output. SIGINT and SIGTERM are forwarded,
 * and make this function throw once the child has exited.
 *
 * @returns {Promise<{ output: string, exitCode: number | null }>}
 */
export async function runAndCapture(args) {
  const child = spawn(process.execPath, args, {
    cwd: root,
    // CI makes a missing snapshot fail.
    env: { ...process.env, CI: 'true' },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const interrupt = (signal) => child.kill(signal);
  process.on('SIGINT', interrupt).on('SIGTERM', interrupt);
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text) => {
    output += text;
    process.stdout.write(text);
  });
  const [exitCode] = await once(child, 'close');
  process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  if (child.killed) throw new Error(`interrupted in node ${args.slice(0, 5).join(' ')}`);
  return { output, exitCode };
}
