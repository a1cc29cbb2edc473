/**
 * Builds and drives the benchmark's Python and Go programs. Each is a client of one system. It
 * reads a request from each line of stdin, and writes the result as one line of JSON.
 *
 * | Step             | Result                                                                  |
 * |------------------|-------------------------------------------------------------------------|
 * | `watch`          | Applies the events of a service to a list, and records when each arrives |
 * | `take_arrivals`  | The next `count` of those records                                       |
 * | `discover`       | Keeps the list of a service, as a balancer does                         |
 * | `list_instances` | That list, as `ID URL VERSION`                                          |
 * | `read_cpu`       | The CPU time of all threads, in milliseconds                            |
 * | `register`       | Registers an instance, and returns the monotonic time at which it began |
 * | `deregister_all` | Deregisters those instances                                             |
 * | `prepare_calls`  | Creates a plain HTTP client for `url`, and a balanced one for `service` |
 * | `call`           | The time of `count` sequential calls, and how often each response came  |
 * | `run_feature`    | The time of one call of `features`, and how many entries or bytes it got |
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { root } from '../../../scripts/staleness.mjs';
import { end, start } from '../processes.mjs';

const STEP_TIMEOUT_MS = 60_000;
const GO_PROGRAM = join(root, '.builds/sdks/go-bench');

/** `variants` are the kinds of HTTP call, and `callCount` makes a turn last about 50 ms. */
export const LANGUAGES = {
  python: {
    build: ['uv', 'sync', '--quiet'],
    command: ['.venv/bin/python', 'main.py'],
    variants: ['blocking', 'asyncio'],
    callCount: 60,
  },
  go: {
    build: ['go', 'build', '-o', GO_PROGRAM, '.'],
    command: [GO_PROGRAM],
    variants: ['GET', 'POST'],
    callCount: 600,
  },
};

export function buildProgram(language) {
  const [file, ...args] = LANGUAGES[language].build;
  execFileSync(file, args, { cwd: join(import.meta.dirname, language), stdio: 'inherit' });
}

export function startProgram(language, systemName, endpoint) {
  const [file, ...args] = LANGUAGES[language].command;
  const cwd = join(import.meta.dirname, language);
  const child = start(file, [...args, systemName, endpoint], { cwd, stdio: 'pipe' });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    async request(step, fields = {}) {
      child.stdin.write(`${JSON.stringify({ step, ...fields })}\n`);
      const timer = setTimeout(() => child.kill('SIGKILL'), STEP_TIMEOUT_MS);
      const { done, value } = await lines.next().finally(() => clearTimeout(timer));
      if (!done) return JSON.parse(value);
      const { code, signal } = await child.ended;
      const subject = `the ${language} client of ${systemName}`;
      throw new Error(`${subject} ended with ${code ?? signal} in ${step}: ${child.errorText}`);
    },
    [Symbol.asyncDispose]: () => end(child),
  };
}
