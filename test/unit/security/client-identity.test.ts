/** Checks that a client certificate grants exactly the identity in its subject, and no other. */
import 'reflect-metadata';
import { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { X509CertificateGenerator } from '@peculiar/x509';
import { expect, test } from 'vitest';
import { identifyTlsClient } from '../../../src/security/tls/client-identity.js';

async function identitiesOf(subject: string): Promise<readonly string[]> {
  const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
  const keys = await crypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);
  const terms = { name: [{ CN: [subject] }], keys, signingAlgorithm: algorithm };
  const made = await X509CertificateGenerator.createSelfSigned(terms);
  const shown = new X509Certificate(Buffer.from(made.rawData));
  const socket = { authorized: true, getPeerX509Certificate: () => shown };
  return identifyTlsClient(socket as unknown as TLSSocket, 'local').identities;
}

test('the subject of a client certificate becomes its x509 identity', async () => {
  expect(await identitiesOf('web')).toEqual(['x509:CN=web']);
});

test('a certificate subject with a line break yields no identity, because it could pass for two', async () => {
  expect(await identitiesOf('web\ncert:web')).toEqual([]);
});
