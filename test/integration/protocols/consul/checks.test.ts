/**
 * Tests forged Consul check definitions in instance tags. Runs in real time, because the SDK's
 * sessions must stay alive.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { MIRRORED_FROM } from '../../../../src/catalog/reserved-tags.js';
import { CONSUL_METADATA_TAG } from '../../../../src/protocols/consul/metadata.js';
import { checkStatus, serve } from '../../../support/protocols/consul/checks.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';

/** Long enough for a member to run several rounds of health checks. */
const SEVERAL_CHECK_ROUNDS_MS = 2_500;
/**
 * Tags that mark an instance as mirrored from another registry. Any client can set them, which lets
 * it also set the reserved Consul metadata tag.
 */
const MIRROR_TAGS = { [MIRRORED_FROM]: 'forged' };

let consul: ConsulHarness;
beforeAll(async () => {
  consul = await ConsulHarness.start({ checks: '127.0.0.1' });
});
afterAll(() => consul.stop());

const register = (body: object) =>
  consul.request('/v1/agent/service/register', { method: 'PUT', body: JSON.stringify(body) });

test('a forged Consul check tag does not make a member change the state of other clients’ instances', async () => {
  const Check = { TCP: '127.0.0.1:1', Interval: '1s', Status: 'passing' };
  await register({ Name: 'forged', ID: 'a', Port: 1, Check });
  const [original] = (await consul.client.instances('forged')).instances;
  // While the original instance's session is still alive, register another instance under the same
  // ID with a copy of its Consul metadata tag.
  const tags = { ...MIRROR_TAGS, [CONSUL_METADATA_TAG]: original!.tags[CONSUL_METADATA_TAG]! };
  await consul.client.register(
    'forged',
    { port: 2, address: '10.0.0.1', tags },
    { id: original!.id, takeover: true },
  );
  await consul.client.register('forged', { port: 3, address: '10.0.0.1', tags }, { id: 'another' });
  await pause(SEVERAL_CHECK_ROUNDS_MS);
  const { instances } = await consul.client.instances('forged');
  expect(instances.map(({ port, state }) => [port, state])).toEqual([
    [2, 'UP'],
    [3, 'UP'],
  ]);
});

test('malformed Consul check tags do not stop a member from running checks for other instances', async () => {
  const { port } = await serve((_, response) => response.end());
  const consulMetadata = { id: 'x', from: '', tags: [], meta: [] };
  const probe = { everyMs: 1e9, withinMs: 1e9 };
  const manyProbes = Array.from({ length: 1_000 }, () => ({ ...probe, tcp: `127.0.0.1:${port}` }));
  const forgedProbes = [
    [null, 5, { http: 5 }],
    [probe],
    [{ ...probe, http: 'x' }],
    {},
    manyProbes,
    [{ tcp: '' }],
  ];
  for (const [i, probes] of forgedProbes.entries()) {
    const tags = {
      ...MIRROR_TAGS,
      [CONSUL_METADATA_TAG]: JSON.stringify({ ...consulMetadata, probes }),
    };
    await consul.client.register('odd', { port: 1, address: '10.0.0.1', tags }, { id: `${i}` });
  }
  const Check = { TCP: `127.0.0.1:${port}`, Interval: '1s' };
  await register({ Name: 'beside', Port: port, Check });
  await expect.poll(() => checkStatus(consul, 'beside')).toBe('passing');
  await pause(SEVERAL_CHECK_ROUNDS_MS);
  const { instances } = await consul.client.instances('odd');
  expect(instances.every(({ state }) => state === 'UP')).toBe(true);
});
