/** Tests `rollcall xds bootstrap`, and what `rollcall why` reports about xDS clients. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { UsageError } from '../../../src/cli/errors.js';
import { createProgram } from '../../../src/cli/program.js';
import { startTestCluster, type TestCluster } from '../../../src/testing/index.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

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

  test("names the first endpoint's host, and warns that clients will not use the others", async () => {
    const { out, notes } = await run('--endpoints', '[::1]:1,10.0.0.2:1', 'xds', 'bootstrap');
    expect(JSON.parse(out).xds_servers).toMatchObject([{ server_uri: 'dns:///[::1]:18000' }]);
    expect(notes).toContain('only ::1');
  });

  test('with --agent names the loopback port without TLS', async () => {
    useTls();
    const { xds_servers, node } = await bootstrap('--agent', '--zone', 'a', '--node-id', 'shop');
    expect(xds_servers).toMatchObject([
      { server_uri: 'dns:///127.0.0.1:18000', channel_creds: [{ type: 'insecure' }] },
    ]);
    expect(node).toEqual({ id: 'shop', locality: { zone: 'a' } });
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
    expect((await run(...args)).notes).toContain('/tls/cert.pem');
    vi.stubEnv('ROLLCALL_TOKEN', '');
    expect((await run(...args)).notes).toBe('');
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
    const ports = { grpc: 81 };
    await client.register('web', { address: '10.0.0.2', port: 80, ports }, { id: 'complete' });
  });
  afterAll(() => cluster.close());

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
