/**
 * Tests DNS client limits: each allowed client is rate-limited, and clients outside the allowed
 * ranges get a short refusal or no response.
 */
import { expect, test } from 'vitest';
import {
  DnsClientLimiter,
  PRIVATE_RANGES,
  parseIpRanges,
} from '../../../../src/protocols/dns/client-limiter.js';
import {
  DNS_QUERIES_PER_SECOND_MAX,
  DNS_REFUSALS_PER_SECOND_MAX,
} from '../../../../src/protocols/dns/limits.js';

const createDefaultLimiter = () => new DnsClientLimiter(parseIpRanges(PRIVATE_RANGES)!);
/**
 * Submits `queryCount` queries from one address and counts how many are answered, refused or
 * dropped.
 */
function sendQueries(limiter: DnsClientLimiter, address: string, queryCount: number, nowMs = 0) {
  const counts = { answered: 0, refused: 0, silent: 0 };
  for (let i = 0; i < queryCount; i++) {
    const decision = limiter.admit(address, nowMs);
    counts[typeof decision === 'string' ? decision : 'answered'] += 1;
  }
  return counts;
}

test('DNS queries are allowed from loopback and private networks by default, or from the configured ranges', () => {
  const isAllowed = (address: string) => createDefaultLimiter().isAllowed(address);
  const [privateAddresses, otherAddresses] = [
    ['127.0.0.1', '::1', '10.9.8.7', '172.31.0.1', '192.168.1.1', 'fd00::1', 'fe80::1%eth0'],
    ['8.8.8.8', '172.32.0.1', '2001:db8::1', '::2', 'nonsense', ''],
  ];
  expect(privateAddresses!.filter(isAllowed)).toEqual(privateAddresses);
  expect(otherAddresses!.filter(isAllowed)).toEqual([]);
  const customLimiter = new DnsClientLimiter(parseIpRanges('192.0.2.0/24, 2001:db8::/32')!);
  expect(
    ['192.0.2.9', '2001:db8::1', '127.0.0.1'].map((clientAddress) =>
      customLimiter.isAllowed(clientAddress),
    ),
  ).toEqual([true, true, false]);
  expect(parseIpRanges('10.0.0.0/8,web')).toBeUndefined();
});

test('DNS queries are allowed from the shared address space, 100.64.0.0/10, by default', () => {
  const addresses = ['100.63.255.255', '100.64.0.0', '100.127.255.255', '100.128.0.0'];
  const limiter = createDefaultLimiter();
  expect(addresses.map((it) => limiter.isAllowed(it))).toEqual([false, true, true, false]);
});

test('each DNS client has its own per-second query limit', () => {
  const limiter = createDefaultLimiter();
  const limit = DNS_QUERIES_PER_SECOND_MAX;
  expect(sendQueries(limiter, '10.0.0.1', limit + 3)).toEqual({
    answered: limit,
    refused: 0,
    silent: 3,
  });
  expect(sendQueries(limiter, '10.0.0.2', 1).answered).toBe(1);
  expect(sendQueries(limiter, '10.0.0.1', 1, 999).silent).toBe(1);
  expect(sendQueries(limiter, '10.0.0.1', 1, 1_000).answered).toBe(1);
});

test('DNS queries from disallowed addresses are refused, and all such refusals share one rate limit', () => {
  const limiter = createDefaultLimiter();
  const limit = DNS_REFUSALS_PER_SECOND_MAX;
  expect(sendQueries(limiter, '8.8.8.8', limit - 1).refused).toBe(limit - 1);
  expect(sendQueries(limiter, '9.9.9.9', 3)).toEqual({ answered: 0, refused: 1, silent: 2 });
  expect(sendQueries(limiter, '10.0.0.1', 1).answered).toBe(1);
});
