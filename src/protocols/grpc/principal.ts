/**
 * Derives the principal of a gRPC call. Its identities for access control are the connection's
 * source address and its authenticated credentials.
 */
import type { Party } from '../../api/member-fanout.js';
import { hostOf, plainAddress } from '../../lib/net/address.js';
import { NAMESPACE_HEADER } from '../../rpc/definitions.js';

interface Connected {
  getPeer(): string;
  /** The authenticated identities other than the address, such as "cert:web". */
  readonly proven: readonly string[];
}

export interface FromPeer extends Connected {
  header(name: string): string | undefined;
}

/**
 * Returns the client's identities and namespace. `auth-interceptor.ts` has already validated the
 * namespace name.
 */
export function partyOf(call: FromPeer): Party {
  return { identities: identitiesOf(call), namespace: call.header(NAMESPACE_HEADER) ?? '' };
}

export function identitiesOf(call: Connected): readonly string[] {
  return [`ip:${addressOf(call)}`, ...call.proven];
}

export function addressOf(call: Connected): string {
  return plainAddress(hostOf(call.getPeer()));
}
