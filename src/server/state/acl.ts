/**
 * Interned, reference-counted node ACLs. ACL ids are local to this member, and events carry them so
 * that the ACL can be checked on delivery; only the ACL contents are replicated. Id 0 is the open
 * ACL, which allows everything. The schemes are ZooKeeper's: `world` and `ip` are interpreted here,
 * `auth` is expanded when an ACL is set, and any other scheme must match one of the sender's
 * identities exactly.
 */
import { type IpRange, isInRange, parseIp, parseIpRange } from '../../common/lib/net/address.js';
import { isOwnIdentity } from '../../common/model/access.js';
import type { RejectedOutcome } from '../../common/model/command-outcome.js';
import type { Revision } from '../../common/model/id-types.js';
import { ACL_ENTRIES_MAX } from '../../common/model/limits.js';
import { type AclEntry, ADMIN, READ } from '../../common/model/node.js';
import { OVERHEAD_BYTES } from './storage-usage.js';

interface CompiledAclEntry {
  readonly permissions: number;
  /** The identity or IP range that the entry applies to. Undefined matches every client. */
  readonly subject: string | IpRange | undefined;
}

export interface AccessList {
  readonly id: number;
  readonly entries: readonly AclEntry[];
  readonly rules: readonly CompiledAclEntry[];
  /** The serialized entries, used as the interning key so that equal ACLs share one object. */
  readonly text: string;
  /** The number of nodes that use this ACL. */
  refCount: number;
  /**
   * The revision of the last watch event that refers to this ACL. The ACL is kept until that event
   * is compacted.
   */
  lastEventRevision: number;
}

export const OPEN_ACCESS: AccessList = {
  id: 0,
  entries: [],
  rules: [],
  text: '',
  refCount: 0,
  lastEventRevision: 0,
};

const IP_PREFIX = 'ip:';
/**
 * Minimum number of unreferenced ACLs that triggers garbage collection. After each collection, the
 * threshold becomes this constant plus twice the number of unreferenced ACLs that were kept.
 */
const SWEEP_THRESHOLD_MIN = 64;

/** Returns the size with which an interned ACL counts against the storage quota. */
export function measureAcl(entries: readonly AclEntry[]): number {
  return entries.reduce(
    (bytes, { scheme, id }) => bytes + OVERHEAD_BYTES.aclEntry + 3 * (scheme.length + id.length),
    entries.length === 0 ? 0 : OVERHEAD_BYTES.aclEntry,
  );
}

/**
 * The table of interned ACLs. Invariant: it contains the ACL of every node and of every event in
 * the event history.
 */
export class AccessTable {
  readonly #byId = new Map<number, AccessList>();
  readonly #byText = new Map<string, AccessList>();
  /** ACLs that no node uses any more. */
  readonly #unreferenced = new Set<AccessList>();
  #sweepThreshold = SWEEP_THRESHOLD_MIN;
  #lastId = OPEN_ACCESS.id;
  /**
   * True once any ACL with an `ip` entry has been interned since this member started. Permissions
   * may then depend on the client's address.
   */
  hasSeenIpEntry = false;
  /** The usage of the storage quota by the ACLs that nodes have. */
  bytes = 0;

  /** The number of interned ACLs, excluding the open ACL. */
  get size(): number {
    return this.#byId.size;
  }

  /**
   * Returns the shared object for these ACL entries. The caller must call `retain` when it assigns
   * the ACL to a node.
   */
  intern(entries: readonly AclEntry[]): AccessList {
    if (entries.length === 0) return OPEN_ACCESS;
    const text = JSON.stringify(entries.map((e) => [e.scheme, e.id, e.permissions]));
    const existingAcl = this.#byText.get(text);
    if (existingAcl !== undefined) return existingAcl;
    const rules = entries.map(compileAclEntry);
    this.hasSeenIpEntry ||= entries.some(({ scheme }) => scheme === 'ip');
    const id = ++this.#lastId;
    const list = { id, entries: [...entries], rules, text, refCount: 0, lastEventRevision: 0 };
    this.#byText.set(text, list);
    return list;
  }

  get(id: number): AccessList | undefined {
    return id === OPEN_ACCESS.id ? OPEN_ACCESS : this.#byId.get(id);
  }

  /** Increments the ACL's reference count when a node starts using it. */
  retain(list: AccessList): void {
    if (list === OPEN_ACCESS || list.refCount++ > 0) return;
    this.bytes += measureAcl(list.entries);
    this.#unreferenced.delete(list);
    this.#byId.set(list.id, list);
    this.#byText.set(list.text, list);
  }

