/**
 * Tests how the Consul, Eureka, DNS, REST and Prometheus adapters apply weights and traffic splits,
 * report timed-out instances that are still listed, and keep their own fields out of tags.
 */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startDnsServer } from '../../../src/protocols/dns/server.js';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { mentioning } from '../../support/assertions/errors.js';
import { writeRelease } from '../../support/builders/release.js';
import { connect } from '../../support/client/connect.js';
import { createDnsClient, untilServing } from '../../support/protocols/dns/query.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

const [CONSUL, EUREKA, REST, DNS] = [1, 2, 3, 4];

let harness: Harness;
let client: ReturnType<typeof connect>;
const listenerAddress = (listener: number) => harness.member.protocolServers[listener]!.address;

beforeAll(async () => {
  harness = await Harness.start({
    extraListeners: [startConsulServer, startEurekaServer, startHttpServer, startDnsServer],
  });
  client = connect(harness.address);
  await untilServing(listenerAddress(DNS));
  await createInstances('weights', { 1: {}, 2: { weight: 0, tags: { spare: 'yes' } } });
  await createInstances('suspects', { 1: { suspect: 'session' } });
  await createInstances('mixed', { 1: { suspect: 'session' }, 2: {} });
  await createInstances('split', { 1: {}, 2: { tags: { version: '2' } } });
  const split = {
    tag: 'version',
    value: '2',
    oldValues: [''],
    weight: 0,
    seed: 's',
  };
  await writeRelease(client, 'split', { split });
});
afterAll(async () => {
  await client.close();
  await harness.stop();
});

/**
 * Creates the instance nodes directly in the tree. Instance N has the ID N and the address
 * 10.0.0.N.
 */
async function createInstances(service: string, instances: Record<number, object>): Promise<void> {
  for (const [id, fields] of Object.entries(instances)) {
    const data = JSON.stringify({ address: `10.0.0.${id}`, port: 80, state: 'UP', ...fields });
    await client.create(`/services/${service}/${id}`, data, { parents: true });
  }
}

function request(listener: number, path: string, init: RequestInit = {}): Promise<Response> {
  const headers = { accept: 'application/json', 'content-type': 'application/json' };
  return fetch(`http://${listenerAddress(listener)}${path}`, { headers, ...init });
}

async function getJson(listener: number, path: string) {
  return JSON.parse(await (await request(listener, path)).text());
}

async function resolve(name: string) {
  const { answers = [] } = await createDnsClient(listenerAddress(DNS))(
    `${name}.rollcall.internal`,
    'A',
  );
  return answers.map((answer) => (answer as { data: string }).data).sort();
}

describe('an instance with weight 0 in a service that also has a weighted instance', () => {
  const critical = { ServiceID: '2', Status: 'critical', Output: mentioning('weight 0') };

  test('Consul reports an instance with weight 0 as critical and gives the reason', async () => {
    expect(await getJson(CONSUL, '/v1/health/service/weights?wait=120000ms')).toMatchObject([
      { Checks: [{ CheckID: 'serfHealth' }, { Status: 'passing', Output: '' }] },
      { Checks: [{ CheckID: 'serfHealth' }, critical] },
    ]);
    expect(await getJson(CONSUL, '/v1/health/state/critical')).toMatchObject([critical]);
  });

  test.each(['health', 'catalog'])(
    'Consul omits an instance with weight 0 from %s/service for callers',
    async (endpoint) => {
      for (const query of ['', '?passing'])
        expect(await getJson(CONSUL, `/v1/${endpoint}/service/weights${query}`)).toHaveLength(1);
    },
  );

  test('an instance with weight 0 receives traffic from a caller that selects it by tag', async () => {
    expect(await getJson(CONSUL, '/v1/health/service/weights?passing&tag=spare=yes')).toHaveLength(
      1,
    );
    expect(await getJson(REST, '/api/v1/services/weights/pick?tag=spare=yes')).toMatchObject({
      id: '2',
    });
    expect(await resolve('spare-yes.weights')).toEqual(['10.0.0.2']);
  });

  test('Eureka reports an instance with weight 0 as OUT_OF_SERVICE, including in apps__hashcode', async () => {
    const outOfService = { instanceId: '2', status: 'OUT_OF_SERVICE' };
    const { application } = await getJson(EUREKA, '/eureka/apps/WEIGHTS');
    expect(application.instance).toMatchObject([{ status: 'UP' }]);
    expect(await getJson(EUREKA, '/eureka/apps/WEIGHTS/2')).toMatchObject({
      instance: outOfService,
    });
    const { applications } = await getJson(EUREKA, '/eureka/apps');
    expect(applications.apps__hashcode).toMatch(/^OUT_OF_SERVICE_1_UP_/);
    expect(applications.application).toContainEqual({
      name: 'WEIGHTS',
      instance: [expect.anything(), expect.objectContaining(outOfService)],
    });
  });
});

describe('a version with 0 % of a traffic split', () => {
  test('a version with 0 % of a traffic split is not passing in Consul and not UP in Eureka', async () => {
    const passing: { ServiceName: string }[] = await getJson(CONSUL, '/v1/health/state/passing');
    expect(passing.filter(({ ServiceName }) => ServiceName === 'split')).toMatchObject([
      { ServiceID: '1' },
    ]);
    expect((await getJson(EUREKA, '/eureka/apps/SPLIT/2')).instance.status).toBe('OUT_OF_SERVICE');
  });

  test('a version with 0 % of a traffic split remains a Prometheus target with effective weight 0', async () => {
    expect(await getJson(REST, '/api/v1/prometheus?service=split')).toMatchObject([
      { labels: { __meta_rollcall_effective_weight: '100', __meta_rollcall_suspect: 'false' } },
      { labels: { __meta_rollcall_effective_weight: '0', __meta_rollcall_weight: '100' } },
    ]);
  });
});

