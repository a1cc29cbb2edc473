/** Tests which checks of `rollcall register` and of YAML files verify their server's certificate. */
import { networkInterfaces } from 'node:os';
import { describe, expect, test } from 'vitest';
import { parseServiceEntry } from '../../../src/agent/config/yaml-format.js';
import { toPeriodicChecks } from '../../../src/cli/commands/register/checks.js';

interface Check {
  readonly url: string;
  readonly headers?: Record<string, string>;
  readonly address?: string;
  readonly skip?: true;
}

const headers = { authorization: 'secret' };
const OTHER_ADDRESS = '203.0.113.9';
const OWN_ADDRESS = Object.values(networkInterfaces())
  .flat()
  .findLast((it) => it?.family === 'IPv4')!.address;

function verifiesInCli({ url, headers, address, skip }: Check): boolean {
  const schedule = { checkInterval: 1, checkTimeout: 1, checkRise: 1, checkFall: 1 };
  const flags = {
    ...schedule,
    protocol: 'https',
    check: [url],
    ...(headers && { checkHeader: headers }),
    ...(address && { address }),
    ...(skip && { checkTlsSkipVerify: skip }),
  };
  return toPeriodicChecks(flags)[0]!.tlsSkipVerify !== true;
}

function verifiesInYaml({ address, skip, ...check }: Check): boolean {
  const checks = [{ ...check, ...(skip && { 'tls-skip-verify': 'true' }) }];
  const entry = { service: 'web', port: '443', protocol: 'https', address, checks };
  const { service } = parseServiceEntry(entry, { host: 'host1', address: undefined });
  return !(service.checks[0]!.definition.probe!.target as { tlsSkipVerify: boolean }).tlsSkipVerify;
}

describe.each([
  ['register', verifiesInCli],
  ['a YAML file', verifiesInYaml],
])('a check of %s', (_, verifies) => {
  test.each<[string, Check]>([
    ['headers to a name', { url: 'https://db.example/health', headers }],
    ['headers to an address', { url: `https://${OTHER_ADDRESS}/health`, headers }],
    ['headers to a remote instance', { url: '/health', address: OTHER_ADDRESS, headers }],
    ['a password in its URL', { url: 'https://ann:secret@db.example/health' }],
    ['a token in its query', { url: 'https://db.example/health?full&access_token=a' }],
    ['a key in the query of a path', { url: '/health?apiKey=a', address: OTHER_ADDRESS }],
    ['the key of an Azure function', { url: 'https://db.example/health?code=a' }],
  ])('that sends %s verifies the certificate, unless that is turned off', (_, check) => {
    expect(verifies(check)).toBe(true);
    expect(verifies({ ...check, skip: true })).toBe(false);
  });

  test.each<[string, Check]>([
    ['no headers', { url: 'https://db.example/health' }],
    ['an ordinary query', { url: 'https://db.example/health?standbycode=200&passing' }],
    ['only a Host', { url: `https://${OTHER_ADDRESS}/health`, headers: { Host: 'db.example' } }],
    ['a gRPC request', { url: 'grpcs://db.example:443' }],
    ['headers to localhost', { url: 'https://localhost/health', headers }],
    ['headers to IPv6 loopback', { url: 'https://[::1]/health', headers }],
    ['headers to an address of this machine', { url: `https://${OWN_ADDRESS}/health`, headers }],
    ['headers to a local instance', { url: '/health', headers }],
  ])('that sends %s accepts any certificate', (_, check) => {
    expect(verifies(check)).toBe(false);
  });
});
