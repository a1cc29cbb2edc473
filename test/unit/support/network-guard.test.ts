/** Tests the network guard on fakes, so that a broken guard sends nothing either. */
import { EventEmitter } from 'node:events';
import { describe, expect, test, vi } from 'vitest';
import { LISTENERS } from '../../../src/protocols/listener-definitions.js';
import { mentioning } from '../../support/assertions/errors.js';
import { guardNetwork } from '../../support/runner/network-guard.js';

const METADATA = '169.254.169.254';
const NOT_FOUND = { code: 'ENOTFOUND' };

function setUp({ servers = ['192.0.2.53'], peer = '' } = {}) {
  const reach = vi.fn();
  const destroyed = Promise.withResolvers();
  const tcp = Object.assign(new EventEmitter(), { connect: reach, destroy: destroyed.resolve });
  const udp = { send: reach, remoteAddress: () => ({ address: peer }) };
  const createDns = () => ({ lookup: reach, resolve4: reach, getServers: () => servers });
  const [callbacks, promises] = [createDns(), createDns()];
  const reports: string[] = [];
  const apis = { tcpSocket: tcp, udpSocket: udp, callbackDns: [callbacks], promiseDns: [promises] };
  const restore = guardNetwork((message) => reports.push(message), apis);
  return { reach, tcp, udp, callbacks, promises, reports, restore, destroyed: destroyed.promise };
}

describe('a TCP connection', () => {
  test.each([
    [[{ host: METADATA, port: 80 }], METADATA],
    [[[{ host: `::ffff:${METADATA}`, port: 80 }, null]], METADATA],
    [[80, 'fd00:ec2::254'], 'fd00:ec2::254'],
    [['80', '10.0.0.1'], '10.0.0.1'],
    [['/var/run/docker.sock'], 'docker.sock'],
    [[{ path: '/run/docker.sock' }], 'docker.sock'],
    ...LISTENERS.map(({ port }) => [[port, '127.0.0.1'], `port ${port}`]),
  ])('to %j is reported, and fails without a dial', async (args, target) => {
    const { tcp, reach, reports, destroyed } = setUp();
    tcp.connect(...args);
    expect(await destroyed).toMatchObject({ message: mentioning(target) });
    expect(reports).toEqual([mentioning(target)]);
    expect(reach).not.toHaveBeenCalled();
  });

  test.each([
    { host: '127.0.0.1', port: 40_000, path: null },
    { host: '127.20.30.1', port: 8655 },
    { host: '::ffff:7f00:1', port: 40_000 },
    { host: '::1', port: 40_000 },
    { host: '0.0.0.0', port: 40_000 },
    { path: '/tmp/test/control.sock' },
  ])('to %j is dialed', (options) => {
    const { tcp, reach, reports } = setUp();
    tcp.connect(options);
    expect([reach.mock.calls, reports]).toEqual([[[options]], []]);
  });

  test('to a name is destroyed when the name resolves to a foreign address', async () => {
    const { tcp, reports, destroyed } = setUp();
    tcp.connect({ host: 'inside.test', port: 80 });
    tcp.emit('lookup', null, '127.0.0.1');
    expect(reports).toEqual([]);
    tcp.emit('lookup', null, METADATA);
    expect(await destroyed).toMatchObject({ message: mentioning(METADATA) });
  });
});

test('a datagram is sent only to loopback, also on a connected socket', () => {
  const { udp, reach, reports } = setUp({ peer: '10.0.0.2' });
  expect(() => udp.send('query', 53, '10.0.0.1')).toThrow('10.0.0.1');
  expect(() => udp.send('query', 0, 5, 53, 'ns.example')).toThrow('ns.example');
  expect(() => udp.send('query')).toThrow('10.0.0.2');
  udp.send('query', 40_000, '127.0.0.1');
  expect(reach.mock.calls).toEqual([['query', 40_000, '127.0.0.1']]);
  expect(reports).toHaveLength(3);
});

describe.each(['lookup', 'resolve4'])('dns.%s', (method) => {
  test.each([
    ['db.example.com', 2],
    ['nobody.invalid', 0],
  ])('of %s fails without a query, with %i reports', async (name, count) => {
    const { callbacks, promises, reach, reports } = setUp();
    await expect(promises[method](name)).rejects.toMatchObject(NOT_FOUND);
    expect(await new Promise((done) => callbacks[method](name, {}, done))).toMatchObject(NOT_FOUND);
    expect(reports).toHaveLength(count);
    expect(reach).not.toHaveBeenCalled();
  });
});

test('a lookup of an IP address or of a name under localhost needs no name server', () => {
  const { promises, reach } = setUp();
  for (const name of ['10.0.0.1', 'localhost', 'web.localhost']) promises.lookup(name);
  expect(reach.mock.calls).toEqual([['10.0.0.1'], ['localhost'], ['localhost']]);
});

test("a resolver may query the test's own name servers", () => {
  const { promises, reach, reports } = setUp({ servers: ['127.0.0.1:40000', '[::1]:40000'] });
  promises.resolve4('web.service.consul');
  expect([reach.mock.calls, reports]).toEqual([[['web.service.consul']], []]);
});

test('removing the guard restores the methods', () => {
  const { tcp, udp, promises, reach, restore } = setUp();
  restore();
  for (const method of [tcp.connect, udp.send, promises.lookup]) expect(method).toBe(reach);
});
