import { afterAll, expect } from 'vitest';
import {
  type CredentialFiles,
  readCredentials,
} from '../../../src/common/security/tls/credentials.js';
import { errorWith } from '../assertions/errors.js';
import { redact } from '../assertions/redact.js';
import { CertificateDir, issueMemberCertificate, mintAuthority } from './credentials.js';

export const r1 = { cluster: 'demo', member: 'r1' };

/** Call at the top level of a test file. The files are removed after its last test. */
export async function setUpCredentials() {
  const certDir = new CertificateDir();
  afterAll(() => certDir[Symbol.dispose]());
  const ca = await mintAuthority('demo', 10);
  const memberKeyPair = await issueMemberCertificate(ca, 'r1');
  const files = certDir.files(memberKeyPair, ca.cert);
  const read = (overrides: Partial<CredentialFiles>, now = Date.now(), member = r1) =>
    readCredentials({ ...files, ...overrides }, now, member);

  /** Expects INVALID_ARGUMENT and returns the message without the directory and dates. */
  async function getRejectionMessage(readPromise: Promise<unknown>): Promise<string> {
    await expect(readPromise).rejects.toThrow(errorWith('INVALID_ARGUMENT'));
    const date = /\w{3} +\d+ [\d:]{8} \d{4} GMT/g;
    return redact(
      await readPromise.then(
        () => '',
        (error: Error) => error.message,
      ),
      { dir: certDir.path, date },
    );
  }
  return { certDir, ca, memberKeyPair, files, read, getRejectionMessage };
}
