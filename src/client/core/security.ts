/** Transport security for connections to members: plaintext or TLS. */
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import { ChannelCredentials, type ChannelOptions } from '@grpc/grpc-js';
import { hostOf } from '../../lib/net/address.js';
import type { ClientLogger, TlsOptions } from '../types.js';
import { renewedContext } from './secure-context.js';

/** The gRPC credentials and channel options of one connection. */
export interface Security {
  readonly credentials: ChannelCredentials;
  readonly options: ChannelOptions;
}

/** Returns the security settings for a connection to `endpoint` (HOST:PORT). */
export type SecurityOf = (endpoint: string) => Security;

const PLAIN: Security = { credentials: ChannelCredentials.createInsecure(), options: {} };
export const inPlainText: SecurityOf = () => PLAIN;
/**
 * Placeholder SNI name for members that are dialed by IP address. An IP address is not a valid
 * server name, and Node.js 26 refuses to connect with one.
 */
const NO_NAME = 'member.invalid';
/** grpc-js keeps only the message of a handshake error, so the message starts with Node's code. */
export const HOST_MISMATCH = 'ERR_TLS_CERT_ALTNAME_INVALID: ';

/**
 * Returns a provider of TLS settings, or of plaintext settings if `tls` is undefined. Throws if a
 * file, key or certificate is invalid.
 */
export function securityOf(tls: TlsOptions | undefined, log: ClientLogger): SecurityOf {
  if (tls === undefined) return inPlainText;
  const context = renewedContext(tls, log);
  return (endpoint) => {
    const expected = tls.serverName ?? hostOf(endpoint);
    const credentials = ChannelCredentials.createFromSecureContext(context(), {
      checkServerIdentity: (_, shown) => {
        if (checkServerIdentity(expected, shown) === undefined) return undefined;
        const names = shown.subjectaltname ?? 'no host';
        return new Error(
          `${HOST_MISMATCH}its certificate is valid for ${names}, not for ${expected}`,
        );
      },
    });
    const name = isIP(expected) === 0 ? expected : NO_NAME;
    return { credentials, options: { 'grpc.ssl_target_name_override': name } };
  };
}
