/**
 * What the rules of access let somebody do. Each namespace has rules of its own, which say nothing of others; whoever is
 * admin of the whole default one is admin everywhere. What follows from them for one set of identities is worked out once,
 * until a rule changes. While there are no rules nothing here costs anything.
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

/** Holders by their addresses, and those whose names begin as these do. */
const OF_ADDRESSES = /^(?:ip|i\*)/;
const TOKEN = 'token:';
/** Of all namespaces without rules. */
const NO_RULES = new RuleBook(ROOT);

interface TokenEntry {
  readonly root: string;
  readonly name: string;
  readonly rule: TokenRule;
}

export class Rights {
  /** By the roots of their namespaces. */
  readonly #books = new Map<string, RuleBook>();
  readonly #tracker: Tracker;
  #mode: AccessMode = 'open';
  #size = 0;
  /** By the namespace and the identities of somebody. */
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

  /** Another one after each change of a rule. */
  get era(): object {
    return this.#standings;
  }

  /** Somebody has roles by the address that he comes from. */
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

  /** There is room for one more of this namespace: the default one, which is the cluster's, gets the last. */
  hasRoom(root: string): boolean {
    const shared = { limit: RULES_MAX, used: this.#size, own: this.#book(root).size };
    return mayHaveMore(shared, () => root === ROOT);
  }

  *records(): Iterable<TrackedRow> {
    for (const book of this.#books.values()) yield* book.records();
  }

  /** Of one namespace, in the order of their kinds and names. */
  rules(root = ROOT): readonly NamedRule[] {
    return this.#book(root).rules();
  }

  /** One of another namespace than the default has that in front: "staging/ci". */
  token(name: string): TokenRule | undefined {
    const slash = name.indexOf('/');
    const root = slash < 0 ? ROOT : rootOf(name.slice(0, slash));
    return this.#book(root).rule('token', name.slice(slash + 1));
  }

  /** A token of that namespace, by the name that it has there. */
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

  /** By their names. All namespaces trust the same. */
  get issuers(): ReadonlyMap<string, IssuerRule> {
    this.#issuers ??= new Map(
      this.rules(ROOT).flatMap(({ name, rule }) => (rule.kind === 'issuer' ? [[name, rule]] : [])),
    );
    return this.#issuers;
  }

  has(root: string, kind: RuleKind, name: string): boolean {
    return this.#book(root).get(kind, name) !== undefined;
  }

  /** Whether somebody else than that rule's holder is admin of the cluster. */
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

  /** Its namespace is gone: whoever was let in there is looked at again. */
  removeAll(root: string): void {
    for (const { name, rule } of this.rules(root)) this.remove(root, rule.kind, name);
    this.#forget();
  }

  load(row: RuleRow): TrackedRow {
    return this.#add(rootAbove(row.name), { name: shownName(row.name), rule: row.rule });
  }

  /** As they would be with another rule of that kind and name, or without one. */
  changed(root: string, kind: RuleKind, name: string, rule?: Rule): Rights {
    const changed = new Rights(this.#tracker);
    for (const [at, book] of this.#books)
      for (const named of book.rules())
        if (at !== root || named.rule.kind !== kind || named.name !== name) changed.#add(at, named);
    if (rule !== undefined) changed.#add(root, { name, rule });
    return changed;
  }

  /**
   * Whether roles allow it, whatever the mode is. `isWithin`: by the rules of that namespace alone, since who is admin of the
   * cluster is not for those to know who are in a part of it.
   */
  judge(identities: readonly string[], verb: Verb, path: string, isWithin = false): Verdict {
    const held = this.#held(identities, verb, path, isWithin);
    if (held === undefined) return { isAllowed: false, reason: lacking(identities, verb, path) };
    return {
      isAllowed: true,
      reason: `${held.holder} has role ${held.role}, which may ${held.text}`,
    };
  }

  may(identities: readonly string[], verb: Verb, path: string): boolean {
    return this.#held(identities, verb, path) !== undefined;
  }

  /** The identities that have the grant by a role of their own; `anonymous` may be among them. */
  grantees(identities: readonly string[], verb: Verb, path: string): readonly string[] {
    const wanted = shownPath(path);
    return this.#standingOf(identities, rootAbove(path))
      .filter((grant) => allows(grant, verb, wanted))
      .map(({ holder }) => holder);
  }

  /** An instance at the far end of it: then what is on the way may be looked for, and made where it is missing. */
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

  /** Somebody with a role in that namespace. */
  isKnown(identities: readonly string[], root: string): boolean {
    return this.#standingOf(identities, root).length > 0;
  }

  /** In whichever namespace. */
  isKnownSomewhere(identities: readonly string[]): boolean {
    if (this.isKnown(identities, ROOT)) return true;
    for (const root of this.#books.keys()) if (this.isKnown(identities, root)) return true;
    return false;
  }

  /** Access lists of nodes do not bind him in the namespace of this path. */
  isAdmin(identities: readonly string[], path: string): boolean {
    return this.#size > 0 && this.may(identities, 'admin', rootAbove(path));
  }

  /**
   * For the audit: while there are no rules, what somebody has shown means nothing yet. Those of other namespaces do not count, or
   * it would tell that there are some.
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

  /** Whom nobody trusts any more is nobody. */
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

/** Says nothing of what is there: it follows from the question alone. */
function lacking(identities: readonly string[], verb: Verb, path: string): string {
  return `${identities.at(-1) ?? ANYBODY} lacks "${grantText(verb, shownPath(path))}"`;
}
