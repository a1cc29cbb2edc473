/** What TLS needs to know of a client: whom it trusts, and its own certificate. Free of gRPC, whose loading takes longer than help. */
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import { certificatesIn, pairIn } from '../../security/tls/credentials.js';
import type { ClientLogger, TlsOptions } from '../types.js';

/** Of what is there now. Throws on files, keys and certificates that are none. */
export function secureContextOf(tls: TlsOptions): SecureContext {
  return contextOf(textsOf(tls), tls);
}

type Texts = Readonly<Record<'ca' | 'certificate' | 'key', string | undefined>>;

/**
 * What is given as the path of a file is read again for each new connection; what cannot be used then is not taken, and the
 * former goes on.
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
      log.warn({ error }, 'new files for TLS cannot be used: the former ones stay in use');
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

/** Node takes most faults without a word, and trusts nobody then. */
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
