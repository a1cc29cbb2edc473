/**
 * Runs small versions of the examples that use real Redis servers. Both check their own results,
 * and the tests also check the numbers that they print.
 */
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { runExample } from '../../support/system/example.js';

const missingTools = ['redis-server', 'setpriv']
  .filter((tool) => spawnSync(tool, ['--version']).error !== undefined)
  .map((tool) => `no ${tool}: apt install ${tool === 'setpriv' ? 'util-linux' : tool}`)
  .join(', ');

async function run(example: string, args: readonly string[]): Promise<string> {
  const output = await runExample(example, args);
  expect(output).not.toContain('FAILED');
  return output;
}

const parseNumber = (output: string, pattern: RegExp) => Number(pattern.exec(output)?.[1]);

test('the sharded-cache example moves only the keys of a lost shard, and moves them back when it returns', async (context) => {
  skipIfMissing(context, missingTools || undefined);
  const output = await run('sharded-cache', ['--shards', '3', '--keys', '1000']);
  const movedKeys = parseNumber(output, /^moved: (\d+) of 1000 keys/m);
  expect(movedKeys).toBeGreaterThan(230);
  expect(movedKeys).toBeLessThan(430);
  expect(output).toContain('keys of other shards: 0 moved, 0 lost');
  expect(parseNumber(output, /; (\d+) keys moved back/)).toBe(movedKeys);
  expect(output).toContain('permanently displaced: 0 keys; callers that disagree: 0');
});

test('the primary-replica example replaces a failed primary without losing a confirmed write', async (context) => {
  skipIfMissing(context, missingTools || undefined);
  const failureModes = ['pause', 'behind'];
  const output = await run('primary-replica', [
    '--modes',
    'confirmed',
    '--failures',
    failureModes.join(),
  ]);
  for (const failureMode of failureModes)
    expect(output).toContain(`confirmed, ${failureMode}: the new primary accepted writes after`);
  expect(output.match(/old primary: /g)).toHaveLength(2);
  expect(output.match(/lost: 0 of \d{3,} acknowledged; late: 0/g)).toHaveLength(2);
});