  /**
   * Decrements the ACL's reference count when a node stops using it. An unused ACL is kept while a
   * watch event newer than `compactRevision` refers to it.
   */
  release(list: AccessList, compactRevision: Revision): void {
    if (list === OPEN_ACCESS || --list.refCount > 0) return;
    this.bytes -= measureAcl(list.entries);
    this.#unreferenced.add(list);
    if (this.#unreferenced.size > this.#sweepThreshold) this.#sweep(compactRevision);
  }

  /** Records that an event at this revision refers to the ACL. */
  markUsed(list: AccessList, revision: Revision): void {
    if (list !== OPEN_ACCESS) list.lastEventRevision = revision;
  }

  #sweep(compactRevision: Revision): void {
    for (const list of this.#unreferenced) {
      if (list.lastEventRevision > compactRevision) continue;
      this.#unreferenced.delete(list);
      this.#byId.delete(list.id);
      this.#byText.delete(list.text);
    }
    this.#sweepThreshold = 2 * this.#unreferenced.size + SWEEP_THRESHOLD_MIN;
  }
}

export function isAllowedByAcl(
  list: AccessList,
  permission: number,
  identities: readonly string[],
): boolean {
  if (list.id === 0) return true;
  for (const { permissions, subject } of list.rules) {
    if ((permissions & permission) !== 0 && matchesSubject(subject, identities)) return true;
  }
  return false;
}

/**
 * Checks a permission against raw ACL entries that are not interned, such as the ACL of an old
 * value.
 */
export function isAllowedByEntries(
  acl: readonly AclEntry[],
  permission: number,
  identities: readonly string[],
): boolean {
  const rules = acl
    .map(compileAclEntry)
    .filter(({ permissions }) => (permissions & permission) !== 0);
  return acl.length === 0 || rules.some(({ subject }) => matchesSubject(subject, identities));
}

/**
 * Returns the ACL as a client may see it, or undefined if the client has neither READ nor ADMIN on
 * the node. Password digests can be brute-forced, so they are redacted unless the client has ADMIN.
 */
export function getVisibleAcl(
  acl: readonly AclEntry[],
  identities: readonly string[],
): readonly AclEntry[] | undefined {
  if (isAllowedByEntries(acl, ADMIN, identities)) return acl;
  return isAllowedByEntries(acl, READ, identities) ? acl.map(redactDigest) : undefined;
}

/**
 * Returns the ACL to store. Each `auth` entry is expanded to all of the sender's identities except
 * its groups and its IP address, which may later be reassigned to another client.
 */
export function resolveAcl(
  acl: readonly AclEntry[],
  identities: readonly string[],
): readonly AclEntry[] | RejectedOutcome {
  if (acl.length === 0 || !acl.some((entry) => entry.scheme === 'auth')) return acl;
  const authenticatedIdentities = identities.filter(
    (text) => text.indexOf(':') > 0 && isOwnIdentity(text),
  );
  if (authenticatedIdentities.length === 0) {
    return aclRejection('INVALID_ARGUMENT', 'the auth scheme requires an authenticated client');
  }
  const resolvedAcl: AclEntry[] = [];
  for (const entry of acl) {
    if (entry.scheme !== 'auth') resolvedAcl.push(entry);
    else
      for (const identity of authenticatedIdentities)
        resolvedAcl.push(toAclEntry(identity, entry.permissions));
  }
  if (resolvedAcl.length <= ACL_ENTRIES_MAX) return resolvedAcl;
  return aclRejection('TOO_LARGE', `ACL has more than ${ACL_ENTRIES_MAX} entries`);
}

function compileAclEntry({ scheme, id, permissions }: AclEntry): CompiledAclEntry {
  if (scheme === 'world') return { permissions, subject: undefined };
  // Invalid IP ranges are rejected earlier. If a stored row contains one anyway, it matches no
  // client.
  const range = scheme === 'ip' ? parseIpRange(id) : undefined;
  return { permissions, subject: range ?? `${scheme}:${id}` };
}

function matchesSubject(
  subject: CompiledAclEntry['subject'],
  identities: readonly string[],
): boolean {
  if (subject === undefined) return true;
  if (typeof subject === 'string') return identities.includes(subject);
  return identities.some((identity) => isAddressIn(subject, identity));
}

function isAddressIn(range: IpRange, identity: string): boolean {
  if (!identity.startsWith(IP_PREFIX)) return false;
  // Drop the zone id of a link-local address. It only names a local network interface.
  const [text = ''] = identity.slice(IP_PREFIX.length).split('%');
  const address = parseIp(text);
  return address !== undefined && isInRange(address, range);
}

function redactDigest(entry: AclEntry): AclEntry {
  const colonIndex = entry.id.indexOf(':');
  if (entry.scheme !== 'digest' || colonIndex < 0) return entry;
  return { ...entry, id: `${entry.id.slice(0, colonIndex)}:x` };
}

function toAclEntry(identity: string, permissions: number): AclEntry {
  const colonIndex = identity.indexOf(':');
  return { scheme: identity.slice(0, colonIndex), id: identity.slice(colonIndex + 1), permissions };
}

function aclRejection(code: RejectedOutcome['code'], detail: string): RejectedOutcome {
  return { type: 'refused', code, position: 0, detail };
}

/** The replacement of a node's ACL, which emits no event. A command makes at most one. */
export interface AclChange {
  readonly path: string;
  readonly previous: AccessList;
  readonly current: AccessList;
}
