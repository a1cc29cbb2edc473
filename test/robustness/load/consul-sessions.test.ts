/** Tests that a flood of long-lived Consul sessions is bounded, and leaves room for other clients. */
import { expect, onTestFinished, test } from 'vitest';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { ConsulHarness } from '../../support/protocols/consul/harness.js';
import { KvClient } from '../../support/protocols/consul/kv.js';

test('of 100,000 sessions with a TTL of a day, those above the fair share get 413', async () => {
  const consul = await ConsulHarness.start({ time: systemTime });
  onTestFinished(() => consul.stop());
  const { host } = new URL(consul.base);
  const token = await consul.client.admin.access.createToken('other', { roles: ['admin'] });
  const [flood, other] = [new KvClient(host), new KvClient(host, { 'x-consul-token': token })];
  const counts: Record<number, number> = {};
  const send = async () => {
    for (let i = 0; i < 1_000; i++) {
      const { status } = await flood.send('PUT', '/v1/session/create', '{"TTL":"24h"}');
      counts[status] = (counts[status] ?? 0) + 1;
    }
  };
  await Promise.all(Array.from({ length: 100 }, send));
  expect(counts).toEqual({ 200: 80_000, 413: 20_000 });
  expect((await other.put(`a?acquire=${await other.createSession()}`)).body).toBe(true);
  await consul.client.register('web', { address: '127.0.0.1', port: 1 });
  expect((await other.send('GET', '/v1/session/list')).body).toHaveLength(80_001);
}, 900_000);
