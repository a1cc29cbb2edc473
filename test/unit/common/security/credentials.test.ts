import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { readCredentials } from '../../../../src/common/security/tls/credentials.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { createAuthority } from '../../../support/security/certificates.js';
import { r1, setUpCredentials } from '../../../support/security/credential-files.js';
import { issueMemberCertificate, mintAuthority } from '../../../support/security/credentials.js';

const { certDir, ca, memberKeyPair, files, read, getRejectionMessage } = await setUpCredentials();

it('valid TLS files are read, with their identities and expiry time', async () => {
  const { cert, key, ca: trustedCa, identities, expiresAt } = await read({});
  expect({ cert, key: key.reveal(), trusted: trustedCa }).toEqual({
    cert: memberKeyPair.cert,
    key: memberKeyPair.key,
    trusted: ca.cert,
  });
  expect(identities).toEqual([r1]);
  expect(expiresAt - Date.now()).toBeGreaterThan(86_000_000);
});

it('credentials expire with the CA that signed them, but not with another CA in the file', async () => {
  const signer = createAuthority('signer');
  const now = Date.now() + 12 * 3_600_000;
  vi.setSystemTime(now);
  const { certificate: cert, key } = signer.issue('r1');
  vi.useRealTimers();
  const expiredCa = await mintAuthority('demo', 0.1);
  const ownFiles = {
    cert: certDir.write('later.crt', cert),
    key: certDir.write('later.key', key),
    ca: certDir.write('earlier.crt', expiredCa.cert + signer.certificate),
  };
  const { expiresAt } = await readCredentials(ownFiles, now, undefined);
  expect(expiresAt).toBe(Date.parse(new X509Certificate(signer.certificate).validTo));
});

it('CA certificates that are concatenated without a newline are accepted', async () => {
  const oldCa = await mintAuthority('demo', 10);
  const concatenatedFile = certDir.write('glued', oldCa.cert.trimEnd() + ca.cert);
  const credentials = await read({ ca: concatenatedFile });
  expect(credentials.ca.match(/^-----BEGIN/gm)).toHaveLength(2);
});

it('one PEM file may contain both the certificate and its key', async () => {
  const combinedFile = certDir.write('both', memberKeyPair.key + memberKeyPair.cert);
  await expect(read({ cert: combinedFile, key: combinedFile })).resolves.toMatchObject({
    cert: memberKeyPair.cert,
  });
});

