/**
 * Tests Prometheus HTTP service discovery: every response is valid for Prometheus, every registered
 * instance is a target, and scrapes do not delay a draining instance.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { HttpHarness } from '../../../support/protocols/http/harness.js';

let http: HttpHarness;
beforeAll(async () => {
  http = await HttpHarness.start();
});
afterAll(() => http.stop());

const registerTtl = (serviceAndId: string, body: object) => {
  const [service, id] = serviceAndId.split('/');
  return http.put(`/services/${service}/instances/${id}?ttl=600s`, body);
};

interface TargetGroup {
  readonly targets: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
}

const allTargets = (groups: readonly TargetGroup[]) => groups.flatMap(({ targets }) => targets);

test('/prometheus returns an empty list for an empty catalog and for an unknown service', async () => {
  for (const query of ['', '?service=nobody'])
    expect(await http.request(`/prometheus${query}`)).toMatchObject({ status: 200, body: [] });
});

test('every instance is a Prometheus target, with its fields as string-valued __meta_rollcall_ labels', async () => {
  const tags = { 'app-version': '2', größe: 'x', team: 'a "b"\n' };
  const ports = { metrics: 9100, 'admin-ui': 81 };
  await registerTtl('web/a', { address: '10.0.0.1', port: 80, zone: 'z1', tags, ports });
  await registerTtl('web/b', { address: 'fd00::2', port: 80, state: 'DRAINING' });
  await registerTtl('api/a', { address: '10.0.0.3', port: 81, state: 'DOWN' });
  const { headers, body } = await http.request('/prometheus');
  expect(headers.get('content-type')).toBe('application/json');
  expect(headers.get('content-encoding')).toBeNull();
  expect(allTargets(body)).toEqual(['10.0.0.3:81', '10.0.0.1:9100', '[fd00::2]:80']);
  for (const group of body as readonly TargetGroup[]) {
    expect(Object.keys(group)).toEqual(['targets', 'labels']);
    for (const [name, value] of Object.entries(group.labels)) {
      expect(name).toMatch(/^__meta_rollcall_[a-zA-Z0-9_]+$/);
      expect(value).toBeTypeOf('string');
    }
  }
  expect(body[1].labels).toMatchObject({
    __meta_rollcall_service: 'web',
    __meta_rollcall_id: 'a',
    __meta_rollcall_state: 'UP',
    __meta_rollcall_port: '80',
    __meta_rollcall_port_admin_ui: '81',
    __meta_rollcall_tag_app_version: '2',
    __meta_rollcall_tag_team: 'a "b"\n',
  });
  const apiResponse = await http.request('/prometheus?service=api');
  expect(allTargets(apiResponse.body)).toEqual(['10.0.0.3:81']);
});

test('polling by Prometheus does not increase how long a draining instance must wait before shutting down', async () => {
  await registerTtl('scraped/a', { port: 1 });
  for (let attempt = 0; attempt < 3; attempt++) {
    await http.request('/prometheus?service=scraped');
    await http.harness.time.advance(400);
  }
  const { body } = await registerTtl('scraped/a', { port: 1, state: 'DRAINING' });
  expect(body.drainWaitMs).toBe(250);
});

test('an instance with an invalid address is not a target', async () => {
  await registerTtl('odd/valid', { address: '10.0.0.1', port: 80 });
  for (const [id, address] of ['a b', 'host/path?', 'user@host', '0.0.0.0'].entries()) {
    const body = JSON.stringify({ name: 'odd', id: String(id), address, port: 80 });
    await http.request(`/nodes/services/odd/${id}`, { method: 'PUT', body });
  }
  expect((await http.request('/services/odd')).body.instances).toHaveLength(5);
  expect(allTargets((await http.request('/prometheus?service=odd')).body)).toEqual(['10.0.0.1:80']);
});

test('an instance with TLS is scraped over HTTPS, unless it has a port of its own for metrics', async () => {
  await registerTtl('pay/a', { port: 443, protocol: 'https' });
  await registerTtl('pay/b', { port: 444, protocol: 'https', ports: { metrics: 9100 } });
  const groups: TargetGroup[] = (await http.request('/prometheus?service=pay')).body;
  expect(groups.map(({ labels }) => labels.__scheme__)).toEqual(['https', undefined]);
});

test('/prometheus rejects an invalid service name with 400', async () => {
  expect(await http.request('/prometheus?service=a%2Fb')).toMatchObject({ status: 400 });
});
