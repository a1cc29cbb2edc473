/** Tests `rollcall xds bootstrap`, and what other commands report about xDS clients. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { Failure, UsageError } from '../../../src/cli/errors.js';
import { createProgram } from '../../../src/cli/program.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { AdsClient } from '../../support/protocols/xds/ads-client.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { CertificateDir } from '../../support/security/credentials.js';

async function run(...args: string[]) {
  using stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  await (await createProgram(args)).parseAsync(args, { from: 'user' });
  const [out, notes] = [stdout, stderr].map(({ mock }) => mock.calls.map(([s]) => s).join(''));
  return { out: out!, notes: notes! };
}

describe('rollcall xds bootstrap', () => {
  const REMOTE = ['--server', 'rollcall.example:18001'];
  const TOKEN = 'eyJhbGciOiJub25lIn0.e30.c2ln';
  const bootstrap = async (...flags: string[]) =>
    JSON.parse((await run('xds', 'bootstrap', ...flags)).out);
  const useTls = () => {
    vi.stubEnv('ROLLCALL_CA', '/tls/ca.pem');
    vi.stubEnv('ROLLCALL_CERT', '/tls/cert.pem');
    vi.stubEnv('ROLLCALL_KEY', '/tls/key.pem');
  };

  beforeEach(() => void vi.stubEnv('ROLLCALL_TOKEN', TOKEN));
  afterEach(() => void vi.unstubAllEnvs());

  test('names the xDS port of a member, and warns that clients will not use the others', async () => {
    vi.stubEnv('ROLLCALL_TOKEN', '');
    await using cluster = await startTestCluster({ members: 1, xds: true });
    const { endpoint } = cluster.members[0]!;
    const { out, notes } = await run('--endpoints', `[::1]:1,${endpoint}`, 'xds', 'bootstrap');
    const client = new AdsClient(JSON.parse(out).xds_servers[0].server_uri);
    expect((await client.request('assignment', ['web']).nextAssignment()).name).toBe('web');
    expect(notes).toContain('only 127.0.0.1');
  });

  test('fails if the member does not serve xDS', async () => {
    vi.stubEnv('ROLLCALL_TOKEN', '');
    await using cluster = await startTestCluster({ members: 1 });
    await expect(bootstrap('--endpoints', cluster.endpoints.join())).rejects.toThrow(Failure);
  });

  test('with --agent names the loopback port without TLS', async () => {
    useTls();
    const { xds_servers, node } = await bootstrap('--agent', '--zone', 'a', '--node-id', 'shop');
    expect(xds_servers).toMatchObject([
      { server_uri: 'dns:///127.0.0.1:18000', channel_creds: [{ type: 'insecure' }] },
    ]);
    expect(node).toEqual({ id: 'shop', locality: { zone: 'a' } });
  });

  test("names the instances' CA for Envoy, by default the one that the agent's proxy adds", async () => {
    vi.stubEnv('NODE_EXTRA_CA_CERTS', '/tls/extra.pem');
    const getMetadata = async (...flags: string[]) =>
      (await bootstrap('--agent', ...flags)).node.metadata;
    expect(await getMetadata('--envoy')).toEqual({ instance_ca_file: '/tls/extra.pem' });
    expect(await getMetadata('--envoy', '--instance-ca', '/a.pem')).toEqual({
      instance_ca_file: '/a.pem',
    });
    expect(await getMetadata()).toBeUndefined();
    await expect(getMetadata('--instance-ca', '/a.pem')).rejects.toThrow(UsageError);
  });

  test.each([
    ['--instance-ca', ['--envoy']],
    ['--ca', ['--envoy']],
    ['--ca', []],
  ])('checks that the client can read the file of %s with %j', async (option, flags) => {
    using dir = new CertificateDir();
    vi.stubEnv('ROLLCALL_CA', '');
    const path = join(dir.path, 'ca.pem');
    const print = () => run('xds', 'bootstrap', '--server', '127.0.0.1:1', ...flags, option, path);
    expect((await print()).notes).toContain(`cannot read ${path}`);
    const pem = `${rootCertificates[0]}\n`;
    for (const content of [pem, pem.replaceAll('\n', '\r\n'), `\uFEFF# a\n${pem}${pem}`]) {
      writeFileSync(path, content);
      expect((await print()).notes).not.toContain(path);
    }
    for (const content of [
      '',
      `\uFEFF${pem}`,
      `${pem}\uFEFF${pem}`,
      pem.replaceAll('\n', '\r'),
      pem.replace(/^/gm, '  '),
      Buffer.from(pem, 'utf16le'),
    ]) {
      writeFileSync(path, content);
      await expect(print()).rejects.toThrow(`cannot load ${path}`);
    }
  });

  test('includes the token and the client certificate only with --with-credentials', async () => {
    useTls();
    const ca = { ca_certificate_file: '/tls/ca.pem' };
    const anonymous = await bootstrap(...REMOTE);
    expect(anonymous.xds_servers[0].channel_creds).toEqual([{ type: 'tls', config: ca }]);
    expect(anonymous.node.metadata).toBeUndefined();
    const { xds_servers, node } = await bootstrap(...REMOTE, '--with-credentials');
    const config = { ...ca, certificate_file: '/tls/cert.pem', private_key_file: '/tls/key.pem' };
    expect(xds_servers[0].channel_creds).toEqual([{ type: 'tls', config }]);
    expect(node.metadata).toEqual({ token: TOKEN });
  });

  test('warns if it omits the token of the command', async () => {
    useTls();
    expect((await run('xds', 'bootstrap', ...REMOTE)).notes).toContain('--with-credentials');
  });

  test('warns if the file contains a client certificate as well as a token', async () => {
    useTls();
    const args = ['xds', 'bootstrap', ...REMOTE, '--with-credentials'];
    expect((await run(...args)).notes).toContain('both the token and /tls/cert.pem');
    vi.stubEnv('ROLLCALL_TOKEN', '');
    expect((await run(...args)).notes).not.toContain('both the token');
  });

  test.each([
    ['a token would cross the network in plaintext', 'ROLLCALL_INSECURE', ''],
    ['there are no credentials to include', 'ROLLCALL_TOKEN', ''],
    ['the CA is PEM text instead of a file', 'ROLLCALL_CA', '-----BEGIN CERTIFICATE-----'],
  ])('fails if %s', async (_, variable, value) => {
    vi.stubEnv(variable, value);
    await expect(bootstrap(...REMOTE, '--with-credentials')).rejects.toThrow(UsageError);
  });
});

describe('rollcall why', () => {
  let cluster: TestCluster;

  beforeAll(async () => {
    cluster = await startTestCluster({ members: 1 });
    const client = cluster.connect({ timeoutMs: WAIT_TIMEOUT_MS });
    await client.register('web', { address: 'web.example', port: 80 }, { id: 'named' });
    await client.register('web', { address: '10.0.0.1', port: 80 }, { id: 'old' });
    await client.register('web', { address: '10.0.0.1', port: 80 }, { id: 'new' });
    await client.register(
      'pay',
      { address: '10.0.0.3', port: 443, protocol: 'https' },
      { id: 'a' },
    );
    const ports = { grpc: 81 };
    await client.register('web', { address: '10.0.0.2', port: 80, ports }, { id: 'complete' });
  });
  afterAll(() => cluster.close());

  test.each(['pay', 'pay/a'])('%s names the instance with TLS', async (target) => {
    const { out } = await run('--endpoints', cluster.endpoints.join(), 'why', target);
    expect(out).toContain('pay/a uses TLS');
  });

  test.each([
    ['web', [/web\/named: .*host name/, /web\/old: new has the same address/]],
    ['web/named', [/host name/]],
    ['web/old', [/new has the same address/]],
    ['web/new', [/"grpc".*no such port/]],
    ['web/complete', []],
  ])('%s reports each exclusion from xDS with its reason', async (target, patterns) => {
    const { out } = await run('--endpoints', cluster.endpoints.join(), 'why', target);
    const lines = out.split('\n').filter((line) => line.startsWith('xDS'));
    expect(lines).toEqual(patterns.map((pattern) => expect.stringMatching(pattern)));
  });
});

test('split and rollout name the callers of all members that may ignore the split', async () => {
  await using cluster = await startTestCluster({ xds: true });
  const client = cluster.connect({ timeoutMs: WAIT_TIMEOUT_MS });
  const getNotes = async (line: string) =>
    (await run('--endpoints', cluster.endpoints.join(), ...line.split(' '))).notes;
  for (const port of [7, 8])
    await client.register('web', { address: '127.0.0.1', port, tags: { version: `${port}` } });
  for (const [i, userAgentName] of ['gRPC Rust tonic-xds', '', 'envoy', 'gRPC Go'].entries())
    await new AdsClient(cluster.members[i % 3]!.xds, { node: { id: `app${i}`, userAgentName } })
      .request('assignment', ['web'])
      .nextAssignment();
  const named = ': app0 (gRPC Rust tonic-xds), app1 (unknown library).';
  expect(await getNotes('split web version=8 --weight 5')).toContain(named);
  expect(await getNotes('split web version=8 --weight 0')).toBe('');
  expect(await getNotes('rollout start web version=8 --detach')).toContain(named);
});
