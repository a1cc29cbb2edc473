/** Tests Consul's /v1/catalog/register and /v1/catalog/deregister. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { mentioning } from '../../../support/assertions/errors.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';

let consul: ConsulHarness;
beforeAll(async () => {
  consul = await ConsulHarness.start();
});
afterAll(() => consul.stop());

async function put(path: string, body: object): Promise<void> {
  expect(await consul.put(`catalog/${path}`, body)).toMatchObject({ status: 200, body: true });
}

const getHealth = async (name: string) => (await consul.request(`/v1/health/service/${name}`)).body;
const listNodes = async (name: string) =>
  (await getHealth(name)).map((entry: { Node: { Node: string } }) => entry.Node.Node).sort();

test('a service has the address of its node, and is deregistered by its ID or with the node', async () => {
  const node = { Node: 'n1', Address: '10.0.0.1', NodeMeta: { rack: '7' } };
  await put('register', { ...node, Service: { Service: 'db', Port: 1 } });
  await put('register', { Node: 'n1', SkipNodeUpdate: true, Service: { Service: 'mq', Port: 2 } });
  await put('register', { Node: 'n2', Address: '10.0.0.2', Service: { Service: 'db', Port: 1 } });
  expect(await getHealth('mq')).toMatchObject([
    {
      Node: { Node: 'n1', Address: '10.0.0.1', Meta: { rack: '7' } },
      Service: { ID: 'mq', Address: '' },
    },
  ]);
  await put('deregister', { Node: 'n1', ServiceID: 'db' });
  expect([await listNodes('db'), await listNodes('mq')]).toEqual([['n2'], ['n1']]);
  for (let i = 0; i < 2; i++) await put('deregister', { Node: 'n1' });
  expect([await listNodes('db'), await listNodes('mq')]).toEqual([['n2'], []]);
});

test('a check has the status that was last written, until it is deregistered', async () => {
  const node = { Node: 'n3', Address: '10.0.0.3' };
  const Service = { Service: 'external', Port: 1 };
  const check = { Name: 'ping', ServiceID: 'external' };
  for (const [fields, Status] of [
    [{ Service }, 'passing'],
    [{ Service }, 'warning'],
    [{}, 'critical'],
  ] as const) {
    await put('register', { ...node, ...fields, Check: { ...check, Status, Output: Status } });
    await consul.harness.time.advance(1_000);
    const [{ Checks }] = await getHealth('external');
    expect(Checks).toMatchObject([{ CheckID: 'ping', Status, Output: Status }]);
  }
  await put('deregister', { Node: 'n3', CheckID: 'ping' });
  expect((await consul.client.instances('external')).instances).toMatchObject([{ state: 'UP' }]);
});

test('a node that is named like a machine cannot replace or remove the services of its agent', async () => {
  await consul.put('agent/service/register', { Name: 'local', Port: 1 });
  const refusal = await consul.put('catalog/deregister', { Node: '127.0.0.1' });
  expect(refusal).toMatchObject({ status: 403, body: mentioning('/v1/agent') });
  const Service = { Service: 'local', Port: 2 };
  const node = { Node: '127.0.0.1', Address: '127.0.0.1' };
  expect(await consul.put('catalog/register', { ...node, Service })).toMatchObject({ status: 400 });
  await put('register', { ...node, Service: { ...Service, ID: 'other' } });
  await put('deregister', { Node: '127.0.0.1' });
  expect(await getHealth('local')).toMatchObject([{ Service: { Port: 1 } }]);
});

const Service = { Service: 'a', Port: 1 };
test.each([
  [{ Node: '', Service }, 'Node'],
  [{ Address: '', Service }, 'Address'],
  [{ Datacenter: 'dc2', Service }, 'Datacenter'],
  [{ Service: { Service: '_hosts' } }, 'reserved'],
  [{ Service: { ...Service, ID: '_hosts:node' } }, 'reserved'],
  [{ Service, Check: { Name: 'c', ServiceID: 'b' } }, 'ServiceID'],
  [{ Service, Check: { Name: 'c', ServiceID: 'a', Node: 'other' } }, 'Node'],
  [{ Service, Check: { Name: 'c', ServiceID: 'a', Definition: { TCP: 'a:1' } } }, 'Definition'],
])('the registration %j is refused with 400 because of %s', async (fields, name) => {
  const response = await consul.put('catalog/register', {
    Node: 'n',
    Address: '10.0.0.1',
    ...fields,
  });
  expect(response).toMatchObject({ status: 400, body: mentioning(name) });
});

test('the name of a node ignores case', async () => {
  const Service = { Service: 'cased', Port: 1 };
  for (const Node of ['Rack1', 'RACK1'])
    await put('register', { Node, Address: '10.0.0.9', Service });
  expect(await listNodes('cased')).toEqual(['RACK1']);
  await put('deregister', { Node: 'rack1' });
  expect(await listNodes('cased')).toEqual([]);
});

test('an unpaired surrogate becomes the replacement character, as in Go', async () => {
  const Checks = ['\ud800', '\ud801'].map((CheckID) => ({ CheckID, ServiceID: 'text' }));
  const Service = { Service: 'text', Port: 1, Tags: ['\ud800'] };
  await put('register', { Node: 'text', Address: '10.0.0.9', Service, Checks });
  expect(await getHealth('text')).toMatchObject([
    { Service: { Tags: ['\ufffd'] }, Checks: [{ CheckID: '\ufffd' }] },
  ]);
});