describe('a listed suspect', () => {
  test('a timed-out instance that is still listed is served by every protocol and flagged as suspect', async () => {
    expect(await getJson(CONSUL, '/v1/health/service/suspects?passing')).toMatchObject([
      {
        Checks: [
          { CheckID: 'serfHealth' },
          {
            Status: 'passing',
            Notes: 'suspect',
            Output: mentioning('although its session timed out'),
          },
        ],
      },
    ]);
    expect((await getJson(EUREKA, '/eureka/apps/SUSPECTS')).application.instance).toMatchObject([
      { status: 'UP', metadata: { 'rollcall.suspect': 'true' } },
    ]);
    expect(await getJson(REST, '/api/v1/prometheus?service=suspects')).toMatchObject([
      { labels: { __meta_rollcall_suspect: 'true' } },
    ]);
    expect(await getJson(REST, '/api/v1/services/suspects/pick')).toMatchObject({ suspect: true });
    expect(await resolve('suspects')).toEqual(['10.0.0.1']);
  });

  test('the REST pick endpoint balances over both a healthy instance and a timed-out one that is still listed', async () => {
    const picks = Array.from({ length: 40 }, () => getJson(REST, '/api/v1/services/mixed/pick'));
    expect(new Set((await Promise.all(picks)).map(({ id }) => id))).toEqual(new Set(['1', '2']));
  });

  test('the DNS name first.<service> never resolves to a suspect instance', async () => {
    expect(await resolve('first.suspects')).toEqual([]);
    expect(await resolve('first.mixed')).toEqual(['10.0.0.2']);
  });
});

test("Consul's agent endpoints return the registered weight and status, not the effective ones after routing", async () => {
  const Check = { TTL: '10m', Status: 'passing' };
  const body = JSON.stringify({ Name: 'own', Port: 80, Weights: { Passing: 3 }, Check });
  await request(CONSUL, '/v1/agent/service/register', { method: 'PUT', body });
  await client.register('own', { address: '10.0.0.2', port: 80 });
  await client.admin.drain('own', 'own@127.0.0.1', { reason: 'test', force: true });
  expect(await getJson(CONSUL, '/v1/health/checks/own')).toContainEqual(
    expect.objectContaining({ ServiceID: 'own', Status: 'critical' }),
  );
  expect((await getJson(CONSUL, '/v1/agent/services')).own.Weights.Passing).toBe(3);
  expect((await getJson(CONSUL, '/v1/agent/checks'))['service:own'].Status).toBe('passing');
});

test('the tags consul and eureka are ordinary tags in every protocol', async () => {
  const tags = { consul: 'a', eureka: 'b' };
  await using _ = await client.register('tagged', { address: '10.0.1.1', port: 80, tags });
  const write = (listener: number, method: string, path: string, body: object) =>
    request(listener, path, { method, body: JSON.stringify(body) });
  await write(REST, 'PUT', '/api/v1/services/tagged/instances/a', { port: 81, tags });
  await write(CONSUL, 'PUT', '/v1/agent/service/register', {
    Name: 'tagged',
    Port: 82,
    Meta: tags,
  });
  const instance = { hostName: 'h', port: 83, metadata: tags };
  await write(EUREKA, 'POST', '/eureka/apps/TAGGED', { instance });
  const { instances } = await client.instances('tagged');
  expect(instances.map((listed) => listed.tags)).toEqual(Array(4).fill(tags));
  expect(await getJson(CONSUL, '/v1/catalog/service/tagged')).toMatchObject(
    Array(4).fill({ ServiceMeta: tags }),
  );
  const { application } = await getJson(EUREKA, '/eureka/apps/TAGGED');
  expect(application.instance).toMatchObject(Array(4).fill({ metadata: tags }));
});

test.each([
  ['check/warn/service:e', 'check/pass/service:e', 'UP'],
  ['check/fail/service:e', 'check/pass/service:e', 'DOWN'],
  ['service/maintenance/e?enable=true', 'service/maintenance/e?enable=false', 'OUT_OF_SERVICE'],
  ['maintenance?enable=true', 'maintenance?enable=false', 'OUT_OF_SERVICE'],
])("after Consul's %s, and until %s, Eureka's lists show %s", async (start, end, status) => {
  const put = (path: string, body = '') =>
    request(CONSUL, `/v1/agent/${path}`, { method: 'PUT', body });
  const readStatuses = () =>
    Promise.all(
      ['apps', 'apps/delta'].map(async (path) => {
        const { applications } = await getJson(EUREKA, `/eureka/${path}`);
        const isChecked = ({ name }: { name: string }) => name === 'CHECKED';
        return applications.application.find(isChecked).instance[0].status;
      }),
    );
  const Check = { TTL: '1h', Status: 'passing' };
  await put('service/register', JSON.stringify({ ID: 'e', Name: 'checked', Port: 80, Check }));
  expect(await readStatuses()).toEqual(['UP', 'UP']);
  await put(start);
  expect(await readStatuses()).toEqual([status, status]);
  await put(end);
  expect(await readStatuses()).toEqual(['UP', 'UP']);
});
