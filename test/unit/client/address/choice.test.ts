/**
 * Tests choosing the address to advertise, based on the server's bind address and the routes to the
 * members.
 */
import { describe, expect, test, vi } from 'vitest';
import {
  AddressDetector,
  chooseAddress,
  type NetworkTopology,
} from '../../../../src/client/registration/address/address-detector.js';
import { mentioning } from '../../../support/assertions/errors.js';

const EMPTY_NETWORK: NetworkTopology = { routes: [], remoteMembers: [], localAddresses: [] };
const REMOTE_ROUTE = { member: '10.0.0.2:8655', from: '10.0.0.1' };
const REMOTE_ROUTE_V6 = { member: '[fd00::2]:8655', from: 'fd00::1' };
const LOOPBACK_ROUTE = { member: '127.0.0.1:8655', from: '127.0.0.1' };
const makeNetwork = (network: Partial<NetworkTopology>): NetworkTopology => ({
  ...EMPTY_NETWORK,
  ...network,
});
const remoteMembers = [REMOTE_ROUTE.member];

describe('a server bound to a wildcard address', () => {
  test.each([
    [
      'the source address of the route to the connected member',
      undefined,
      { routes: [REMOTE_ROUTE], remoteMembers },
      '10.0.0.1',
    ],
    [
      'the source address of the route to a remote member rather than loopback',
      '::',
      { routes: [LOOPBACK_ROUTE, REMOTE_ROUTE], remoteMembers },
      '10.0.0.1',
    ],
    ['an IPv6 address when there is no IPv4 route', '::', { routes: [REMOTE_ROUTE_V6] }, 'fd00::1'],
    [
      'an IPv4 address when bound to 0.0.0.0',
      '0.0.0.0',
      { routes: [REMOTE_ROUTE_V6, REMOTE_ROUTE], remoteMembers },
      '10.0.0.1',
    ],
    ['loopback when all members are local', '0.0.0.0', { routes: [LOOPBACK_ROUTE] }, '127.0.0.1'],
    [
      'IPv6 loopback when all members are reached over it',
      '::',
      { routes: [{ ...LOOPBACK_ROUTE, from: '::1' }] },
      '::1',
    ],
    [
      'IPv4 loopback, not ::1, when bound to 0.0.0.0',
      '0.0.0.0',
      { routes: [{ ...LOOPBACK_ROUTE, from: '::1' }] },
      '127.0.0.1',
    ],
    [
      'a routable address rather than a link-local one',
      '::',
      { routes: [{ ...REMOTE_ROUTE, from: 'fe80::1%eth0' }, REMOTE_ROUTE_V6] },
      'fd00::1',
    ],
  ])(
    'a server bound to a wildcard address advertises %s',
    (_description, bindAddress, network, address) => {
      expect(chooseAddress(bindAddress, makeNetwork(network))).toMatchObject({ address });
    },
  );

  test('falls back to an interface address, flagged as a guess, when no route to a remote member is found', () => {
    const network = makeNetwork({
      routes: [LOOPBACK_ROUTE],
      remoteMembers: ['r2:8655'],
      localAddresses: ['fe80::1', '192.168.1.5'],
    });
    const expectedChoice = {
      address: '192.168.1.5',
      isGuess: true,
      reason: expect.stringContaining('r2:8655'),
    };
    expect(chooseAddress('::', network)).toEqual(expectedChoice);
  });

  test('returns an error when the server is bound to IPv4 and the machine has only IPv6 addresses', () => {
    const network = makeNetwork({
      routes: [REMOTE_ROUTE_V6],
      remoteMembers: [REMOTE_ROUTE_V6.member],
      localAddresses: ['fd00::1'],
    });
    expect(chooseAddress('0.0.0.0', network)).toMatchObject({ error: mentioning('IPv4') });
  });
});

test('a server bound to a specific address advertises that address', () => {
  expect(
    chooseAddress('10.0.0.7', makeNetwork({ routes: [REMOTE_ROUTE], remoteMembers })),
  ).toMatchObject({
    address: '10.0.0.7',
  });
});

test('a server bound to loopback is accepted only when all members are local', () => {
  expect(chooseAddress('127.0.0.1', makeNetwork({ routes: [LOOPBACK_ROUTE] }))).toMatchObject({
    address: '127.0.0.1',
  });
  const expectedError = {
    error: mentioning('10.0.0.2:8655', '0.0.0.0'),
  };
  expect(
    chooseAddress(
      '127.0.0.1',
      makeNetwork({ routes: [LOOPBACK_ROUTE, REMOTE_ROUTE], remoteMembers }),
    ),
  ).toEqual(expectedError);
  expect(chooseAddress('::1', makeNetwork({ remoteMembers }))).toEqual(expectedError);
});

test('the lookup of a remote member is shared by all registrations, unless it fails', async () => {
  const fetchCluster = vi.fn(async () => ({ endpoint: '10.0.0.2:8655', members: [] }));
  fetchCluster.mockRejectedValueOnce(new Error('no member responds'));
  const detector = new AddressDetector(fetchCluster, {
    addresses: () => [],
    findRoutesTo: async () => [],
  });
  expect(await detector.findRemoteMember()).toBeUndefined();
  for (let i = 0; i < 3; i++) expect(await detector.findRemoteMember()).toBe('10.0.0.2:8655');
  expect(fetchCluster).toHaveBeenCalledTimes(2);
});
