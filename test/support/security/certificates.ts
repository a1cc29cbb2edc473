/**
 * Generates X.509 certificates at run time, so that tests need neither an external tool nor a key
 * in the repository.
 */
import { createPrivateKey, generateKeyPairSync, type KeyObject, sign } from 'node:crypto';

export interface Authority {
  /** The CA certificate in PEM format. */
  readonly certificate: string;
  /**
   * Issues a certificate for a host name, or for `::1`. It also covers 127.0.0.1, unless
   * `includeLoopbackIp` is false.
   */
  issue(name: string, options?: { readonly includeLoopbackIp: boolean }): IssuedCertificate;
  /** Creates an intermediate CA that this one signs. */
  createIntermediate(name: string): Authority;
}

/** A certificate and its private key, both in PEM format. */
export interface IssuedCertificate {
  readonly certificate: string;
  readonly key: string;
}

/**
 * Creates a test CA. The certificates that it issues are valid for one day, for the given host name
 * and for 127.0.0.1.
 */
export function createAuthority(
  name: string,
  parent?: Pick<CertificateFields, 'issuer' | 'signer'>,
): Authority {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const basicConstraints = der(
    0x30,
    oid('551d13'),
    der(0x01, Buffer.from([0xff])),
    octets(SEQ_TRUE),
  );
  const ownFields = { issuer: name, subject: name, publicKey, signer: privateKey, ...parent };
  return {
    certificate: createCertificate({ ...ownFields, serial: 1, extension: basicConstraints }),
    createIntermediate: (subject) => createAuthority(subject, { issuer: name, signer: privateKey }),
    issue(subject, { includeLoopbackIp } = { includeLoopbackIp: true }) {
      const pair = generateKeyPairSync('ec', { namedCurve: 'P-256' });
      const loopback = der(0x87, Buffer.from([127, 0, 0, 1]));
      const names = Buffer.concat([
        subject === '::1'
          ? der(0x87, Buffer.alloc(15), Buffer.from([1]))
          : der(0x82, Buffer.from(subject)),
        ...(includeLoopbackIp ? [loopback] : []),
      ]);
      const extension = der(0x30, oid('551d11'), octets(der(0x30, names)));
      const fields = { issuer: name, subject, publicKey: pair.publicKey, signer: privateKey };
      return {
        certificate: createCertificate({ ...fields, serial: 2, extension }),
        key: pair.privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
      };
    },
  };
}

interface CertificateFields {
  readonly issuer: string;
  readonly subject: string;
  readonly serial: number;
  readonly publicKey: KeyObject;
  readonly signer: KeyObject;
  readonly extension: Buffer;
}

const DAY_MS = 86_400_000;
const SEQ_TRUE = Buffer.from([0x30, 0x03, 0x01, 0x01, 0xff]);
const ECDSA_SHA256 = der(0x30, oid('2a8648ce3d040302'));

function createCertificate({
  issuer,
  subject,
  serial,
  publicKey,
  signer,
  extension,
}: CertificateFields): string {
  const now = Date.now();
  const body = der(
    0x30,
    der(0xa0, der(0x02, Buffer.from([2]))),
    der(0x02, Buffer.from([serial])),
    ECDSA_SHA256,
    encodeName(issuer),
    der(0x30, encodeTime(now - DAY_MS), encodeTime(now + DAY_MS)),
    encodeName(subject),
    publicKey.export({ type: 'spki', format: 'der' }),
    der(0xa3, der(0x30, extension)),
  );
  const signature = sign('sha256', body, createPrivateKey(signer.export(PKCS8)));
  const certificateDer = der(0x30, body, ECDSA_SHA256, der(0x03, Buffer.from([0]), signature));
  const lines = certificateDer.toString('base64').replace(/(.{64})/g, '$1\n');
  return `-----BEGIN CERTIFICATE-----\n${lines}\n-----END CERTIFICATE-----\n`;
}

const PKCS8 = { type: 'pkcs8', format: 'pem' } as const;

function encodeName(name: string): Buffer {
  const attribute = der(0x30, oid('550403'), der(0x0c, Buffer.from(name)));
  return der(0x30, der(0x31, attribute));
}

function encodeTime(ms: number): Buffer {
  const text = new Date(ms).toISOString().replace(/[-:T]/g, '').slice(0, 14);
  return der(0x18, Buffer.from(`${text}Z`));
}

function oid(hex: string): Buffer {
  return der(0x06, Buffer.from(hex, 'hex'));
}

function octets(bytes: Buffer): Buffer {
  return der(0x04, bytes);
}

function der(tag: number, ...parts: readonly Buffer[]): Buffer {
  const body = Buffer.concat(parts);
  const { length } = body;
  const short = Buffer.from([tag, length]);
  // Go accepts only the shortest encoding of a length.
  const long = Buffer.from(
    length < 0x100 ? [tag, 0x81, length] : [tag, 0x82, length >> 8, length & 0xff],
  );
  return Buffer.concat([length < 0x80 ? short : long, body]);
}
