/** Tests which instances `rollcall wait` counts. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { createProgram } from '../../../src/cli/program.js';
import { runInProcess } from '../../support/cli/run-in-process.js';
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

test('`wait` counts an idle version only with --tag or --id, or once it gets traffic', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const client = cluster.connect();
  const register = (id: string, port: number, v: string) =>
    client.register('web', { port, address: '10.0.0.1' }, { id, tags: { v } });
  await register('a', 1, '7');
  await client.admin.setSplit('web', { version: 'v=8', weight: 0 });
  await Promise.all([register('b', 2, '8'), register('c', 3, '8')]);
  const wait = (flags: string) => runInProcess(cluster.endpoints[0]!, `wait web ${flags}`);
  await wait('--tag v=8 --min 2');
  await wait('--id b');
  await expect(wait('--min 3 --timeout 300ms')).rejects.toThrow();
  expect(await wait('--min 1')).toContain('1 UP (and 2 without traffic)');
  await Promise.all([
    wait('--min 3'),
    client.admin.setSplit('web', { version: 'v=8', weight: 50 }),
  ]);
});
