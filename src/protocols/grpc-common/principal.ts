/**
 * Derives the principal of a gRPC call. Its identities for access control are the connection's
 * source address and its authenticated credentials.
 */

import { extractHost, unmapIpv4 } from '../../common/lib/net/address.js';
import { DELEGATED_HEADER, NAMESPACE_HEADER } from '../../common/rpc/service-definitions.js';
import type { RemoteClient } from '../../common/security/auth/token-authenticator.js';
import type { Principal } from '../api/member-fanout.js';

interface PeerConnection {
  getPeer(): string;
  /** The authenticated identities other than the address, such as "cert:web". */
  readonly authenticatedIdentities: readonly string[];
  header?(name: string): string | undefined;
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
  return [...getAddressIdentities(call), ...call.authenticatedIdentities];
}

/** Returns the identity of the source address, unless that is the address of the client's agent. */
export function getAddressIdentities(call: PeerConnection): readonly string[] {
  return isDelegated(call) ? [] : [`ip:${getPeerAddress(call)}`];
}

export function toRemoteClient(call: IncomingCall & { readonly isLocal: boolean }): RemoteClient {
  return { address: getPeerAddress(call), isLocal: call.isLocal && !isDelegated(call) };
}

function isDelegated(call: PeerConnection): boolean {
  return call.header?.(DELEGATED_HEADER) !== undefined;
}

export function getPeerAddress(call: PeerConnection): string {
  return unmapIpv4(extractHost(call.getPeer()));
}
