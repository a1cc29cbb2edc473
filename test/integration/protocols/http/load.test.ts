/** The REST API with slow readers and with a large catalog. */
import { connect as connectTcp } from 'node:net';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { PAGE_NODES_MAX } from '../../../../src/common/model/limits.js';
import { connect } from '../../../support/client/connect.js';
import { until } from '../../../support/fault-injection/drill.js';
import { HttpHarness } from '../../../support/protocols/http/harness.js';

let http: HttpHarness;
beforeAll(async () => {
  http = await HttpHarness.start();
});
afterAll(() => http.stop());

test('event stream clients that never read block no other client, and their buffers are freed on disconnect', async () => {
  const { connections } = http.harness.member.service;
  await http.put('/nodes/busy', '');
  const port = Number(new URL(http.base).port);
  const sockets = Array.from({ length: 20 }, () => connectTcp(port, '127.0.0.1'));
  for (const socket of sockets) {
    socket.pause();
    socket.write('GET /api/v1/nodes/busy?watch=true HTTP/1.1\r\nhost: localhost\r\n\r\n');
  }
  const events = await http.openEventStream('/nodes/busy');
  onTestFinished(() => events.close());
  await events.next('snapshot');
  const largeValue = 'x'.repeat(500_000);
  for (let i = 0; i < 20; i++) {
    await http.put('/nodes/busy', `${i}${largeValue}`);
    expect((await events.next('events'))!.data.events).toHaveLength(1);
  }
  expect(connections.sendBufferBudget.used).toBeGreaterThan(0);
  expect(connections.sendBufferBudget.used).toBeLessThan(20 * 2_000_000);
  for (const socket of sockets) socket.destroy();
  await until(() => connections.sendBufferBudget.used === 0, 'the send buffers are released');
});

test('the Prometheus discovery endpoint lists all services when they span several pages', async () => {
  const names = Array.from({ length: PAGE_NODES_MAX + 1 }, (_, i) => `many-${i}`);
  await http.put('/nodes/services', '');
  const client = connect(http.harness.address);
  for (let from = 0; from < names.length; from += 200)
    await client.transact((t) => {
      for (const name of names.slice(from, from + 200)) {
        const data = JSON.stringify({ name, id: 'a', address: 'h', port: 1 });
        t.create(`/services/${name}`);
        t.create(`/services/${name}/a`, data);
      }
    });
  await client.close();
  const { body } = await http.request('/prometheus');
  const serviceNames = (body as readonly { labels: Record<string, string> }[]).map(
    ({ labels }) => labels.__meta_rollcall_service,
  );
  expect(serviceNames).toEqual(expect.arrayContaining(names));
});
