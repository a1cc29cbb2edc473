import { expect, test } from 'vitest';
import { chooseDefaultAddress } from '../../../../src/protocols/api/default-address.js';

/** The first host is that of the responding member. */
function createCluster(hosts: string[]) {
  const statuses = hosts.map((host) => ({ clientAddress: `${host}:8655` }));
  const members = () => statuses.map((status) => ({ status }));
  return { members, status: () => ({ self: statuses[0] }) } as never;
}

const LOCAL = ['127.0.0.1', '127.0.0.1'];
const SPREAD = ['10.0.0.1', '10.0.0.2'];
const REJECTED = 'INVALID_ARGUMENT';

test.each([
  ['nothing is known', '', '', '10.0.0.7', SPREAD, '10.0.0.7'],
  ['a proxy relays the call', '::', '10.0.0.7', '10.0.0.99', SPREAD, '10.0.0.7'],
  ['a local tunnel relays the call', '::', '127.0.0.1', '10.0.0.7', SPREAD, '10.0.0.7'],
  ['the client is beside a member', '0.0.0.0', '127.0.0.1', '127.0.0.1', SPREAD, '10.0.0.1'],
  ['the server has one address', '::ffff:10.1.0.7', '10.0.0.7', '10.0.0.7', SPREAD, '10.1.0.7'],
  ['all is on loopback', '127.0.0.1', '127.0.0.1', '127.0.0.1', LOCAL, '127.0.0.1'],
  ['the only member is local', '127.0.0.1', '10.0.0.1', '10.0.0.1', ['10.0.0.1'], '127.0.0.1'],
  ['an IPv4 server calls ::1', '0.0.0.0', '::1', '::1', LOCAL, '127.0.0.1'],
  ['an IPv4 server calls over IPv6', '0.0.0.0', 'fd00::7', 'fd00::7', SPREAD, REJECTED],
  ['a loopback server is remote', '127.0.0.1', '10.0.0.7', '10.0.0.7', ['10.0.0.1'], REJECTED],
  ['a loopback server has remote members', '::1', '127.0.0.1', '127.0.0.1', SPREAD, REJECTED],
  ['the server is link-local', 'fe80::1', '', '10.0.0.7', SPREAD, REJECTED],
  ['a hint is a name', 'localhost', '', '127.0.0.1', LOCAL, REJECTED],
])('the default address if %s', (_, listenAddress, routeAddress, source, hosts, expected) => {
  const result = chooseDefaultAddress(
    { listenAddress, routeAddress },
    source,
    createCluster(hosts),
  );
  expect(typeof result === 'string' ? result : result.code).toBe(expected);
});
