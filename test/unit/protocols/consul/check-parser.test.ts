/** Tests the conversion of Consul's check definitions to probes and timers. */
import { expect, test } from 'vitest';
import { CheckAllowlist } from '../../../../src/common/health/allowlist.js';
import { CHECK_FIELDS, parseCheck } from '../../../../src/protocols/consul/check-parser.js';
import { fields, parseBody } from '../../../../src/protocols/consul/request-body.js';

function parse(check: object, machineAddress = '10.0.0.7') {
  const allowlist = new CheckAllowlist('10.0.0.0/8,127.0.0.0/8,fd00::/8');
  const body = parseBody(fields(CHECK_FIELDS), JSON.stringify({ CheckID: 'c', ...check }));
  return parseCheck(body, { allowlist, machineAddress }).definition!;
}

const Interval = '5s';

test.each(['localhost:80', '127.0.0.1:80', '[::1]:80', '0.0.0.0:80', ':80'])(
  'the target %s means the machine that registers, which must be in the allowlist',
  (TCP) => {
    const target = { kind: 'tcp', host: '10.0.0.7', port: 80 };
    expect(parse({ TCP, Interval }).probe!.target).toEqual(target);
    expect(() => parse({ TCP, Interval }, '192.168.0.1')).toThrow('192.168.0.1');
  },
);

test('a URL with localhost gets the IPv6 address of the machine, and keeps its Host header', () => {
  const { probe } = parse({ HTTP: 'http://localhost:81/a?b', Interval, Body: 'x' }, 'fd00::7');
  expect(probe!.target).toMatchObject({
    url: 'http://[fd00::7]:81/a?b',
    headers: { Host: ['localhost:81'] },
    body: 'x',
  });
});

test('a gRPC check keeps its service name, TLS settings, timeout and thresholds', () => {
  const { probe } = parse({
    GRPC: 'db.example.com:9000/pkg.Db',
    GRPCUseTLS: true,
    TLSSkipVerify: true,
    Interval: 2e9,
    Timeout: '1.5s',
    SuccessBeforePassing: 2,
    FailuresBeforeCritical: 3,
  });
  const endpoint = { host: 'db.example.com', port: 9000 };
  expect(probe).toEqual({
    target: { kind: 'grpc', ...endpoint, service: 'pkg.Db', tls: true, tlsSkipVerify: true },
    intervalMs: 2_000,
    timeoutMs: 1_500,
    successesBeforePassing: 2,
    failuresBeforeCritical: 3,
  });
});

test.each([
  [{ TTL: '5s' }, 0],
  [{ TTL: '5s', DeregisterCriticalServiceAfter: '90m' }, 5_400_000],
  [{ TTL: '5s', DeregisterCriticalServiceAfter: '5s' }, 60_000],
  [{ TCP: 'db:1', Interval }, 0],
  [{ TCP: 'db:1', Interval, DeregisterCriticalServiceAfter: '2m' }, 120_000],
])('the check %j has a deregistration delay of %i ms', (check, expectedMs) => {
  expect(parse(check).deregisterAfterMs).toBe(expectedMs);
});
