/**
 * Tests the SDK's TLS connections, using a TLS-terminating proxy in front of the member: which
 * servers the SDK trusts, and which errors it reports otherwise.
 */
import { once } from 'node:events';
import { type AddressInfo, connect as dial } from 'node:net';
import { createServer, type TlsOptions as ServerOptions } from 'node:tls';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import type { TlsOptions } from '../../../src/client/index.js';
import { createAuthority } from '../../support/certificates.js';
import { connect } from '../../support/client.js';
import { CertificateDir } from '../../support/credentials.js';
import { errorWith } from '../../support/errors.js';
import { redact } from '../../support/redact.js';
import { startTestCluster, type TestCluster } from '../../support/test-cluster.js';

let cluster: TestCluster;
const authority = createAuthority('the authority');
const server = authority.issue('member.test');

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
});

afterAll(() => cluster.close());

/**
 * Starts a proxy that terminates TLS and forwards plaintext to the member. Returns its HOST:PORT.
 */
async function front(options: ServerOptions = {}): Promise<string> {
  const port = Number(cluster.endpoints[0]!.split(':')[1]);
  const given = { key: server.key, cert: server.certificate, ALPNProtocols: ['h2'], ...options };
  const proxy = createServer(given, (secure) => {
    const plain = dial(port, '127.0.0.1');
    secure.pipe(plain).pipe(secure);
    for (const socket of [secure, plain]) socket.on('error', () => socket.destroy());
    secure.on('close', () => plain.destroy());
    plain.on('close', () => secure.destroy());
  });
  proxy.on('tlsClientError', () => undefined);
  proxy.listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  onTestFinished(() => void proxy.close());
  return `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

function client(endpoint: string, tls: TlsOptions | false | undefined) {
  const made = connect(endpoint, { tls, learnMembers: false, failFast: true });
  onTestFinished(() => made.close());
  return made;
}

test('a member whose certificate is by the authority that is trusted is used', async () => {
  const secure = client(await front(), { ca: authority.certificate });
  await secure.create('/over-tls', 'x');
  expect(String((await secure.get('/over-tls'))!.data)).toBe('x');
  expect((await secure.status()).hasQuorum).toBe(true);
});

test('calls of their own to a named member are as secure', async () => {
  const endpoint = await front();
  const secure = client(endpoint, { ca: Buffer.from(authority.certificate) });
  expect((await secure.status({ endpoint })).endpoint).toBe(endpoint);
});

/** Returns the error message with which `call` rejects, redacted for use in a snapshot. */
async function failureOf(call: Promise<unknown>): Promise<string> {
  await expect(call).rejects.toThrow(errorWith('UNAVAILABLE'));
  return redact(((await call.catch((error: unknown) => error)) as Error).message);
}

test('a member that nobody vouches for is not, and the reason is said in words', async () => {
  const endpoint = await front();
  const stranger = createAuthority('a stranger').certificate;
  const call = client(endpoint, { ca: stranger }).get('/');
  await expect(call).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'not-applied' });
  expect(await failureOf(call)).toMatchInlineSnapshot(
    `"UNAVAILABLE: no member is reachable: 127.0.0.1:<port>: the certificate of this member is signed by an untrusted CA: specify that CA's file; if you already did, the member's chain lacks an intermediate certificate"`,
  );
  const named = client(endpoint, { ca: stranger }).status({ endpoint });
  expect(await failureOf(named)).toMatchInlineSnapshot(
    `"UNAVAILABLE: 127.0.0.1:<port>: the certificate of this member is signed by an untrusted CA: specify that CA's file; if you already did, the member's chain lacks an intermediate certificate"`,
  );
});

test('a member by another name than expected is not used', async () => {
  const endpoint = await front();
  const other = client(endpoint, { ca: authority.certificate, serverName: 'other.test' });
  await expect(other.get('/')).rejects.toThrow(/UNAVAILABLE.*(altnames|other\.test)/);
  const right = client(endpoint, { ca: authority.certificate, serverName: 'member.test' });
  expect(await right.get('/')).toBeDefined();
});

test('a certificate of our own is shown to a member that asks for one', async () => {
  const ours = authority.issue('client.test');
  const demanding = { requestCert: true, rejectUnauthorized: true, ca: [authority.certificate] };
  const endpoint = await front(demanding);
  expect(await client(endpoint, { ca: authority.certificate, ...ours }).get('/')).toBeDefined();
  const nobody = client(endpoint, { ca: authority.certificate });
  await expect(nobody.get('/')).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

test('plain text to a member that speaks TLS fails as unavailable', async () => {
  const plain = client(await front(), undefined);
  await expect(plain.get('/')).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

test('a member that is dialled by its number is held to that number', async () => {
  const endpoint = await front();
  const named = authority.issue('only.test', { includeLoopbackIp: false });
  const elsewhere = await front({ key: named.key, cert: named.certificate });
  expect(await client(endpoint, { ca: authority.certificate }).get('/')).toBeDefined();
  const other = client(elsewhere, { ca: authority.certificate });
  await expect(other.get('/')).rejects.toThrow(
    errorWith('UNAVAILABLE', 'DNS:only.test', '127.0.0.1'),
  );
});

test('a member in plain text is told apart from one that cannot be reached', async () => {
  const plain = client(cluster.endpoints[0]!, { ca: authority.certificate });
  expect(await failureOf(plain.get('/'))).toMatchInlineSnapshot(
    `"UNAVAILABLE: no member is reachable: 127.0.0.1:<port>: this member does not use TLS: disable TLS in this client, or give that member a certificate"`,
  );
});

test('files are read again for each new connection, and those that cannot be used are not taken', async () => {
  using folder = new CertificateDir();
  const ca = folder.write('ca.crt', createAuthority('a stranger').certificate);
  const endpoint = await front();
  const following = client(endpoint, { ca });
  expect(await failureOf(following.status({ endpoint }))).toMatchInlineSnapshot(
    `"UNAVAILABLE: 127.0.0.1:<port>: the certificate of this member is signed by an untrusted CA: specify that CA's file; if you already did, the member's chain lacks an intermediate certificate"`,
  );
  folder.write('ca.crt', authority.certificate);
  expect((await following.status({ endpoint })).hasQuorum).toBe(true);
  folder.write('ca.crt', 'half a fi');
  expect((await following.status({ endpoint })).hasQuorum).toBe(true);
});

test('the environment says which CA is trusted, unless the program does', async () => {
  using folder = new CertificateDir();
  vi.stubEnv('ROLLCALL_CA', folder.write('ca.crt', authority.certificate));
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await client(await front(), undefined).get('/')).toBeDefined();
  expect(await client(cluster.endpoints[0]!, false).get('/')).toBeDefined();
});

test('a CA that is none is refused at once', () => {
  const using = (ca: string) => () => connect('127.0.0.1:1', { tls: { ca } });
  expect(using('/not/there.crt')).toThrow(errorWith('INVALID_ARGUMENT', '/not/there.crt'));
  expect(using('-----BEGIN PRIVATE KEY-----')).toThrowErrorMatchingInlineSnapshot(
    `[RollcallError: INVALID_ARGUMENT: invalid TLS configuration (option tls, ROLLCALL_CA or related variables): tls.ca contains no certificate: expected PEM, -----BEGIN CERTIFICATE-----]`,
  );
});

test('a key that is none is refused at once', () => {
  const tls = { ...server, key: 'no key' };
  expect(() => connect('127.0.0.1:1', { tls })).toThrow(errorWith('INVALID_ARGUMENT', 'tls'));
});
