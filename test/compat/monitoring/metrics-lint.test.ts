/**
 * Lints the metrics of a running member with Prometheus's own checker: names, help texts, types and
 * units. Needs `promtool` (Debian package `prometheus`).
 */
import { spawnSync } from 'node:child_process';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';

function promtool(args: readonly string[], input = '') {
  return spawnSync('promtool', args, { input, encoding: 'utf8' });
}

test('promtool reports no lint errors for the metrics of a running member', async (context) => {
  if (promtool(['--version']).error !== undefined) context.skip('promtool is not installed');
  const cluster = await ProcessCluster.start({ members: 1 });
  const client = connect(cluster.endpoints);
  onTestFinished(() => client.close());
  await client.register('web', { address: '10.0.0.1', port: 80 });
  await client.discover('web').ready();
  await client.create('/a', 'x');
  await expect(client.create('/a', 'x')).rejects.toMatchObject({ code: 'NODE_EXISTS' });
  const response = await fetch(`http://${cluster.members[0]!.httpAddress}/metrics`);
  const text = await response.text();
  expect(text).toContain('rollcall_instances{');
  const { status, stdout, stderr } = promtool(['check', 'metrics'], text);
  expect(`${stdout}${stderr}`).toBe('');
  expect(status).toBe(0);
});

test('promtool rejects a badly named metric, which shows that the lint check works', (context) => {
  if (promtool(['--version']).error !== undefined) context.skip('promtool is not installed');
  const { status, stderr } = promtool(['check', 'metrics'], '# TYPE badName counter\nbadName 1\n');
  expect(status).not.toBe(0);
  expect(stderr).toContain('badName');
});
