import { expect, onTestFinished, test } from 'vitest';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { startEurekaServer } from '../../../../src/protocols/eureka/server.js';
import { startEurekaMember } from '../../../support/protocols/eureka.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

const headers = { accept: 'application/json', 'content-type': 'application/json' };

test('a Eureka lease expires after its duration unless it is renewed', async () => {
  const time = new FastForwardClock();
  const harness = await Harness.start({ extraListeners: [startEurekaServer], time });
  onTestFinished(() => harness.stop());
  const appUrl = `http://${harness.member.protocolServers[1]!.address}/eureka/apps/WEB`;
  const renew = async (id: string) => (await fetch(`${appUrl}/${id}`, { method: 'PUT' })).status;
  const listInstanceIds = async () => {
    const response = await fetch(appUrl, { headers });
    if (response.status === 404) return [];
    const body = (await response.json()) as { application: { instance: { instanceId: string }[] } };
    return body.application.instance.map(({ instanceId }) => instanceId).sort();
  };
  for (const instanceId of ['abandoned', 'renewed']) {
    const instance = {
      instanceId,
      app: 'WEB',
      hostName: 'web.example.org',
      status: 'UP',
      port: { $: 8080, '@enabled': 'true' },
      leaseInfo: { durationInSecs: 40 },
    };
    await fetch(appUrl, { method: 'POST', headers, body: JSON.stringify({ instance }) });
  }

  await time.advance(25_000);
  expect(await listInstanceIds()).toEqual(['abandoned', 'renewed']);
  expect(await renew('renewed')).toBe(200);

  await time.advance(17_000);
  expect(await listInstanceIds()).toEqual(['renewed']);
  expect(await renew('abandoned')).toBe(404);

  await time.advance(25_000);
  expect(await renew('renewed')).toBe(404);
  // Without a healthy instance, both are the last resort.
  expect(await listInstanceIds()).toEqual(['abandoned', 'renewed']);
});

test('a lease that exceeds the longest session lasts without a heartbeat, and then expires', async () => {
  const { eureka, harness } = await startEurekaMember();
  await eureka.register({ leaseInfo: { durationInSecs: 700 } });
  await harness.time.advance(699_000);
  expect(await eureka.getInstance()).toMatchObject({
    status: 'UP',
    leaseInfo: { durationInSecs: 700 },
  });
  await harness.time.advance(365_000);
  expect(await eureka.getStatusCode('PUT /apps/WEB/a')).toBe(404);
});

test("heartbeats extend a long lease with one write in five minutes, which does not store an operator's drain", async () => {
  const { eureka, harness, client } = await startEurekaMember();
  const read = async () => {
    const { instances } = await harness.call(services.Catalog.Instances, { service: 'web' });
    return instances[0]!.revision;
  };
  await eureka.register({ leaseInfo: { durationInSecs: 10_000 } });
  await client.admin.drain('web', 'a', { reason: 'deploy', force: true });
  const revisions = [await read()];
  for (const waitMs of [290_000, 20_000, 20_000]) {
    await harness.time.advance(waitMs);
    expect(await eureka.getStatusCode('PUT /apps/WEB/a')).toBe(200);
    revisions.push(await read());
  }
  expect(revisions.slice(1).map((revision, i) => revision > revisions[i]!)).toEqual([
    false,
    true,
    false,
  ]);
  await client.admin.undrain('web', 'a');
  expect(await eureka.getInstance()).toMatchObject({ status: 'UP' });
});
