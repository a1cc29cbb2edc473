/**
 * Builds the client's TLS context from its trusted CAs and its own certificate. This file does not
 * import gRPC, which would slow down CLI help.
 */
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import { certificatesIn, pairIn } from '../../security/tls/credentials.js';
import type { ClientLogger, TlsOptions } from '../types.js';

/**
 * Creates a TLS context from the current options and files. Throws if a file, key or certificate is
 * invalid.
 */
export function secureContextOf(tls: TlsOptions): SecureContext {
  return contextOf(textsOf(tls), tls);
}

type Texts = Readonly<Record<'ca' | 'certificate' | 'key', string | undefined>>;

/**
 * Returns a function that provides the TLS context for each new connection, rereading any PEM
 * files. If the new files are invalid, it logs a warning and keeps the previous context.
 */
export function renewedContext(tls: TlsOptions, log: ClientLogger): () => SecureContext {
  let texts = textsOf(tls);
  let current = contextOf(texts, tls);
  return () => {
    try {
      const newest = textsOf(tls);
      const { ca, certificate, key } = texts;
      if (newest.ca === ca && newest.certificate === certificate && newest.key === key)
        return current;
      current = contextOf(newest, tls);
      texts = newest;
    } catch (error) {
      log.warn({ error }, 'failed to reload the TLS files; keeping the previous certificates');
    }
    return current;
  };
}

function textsOf({ ca, certificate, key }: TlsOptions): Texts {
  return { ca: textOf(ca), certificate: textOf(certificate), key: textOf(key) };
}

function textOf(given: string | Uint8Array | undefined): string | undefined {
  if (given === undefined) return undefined;
  if (typeof given !== 'string') return Buffer.from(given).toString();
  return isPath(given) ? readFileSync(given, 'utf8') : given;
}

const isPath = (given: unknown): given is string =>
  typeof given === 'string' && !given.includes('-----BEGIN');

/**
 * Validates the PEM data and creates the TLS context. Node.js silently accepts most invalid input
 * and then trusts no CA.
 */
function contextOf({ ca, certificate, key }: Texts, given: TlsOptions): SecureContext {
  const place = (name: keyof Texts): string => {
    const value = given[name];
    return isPath(value) ? value : `tls.${name}`;
  };
  const trusted = ca === undefined ? undefined : certificatesIn(ca, place('ca')).join('\n');
  if (certificate === undefined || key === undefined) return createSecureContext({ ca: trusted });
  const files = { cert: place('certificate'), key: place('key') };
  const own = pairIn({ cert: certificate, key }, files);
  return createSecureContext({ ca: trusted, cert: own.chain.join('\n'), key: own.key.reveal() });
}
