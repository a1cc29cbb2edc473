/** Builds the client's TLS context from its trusted CAs and its own certificate. */
import { readFileSync } from 'node:fs';
import type { SecureContext } from 'node:tls';
import { createClientContext } from '../../common/security/tls/client-trust.js';
import { parseCertificates, parseKeyPair } from '../../common/security/tls/credentials.js';
import type { ClientLogger, TlsOptions } from '../types.js';

/**
 * Creates a TLS context from the current options and files. Throws if a file, key or certificate is
 * invalid. Without `tls.ca`, it trusts `defaultCas`, or else the CAs of Node.js.
 */
export function loadSecureContext(tls: TlsOptions, defaultCas?: string[]): SecureContext {
  return buildSecureContext(readPemTexts(tls), tls, defaultCas);
}

type PemTexts = Readonly<Record<'ca' | 'certificate' | 'key', string | undefined>>;

/**
 * Returns a function that provides the TLS context for each new connection, rereading any PEM
 * files. If the new files are invalid, it logs a warning and keeps the previous context.
 */
export function createReloadingContext(tls: TlsOptions, log: ClientLogger): () => SecureContext {
  let pemTexts = readPemTexts(tls);
  let currentContext = buildSecureContext(pemTexts, tls);
  return () => {
    try {
      const latestTexts = readPemTexts(tls);
      const { ca, certificate, key } = pemTexts;
      if (
        latestTexts.ca === ca &&
        latestTexts.certificate === certificate &&
        latestTexts.key === key
      )
        return currentContext;
      currentContext = buildSecureContext(latestTexts, tls);
      pemTexts = latestTexts;
    } catch (error) {
      log.warn({ error }, 'failed to reload the TLS files; keeping the previous certificates');
    }
    return currentContext;
  };
}

function readPemTexts({ ca, certificate, key }: TlsOptions): PemTexts {
  return { ca: readPem(ca), certificate: readPem(certificate), key: readPem(key) };
}

function readPem(source: string | Uint8Array | undefined): string | undefined {
  if (source === undefined) return undefined;
  if (typeof source !== 'string') return Buffer.from(source).toString();
  return isPath(source) ? readFileSync(source, 'utf8') : source;
}

const isPath = (source: unknown): source is string =>
  typeof source === 'string' && !source.includes('-----BEGIN');

/**
 * Validates the PEM data and creates the TLS context. Node.js silently accepts most invalid input
 * and then trusts no CA.
 */
function buildSecureContext(
  { ca, certificate, key }: PemTexts,
  tls: TlsOptions,
  defaultCas?: string[],
): SecureContext {
  const describeSource = (name: keyof PemTexts): string => {
    const value = tls[name];
    return isPath(value) ? value : `tls.${name}`;
  };
  const trustedCas =
    ca === undefined ? defaultCas : parseCertificates(ca, describeSource('ca')).join('\n');
  if (certificate === undefined || key === undefined)
    return createClientContext({ ca: trustedCas });
  const files = { cert: describeSource('certificate'), key: describeSource('key') };
  const keyPair = parseKeyPair({ cert: certificate, key }, files);
  return createClientContext({
    ca: trustedCas,
    cert: keyPair.chain.join('\n'),
    key: keyPair.key.reveal(),
  });
}
