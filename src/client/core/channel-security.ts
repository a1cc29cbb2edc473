/** Transport security for connections to members: plaintext or TLS. */
import { isIP } from 'node:net';
import { type ConnectionOptions, checkServerIdentity } from 'node:tls';
import { extractHost } from '../../common/lib/net/address.js';
import type { ClientLogger, TlsOptions } from '../types.js';
import { createReloadingContext } from './secure-context.js';

/** Returns the TLS options for a connection to `endpoint` (HOST:PORT), or undefined for plaintext. */
export type SecurityProvider = (endpoint: string) => ConnectionOptions | undefined;

export const plaintextSecurity: SecurityProvider = () => undefined;
/**
 * Placeholder SNI name for members that are dialed by IP address. An IP address is not a valid
 * server name, and Node.js 26 refuses to connect with one.
 */
const PLACEHOLDER_SERVER_NAME = 'member.invalid';

/**
 * Returns a provider of TLS settings, or of plaintext settings if `tls` is undefined. Throws if a
 * file, key or certificate is invalid.
 */
export function createSecurityProvider(
  tls: TlsOptions | undefined,
  log: ClientLogger,
): SecurityProvider {
  if (tls === undefined) return plaintextSecurity;
  const getContext = createReloadingContext(tls, log);
  return (endpoint) => {
    const expectedName = tls.serverName ?? extractHost(endpoint);
    return {
      secureContext: getContext(),
      servername: isIP(expectedName) === 0 ? expectedName : PLACEHOLDER_SERVER_NAME,
      checkServerIdentity: (_, peerCertificate) => {
        const error = checkServerIdentity(expectedName, peerCertificate);
        const names = peerCertificate.subjectaltname ?? 'no host';
        const message = `its certificate is valid for ${names}, not for ${expectedName}`;
        return error && Object.assign(error, { message });
      },
    };
  };
}
