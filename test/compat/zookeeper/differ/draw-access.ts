/** Users and ACLs for the differential test. */
import { createHash } from 'node:crypto';
import type { Random } from '../../../../src/common/lib/environment.js';
import type { ZkAclEntry, ZkRequest } from '../../../support/zookeeper/requests.js';
import { credentialOf, OPEN_ACL } from './janitor.js';

function digestAclEntry(user: string, perms: number): ZkAclEntry {
  const hash = createHash('sha1').update(credentialOf(user)).digest('base64');
  return { perms, scheme: 'digest', id: `${user}:${hash}` };
}

const aclEntry = (perms: number, scheme: string | null, id: string | null): ZkAclEntry => ({
  perms,
  scheme,
  id,
});
/**
 * ACL entry of the cleanup client. Restrictive ACLs include it, so that their nodes can still be
 * deleted.
 */
const JANITOR = digestAclEntry('janitor', 31);
export const ALICE = digestAclEntry('alice', 31);

const VALID_ACLS: readonly (readonly ZkAclEntry[])[] = [
  [aclEntry(1, 'world', 'anyone'), JANITOR],
  [aclEntry(1 + 4, 'world', 'anyone'), JANITOR],
  [aclEntry(31, 'auth', '')],
  [ALICE, JANITOR],
  [digestAclEntry('alice', 3), digestAclEntry('bob', 1), JANITOR],
  [aclEntry(31, 'ip', '127.0.0.1'), JANITOR],
  [aclEntry(31, 'ip', '10.0.0.0/8'), JANITOR],
  [aclEntry(0, 'world', 'anyone'), JANITOR],
  [...OPEN_ACL, ...OPEN_ACL],
];
const INVALID_ACLS: readonly (readonly ZkAclEntry[] | null)[] = [
  [],
  null,
  [aclEntry(31, 'nobody knows', 'it')],
  [aclEntry(31, 'world', 'someone')],
  [aclEntry(31, 'digest', 'no colon')],
  [aclEntry(31, 'ip', 'not an address')],
  [aclEntry(31, null, 'x')],
  ...['auth', 'world', 'digest', 'ip', 'nobody knows', null].map((scheme) => [
    aclEntry(31, scheme, null),
  ]),
];

/**
 * Returns true for paths that may get a restrictive ACL. No client watches them, because ZooKeeper
 * consumes a watch even when the client is not allowed to see the event.
 */
export const isRestrictedPath = (path: string | null): boolean => path?.startsWith('~/s') === true;

export function randomAcl(random: Random, path: string | null): readonly ZkAclEntry[] | null {
  if (random.below(25) === 0) return INVALID_ACLS[random.below(INVALID_ACLS.length)]!;
  const isOpen = !isRestrictedPath(path) || random.below(2) === 0;
  return isOpen ? OPEN_ACL : VALID_ACLS[random.below(VALID_ACLS.length)]!;
}

export function randomAuthRequest(random: Random): ZkRequest {
  const user = random.below(2) ? 'alice' : 'bob';
  const variant = random.below(12);
  if (variant === 0) return { op: 'auth', scheme: 'nobody knows', credential: 'it' };
  if (variant === 1) return { op: 'auth', scheme: 'ip', credential: '' };
  if (variant === 2)
    return { op: 'auth', scheme: random.below(2) ? 'digest' : null, credential: null };
  return { op: 'auth', scheme: 'digest', credential: credentialOf(user) };
}
