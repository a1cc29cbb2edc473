/** Tests that the slow request log covers every HTTP listener. */
import { expect, test, vi } from 'vitest';
import { SLOW_REQUEST_MS } from '../../../../src/common/model/limits.js';
import { send, startMembers } from '../../../support/protocols/all-protocols.js';

async function setUp() {
  const { time, members, listeners } = await startMembers(1);
  return { time, metrics: members[0]!.metrics, addresses: listeners[0]! };
}

test.each([
  ['http', '/metrics', 'HTTP/GET /metrics', 'OK'],
  ['http', '/ui/views/hosts', 'HTTP/GET /ui/views/:name', 'OK'],
  ['http', '/api/v1/services/a', 'HTTP/GET /api/v1/services/:service', 'INVALID_ARGUMENT'],
  ['consul', '/v1/health/service/a', 'consul/GET /v1/health/service/:name', 'OK'],
  ['eureka', '/eureka/apps', 'eureka/GET /eureka/apps', 'OK'],
] as const)(
  'a slow %s request for %s is logged with its route and client, without its token',
  async (listener, subject, method, code) => {
    const { time, metrics, addresses } = await setUp();
    const nowMs = time.nowMs.bind(time);
    let readings = 0;
    const clock = vi.spyOn(time, 'nowMs');
    clock.mockImplementation(() => nowMs() + ++readings * SLOW_REQUEST_MS);
    await send(`${addresses[listener]}${subject}?token=secret`, {
      method: 'GET',
      from: '127.0.0.7',
    });
    clock.mockImplementation(() => nowMs() + readings * SLOW_REQUEST_MS);
    expect(metrics.slowest.since(0)).toMatchObject([{ method, subject, code, from: '127.0.0.7' }]);
    expect(JSON.stringify(metrics.slowest.since(0))).not.toContain('secret');
  },
);

test.each([
  ['http', '/api/v1/services/a', 'after'],
  ['consul', '/v1/health/service/a', 'index'],
] as const)('the wait of a blocking %s query does not count', async (listener, path, parameter) => {
  const { time, metrics, addresses } = await setUp();
  const url = `http://${addresses[listener]}${path}`;
  const first = await fetch(url);
  const index = first.headers.get('x-consul-index') ?? JSON.parse(await first.text()).changed;
  const startMs = time.nowMs();
  await time.advanceUntil(fetch(`${url}?${parameter}=${index}&wait=20s`));
  expect(time.nowMs() - startMs).toBeGreaterThan(15_000);
  expect(metrics.slowest.since(0).filter(({ ms }) => ms > 15_000)).toEqual([]);
});
