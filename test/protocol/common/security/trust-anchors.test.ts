/** Compares the validation of CA files with what OpenSSL does in a handshake. */
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type ConnectionOptions, connect, createServer, rootCertificates } from 'node:tls';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { loadSecureContext } from '../../../../src/client/core/secure-context.js';
import { loadServiceAccountCredentials } from '../../../../src/common/security/kubernetes-service-account.js';
import {
  createClientContext,
  listSystemCas,
} from '../../../../src/common/security/tls/client-trust.js';
import { checkCredentials } from '../../../../src/common/security/tls/credentials.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { createAuthority } from '../../../support/security/certificates.js';
import { CertificateDir } from '../../../support/security/credentials.js';

const dir = new CertificateDir();
afterAll(() => dir[Symbol.dispose]());
const root = createAuthority('root');
const policy = root.createIntermediate('policy');
const issuing = policy.createIntermediate('issuing');
const { certificate: leaf, key } = issuing.issue('r1');
const PEMS = { issuing: issuing.certificate, policy: policy.certificate, root: root.certificate };
const FULL_CHAIN = leaf + PEMS.issuing + PEMS.policy;

function validate(texts: { cert: string; key: string; ca: string }, now = Date.now()) {
  const files = { cert: 'r1.crt', key: 'r1.key', ca: 'ca.crt' };
  return checkCredentials(texts, { files, now, member: undefined });
}

async function canConnect(cert: string, options: ConnectionOptions): Promise<boolean> {
  const server = createServer({ cert, key }, (socket) => socket.on('error', () => {}));
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const socket = connect({ host: '127.0.0.1', port, ...options });
  onTestFinished(() => void socket.destroy());
  return once(socket, 'secureConnect').then(
    () => true,
    () => false,
  );
}

const listSubsets = (names: readonly string[]): string[][] =>
  names.reduce<string[][]>((all, name) => all.flatMap((set) => [set, [...set, name]]), [[]]);
const concatenate = (names: readonly string[]) => names.map((name) => PEMS[name]).join('');

test.each(
  listSubsets(Object.keys(PEMS))
    .slice(1)
    .map((names) => ({ names })),
)(
  'a member accepts a CA file with $names exactly if its peers could connect',
  async ({ names }) => {
    for (const chain of listSubsets(['issuing', 'policy'])) {
      const texts = { cert: leaf + concatenate(chain), key, ca: concatenate(names) };
      const expectation = expect(() => validate(texts), `chain: ${chain}`);
      if (await canConnect(texts.cert, { ca: texts.ca })) expectation.not.toThrow();
      else expectation.toThrow(errorWith('INVALID_ARGUMENT', 'ca.crt'));
    }
  },
);

test('the rejection of a CA file without a root names the CA whose issuer is missing', () => {
  expect(() => validate({ cert: FULL_CHAIN, key, ca: PEMS.issuing })).toThrow(
    errorWith('INVALID_ARGUMENT', 'ca.crt', 'CN=issuing', 'root'),
  );
});

test('a member rejects its own expired root, even beside a valid CA', () => {
  const now = Date.now() + 36 * 3_600_000;
  vi.setSystemTime(now);
  const [own, other] = [root.issue('r1'), createAuthority('other')];
  vi.useRealTimers();
  const texts = { cert: own.certificate, key: own.key, ca: PEMS.root + other.certificate };
  expect(() => validate(texts, now)).toThrow(errorWith('INVALID_ARGUMENT', 'CN=root', 'expired'));
});

test.each([
  { name: 'the root', ca: PEMS.root, isTrusted: true },
  { name: 'an intermediate CA', ca: PEMS.issuing, isTrusted: true },
  { name: 'a sibling CA', ca: root.createIntermediate('other').certificate, isTrusted: false },
])('a client that has only $name connects: $isTrusted, as in Go', async ({ ca, isTrusted }) => {
  dir.write('token', 'secret');
  dir.write('ca.crt', ca);
  const { secureContext: podContext } = await loadServiceAccountCredentials(dir.path, '');
  for (const secureContext of [podContext, loadSecureContext({ ca })])
    expect(await canConnect(FULL_CHAIN, { secureContext })).toBe(isTrusted);
});

test("the system's CAs add its file and its directories to those of Node.js", () => {
  const [inFile, inDir, extra] = ['a', 'b', 'c'].map((it) =>
    createAuthority(it).certificate.trim(),
  );
  mkdirSync(join(dir.path, 'store', 'subdirectory'), { recursive: true });
  dir.write('store/company.pem', `A comment\n${inDir}\n${inFile}`);
  const cas = listSystemCas({
    SSL_CERT_FILE: dir.write('bundle.pem', inFile),
    SSL_CERT_DIR: `${dir.path}/missing:${dir.path}/store`,
    NODE_EXTRA_CA_CERTS: dir.write('extra.pem', extra),
  });
  for (const pem of [inFile, inDir, extra]) expect(cas.filter((it) => it === pem)).toHaveLength(1);
  expect(cas.length).toBeGreaterThanOrEqual(rootCertificates.length + 3);
});

test("a corrupt certificate in the system's file does not hide the next one", async () => {
  const file = dir.write('corrupt.pem', PEMS.policy.replace(/\n.{30}/, '\n') + PEMS.root);
  const ca = listSystemCas({ SSL_CERT_FILE: file, SSL_CERT_DIR: file }).slice(-2);
  expect(await canConnect(FULL_CHAIN, { secureContext: createClientContext({ ca }) })).toBe(true);
});
