/** Tests the tag filter of `rollcall wait`. */
import { onTestFinished, test, vi } from 'vitest';
import { createProgram } from '../../../src/cli/program.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

test('`wait --tag` counts only the instances that have all the tags', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const client = cluster.connect();
  const register = (port: number, v: string, tier: string) =>
    client.register('web', { port, address: '10.0.0.1' }, { tags: { v, tier } });
  const output = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => void vi.restoreAllMocks());
  const printed = (text: string) => until(() => output.mock.calls.join('').includes(text), text);
  const wait = async (...flags: string[]) => {
    const args = [
      'wait',
      'web',
      '--tag',
      'v=2',
      '--tag',
      'tier=a',
      ...flags,
      '--endpoints',
      cluster.members[0]!.endpoint,
    ];
    await (await createProgram(args)).parseAsync(args, { from: 'user' });
  };
  await Promise.all([register(1, '1', 'a'), register(2, '2', 'b')]);
  const [, matching] = await Promise.all([
    wait(),
    printed('0 of 1 UP').then(() => register(3, '2', 'a')),
  ]);
  await Promise.all([
    wait('--until', 'gone'),
    printed('1 still registered').then(() => matching.close()),
  ]);
});
