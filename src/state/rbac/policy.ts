/**
 * The RBAC policy: evaluates the access rules. Each namespace has its own rules, which do not
 * affect other namespaces, except that an admin of the whole default namespace is an admin
 * everywhere. The grants of each set of identities are cached until a rule changes. Without any
 * rules, this code adds no overhead.
 */

import { mayHaveMore } from '../../admission/fair-share.js';
import { covers, grantText } from '../../codec/grant.js';
import { isAboveInstances } from '../../codec/instance.js';
import type { RuleRow } from '../../codec/row.js';
import {
  type AccessMode,
  ANYBODY,
  type IssuerRule,
  type NamedRule,
  type Rule,
  type RuleKind,
  signature,
  type TokenRule,
  type Verb,
  type Verdict,
} from '../../model/access.js';
import { RULES_MAX, STANDINGS_MAX } from '../../model/limits.js';
import { countsIn, rootAbove, rootOf, shownName, shownPath } from '../../model/namespace.js';
import { isWithin, parentPath, ROOT } from '../../model/path.js';
import type { TrackedRow, Tracker } from '../dirty-tracking.js';
import { type HeldGrant, RuleBook } from './namespace-rules.js';

/**
 * Matches role binding subjects that can apply to IP identities: `ip:` ranges and wildcards that
 * cover them.
 */
const OF_ADDRESSES = /^(?:ip|i\*)/;
const TOKEN = 'token:';
/** The shared empty rule set of all namespaces that have no rules. */
const NO_RULES = new RuleBook(ROOT);

interface TokenEntry {
  readonly root: string;
  readonly name: string;
  readonly rule: TokenRule;
}

export class Rights {
  /** The rules of each namespace, keyed by its root. */
  readonly #books = new Map<string, RuleBook>();
  readonly #tracker: Tracker;
  #mode: AccessMode = 'open';
  #size = 0;
  /** Cache of resolved grants, keyed by namespace and client identities. */
  #standings = new Map<string, readonly HeldGrant[]>();
  #issuers: ReadonlyMap<string, IssuerRule> | undefined;
  #namesAddresses: boolean | undefined;
  #tokensWithExpiry: readonly TokenEntry[] | undefined;

  constructor(tracker: Tracker) {
    this.#tracker = tracker;
  }

  get mode(): AccessMode {
    return this.#mode;
  }

  /** An opaque object whose identity changes whenever a rule changes. */
  get era(): object {
    return this.#standings;
  }