describe('invalid TLS files are rejected with a hint', () => {
  const DAY_MS = 86_400_000;

  it('rejects TLS files that are missing, empty, too large or of the wrong kind', async () => {
    expect(
      await getRejectionMessage(read({ cert: join(certDir.path, 'none') })),
    ).toMatchInlineSnapshot(`"INVALID_ARGUMENT: <dir>/none does not exist"`);
    const [cert, key] = [join(certDir.path, 'r1.crt'), join(certDir.path, 'r1.key')];
    expect(await getRejectionMessage(read({ cert, key }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/r1.crt does not exist; <dir>/r1.key does not exist"`,
    );
    expect(await getRejectionMessage(read({ key: certDir.path }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir> is not a file"`,
    );
    expect(
      await getRejectionMessage(read({ ca: certDir.write('empty', '') })),
    ).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/empty contains no certificate: expected PEM, -----BEGIN CERTIFICATE-----"`,
    );
    expect(
      await getRejectionMessage(read({ ca: certDir.write('big', 'x'.repeat(2 ** 20 + 1)) })),
    ).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/big is too large for a certificate or key file: 1048577 bytes"`,
    );
    expect(await getRejectionMessage(read({ key: files.cert }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/own.crt contains no private key: expected PEM, -----BEGIN PRIVATE KEY-----"`,
    );
  });

  it('rejects a corrupt certificate or key', async () => {
    const corruptPem = (text: string) => text.replace(/\n.{30}/, '\n');
    expect(
      await getRejectionMessage(
        read({ cert: certDir.write('cut', corruptPem(memberKeyPair.cert)) }),
      ),
    ).toMatchInlineSnapshot(`"INVALID_ARGUMENT: <dir>/cut: certificate 1 of 1 is corrupt"`);
    expect(
      await getRejectionMessage(read({ key: certDir.write('cut', corruptPem(memberKeyPair.key)) })),
    ).toMatchInlineSnapshot(`"INVALID_ARGUMENT: <dir>/cut: the private key is corrupt"`);
  });

  it('rejects a key that does not match the certificate, as happens in the middle of a renewal', async () => {
    const otherPair = await issueMemberCertificate(ca, 'r1');
    const key = certDir.write('other.key', otherPair.key);
    expect(await getRejectionMessage(read({ key }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: private key <dir>/other.key does not match <dir>/own.crt: use both files from the same renewal"`,
    );
  });

  it('rejects a CA file that did not sign the certificate, since it could lock out all members at once', async () => {
    const otherCa = await mintAuthority('demo', 10);
    const trustedCa = certDir.write('other-ca.crt', otherCa.cert);
    expect(await getRejectionMessage(read({ ca: trustedCa }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/own.crt is not signed by any CA in <dir>/other-ca.crt: peers with the same CA file would reject this member. During CA rotation, the file must contain both the old and the new CA"`,
    );
  });

  it('rejects a certificate chain in the wrong order', async () => {
    const chain = certDir.write('chain', ca.cert + memberKeyPair.cert);
    expect(await getRejectionMessage(read({ cert: chain }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/chain: the private key matches certificate 2 of the chain: put that certificate first"`,
    );
  });

  it('rejects a passphrase-protected key and suggests the openssl command to decrypt it', async () => {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const encryptionOptions = {
      cipher: 'aes-256-cbc',
      passphrase: 'secret',
      format: 'pem',
    } as const;
    for (const type of ['pkcs8', 'sec1'] as const) {
      const key = certDir.write(type, privateKey.export({ ...encryptionOptions, type }).toString());
      await expect(read({ key })).rejects.toThrow(
        errorWith('INVALID_ARGUMENT', key, 'openssl pkey'),
      );
    }
  });

  it('rejects a certificate that has expired or is not yet valid', async () => {
    const readAfterExpiry = read({}, Date.now() + 2 * DAY_MS);
    expect(await getRejectionMessage(readAfterExpiry)).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/own.crt: the certificate expired on <date>: create a new one"`,
    );
    const readBeforeValidity = read({}, Date.now() - 2 * DAY_MS);
    expect(await getRejectionMessage(readBeforeValidity)).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/own.crt: the certificate is not valid until <date>: check this machine's clock"`,
    );
  });

  it('rejects a CA file that contains a leaf certificate or only expired CAs', async () => {
    const leaf = certDir.write('leaf', ca.cert + memberKeyPair.cert);
    expect(await getRejectionMessage(read({ ca: leaf }))).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/leaf: O=demo, CN=r1 is not a CA: this file must contain only CA certificates"`,
    );
    const expiredCa = await mintAuthority('demo', -0.01);
    expect(
      await getRejectionMessage(read({ ca: certDir.write('ended', expiredCa.cert) })),
    ).toMatchInlineSnapshot(
      `"INVALID_ARGUMENT: <dir>/ended: the certificate expired on <date>: create a new one"`,
    );
    const combinedFile = certDir.write('both', expiredCa.cert + ca.cert);
    await expect(read({ ca: combinedFile })).resolves.toBeDefined();
  });

  it('rejects the certificate of another member or another cluster', async () => {
    const readAsOtherMember = read({}, Date.now(), { cluster: 'demo', member: 'r2' });
    await expect(readAsOtherMember).rejects.toThrow(
      errorWith(
        'INVALID_ARGUMENT',
        'own.crt',
        'rollcall://demo/member/r1',
        'rollcall://demo/member/r2',
      ),
    );
    await expect(read({}, Date.now(), { cluster: 'prod', member: 'r1' })).rejects.toThrow('/r1');
  });
});
