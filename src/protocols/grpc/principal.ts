/** Who calls: the address behind a connection and what it has proven are its identities for access lists. */
import type { Party } from '../../api/member-fanout.js';
import { hostOf, plainAddress } from '../../lib/net/address.js';
import { NAMESPACE_HEADER } from '../../rpc/definitions.js';

interface Connected {
  getPeer(): string;
  /** Beside its address: "cert:web". */
  readonly proven: readonly string[];
}

export interface FromPeer extends Connected {
  header(name: string): string | undefined;
}

/** Who asks, and in which namespace. `guarded.ts` has looked at its name. */
export function partyOf(call: FromPeer): Party {
  return { identities: identitiesOf(call), namespace: call.header(NAMESPACE_HEADER) ?? '' };
}

export function identitiesOf(call: Connected): readonly string[] {
  return [`ip:${addressOf(call)}`, ...call.proven];
}

export function addressOf(call: Connected): string {
  return plainAddress(hostOf(call.getPeer()));
}