  /** Whether any role binding depends on the client's IP address. */
  get namesAddresses(): boolean {
    this.#namesAddresses ??= [...this.#books.values()].some((book) =>
      book.rules().some(({ name, rule }) => rule.kind === 'holder' && OF_ADDRESSES.test(name)),
    );
    return this.#namesAddresses;
  }

  get isEmpty(): boolean {
    return this.#size === 0;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * Returns whether a namespace may add another rule under its fair share. The last slots are
   * reserved for the default namespace.
   */
  hasRoom(root: string): boolean {
    const shared = { limit: RULES_MAX, used: this.#size, own: this.#book(root).size };
    return mayHaveMore(shared, () => root === ROOT);
  }

  *records(): Iterable<TrackedRow> {
    for (const book of this.#books.values()) yield* book.records();
  }

  /** Returns the rules of one namespace, sorted by kind and name. */
  rules(root = ROOT): readonly NamedRule[] {
    return this.#book(root).rules();
  }

  /**
   * Looks up a token rule. The name of a token outside the default namespace is prefixed with its
   * namespace, as in "staging/ci".
   */
  token(name: string): TokenRule | undefined {
    const slash = name.indexOf('/');
    const root = slash < 0 ? ROOT : rootOf(name.slice(0, slash));
    return this.#book(root).rule('token', name.slice(slash + 1));
  }

  /** Looks up a token rule by its unprefixed name within a namespace. */
  own(root: string, name: string): TokenRule | undefined {
    return this.#book(root).rule('token', name);
  }

  /** The tokens of all namespaces that have an expiry, past or future. */
  get tokensWithExpiry(): readonly TokenEntry[] {
    this.#tokensWithExpiry ??= [...this.#books].flatMap(([root, book]) =>
      book
        .rules()
        .flatMap(({ name, rule }) =>
          rule.kind === 'token' && rule.expiresAt > 0 ? [{ root, name, rule }] : [],
        ),
    );
    return this.#tokensWithExpiry;
  }

  /** Whether one of the identities is a token that has expired by wall time `time`. */
  hasExpiredToken(identities: readonly string[], time: number): boolean {
    return identities.some((identity) => {
      if (!identity.startsWith(TOKEN)) return false;
      const expiresAt = this.token(identity.slice(TOKEN.length))?.expiresAt ?? 0;
      return expiresAt > 0 && expiresAt <= time;
    });
  }

  /** When the first token of any namespace expires after `time`; Infinity if none does. */
  nextTokenExpiry(time: number): number {
    const later = this.tokensWithExpiry.filter(({ rule }) => rule.expiresAt > time);
    return later.reduce(
      (next, { rule }) => Math.min(next, rule.expiresAt),
      Number.POSITIVE_INFINITY,
    );
  }

  /** The trusted JWT issuers by name. They apply to all namespaces. */
  get issuers(): ReadonlyMap<string, IssuerRule> {
    this.#issuers ??= new Map(
      this.rules(ROOT).flatMap(({ name, rule }) => (rule.kind === 'issuer' ? [[name, rule]] : [])),
    );
    return this.#issuers;
  }

  has(root: string, kind: RuleKind, name: string): boolean {
    return this.#book(root).get(kind, name) !== undefined;
  }

  /** Returns whether any rule other than the given one grants the cluster admin role. */
  hasAdminBeside(kind: RuleKind, name: string): boolean {
    return this.rules(ROOT).some(({ name: other, rule }) => {
      const isAnother = rule.kind !== kind || other !== name;
      return isAnother && 'roles' in rule && rule.roles.includes('admin');
    });
  }

  set(root: string, named: NamedRule): void {
    const record = this.#book(root).get(named.rule.kind, named.name);
    if (record === undefined) {
      this.#tracker.created(this.#add(root, named));
      return;
    }
    this.#tracker.touch(record);
    record.row = { ...record.row, rule: named.rule };
    this.#book(root).changed();
    this.#forget();
  }

  remove(root: string, kind: RuleKind, name: string): void {
    const book = this.#book(root);
    const record = book.get(kind, name);
    if (record === undefined) return;
    this.#tracker.removed(record);
    book.delete(kind, name);
    this.#size--;
    if (book.size === 0) this.#books.delete(root);
    this.#forget();
  }

  /**
   * Removes all rules of a deleted namespace. This invalidates the policy, so that the namespace's
   * clients are authorized again.
   */
  removeAll(root: string): void {
    for (const { name, rule } of this.rules(root)) this.remove(root, rule.kind, name);
    this.#forget();
  }

  load(row: RuleRow): TrackedRow {
    return this.#add(rootAbove(row.name), { name: shownName(row.name), rule: row.rule });
  }

  /**
   * Returns a copy of the policy in which the rule with this kind and name is replaced, or removed
   * if `rule` is omitted.
   */
  changed(root: string, kind: RuleKind, name: string, rule?: Rule): Rights {
    const changed = new Rights(this.#tracker);
    for (const [at, book] of this.#books)
      for (const named of book.rules())
        if (at !== root || named.rule.kind !== kind || named.name !== name) changed.#add(at, named);
    if (rule !== undefined) changed.#add(root, { name, rule });
    return changed;
  }

  /**
   * Checks whether roles allow the action, regardless of the enforcement mode. With
   * `isNamespaceOnly`, only that namespace's rules count, because its clients must not learn who
   * the cluster admins are.
   */
  judge(identities: readonly string[], verb: Verb, path: string, isWithin = false): Verdict {
    const held = this.#held(identities, verb, path, isWithin);
    if (held === undefined) return { isAllowed: false, reason: lacking(identities, verb, path) };
    return {
      isAllowed: true,
      reason: `${held.holder} has role ${held.role}, which grants "${held.text}"`,
    };
  }

  may(identities: readonly string[], verb: Verb, path: string): boolean {
    return this.#held(identities, verb, path) !== undefined;
  }

  /**
   * Returns the identities that have the permission through one of their own roles. The result may
   * include `anonymous`.
   */
  grantees(identities: readonly string[], verb: Verb, path: string): readonly string[] {
    const wanted = shownPath(path);
    return this.#standingOf(identities, rootAbove(path))
      .filter((grant) => allows(grant, verb, wanted))
      .map(({ holder }) => holder);
  }

  /**
   * Returns whether the client may register an instance somewhere below `path`. If so, it may also
   * check for the ancestor nodes and create missing ones.
   */
  mayRegisterBelow(identities: readonly string[], path: string): boolean {
    if (!isAboveInstances(path)) return false;
    const [root, place] = [rootAbove(path), shownPath(path)];
    return this.#standingOf(identities, root).some(
      (grant) =>
        (grant.verb === 'register' || grant.verb === 'admin') &&
        (covers(grant, place) || isWithin(grant.path, place)),
    );
  }

  /** Whether a write grant names a path below `path`, which cannot exist without that ancestor. */
  mayWriteBelow(identities: readonly string[], path: string): boolean {
    const [root, place] = [rootAbove(path), shownPath(path)];
    return this.#standingOf(identities, root).some(
      (grant) =>
        (grant.verb === 'write' || grant.verb === 'admin') &&
        isWithin(parentPath(grant.path) ?? ROOT, place),
    );
  }

  /** Returns whether the client has any role in the namespace. */
  isKnown(identities: readonly string[], root: string): boolean {
    return this.#standingOf(identities, root).length > 0;
  }

  /** Returns whether the client has a role in at least one namespace. */
  isKnownSomewhere(identities: readonly string[]): boolean {
    if (this.isKnown(identities, ROOT)) return true;
    for (const root of this.#books.keys()) if (this.isKnown(identities, root)) return true;
    return false;
  }

  /**
   * Returns whether the client is an admin of the path's namespace, and therefore bypasses node
   * ACLs there.
   */
  isAdmin(identities: readonly string[], path: string): boolean {
    return this.#size > 0 && this.may(identities, 'admin', rootAbove(path));
  }

  /**
   * Formats the actor for the audit log. The authenticated identity is included only if access
   * control is in use. Rules of other namespaces are ignored, because the result would reveal that
   * they exist.
   */
  sign(said: string, identities: readonly string[], root = ROOT): string {
    const isNeeded = this.#mode !== 'open' || this.#book(root).size > 0;
    return isNeeded ? signature(said, identities) : said;
  }

  #add(root: string, named: NamedRule): TrackedRow {
    let book = this.#books.get(root);
    if (book === undefined) {
      book = new RuleBook(root);
      this.#books.set(root, book);
    }
    this.#size++;
    const record = book.add(named);
    this.#forget();
    return record;
  }

  #book(root: string): RuleBook {
    return this.#books.get(root) ?? NO_RULES;
  }

  #held(
    identities: readonly string[],
    verb: Verb,
    path: string,
    isWithin = false,
  ): HeldGrant | undefined {
    const [root, wanted] = [rootAbove(path), shownPath(path)];
    return this.#standingOf(identities, root).find(
      (grant) => allows(grant, verb, wanted) && !(isWithin && grant.isOfCluster),
    );
  }

  #standingOf(identities: readonly string[], root: string): readonly HeldGrant[] {
    const key = root === ROOT ? identities.join('\n') : [root, ...identities].join('\n');
    const known = this.#standings.get(key);
    if (known !== undefined) return known;
    if (this.#standings.size >= STANDINGS_MAX) this.#standings.clear();
    const standing = [ANYBODY, ...identities]
      .filter((identity) => countsIn(root, identity) && this.#isTrusted(identity))
      .flatMap((identity) => this.#book(root).grantsOf(identity));
    if (root !== ROOT) {
      const ofCluster = this.#standingOf(identities, ROOT).filter(isForAll);
      standing.push(...ofCluster.map((grant) => ({ ...grant, isOfCluster: true })));
    }
    this.#standings.set(key, standing);
    return standing;
  }

  /**
   * Returns false for a JWT identity whose issuer is no longer trusted. Such an identity has no
   * roles.
   */
  #isTrusted(identity: string): boolean {
    const [scheme, issuer = ''] = identity.split(':', 2);
    return scheme !== 'jwt' || this.has(ROOT, 'issuer', issuer);
  }

  #forget(): void {
    this.#standings = new Map();
    this.#issuers = undefined;
    this.#namesAddresses = undefined;
    this.#tokensWithExpiry = undefined;
    this.#mode = this.#book(ROOT).rule('mode', '')?.mode ?? 'open';
  }
}

function allows(grant: HeldGrant, verb: Verb, path: string): boolean {
  return (grant.verb === verb || grant.verb === 'admin') && covers(grant, path);
}

function isForAll({ verb, path, isPrefix }: HeldGrant): boolean {
  return verb === 'admin' && path === ROOT && !isPrefix;
}

/**
 * Formats a denial message from the request alone, so that it reveals nothing about the tree's
 * contents.
 */
function lacking(identities: readonly string[], verb: Verb, path: string): string {
  return `${identities.at(-1) ?? ANYBODY} lacks "${grantText(verb, shownPath(path))}"`;
}
