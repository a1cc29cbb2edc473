/** Transport security for connections to members: plaintext or TLS. */
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import { ChannelCredentials, type ChannelOptions } from '@grpc/grpc-js';
import { extractHost } from '../../common/lib/net/address.js';
import type { ClientLogger, TlsOptions } from '../types.js';
import { createReloadingContext } from './secure-context.js';

/** The gRPC credentials and channel options of one connection. */
export interface ChannelSecurity {
  readonly credentials: ChannelCredentials;
  readonly options: ChannelOptions;
}

/** Returns the security settings for a connection to `endpoint` (HOST:PORT). */
export type SecurityProvider = (endpoint: string) => ChannelSecurity;

const PLAINTEXT: ChannelSecurity = {
  credentials: ChannelCredentials.createInsecure(),
  options: {},
};
export const plaintextSecurity: SecurityProvider = () => PLAINTEXT;
/**
 * Placeholder SNI name for members that are dialed by IP address. An IP address is not a valid
 * server name, and Node.js 26 refuses to connect with one.
 */
const PLACEHOLDER_SERVER_NAME = 'member.invalid';
/**
 * Prefix for the message of a certificate host name mismatch. It embeds the Node.js error code,
 * because grpc-js keeps only the message of a handshake error.
 */
export const HOST_MISMATCH = 'ERR_TLS_CERT_ALTNAME_INVALID: ';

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
    const credentials = ChannelCredentials.createFromSecureContext(getContext(), {
      checkServerIdentity: (_, peerCertificate) => {
        if (checkServerIdentity(expectedName, peerCertificate) === undefined) return undefined;
        const names = peerCertificate.subjectaltname ?? 'no host';
        return new Error(
          `${HOST_MISMATCH}its certificate is valid for ${names}, not for ${expectedName}`,
        );
      },
    });
    const name = isIP(expectedName) === 0 ? expectedName : PLACEHOLDER_SERVER_NAME;
    return { credentials, options: { 'grpc.ssl_target_name_override': name } };
  };
}
