/**
 * Derives the principal of a gRPC call. Its identities for access control are the connection's
 * source address and its authenticated credentials.
 */

import { extractHost, unmapIpv4 } from '../../common/lib/net/address.js';
import { NAMESPACE_HEADER } from '../../common/rpc/service-definitions.js';
import type { Principal } from '../api/member-fanout.js';

interface PeerConnection {
  getPeer(): string;
  /** The authenticated identities other than the address, such as "cert:web". */
  readonly authenticatedIdentities: readonly string[];
}

export interface IncomingCall extends PeerConnection {
  header(name: string): string | undefined;
}

/**
 * Returns the client's identities and namespace. `auth-interceptor.ts` has already validated the
 * namespace name.
 */
export function getPrincipal(call: IncomingCall): Principal {
  return { identities: getIdentities(call), namespace: call.header(NAMESPACE_HEADER) ?? '' };
}

export function getIdentities(call: PeerConnection): readonly string[] {
  return [`ip:${getPeerAddress(call)}`, ...call.authenticatedIdentities];
}

export function getPeerAddress(call: PeerConnection): string {
  return unmapIpv4(extractHost(call.getPeer()));
}
