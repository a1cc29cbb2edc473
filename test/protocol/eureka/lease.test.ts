import { expect, onTestFinished, test } from 'vitest';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { FastForwardClock } from '../../support/fast-forward-clock.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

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
  expect(await listInstanceIds()).toEqual([]);
});
