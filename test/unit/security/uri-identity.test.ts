/** Goal: a certificate proves who it says, and no name in it can pass for another. */
import { describe, expect, it } from 'vitest';
import {
  ANY,
  clientsOf,
  clientUri,
  identitiesOf,
  memberUri,
  proves,
} from '../../../src/security/tls/uri-identity.js';
import { errorWith } from '../../support/errors.js';

const r1 = { cluster: 'demo', member: 'r1' };

describe('names', () => {
  it('make a URI, and come out of it', () => {
    expect(memberUri(r1)).toBe('rollcall://demo/member/r1');
    expect(identitiesOf(`DNS:r1.example, IP Address:10.0.0.1, URI:${memberUri(r1)}`)).toEqual([r1]);
  });

  it.each([
    ['a..b', 'r1'],
    ['demo.', 'r1'],
    ['Demo', 'r1'],
    ['démo', 'r1'],
    ['a:b', 'r1'],
    ['-a', 'r1'],
    ['a'.repeat(64), 'r1'],
    ['', 'r1'],
    ['demo', 'r 1'],
    ['demo', 'r/1'],
    ['demo', '..'],
    ['demo', 'r%31'],
    ['demo', ''],
    ['demo', 'r1\n'],
  ])('cluster "%s" and member "%s" are refused, made or read', (cluster, member) => {
    expect(() => memberUri({ cluster, member })).toThrow(
      errorWith('INVALID_ARGUMENT', cluster === 'demo' ? member : cluster),
    );
    expect(identitiesOf(`URI:rollcall://${cluster}/member/${member}`)).toEqual([]);
  });
});

describe('a client', () => {
  const web = { cluster: 'demo', client: 'web' };

  it('has a URI of its own kind, which names no member', () => {
    const names = `URI:${clientUri(web)}, DNS:localhost`;
    expect(clientsOf(names)).toEqual([web]);
    expect(identitiesOf(names)).toEqual([]);
    expect(clientsOf(`URI:${memberUri(r1)}`)).toEqual([]);
  });

  it('follows the same rules', () => {
    expect(() => clientUri({ cluster: 'demo', client: 'a b' })).toThrow(
      errorWith('INVALID_ARGUMENT', 'client', 'a b'),
    );
    expect(clientsOf('URI:rollcall://demo/client/a b')).toEqual([]);
  });
});

describe('a certificate', () => {
  it('proves one member, or any of its cluster', () => {
    expect(proves([r1], r1)).toBe(true);
    expect(proves([r1], { cluster: 'demo', member: 'r2' })).toBe(false);
    expect(proves([r1], { cluster: 'other', member: 'r1' })).toBe(false);
    expect(proves([{ cluster: 'demo', member: ANY }], r1)).toBe(true);
    expect(proves([{ cluster: 'other', member: ANY }], r1)).toBe(false);
    expect(proves([], r1)).toBe(false);
  });

  it('without names proves nobody', () => {
    expect(identitiesOf(undefined)).toEqual([]);
    expect(identitiesOf('')).toEqual([]);
  });
});
