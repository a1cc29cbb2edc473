/** Tests which instances `rollcall tree export` writes. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { runExport } from '../../../../src/cli/import/export.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';

/** Collects what is written to the stream until the test ends. */
function capture(stream: NodeJS.WriteStream): string[] {
  const chunks: string[] = [];
  const spy = vi.spyOn(stream, 'write').mockImplementation((chunk, callback: unknown) => {
    chunks.push(Buffer.from(chunk).toString());
    if (typeof callback === 'function') callback();
    return true;
  });
  onTestFinished(() => spy.mockRestore());
  return chunks;
}

test('an export omits and counts the instances with checks, which an import would leave UP', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  const options = { address: '10.0.0.1', static: true } as const;
  await client.register('web', 1, { ...options, id: 'plain' });
  const checks = [{ id: 'db', status: 'critical' }] as const;
  await client.register('web', 2, { ...options, id: 'checked', checks });
  const [stdout, stderr] = [capture(process.stdout), capture(process.stderr)];
  await runExport(client, '/services/web');
  const lines = stdout.join('').trim().split('\n');
  expect(lines.map((line) => JSON.parse(line).path)).toEqual([
    '/services/web',
    '/services/web/plain',
  ]);
  expect(stderr).toContainEqual(mentioning('1 with health checks'));
});
