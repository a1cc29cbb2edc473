/**
 * Tests how the Consul agent API tells machines apart. All requests come from one source address,
 * as they do behind a load balancer.
 */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { RollcallError } from '../../../../src/common/model/errors.js';
import { ManagedInstances } from '../../../../src/protocols/api/managed-instances.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

const ADDRESSES = ['10.0.0.1', '10.0.0.2', '10.0.0.3'] as const;
const [A, B, C] = ADDRESSES;
const Check = { TTL: '30s', Status: 'passing' };
const AMBIGUOUS = { status: 409, body: mentioning('--consul-trusted-proxies', A, B) };
const OK = { status: 200 };

async function start(trustedProxies?: string) {
  const time = new FastForwardClock();
  const consul = await ConsulHarness.start({
    time,
    checks: '127.0.0.1',
    settings: { 'trusted-proxies': trustedProxies },
  });
  onTestFinished(() => consul.stop());
  const put = (path: string, client?: string, body?: object) =>
    consul.put(`agent/${path}`, body, client === undefined ? {} : { 'x-forwarded-for': client });
  const register = (fields: object, client?: string) =>
    put('service/register', client, { Name: 'web', Port: 1, ...fields });
  const list = async () => {
    const { instances } = await consul.client.instances('web');
    return instances.map(({ address, state }) => `${address} ${state}`).sort();
  };
  return { time, consul, put, register, list };
}

describe('with a trusted proxy', () => {
  test('each machine has its own services, checks and maintenance mode', async () => {
    const { put, register, list } = await start('127.0.0.1');
    for (const client of ADDRESSES) await register({ Check }, client);
    await put('check/fail/service:web', A);
    expect(await list()).toEqual([`${A} DOWN`, `${B} UP`, `${C} UP`]);
    await put('maintenance?enable=true', B);
    await put('service/deregister/web', A);
    expect(await list()).toEqual([`${B} DOWN`, `${C} UP`]);
  });

  test.each(['service/deregister/web', 'check/deregister/service:web'])(
    '%s from another machine fails and names the machine that has the ID',
    async (path) => {
      const { put, register, list } = await start('127.0.0.1');
      await register({ Check: { ...Check, Status: 'critical' } }, A);
      expect(await put(path, B)).toMatchObject({ status: 404, body: mentioning(A, B) });
      expect(await list()).toEqual([`${A} DOWN`]);
      expect(await put(path, A)).toMatchObject(OK);
      expect(await put(path, B)).toMatchObject(OK);
    },
  );

  test('a machine may change the address of a service, and maintain several addresses', async () => {
    const { put, register, list } = await start('127.0.0.1');
    for (const Address of [A, B]) await register({ Address, Check }, '10.9.9.9');
    await register({ ID: 'other', Address: C }, '10.9.9.9');
    expect(await put('maintenance?enable=true', '10.9.9.9')).toMatchObject(OK);
    expect(await list()).toEqual([`${B} DOWN`, `${C} DOWN`]);
  });

  test('the machine is the last address in X-Forwarded-For that is not a trusted proxy', async () => {
    const { register, list } = await start('127.0.0.1,192.168.0.0/16');
    await register({}, `${A}, ${B}:4711, 192.168.0.1`);
    expect(await list()).toEqual([`${B} UP`]);
    expect(await register({}, 'node:db')).toMatchObject({ status: 400 });
  });
});

