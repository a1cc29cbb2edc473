/**
 * Runs small versions of the rolling-restart examples: each real server process is restarted under
 * load, and no request may be lost.
 */
import { expect, test } from 'vitest';
import { runExample } from '../../support/system/example.js';

const SMALL_RUN_ARGS = ['--servers', '3', '--seconds', '3', '--rate', '100'];

const parseNumber = (output: string, pattern: RegExp) => Number(pattern.exec(output)?.[1]);

test.each([
  ['rolling-http', 2],
  ['rolling-grpc', 3],
])(
  'the %s example loses no request during a rolling restart',
  async (example, callers) => {
    const output = await runExample(example, SMALL_RUN_ARGS);
    expect(parseNumber(output, /^(\d+) restarts/m)).toBeGreaterThanOrEqual(3);
    expect(parseNumber(output, /^total: (\d+) requests/m)).toBeGreaterThan(200);
    expect(output).toMatch(/, 0 failed$/m);
    // Every caller must report zero retries as well as zero failed requests.
    expect(output.match(/, 0 failed, 0 retries/g)).toHaveLength(callers);
  },
  60_000,
);
