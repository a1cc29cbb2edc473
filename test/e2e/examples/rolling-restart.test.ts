/**
 * Runs small versions of the rolling-restart examples: each real server process is restarted under
 * load, and no request may be lost.
 */
import { expect, test } from 'vitest';
import { findShellBlock } from '../../support/docs/blocks.js';
import { runExample } from '../../support/system/example.js';

const SMALL_RUN_ARGS = ['--servers', '3', '--seconds', '3', '--rate', '100'];
const CALLERS: Readonly<Record<string, number>> = { 'rolling-http': 2, 'rolling-grpc': 3 };
/** The test runner has already built the project. */
const COMMANDS = findShellBlock('docs/guides/integrations.md', 'run.mjs')
  .replace('npm run build\n', '')
  .trim()
  .split('\n');

const parseNumber = (output: string, pattern: RegExp) => Number(pattern.exec(output)?.[1]);

test.each(COMMANDS)(
  '`%s` loses no request during a rolling restart',
  async (command) => {
    const example = command.replace(/^node docs\/examples\/(\S+)\/run\.mjs$/, '$1');
    const output = await runExample(example, SMALL_RUN_ARGS);
    expect(parseNumber(output, /^(\d+) restarts/m)).toBeGreaterThanOrEqual(3);
    expect(parseNumber(output, /^total: (\d+) requests/m)).toBeGreaterThan(200);
    expect(output).toMatch(/, 0 failed$/m);
    // Every caller must report zero retries as well as zero failed requests.
    expect(output.match(/, 0 failed, 0 retries/g)).toHaveLength(CALLERS[example]!);
  },
  60_000,
);
