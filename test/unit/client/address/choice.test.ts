/**
 * Tests choosing the address to advertise, based on the server's bind address and the routes to the
 * members.
 */
import { describe, expect, test } from 'vitest';
import {
  chooseAddress,
  type NetworkTopology,
} from '../../../../src/client/registration/address/detect.js';
import { mentioning } from '../../../support/errors.js';

const NOBODY: NetworkTopology = { routes: [], remoteMembers: [], localAddresses: [] };
const AWAY = { member: '10.0.0.2:8655', from: '10.0.0.1' };
const AWAY_6 = { member: '[fd00::2]:8655', from: 'fd00::1' };
const HERE = { member: '127.0.0.1:8655', from: '127.0.0.1' };
const around = (given: Partial<NetworkTopology>): NetworkTopology => ({ ...NOBODY, ...given });
const elsewhere = [AWAY.member];

describe('a server bound to a wildcard address', () => {
  test.each([
    ['the source address of the route to the connected member', undefined, { routes: [AWAY], remoteMembers: elsewhere }, '10.0.0.1'],
    [
      'the source address of the route to a remote member rather than loopback',
      '::',
      { routes: [HERE, AWAY], remoteMembers: elsewhere },
      '10.0.0.1',
    ],
    ['an IPv6 address when there is no IPv4 route', '::', { routes: [AWAY_6] }, 'fd00::1'],
    [
      'an IPv4 address when bound to 0.0.0.0',
      '0.0.0.0',
      { routes: [AWAY_6, AWAY], remoteMembers: elsewhere },
      '10.0.0.1',
    ],
    ['loopback when all members are local', '0.0.0.0', { routes: [HERE] }, '127.0.0.1'],
    ['IPv6 loopback when all members are reached over it', '::', { routes: [{ ...HERE, from: '::1' }] }, '::1'],
    ['IPv4 loopback, not ::1, when bound to 0.0.0.0', '0.0.0.0', { routes: [{ ...HERE, from: '::1' }] }, '127.0.0.1'],
    [
      'a routable address rather than a link-local one',
      '::',
      { routes: [{ ...AWAY, from: 'fe80::1%eth0' }, AWAY_6] },
      'fd00::1',
    ],
  ])('a server bound to a wildcard address advertises %s', (_what, bound, given, address) => {
    expect(chooseAddress(bound, around(given))).toMatchObject({ address });
  });

  test('falls back to an interface address, flagged as a guess, when no route to a remote member is found', () => {
    const given = around({
      routes: [HERE],
      remoteMembers: ['r2:8655'],
      localAddresses: ['fe80::1', '192.168.1.5'],
    });
    const choice = {
      address: '192.168.1.5',
      isGuess: true,
      reason: expect.stringContaining('r2:8655'),
    };
    expect(chooseAddress('::', given)).toEqual(choice);
  });

  test('returns an error when the server is bound to IPv4 and the machine has only IPv6 addresses', () => {
    const given = around({
      routes: [AWAY_6],
      remoteMembers: [AWAY_6.member],
      localAddresses: ['fd00::1'],
    });
    expect(chooseAddress('0.0.0.0', given)).toMatchObject({ error: mentioning('IPv4') });
  });
});

test('a server bound to a specific address advertises that address', () => {
  expect(
    chooseAddress('10.0.0.7', around({ routes: [AWAY], remoteMembers: elsewhere })),
  ).toMatchObject({
    address: '10.0.0.7',
  });
});

test('a server bound to loopback is accepted only when all members are local', () => {
  expect(chooseAddress('127.0.0.1', around({ routes: [HERE] }))).toMatchObject({
    address: '127.0.0.1',
  });
  const refused = {
    error: mentioning('10.0.0.2:8655', '0.0.0.0'),
  };
  expect(
    chooseAddress('127.0.0.1', around({ routes: [HERE, AWAY], remoteMembers: elsewhere })),
  ).toEqual(refused);
  expect(chooseAddress('::1', around({ remoteMembers: elsewhere }))).toEqual(refused);
});
