/** The REST API with clients at several IP addresses. */
import { once } from 'node:events';
import { get } from 'node:http';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { describeMissingLoopbackRange } from '../../../support/network/loopback.js';
import { HttpHarness } from '../../../support/protocols/http/harness.js';
import { skipIfMissing } from '../../../support/runner/skip-if-missing.js';

let http: HttpHarness;
beforeAll(async () => {
  http = await HttpHarness.start();
});
afterAll(() => http.stop());

/** Sends a GET request from the given local source address and returns the response body. */
async function requestFrom(localAddress: string, path: string): Promise<string> {
  const outgoing = get(`${http.base}/api/v1${path}`, { localAddress, agent: false });
  const [response] = await once(outgoing, 'response');
  return text(response);
}

test('clients at different addresses share one cached instance list, unless the service has an IP-based ACL', async (context) => {
  skipIfMissing(context, describeMissingLoopbackRange());
  const { member } = http.harness;
  await http.put('/services/fleet/instances/a?ttl=600s', { port: 1 });
  await http.request('/services/fleet');
  const { watches } = member.service.status();
  for (const lastOctet of [2, 3, 4])
    expect(await requestFrom(`127.0.0.${lastOctet}`, '/services/fleet')).toContain('"id":"a"');
  expect(member.service.status().watches).toBe(watches);
  const acl = [{ scheme: 'ip', id: '127.0.0.2', permissions: 31 }];
  await http.harness.call(services.Tree.Create, { path: '/services/closed', acl });
  expect(await requestFrom('127.0.0.2', '/services/closed')).toContain('"instances":[]');
  expect(await requestFrom('127.0.0.3', '/services/closed')).toContain('DENIED');
});
