/**
 * Decides who owns a TTL registration. An owner is an authenticated identity together with the
 * registered address and port. Each owner has its own session, whose name is derived from the
 * owner, so any member can find the session and no other owner can use it.
 *
 * A session name consists of a fixed prefix, a hash of the owner, and a hash of the health checks
 * that the owner has asked the members to run.
 */
import { createHash } from 'node:crypto';
import { findAuthenticatedIdentity } from '../../common/admission/fair-share.js';
import type { Instance, InstanceSpec } from '../../common/model/instance.js';
import { TTL_SESSION_PREFIX_BYTES } from '../../common/model/session.js';
import type { TtlClaim } from '../../server/member/read-query-types.js';

const OWNER_HASH_BYTES = 16;
const CHECKS_HASH_BYTES = 8;
const CHECKS_OFFSET = TTL_SESSION_PREFIX_BYTES + OWNER_HASH_BYTES;

export interface TtlOwner extends Pick<InstanceSpec, 'service' | 'id' | 'address' | 'port'> {
  readonly namespace: string;
  readonly identities: readonly string[];
}

export interface TtlRegistration extends TtlClaim {
  readonly instance: Instance;
}

/**
 * The registration that a request refers to. Address and port are optional, because not every
 * protocol sends them.
 */
export type RegistrationTarget = Pick<InstanceSpec, 'service' | 'id'> &
  Partial<Pick<InstanceSpec, 'address' | 'port'>>;

/**
 * Derives the session name for the owner of a TTL registration. The client's source address is not
 * included, because it may change between requests.
 */
export function deriveSessionName(owner: TtlOwner, checks = ''): Uint8Array {
  const { identities, namespace, service, id, address, port } = owner;
  const key = JSON.stringify([
    findAuthenticatedIdentity(identities) ?? '',
    namespace,
    service,
    id,
    address,
    port,
  ]);
  const name = new Uint8Array(CHECKS_OFFSET + CHECKS_HASH_BYTES).fill(0xff);
  name.set(hash(key, OWNER_HASH_BYTES), TTL_SESSION_PREFIX_BYTES);
  name.set(hash(checks, CHECKS_HASH_BYTES), CHECKS_OFFSET);
  return name;
}

export function isSessionOf(name: Uint8Array, owner: TtlOwner): boolean {
  const expectedPrefix = deriveSessionName(owner).subarray(0, CHECKS_OFFSET);
  return Buffer.compare(name.subarray(0, CHECKS_OFFSET), expectedPrefix) === 0;
}

/**
 * Returns whether these health checks are the ones that the instance's owner registered, by
 * comparing their hash with the one in the session name. This detects checks that another client
 * wrote into the instance's node.
 */
export function hasDelegatedChecks(name: Uint8Array, checks: string): boolean {
  return Buffer.compare(name.subarray(CHECKS_OFFSET), hash(checks, CHECKS_HASH_BYTES)) === 0;
}

/**
 * Returns whether a request comes from a different server than the one that owns the registration,
 * although both use the same identity. If the request names no address, its source address is used:
 * it counts as a different server only if it belongs to a former owner, because an unknown source
 * may be the current owner's new address.
 */
export function isFromOtherServer(
  { address, port }: RegistrationTarget,
  source: string,
  { instance, session, formerAddresses }: TtlRegistration,
): boolean {
  if (port && port !== instance.port) return true;
  if (address) return address !== instance.address;
  const isOwnerAddress = source === instance.address || session.identities.includes(`ip:${source}`);
  return !isOwnerAddress && formerAddresses.includes(source);
}

function hash(text: string, bytes: number): Uint8Array {
  return createHash('sha256').update(text).digest().subarray(0, bytes);
}
