/**
 * Tests worker processes that share a port: each gets its own instance ID, and none takes over
 * another's.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../../../src/testing/index.js';
import { until } from '../../../support/drill.js';

const WORKERS = fileURLToPath(new URL('../../../support/programs/workers.mjs', import.meta.url));
const PATIENCE_MS = 60_000;

test('each node:cluster worker is registered under its own ID until it exits', {
  timeout: 120_000,
}, async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const primary = fork(WORKERS, [cluster.endpoints.join(','), '3']);
  onTestFinished(async () => {
    primary.kill('SIGKILL');
    await once(primary, 'exit');
  });
  let seen: readonly { readonly id: string; readonly port: number }[] = [];
  primary.on('message', (instances) => {
    seen = instances as typeof seen;
  });
  await until(() => seen.length === 3, 'three workers', PATIENCE_MS);
  expect(new Set(seen.map(({ port }) => port)).size).toBe(1);
  const before = seen.map(({ id }) => id);
  expect(new Set(before).size).toBe(3);
  primary.send('end one');
  await until(() => seen.length === 2, 'the others stay', PATIENCE_MS);
  expect(before).toEqual(expect.arrayContaining(seen.map(({ id }) => id)));
});
