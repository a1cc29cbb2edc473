/** The interface to the instances that are registered through the agent. */
import type { ManagedInstances } from '../protocols/api/managed-instances.js';

/**
 * The agent's implementation of the operations that the Consul adapter uses on a member. Requests
 * are answered from the agent's own state, so they work while the cluster is down. `find` returns
 * instances with their `extension`: definitions, protocol data and owner.
 *
 * A caller's principal has the identity that `LocalIdentities.identify` returned for its token, or
 * none if it sent no token.
 */
export type LocalInstances = Omit<ManagedInstances, 'waitForBarrier' | 'hasExpiredOwner'>;

/** Maps the tokens of local clients to identities, since only the cluster can verify a token. */
export interface LocalIdentities {
  /** Returns `token:` and a hash of the token. It does not verify the token. */
  identify(token: string): string;
  /** Returns the token of a recently identified client. */
  getToken(identity: string): string | undefined;
}
