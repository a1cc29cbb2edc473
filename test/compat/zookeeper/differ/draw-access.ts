/** Users and ACLs for the differential test. */
import { createHash } from 'node:crypto';
import type { Random } from '../../../../src/lib/environment.js';
import type { ZkAclEntry, ZkRequest } from '../../../support/zookeeper/asks.js';
import { credentialOf, OPEN } from './janitor.js';

function digestOf(user: string, perms: number): ZkAclEntry {
  const hash = createHash('sha1').update(credentialOf(user)).digest('base64');
  return { perms, scheme: 'digest', id: `${user}:${hash}` };
}

const access = (perms: number, scheme: string | null, id: string | null): ZkAclEntry => ({
  perms,
  scheme,
  id,
});
/**
 * ACL entry of the cleanup client. Restrictive ACLs include it, so that their nodes can still be
 * deleted.
 */
const JANITOR = digestOf('janitor', 31);
export const ALICE = digestOf('alice', 31);

const LISTS: readonly (readonly ZkAclEntry[])[] = [
  [access(1, 'world', 'anyone'), JANITOR],
  [access(1 + 4, 'world', 'anyone'), JANITOR],
  [access(31, 'auth', '')],
  [ALICE, JANITOR],
  [digestOf('alice', 3), digestOf('bob', 1), JANITOR],
  [access(31, 'ip', '127.0.0.1'), JANITOR],
  [access(31, 'ip', '10.0.0.0/8'), JANITOR],
  [access(0, 'world', 'anyone'), JANITOR],
  [...OPEN, ...OPEN],
];
const ODD_LISTS: readonly (readonly ZkAclEntry[] | null)[] = [
  [],
  null,
  [access(31, 'nobody knows', 'it')],
  [access(31, 'world', 'someone')],
  [access(31, 'digest', 'no colon')],
  [access(31, 'ip', 'not an address')],
  [access(31, null, 'x')],
  ...['auth', 'world', 'digest', 'ip', 'nobody knows', null].map((one) => [access(31, one, null)]),
];

/**
 * Returns true for paths that may get a restrictive ACL. No client watches them, because ZooKeeper
 * consumes a watch even when the client is not allowed to see the event.
 */
export const isClosed = (path: string | null): boolean => path?.startsWith('~/s') === true;

export function drawAccess(random: Random, path: string | null): readonly ZkAclEntry[] | null {
  if (random.below(25) === 0) return ODD_LISTS[random.below(ODD_LISTS.length)]!;
  const isOpen = !isClosed(path) || random.below(2) === 0;
  return isOpen ? OPEN : LISTS[random.below(LISTS.length)]!;
}

export function drawAuth(random: Random): ZkRequest {
  const user = random.below(2) ? 'alice' : 'bob';
  const chance = random.below(12);
  if (chance === 0) return { op: 'auth', scheme: 'nobody knows', credential: 'it' };
  if (chance === 1) return { op: 'auth', scheme: 'ip', credential: '' };
  if (chance === 2)
    return { op: 'auth', scheme: random.below(2) ? 'digest' : null, credential: null };
  return { op: 'auth', scheme: 'digest', credential: credentialOf(user) };
}
