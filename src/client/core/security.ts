/** How connections to members are protected: not at all, or by TLS. */
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import { ChannelCredentials, type ChannelOptions } from '@grpc/grpc-js';
import { hostOf } from '../../lib/net/address.js';
import type { ClientLogger, TlsOptions } from '../types.js';
import { renewedContext } from './secure-context.js';

/** Of one connection. */
export interface Security {
  readonly credentials: ChannelCredentials;
  readonly options: ChannelOptions;
}

/** `endpoint`: HOST:PORT. */
export type SecurityOf = (endpoint: string) => Security;

const PLAIN: Security = { credentials: ChannelCredentials.createInsecure(), options: {} };
export const inPlainText: SecurityOf = () => PLAIN;
/** Told to members that are dialled by a number, which is no name for TLS: Node.js 26 makes no such connection. */
const NO_NAME = 'member.invalid';
/** grpc-js keeps only the message of a handshake error, so the message starts with Node's code. */
export const HOST_MISMATCH = 'ERR_TLS_CERT_ALTNAME_INVALID: ';

/** Without `tls`: in plain text. Throws on files, keys and certificates that are none. */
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
          `${HOST_MISMATCH}its certificate is for ${names}, and not for ${expected}`,
        );
      },
    });
    const name = isIP(expected) === 0 ? expected : NO_NAME;
    return { credentials, options: { 'grpc.ssl_target_name_override': name } };
  };
}
