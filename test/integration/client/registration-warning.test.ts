/** Tests the process warning of a server that cannot register and has no logger. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { errorWith, mentioning } from '../../support/assertions/errors.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const OPTIONS = { id: 'one', signals: false } as const;
let cluster: TestCluster;
let warnings: unknown[];

beforeEach(async () => {
  cluster = await startTestCluster({ members: 1 });
  await cluster.connect().register('web', 1, { ...OPTIONS, static: true });
  warnings = [];
  const spy = vi
    .spyOn(process, 'emitWarning')
    .mockImplementation((text) => void warnings.push(text));
  return () => spy.mockRestore();
});
afterEach(() => cluster.close());

async function failToRegister(client: Client, port: number) {
  const registration = await client.register('web', port, { ...OPTIONS, retry: 'transient' });
  await until(() => (registration.error ?? registration.reason) !== undefined, 'an attempt fails');
  return registration;
}

test('registrations that fail in the background emit one warning for each cause', async () => {
  await cluster.kill('r1');
  const client = cluster.connect({ failFast: true });
  const registrations = await Promise.all([2, 3].map((port) => failToRegister(client, port)));
  expect(warnings).toEqual([mentioning('web', 'UNAVAILABLE')]);
  await cluster.restart('r1');
  await Promise.allSettled(registrations.map((registration) => registration.ready()));
  expect(warnings.slice(1)).toEqual([mentioning('web', 'ID_IN_USE')]);
});

test('a failure that register throws or that a logger receives emits no warning', async () => {
  await expect(cluster.connect().register('web', 2, OPTIONS)).rejects.toThrow(
    errorWith('ID_IN_USE'),
  );
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  await failToRegister(cluster.connect({ logger }), 2);
  expect(logger.warn).toHaveBeenCalled();
  expect(warnings).toEqual([]);
});
