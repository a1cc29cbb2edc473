/** Which address others are told, by what the server listens on and where the members are. */
import { describe, expect, test } from 'vitest';
import { choose, type Surroundings } from '../../../../src/client/registration/address/detect.js';
import { mentioning } from '../../../support/errors.js';

const NOBODY: Surroundings = { routes: [], elsewhere: [], own: [] };
const AWAY = { member: '10.0.0.2:8655', from: '10.0.0.1' };
const AWAY_6 = { member: '[fd00::2]:8655', from: 'fd00::1' };
const HERE = { member: '127.0.0.1:8655', from: '127.0.0.1' };
const around = (given: Partial<Surroundings>): Surroundings => ({ ...NOBODY, ...given });
const elsewhere = [AWAY.member];

describe('a server that listens everywhere', () => {
  test.each([
    ['the way to who answers', undefined, { routes: [AWAY], elsewhere }, '10.0.0.1'],
    ['the way to another one', '::', { routes: [HERE, AWAY], elsewhere }, '10.0.0.1'],
    ['IPv6 where there is nothing else', '::', { routes: [AWAY_6] }, 'fd00::1'],
    ['IPv4 for who takes no IPv6', '0.0.0.0', { routes: [AWAY_6, AWAY], elsewhere }, '10.0.0.1'],
    ['loopback, when all run here', '0.0.0.0', { routes: [HERE] }, '127.0.0.1'],
    ['the same by IPv6', '::', { routes: [{ ...HERE, from: '::1' }] }, '::1'],
    ['not by IPv6 for IPv4', '0.0.0.0', { routes: [{ ...HERE, from: '::1' }] }, '127.0.0.1'],
    [
      'no address of one link',
      '::',
      { routes: [{ ...AWAY, from: 'fe80::1%eth0' }, AWAY_6] },
      'fd00::1',
    ],
  ])('%s', (_what, bound, given, address) => {
    expect(choose(bound, around(given))).toMatchObject({ address });
  });

  test('guesses where no way is found, and says so', () => {
    const given = around({
      routes: [HERE],
      elsewhere: ['r2:8655'],
      own: ['fe80::1', '192.168.1.5'],
    });
    const choice = {
      address: '192.168.1.5',
      isGuess: true,
      why: expect.stringContaining('r2:8655'),
    };
    expect(choose('::', given)).toEqual(choice);
  });

  test('is refused where this machine has nothing to offer', () => {
    const given = around({ routes: [AWAY_6], elsewhere: [AWAY_6.member], own: ['fd00::1'] });
    expect(choose('0.0.0.0', given)).toMatchObject({ problem: mentioning('IPv4') });
  });
});

test('a server that listens on one address has that one', () => {
  expect(choose('10.0.0.7', around({ routes: [AWAY], elsewhere }))).toMatchObject({
    address: '10.0.0.7',
  });
});

test('a server on loopback alone is for a cluster that is here as a whole', () => {
  expect(choose('127.0.0.1', around({ routes: [HERE] }))).toMatchObject({ address: '127.0.0.1' });
  const refused = {
    problem: mentioning('10.0.0.2:8655', '0.0.0.0'),
  };
  expect(choose('127.0.0.1', around({ routes: [HERE, AWAY], elsewhere }))).toEqual(refused);
  expect(choose('::1', around({ elsewhere }))).toEqual(refused);
});
