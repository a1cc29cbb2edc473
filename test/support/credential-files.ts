import { afterAll, expect } from 'vitest';
import { type CredentialFiles, readCredentials } from '../../src/security/tls/credentials.js';
import { CertificateFolder, mint, mintAuthority } from './credentials.js';
import { errorWith } from './errors.js';
import { redact } from './redact.js';

export const r1 = { cluster: 'demo', member: 'r1' };

/** Call at the top level of a test file. The files are removed after its last test. */
export async function setUpCredentials() {
  const folder = new CertificateFolder();
  afterAll(() => folder[Symbol.dispose]());
  const ca = await mintAuthority('demo', 10);
  const own = await mint(ca, 'r1');
  const files = folder.files(own, ca.cert);
  const read = (changed: Partial<CredentialFiles>, now = Date.now(), member = r1) =>
    readCredentials({ ...files, ...changed }, now, member);

  /** Expects INVALID_ARGUMENT and returns the message without the directory and dates. */
  async function refusalOf(reading: Promise<unknown>): Promise<string> {
    await expect(reading).rejects.toThrow(errorWith('INVALID_ARGUMENT'));
    const date = /\w{3} +\d+ [\d:]{8} \d{4} GMT/g;
    return redact(
      await reading.then(
        () => '',
        (error: Error) => error.message,
      ),
      { dir: folder.path, date },
    );
  }
  return { folder, ca, own, files, read, refusalOf };
}