describe('without a trusted proxy', () => {
  test('X-Forwarded-For does not select the machine', async () => {
    const { put, register, list } = await start('192.168.0.1');
    await register({ Address: A }, A);
    await put('service/maintenance/web?enable=true', B);
    expect(await list()).toEqual([`${A} DOWN`]);
  });

  test('a request that was forwarded for another machine cannot use the source as its machine', async () => {
    const { put, register, list } = await start();
    const refusal = { status: 409, body: mentioning('--consul-trusted-proxies', '127.0.0.1') };
    for (const Address of ['', 'localhost'])
      expect(await register({ Address }, A)).toMatchObject(refusal);
    await register({ Address: A }, A);
    expect(await put('maintenance?enable=true', B)).toMatchObject(refusal);
    expect(await list()).toEqual([`${A} UP`]);
  });

  test('a proxy on the machine itself may set X-Forwarded-For', async () => {
    const { register, list } = await start();
    await register({}, '::1');
    expect(await list()).toEqual(['127.0.0.1 UP']);
  });

  test.each(['a', 'b'])(
    'an instance whose TTL has expired stays when another address registers without its TTL check (service ID %s)',
    async (ID) => {
      const { time, put, register, list } = await start();
      const createChecks = (CheckID: string) => [
        { ...Check, CheckID },
        { CheckID: 'port', TCP: '127.0.0.1:1', Interval: '1h' },
      ];
      await register({ ID: 'a', Address: A, Checks: createChecks('ttl-a') });
      await time.advance(32_000);
      expect(await register({ ID, Address: B, Checks: createChecks('ttl-b') })).toMatchObject(OK);
      expect(await put('check/pass/ttl-a')).toMatchObject(OK);
      expect(await list()).toEqual([`${A} DOWN`, `${B} DOWN`]);
    },
  );

  test('concurrent registrations of one ID with three addresses are three instances, and a request by that ID is refused', async () => {
    const { consul, put, register, list } = await start();
    await Promise.all(ADDRESSES.map((Address) => register({ Address })));
    for (const path of ['service/deregister/web', 'service/maintenance/web?enable=true'])
      expect(await put(path)).toMatchObject(AMBIGUOUS);
    expect(await consul.request('/v1/agent/service/web')).toMatchObject(AMBIGUOUS);
    expect(await register({})).toMatchObject(AMBIGUOUS);
    expect(await register({ Address: A, Tags: ['new'] })).toMatchObject(OK);
    expect(await list()).toEqual([`${A} UP`, `${B} UP`, `${C} UP`]);
  });

  test('services with unique IDs and several addresses work, but node maintenance is refused', async () => {
    const { put, register, list } = await start();
    for (const Address of ADDRESSES) await register({ ID: Address, Address, Check });
    expect(await put('maintenance?enable=true')).toMatchObject(AMBIGUOUS);
    await put(`check/fail/service:${A}`);
    await put(`service/deregister/${B}`);
    expect(await list()).toEqual([`${A} DOWN`, `${C} UP`]);
  });

  test('a second address cannot register during node maintenance, which would take it down', async () => {
    const { put, register, list } = await start();
    await register({ ID: 'a', Address: A });
    expect(await put('maintenance?enable=true')).toMatchObject(OK);
    expect(await register({ ID: 'b', Address: B })).toMatchObject(AMBIGUOUS);
    expect(await list()).toEqual([`${A} DOWN`]);
  });

  test.each(['a', 'b'])(
    'a second address cannot share the ID of a TTL check until that TTL has expired (service ID %s)',
    async (ID) => {
      const { time, put, register, list } = await start();
      const sharedCheck = { ...Check, CheckID: 'ttl' };
      await register({ ID: 'a', Address: A, Check: sharedCheck });
      const second = { ID, Address: B, Check: sharedCheck };
      expect(await register(second)).toMatchObject(AMBIGUOUS);
      expect(await list()).toEqual([`${A} UP`]);
      await time.advance(32_000);
      expect(await register(second)).toMatchObject(OK);
      expect(await put('check/pass/ttl')).toMatchObject(OK);
      expect(await list()).toEqual([`${B} UP`]);
    },
  );

  test('a machine may change the address of a service from or to its source address', async () => {
    const { put, register, list } = await start();
    await register({ Check: { TTL: '30s' } });
    await put('check/pass/service:web');
    for (const Address of [A, '127.0.0.1']) {
      expect(await register({ Address, Check: { TTL: '30s' } })).toMatchObject(OK);
      expect(await list()).toEqual([`${Address} UP`]);
    }
  });
});

describe('a service that changes its name', () => {
  const NAMES = ['a', 'b', 'c'];

  async function listNames(consul: ConsulHarness): Promise<string[]> {
    const lists = await Promise.all(NAMES.map((name) => consul.client.instances(name)));
    return lists.flatMap(({ instances }) => instances.map(({ service }) => service));
  }

  test('has exactly one name after concurrent registrations', async () => {
    const { consul, put, register } = await start();
    for (let round = 0; round < 5; round++) {
      const responses = await Promise.all(NAMES.map((Name) => register({ ID: 'x', Name, Check })));
      expect(responses).toMatchObject([OK, OK, OK]);
      expect(await listNames(consul)).toHaveLength(1);
      expect(await put('check/pass/service:x')).toMatchObject(OK);
    }
  });

  test.each([
    ['service/deregister/x', undefined, []],
    ['service/register', { ID: 'x', Name: 'a', Port: 1, Check }, ['a']],
    ['service/register', { ID: 'x', Name: 'b', Port: 1, Check }, ['b']],
  ])(
    'is usable if the removal of its old name failed, until %s %j repairs it',
    async (path, body, names) => {
      const { consul, put, register } = await start();
      await register({ ID: 'x', Name: 'a', Check });
      vi.spyOn(ManagedInstances.prototype, 'deregisterIncarnation').mockRejectedValueOnce(
        new RollcallError('UNAVAILABLE', 'no leader'),
      );
      onTestFinished(() => void vi.restoreAllMocks());
      expect(await register({ ID: 'x', Name: 'b', Check })).toMatchObject({ status: 500 });
      expect(await put('check/fail/service:x')).toMatchObject(OK);
      expect((await consul.client.instances('b')).instances).toMatchObject([{ state: 'DOWN' }]);
      expect(await put(path, undefined, body)).toMatchObject(OK);
      expect(await listNames(consul)).toEqual(names);
    },
  );
});
