/**
 * The command probe. As in Consul and Nagios, exit code 0 is passing, 1 is a warning, and the rest
 * is critical. A command is not a `ProbeTarget`, so it cannot be sent to a member or run by one.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { findResourceLimitHint } from '../../model/error-classification.js';
import type { CheckResult, CheckStatus } from '../../model/health-check.js';
import type { Check } from '../check-loop.js';
import { PROBE_BODY_BYTES_MAX } from '../limits.js';
import { createResult } from './probe-policy.js';

const STATUS_BY_EXIT_CODE: readonly CheckStatus[] = ['passing', 'warning'];
/** The variables that hold or locate the credentials of this process, or its link to systemd. */
const PRIVATE_VARIABLE_PATTERN = /^(?:ROLLCALL_.*|CREDENTIALS_DIRECTORY|NOTIFY_SOCKET)$/;

/**
 * Returns a check that runs a program with its arguments, without a shell. The program has its own
 * process group, which is killed when the program exits or the check is aborted.
 */
export function createCommandProbe(command: readonly string[]): Check {
  return async (signal) => {
    signal.throwIfAborted();
    try {
      return await runCommand(command, signal);
    } catch (error) {
      signal.throwIfAborted();
      const resourceLimit = findResourceLimitHint(error);
      if (resourceLimit !== undefined) throw new Error(resourceLimit);
      const { code, message } = error as NodeJS.ErrnoException;
      return createResult('critical', `cannot run ${command[0]}: ${code ?? message}`);
    }
  };
}

async function runCommand(
  [program = '', ...args]: readonly string[],
  signal: AbortSignal,
): Promise<CheckResult> {
  const variables = Object.entries(process.env);
  const child = spawn(program, args, {
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    // A relative path must not depend on the directory in which this process was started.
    cwd: '/',
    env: Object.fromEntries(variables.filter(([name]) => !PRIVATE_VARIABLE_PATTERN.test(name))),
  });
  child.on('error', () => {});
  const getOutput = collectOutput(child);
  // Kill in the listener itself, because this process may exit right after the abort.
  const kill = (): void => killProcessGroup(child);
  signal.addEventListener('abort', kill, { once: true });
  try {
    const [code, exitSignal] = await once(child, 'exit', { signal });
    // Poll the pipes once more. Their end cannot be awaited, because a daemon may keep them open.
    await setImmediate();
    await setImmediate();
    const summary = code === null ? `killed by ${exitSignal}` : `exit code ${code}`;
    return createResult(STATUS_BY_EXIT_CODE[code] ?? 'critical', getOutput().trim() || summary);
  } finally {
    signal.removeEventListener('abort', kill);
    kill();
    child.stdout?.destroy();
    child.stderr?.destroy();
  }
}

/** Keeps the start of the output. The rest is read and discarded, so the program never blocks. */
function collectOutput({ stdout, stderr }: ChildProcess): () => string {
  const chunks: Buffer[] = [];
  let bytes = 0;
  const onData = (chunk: Buffer): void => {
    if (bytes < PROBE_BODY_BYTES_MAX) chunks.push(chunk);
    bytes += chunk.length;
  };
  for (const stream of [stdout, stderr]) stream?.on('data', onData).on('error', () => {});
  return () => Buffer.concat(chunks).toString();
}

function killProcessGroup({ pid }: ChildProcess): void {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL');
  } catch {
    // The group has no process left that this one may signal.
  }
}
