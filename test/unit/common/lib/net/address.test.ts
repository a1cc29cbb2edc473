/**
 * Tests the parsing of IP addresses, CIDR ranges and HOST:PORT, including malformed look-alikes.
 */

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  extractHost,
  formatHostPort,
  isInRange,
  isLoopback,
  isWildcard,
  parseEndpoint,
  parseHostPort,
  parseIp,
  parseIpRange,
} from '../../../../../src/common/lib/net/address.js';

const parseToHex = (text: string) => Buffer.from(parseIp(text) ?? []).toString('hex');

describe('IP address parsing', () => {
  it.each([
    ['127.0.0.1', '7f000001'],
    ['255.255.255.255', 'ffffffff'],
    ['::', '0'.repeat(32)],
    ['::1', `${'0'.repeat(31)}1`],
    ['1::', `0001${'0'.repeat(28)}`],
    ['2001:DB8::a', '20010db800000000000000000000000a'],
    ['1:2:3:4:5:6:7:8', '00010002000300040005000600070008'],
    ['64:ff9b::192.0.2.33', '0064ff9b0000000000000000c0000221'],
    ['::ffff:192.0.2.33', 'c0000221'],
    ['::FFFF:c000:221', 'c0000221'],
  ])('parses the IP address %s to the expected bytes', (text, bytes) => {
    expect(parseToHex(text)).toBe(bytes);
  });

  it.each([
    '',
    '1.2.3',
    '1.2.3.4.5',
    '1.2.3.256',
    '01.2.3.4',
    '1.2.3.4 ',
    '+1.2.3.4',
    ':',
    ':::',
    '1::2::3',
    '1:2:3:4:5:6:7',
    '1:2:3:4:5:6:7:8:9',
    '1:2:3:4:5:6:7::8:9',
    '12345::',
    'g::',
    '::1.2.3',
    '1.2.3.4::',
    'fe80::1%eth0',
  ])('rejects "%s" as an IP address', (text) => {
    expect(parseIp(text)).toBeUndefined();
  });

  it('IP parsing accepts every valid IPv4 and IPv6 address and never throws on other text', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: fc.constantFrom(...'0123456789af:./') }), (text) => {
        parseIp(text);
        parseIpRange(text);
      }),
    );
    await fc.assert(fc.property(fc.ipV4(), (text) => void expect(parseIp(text)).toHaveLength(4)));
    await fc.assert(fc.property(fc.ipV6(), (text) => void expect(parseIp(text)).toBeDefined()));
  });
});

describe('CIDR ranges', () => {
  it.each([
    '10.0.0.0/33',
    '10.0.0.0/',
    '10.0.0.0/-1',
    '10.0.0.0/08',
    '::/129',
    '/8',
    '::ffff:1.2.3.4/64',
  ])('rejects "%s" as a CIDR range', (text) => {
    expect(parseIpRange(text)).toBeUndefined();
  });

  it('a CIDR range contains exactly the addresses that share its prefix bits', async () => {
    await fc.assert(
      fc.property(fc.ipV4(), fc.ipV4(), fc.nat(32), (a, b, bits) => {
        const toUint32 = (text: string) => Buffer.from(parseIp(text)!).readUInt32BE();
        const shift = 2 ** (32 - bits);
        const expected = Math.floor(toUint32(a) / shift) === Math.floor(toUint32(b) / shift);
        expect(isInRange(parseIp(b)!, parseIpRange(`${a}/${bits}`)!)).toBe(expected);
      }),
    );
  });

  it('an IPv4-mapped IPv6 range matches IPv4 addresses', () => {
    const range = parseIpRange('::ffff:10.0.0.0/104')!;
    expect(isInRange(parseIp('10.9.9.9')!, range)).toBe(true);
    expect(isInRange(parseIp('11.0.0.0')!, range)).toBe(false);
  });
});

it('recognizes loopback and wildcard addresses in all their spellings', () => {
  for (const host of [
    '127.0.0.1',
    '127.8.9.1',
    '::1',
    '0:0:0:0:0:0:0:1',
    'localhost',
    'a.localhost',
    '::ffff:127.0.0.1',
    '::1%lo',
  ])
    expect([host, isLoopback(host)]).toEqual([host, true]);
  for (const host of ['10.0.0.1', '127.example.com', '::2', 'host'])
    expect([host, isLoopback(host)]).toEqual([host, false]);
  expect(['0.0.0.0', '::', '::0', '10.0.0.0'].map(isWildcard)).toEqual([true, true, true, false]);
  expect(['[::1]:80', 'a:1'].map(extractHost)).toEqual(['::1', 'a']);
});

describe('HOST:PORT', () => {
  it.each([
    ['127.0.0.1:0', { host: '127.0.0.1', port: 0 }],
    ['[::1]:80', { host: '::1', port: 80 }],
    ['[fe80::1%eth0]:80', { host: 'fe80::1%eth0', port: 80 }],
    ['köln.example:8655', { host: 'köln.example', port: 8655 }],
  ])('the HOST:PORT %s round-trips through parsing and formatting', (text, hostPort) => {
    expect(parseHostPort(text)).toEqual(hostPort);
    expect(formatHostPort(hostPort.host, hostPort.port)).toBe(text);
  });

  it.each([
    '',
    'a',
    'a:',
    ':80',
    '::1:80',
    'a:b:80',
    'a:-1',
    'a:65536',
    'a b:80',
    'a,b:80',
    'http://a:80',
    '[a]:80',
    '[1.2.3.4]:80',
    '[1::2::3]:80',
    '[fe80::1%]:80',
  ])('rejects "%s" as HOST:PORT', (text) => {
    expect(parseHostPort(text)).toBeUndefined();
  });

  it('parseEndpoint normalizes an endpoint and rejects port 0', () => {
    expect([' [::1]:080 ', 'a:0'].map(parseEndpoint)).toEqual(['[::1]:80', undefined]);
  });
});
