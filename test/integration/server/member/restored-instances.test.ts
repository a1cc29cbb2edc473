/** Tests for how long the instances of a backup receive traffic. Uses a real member in virtual time. */

import { expect, test } from 'vitest';
import { RESTORED_SESSION_MS } from '../../../../src/common/model/limits.js';
import { poll, TestRegion } from '../../../support/regions/region.js';

const TIMEOUT_MS = 10_000;
const MARGIN_MS = 2_000;
const STOPPED = ['a', 'b', 'c'];

/** Registers an instance that sends no heartbeats. Its version is the length of its ID. */
async function register({ listeners }: TestRegion, name: string, ttlMs: number): Promise<void> {
  const [service, id] = name.split('/') as [string, string];
  const url = `http://${listeners.http}/api/v1/services/${service}/instances/${id}?ttl=${ttlMs}ms`;
  const body = { port: 8_000 + id.charCodeAt(0), tags: { version: `${id.length}` } };
  const response = await fetch(url, { method: 'PUT', body: JSON.stringify(body) });
  expect(response.ok, await response.text()).toBe(true);
}

/** Restores a backup whose servers of `web` have all stopped. */
async function restore(command?: string) {
  const region = await TestRegion.start('east');
  for (const id of STOPPED) await register(region, `web/${id}`, TIMEOUT_MS);
  if (command !== undefined) expect(await region.run(command)).not.toContain('error');
  await region.saveBackup();
  await region.restore();
  const listServed = async () => {
    const response = await fetch(`http://${region.listeners.http}/api/v1/services/web`);
    const { instances } = (await response.json()) as {
      instances: { id: string; weight: number; reasons?: string[] }[];
    };
    return instances.filter(({ weight }) => weight > 0).map(({ id }) => id);
  };
  return { region, listServed };
}

test('a restored instance times out after its own timeout, counted from the first registration', async () => {
  const { region, listServed } = await restore();
  await region.time.advance(TIMEOUT_MS + MARGIN_MS);
  await register(region, 'web/live', RESTORED_SESSION_MS);
  await region.time.advance(TIMEOUT_MS / 2);
  expect(await listServed()).toEqual([...STOPPED, 'live']);
  await region.time.advance(TIMEOUT_MS / 2 + MARGIN_MS);
  await poll(listServed).toEqual(['live']);
  expect(await region.run('why web/a')).toContain('restored');
});

test('restored instances that time out are served while none is healthy', async () => {
  const { region, listServed } = await restore();
  await register(region, 'api/live', RESTORED_SESSION_MS);
  await region.time.advance(TIMEOUT_MS + MARGIN_MS);
  // Callers that have a newer list than the backup's recognize them by `restored`.
  await poll(async () =>
    (await region.client.instances('web')).instances.map(({ reasons }) => reasons),
  ).toEqual(STOPPED.map(() => ['session_timeout', 'restored']));
  expect(await listServed()).toEqual(STOPPED);
  await register(region, 'web/live', RESTORED_SESSION_MS);
  await region.time.advance(MARGIN_MS);
  await poll(listServed).toEqual(['live']);
});

test('restored instances that time out do not outrank a healthy version that was approved since', async () => {
  const { region, listServed } = await restore('services set web --require-rollout version=1');
  await register(region, 'web/live', RESTORED_SESSION_MS);
  await region.time.advance(TIMEOUT_MS + MARGIN_MS);
  await poll(listServed).toEqual(['live']);
});
