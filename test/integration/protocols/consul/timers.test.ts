/** Tests Consul TTL checks and blocking query timeouts, in virtual time. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SUSPECT_TIMEOUT_MS_DEFAULT } from '../../../../src/common/model/limits.js';
import { disableSuspects } from '../../../support/client/disable-suspects.js';
import { send, startMembers } from '../../../support/protocols/all-protocols.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';
import { WAIT_TIMEOUT_MS } from '../../../support/runner/timeouts.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

async function start() {
  const time = new FastForwardClock();
  const timers = vi.spyOn(time, 'after');
  const consul = await ConsulHarness.start({ time, checks: '127.0.0.1' });
  onTestFinished(() => consul.stop());
  const register = (service: object) => {
    const body = JSON.stringify({ Name: 'web', Port: 1, ...service });
    return consul.request('/v1/agent/service/register', { method: 'PUT', body });
  };
  return { time, timers, consul, register };
}

test('an instance with a TTL check expires unless the check is passed in time', async () => {
  const { time, consul, register } = await start();
  await disableSuspects(consul.harness.address, 'web');
  const passing = async () => {
    const { body } = await consul.request('/v1/health/service/web?passing');
    return body.map((entry: { Service: { ID: string } }) => entry.Service.ID).sort();
  };
  for (const ID of ['abandoned', 'renewed'])
    await register({ ID, Check: { TTL: '40s', Status: 'passing' } });

  await time.advance(25_000);
  expect(await passing()).toEqual(['abandoned', 'renewed']);
  const pass = await consul.request('/v1/agent/check/pass/service:renewed', { method: 'PUT' });
  expect(pass.status).toBe(200);

  await time.advance(17_000);
  expect(await passing()).toEqual(['renewed']);

  await time.advance(25_000);
  expect(await passing()).toEqual([]);
});

test('an expired instance is deregistered after DeregisterCriticalServiceAfter and the suspect timeout, and does not return', async () => {
  const { time, consul, register } = await start();
  const getHealth = async () => (await consul.request('/v1/health/service/web')).body;
  await register({
    Check: { TTL: '10s', Status: 'passing', DeregisterCriticalServiceAfter: '2m' },
  });
  await time.advance(120_000 + SUSPECT_TIMEOUT_MS_DEFAULT);
  expect(await getHealth()).toMatchObject([
    { Checks: [{ CheckID: 'serfHealth' }, { Status: 'critical' }] },
  ]);
  await time.advance(15_000);
  expect(await getHealth()).toEqual([]);
  expect((await consul.put('agent/check/pass/service:web')).status).toBe(500);
  expect(await getHealth()).toEqual([]);
});

test('without DeregisterCriticalServiceAfter, a heartbeat is accepted after more than an hour', async () => {
  const { time, consul, register } = await start();
  await register({ Check: { TTL: '10s', Status: 'passing' } });
  await time.advance(3_700_000 + SUSPECT_TIMEOUT_MS_DEFAULT);
  expect((await consul.put('agent/check/pass/service:web')).status).toBe(200);
  expect((await consul.request('/v1/health/service/web?passing')).body).toHaveLength(1);
});

test('a probed instance that hangs beyond DeregisterCriticalServiceAfter recovers within the suspect timeout', async () => {
  let isHanging = true;
  const server = createServer((_, response) => isHanging || response.end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const { time, consul, register } = await start();
  const HTTP = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const Check = { HTTP, Interval: '5s', Timeout: '100ms', DeregisterCriticalServiceAfter: '1m' };
  const advanceUntil = (read: () => Promise<unknown>) => {
    const step = () => time.advance(5_000).then(read);
    return expect.poll(step, { timeout: WAIT_TIMEOUT_MS, interval: 20 });
  };
  const list = async () => (await consul.client.instances('web')).instances;
  await register({ ID: 'a', Port: 1, Check });
  await register({ ID: 'b', Port: 2, Check });
  const hasTimedOut = async () => (await list()).map(({ checks }) => checks![0]!.timedOut);
  await expect.poll(hasTimedOut, { timeout: WAIT_TIMEOUT_MS }).toEqual([true, true]);
  await time.advance(90_000);
  expect(await list()).toMatchObject([{ state: 'DOWN' }, { state: 'DOWN' }]);
  expect((await consul.put('agent/service/deregister/b')).status).toBe(200);
  isHanging = false;
  await advanceUntil(list).toMatchObject([{ port: 1, state: 'UP' }]);
  expect(await consul.client.admin.suspects('web')).toEqual([]);
});

test('after a missed TTL and a change of leader, another member accepts the heartbeat', async () => {
  const { time, listeners, advanceUntil, stopLeader } = await startMembers(3);
  const put = (member: number, path: string, body?: object) =>
    time.advanceUntil(
      send(`${listeners[member]!.consul}/v1/agent/${path}`, {
        method: 'PUT',
        ...(body && { body }),
      }),
    );
  const getHealth = () =>
    time.advanceUntil(
      send(`${listeners[0]!.consul}/v1/agent/health/service/id/web`, { method: 'GET' }),
    );
  const Check = { TTL: '10s', Status: 'passing' };
  expect(await put(0, 'service/register', { Name: 'web', Port: 1, Check })).toBe(200);
  for (const shouldStopLeader of [false, true]) {
    await advanceUntil(async () => (await getHealth()) === 503);
    if (shouldStopLeader) await stopLeader();
    expect(await put(1, 'check/pass/service:web')).toBe(200);
    expect(await getHealth()).toBe(200);
  }
});

test('a blocking query returns the unchanged result when its wait has elapsed', async () => {
  const { time, timers, consul, register } = await start();
  await register({ ID: 'a' });
  const first = await consul.request('/v1/health/service/web');
  const block = async (waitSeconds: number) => {
    const path = `/v1/health/service/web?index=${first.index}&wait=${waitSeconds}s`;
    timers.mockClear();
    const response = consul.request(path);
    // The query blocks once the member has set its timer.
    const isWait = (ms: number) => Math.abs(ms / 1_000 - waitSeconds) <= waitSeconds / 16;
    await expect
      .poll(() => timers.mock.calls.some(([ms]) => isWait(ms)), { interval: 5 })
      .toBe(true);
    return { response };
  };
  const longer = await block(40);
  const shorter = await block(20);

  // The wait is shortened by a random jitter of up to 1/16.
  await time.advance(22_000);
  await register({ ID: 'b' });
  expect(await shorter.response).toMatchObject({
    status: 200,
    index: first.index,
    body: first.body,
  });
  const changed = await longer.response;
  expect(changed.index).toBeGreaterThan(first.index);
  expect(changed.body).toHaveLength(2);
});
