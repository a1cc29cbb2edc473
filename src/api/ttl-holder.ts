/**
 * Decides who owns a TTL registration: an identity together with the registered address and port.
 * Each owner has its own session, whose name is derived from these, so any member can find it and
 * no other owner's requests go through it.
 *
 * A session name consists of a fixed prefix, a hash of the owner, and a hash of the health checks
 * that the owner has delegated to the members.
 */
import { createHash } from 'node:crypto';
import { findAuthenticatedIdentity } from '../admission/fair-share.js';
import type { Instance, InstanceSpec } from '../model/instance.js';
import { TTL_SESSION_PREFIX_BYTES } from '../model/session.js';
import type { TtlClaim } from '../server/query.js';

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
 * Derives the name of an owner's session. The source address is not part of it, because it may
 * change between requests.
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
  const expected = deriveSessionName(owner).subarray(0, CHECKS_OFFSET);
  return Buffer.compare(name.subarray(0, CHECKS_OFFSET), expected) === 0;
}

/**
 * Returns whether the owner itself registered these checks, as opposed to another client that wrote
 * its node.
 */
export function hasDelegatedChecks(name: Uint8Array, checks: string): boolean {
  return Buffer.compare(name.subarray(CHECKS_OFFSET), hash(checks, CHECKS_HASH_BYTES)) === 0;
}

/**
 * Returns whether a request with the owner's identity comes from a different server. If the request
 * has no address, this is true only if its source address belongs to a former owner and not to the
 * current one, because an unknown source may be the owner's new address.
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
