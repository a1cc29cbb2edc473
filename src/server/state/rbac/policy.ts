/**
 * The RBAC policy: evaluates the access rules. Each namespace has its own rules, which do not
 * affect other namespaces, except that an admin of the whole default namespace is an admin
 * everywhere. The grants of each set of identities are cached until a rule changes. Without any
 * rules, this code adds no overhead.
 */

import { withinFairShare } from '../../../common/admission/fair-share.js';
import type { RuleRow } from '../../../common/codec/checkpoint-row.js';
import {
  isAncestorOfInstances,
  SERVICES_ROOT,
  servicePath,
} from '../../../common/codec/instance.js';
import { isInlineKeySet } from '../../../common/codec/jwt-issuer.js';
import { formatGrant, grantCovers } from '../../../common/codec/rbac-grant.js';
import {
  type AccessMode,
  ANONYMOUS_IDENTITY,
  type AuthorizationResult,
  findIssuerName,
  formatActor,
  type IssuerRule,
  LOCAL_MEMBER_IDENTITY,
  type NamedRule,
  parseActorIdentity,
  type Rule,
  type RuleKind,
  type TokenRule,
  type Verb,
} from '../../../common/model/access.js';
import { ANONYMOUS_ACTOR_VERSION } from '../../../common/model/access-versions.js';
import { FIRST_VERSION } from '../../../common/model/cluster-version.js';
import { HOSTS_SERVICE } from '../../../common/model/host-checks.js';
import { ALL_SERVICES } from '../../../common/model/hosts.js';
import { RULES_MAX } from '../../../common/model/limits.js';
import {
  extractNamespaceRoot,
  isIdentityValidIn,
  toClientName,
  toClientPath,
  toNamespaceRoot,
} from '../../../common/model/namespace.js';
import { isWithin, lastPathSegment, parentPath, ROOT } from '../../../common/model/path.js';
import type { DirtyTracker, TrackedRow } from '../dirty-tracking.js';
import { PERMISSION_CACHE_ENTRIES_MAX } from '../limits.js';
import { NamespaceRules, type ResolvedGrant } from './namespace-rules.js';

/**
 * Matches role binding subjects that can apply to IP identities: `ip:` ranges and wildcards that
 * cover them.
 */
const IP_SUBJECT_PATTERN = /^(?:ip|i\*)/;
const HOSTS_PATH = servicePath(HOSTS_SERVICE);
const TOKEN_IDENTITY_PREFIX = 'token:';
/** The shared empty rule set of all namespaces that have no rules. */
const NO_RULES = new NamespaceRules(ROOT);

interface TokenEntry {
  readonly root: string;
  readonly name: string;
  readonly rule: TokenRule;
}

export class RbacPolicy {
  /** The rules of each namespace, keyed by its root. */
  readonly #rulesByRoot = new Map<string, NamespaceRules>();
  readonly #tracker: DirtyTracker;
  #mode: AccessMode = 'open';
  #clusterVersion = FIRST_VERSION;
  #size = 0;
  /** Cache of resolved grants, keyed by namespace and client identities. */
  #grantCache = new Map<string, readonly ResolvedGrant[]>();
  #issuers: ReadonlyMap<string, IssuerRule> | undefined;
  #hasIpBindings: boolean | undefined;
  #tokensWithExpiry: readonly TokenEntry[] | undefined;

  constructor(tracker: DirtyTracker) {
    this.#tracker = tracker;
  }

  get mode(): AccessMode {
    return this.#mode;
  }

  /** Sets the cluster version, on which the grants of the built-in roles depend. */
  setClusterVersion(version: number): void {
    this.#clusterVersion = version;
    this.#invalidateCaches();
  }

  /** An opaque object whose identity changes whenever a rule or the cluster version changes. */
  get versionToken(): object {
    return this.#grantCache;
  }

  /** Whether any role binding depends on the client's IP address. */
  get hasIpBindings(): boolean {
    this.#hasIpBindings ??= [...this.#rulesByRoot.values()].some((namespaceRules) =>
      namespaceRules
        .rules()
        .some(({ name, rule }) => rule.kind === 'holder' && IP_SUBJECT_PATTERN.test(name)),
    );
    return this.#hasIpBindings;
  }

  get isEmpty(): boolean {
    return this.#size === 0;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * Returns whether a namespace may add another access rule without exceeding its fair share of
   * `RULES_MAX`. Part of that limit is reserved for the default namespace.
   */
  hasCapacity(root: string): boolean {
    const usage = {
      limit: RULES_MAX,
      used: this.#size,
      usedByClient: this.#getNamespaceRules(root).size,
    };
    return withinFairShare(usage, () => root === ROOT);
  }

  *records(): Iterable<TrackedRow> {
    for (const namespaceRules of this.#rulesByRoot.values()) yield* namespaceRules.records();
  }

  /** Returns the rules of one namespace, sorted by kind and name. */
  rules(root = ROOT): readonly NamedRule[] {
    return this.#getNamespaceRules(root).rules();
  }

  /**
   * Looks up a token rule. The name of a token outside the default namespace is prefixed with its
   * namespace, as in "staging/ci".
   */
  token(name: string): TokenRule | undefined {
    const slashIndex = name.indexOf('/');
    const root = slashIndex < 0 ? ROOT : toNamespaceRoot(name.slice(0, slashIndex));
    return this.#getNamespaceRules(root).rule('token', name.slice(slashIndex + 1));
  }

  /** Looks up a token rule by its unprefixed name within a namespace. */
  getLocalToken(root: string, name: string): TokenRule | undefined {
    return this.#getNamespaceRules(root).rule('token', name);
  }

  /** The tokens of all namespaces that have an expiry, past or future. */
  get tokensWithExpiry(): readonly TokenEntry[] {
    this.#tokensWithExpiry ??= [...this.#rulesByRoot].flatMap(([root, namespaceRules]) =>
      namespaceRules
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
      if (!identity.startsWith(TOKEN_IDENTITY_PREFIX)) return false;
      const expiresAt = this.token(identity.slice(TOKEN_IDENTITY_PREFIX.length))?.expiresAt ?? 0;
      return expiresAt > 0 && expiresAt <= time;
    });
  }

  /**
   * Returns the earliest token expiry time later than `time`, across all namespaces, or Infinity if
   * there is none.
   */
  nextTokenExpiry(time: number): number {
    const unexpiredTokens = this.tokensWithExpiry.filter(({ rule }) => rule.expiresAt > time);
    return unexpiredTokens.reduce(
      (earliestExpiry, { rule }) => Math.min(earliestExpiry, rule.expiresAt),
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

  /** The names of the issuers whose rules contain their keys. */
  get pinnedIssuers(): readonly string[] {
    return [...this.issuers].flatMap(([name, { keys }]) => (isInlineKeySet(keys) ? name : []));
  }

  has(root: string, kind: RuleKind, name: string): boolean {
    return this.#getNamespaceRules(root).get(kind, name) !== undefined;
  }

  /** Whether any rule grants the cluster admin role. */
  get hasAdmin(): boolean {
    return this.hasOtherAdmin('mode', '');
  }

  /** Returns whether any rule other than the given one grants the cluster admin role. */
  hasOtherAdmin(kind: RuleKind, name: string): boolean {
    return this.rules(ROOT).some(({ name: otherName, rule }) => {
      const isAnother = rule.kind !== kind || otherName !== name;
      return isAnother && 'roles' in rule && rule.roles.includes('admin');
    });
  }

  set(root: string, namedRule: NamedRule): void {
    const record = this.#getNamespaceRules(root).get(namedRule.rule.kind, namedRule.name);
    if (record === undefined) {
      this.#tracker.markCreated(this.#add(root, namedRule));
      return;
    }
    this.#tracker.touch(record);
    record.row = { ...record.row, rule: namedRule.rule };
    this.#getNamespaceRules(root).invalidateCaches();
    this.#invalidateCaches();
  }

  remove(root: string, kind: RuleKind, name: string): void {
    const namespaceRules = this.#getNamespaceRules(root);
    const record = namespaceRules.get(kind, name);
    if (record === undefined) return;
    this.#tracker.markRemoved(record);
    namespaceRules.delete(kind, name);
    this.#size--;
    if (namespaceRules.size === 0) this.#rulesByRoot.delete(root);
    this.#invalidateCaches();
  }

  /**
   * Removes all rules of a deleted namespace. This invalidates the policy, so that the namespace's
   * clients are authorized again.
   */
  removeAll(root: string): void {
    for (const { name, rule } of this.rules(root)) this.remove(root, rule.kind, name);
    this.#invalidateCaches();
  }

  load(row: RuleRow): TrackedRow {
    return this.#add(extractNamespaceRoot(row.name), {
      name: toClientName(row.name),
      rule: row.rule,
    });
  }

  /**
   * Returns a copy of the policy in which the rule with this kind and name is replaced, or removed
   * if `rule` is omitted.
   */
  withRuleChanged(root: string, kind: RuleKind, name: string, rule?: Rule): RbacPolicy {
    const copy = new RbacPolicy(this.#tracker);
    copy.#clusterVersion = this.#clusterVersion;
    for (const [namespaceRoot, namespaceRules] of this.#rulesByRoot)
      for (const namedRule of namespaceRules.rules())
        if (namespaceRoot !== root || namedRule.rule.kind !== kind || namedRule.name !== name)
          copy.#add(namespaceRoot, namedRule);
    if (rule !== undefined) copy.#add(root, { name, rule });
    return copy;
  }

  /**
   * Checks whether the client's roles allow the action, regardless of whether access control is
   * enforced. With `isNamespaceOnly`, cluster-wide admin grants are ignored, so that a namespace's
   * clients cannot find out who the cluster admins are.
   */
  authorize(
    identities: readonly string[],
    verb: Verb,
    path: string,
    isNamespaceOnly = false,
  ): AuthorizationResult {
    const grant = this.#findGrant(identities, verb, path, isNamespaceOnly);
    if (grant === undefined)
      return { isAllowed: false, reason: formatDenial(identities, verb, path) };
    return {
      isAllowed: true,
      reason: `${grant.subject} has role ${grant.role}, which grants "${grant.text}"`,
      grantee: grant.subject,
    };
  }

  isAllowed(identities: readonly string[], verb: Verb, path: string): boolean {
    return this.#findGrant(identities, verb, path) !== undefined;
  }

  /**
   * Returns the identities that have the permission through one of their own roles. The result may
   * include `anonymous`.
   */
  grantees(identities: readonly string[], verb: Verb, path: string): readonly string[] {
    const clientPath = toClientPath(path);
    return this.#getGrants(identities, extractNamespaceRoot(path))
      .filter((grant) => grantAllows(grant, verb, clientPath))
      .map(({ subject }) => subject);
  }

  /**
   * Returns whether the client may register an instance somewhere below `path`. If so, it may also
   * check for the ancestor nodes and create missing ones.
   */
  mayRegisterBelow(identities: readonly string[], path: string): boolean {
    if (!isAncestorOfInstances(path)) return false;
    const [root, clientPath] = [extractNamespaceRoot(path), toClientPath(path)];
    return this.#getGrants(identities, root).some(
      (grant) =>
        (grant.verb === 'register' || grant.verb === 'admin') &&
        (grantCovers(grant, clientPath) || isWithin(grant.path, clientPath)),
    );
  }

  /**
   * Returns whether the client has a write grant for a descendant of `path`. If so, it may create
   * `path` as a missing ancestor.
   */
  mayWriteBelow(identities: readonly string[], path: string): boolean {
    const [root, clientPath] = [extractNamespaceRoot(path), toClientPath(path)];
    return this.#getGrants(identities, root).some(
      (grant) =>
        (grant.verb === 'write' || grant.verb === 'admin') &&
        isWithin(parentPath(grant.path) ?? ROOT, clientPath),
    );
  }

  /** Returns the services on which the client has the permission, as in `HostDrain.services`. */
  listServices(identities: readonly string[], verb: Verb, root: string): readonly string[] {
    const grants = this.#getGrants(identities, root);
    if (grants.some((grant) => grantAllows(grant, verb, SERVICES_ROOT))) return [ALL_SERVICES];
    const patterns = grants
      .filter((grant) => grantAllows(grant, verb, grant.path))
      // A pattern cannot express a single service whose name ends with an asterisk.
      .filter(({ path }) => parentPath(path) === SERVICES_ROOT && !path.endsWith('*'))
      .map(({ path, isPrefix }) => lastPathSegment(path) + (isPrefix ? '*' : ''));
    return [...new Set(patterns)].sort();
  }

  /** Returns the client's grants in the namespace, each with the role that it comes from. */
  listGrants(identities: readonly string[], root: string): readonly ResolvedGrant[] {
    return this.#getGrants(identities, root);
  }

  /** Returns whether the client has any role in the namespace. */
  hasAnyRole(identities: readonly string[], root: string): boolean {
    return this.#getGrants(identities, root).length > 0;
  }

  /** Returns whether the client has a role in at least one namespace. */
  hasRoleInAnyNamespace(identities: readonly string[]): boolean {
    if (this.hasAnyRole(identities, ROOT)) return true;
    for (const root of this.#rulesByRoot.keys()) if (this.hasAnyRole(identities, root)) return true;
    return false;
  }

  /**
   * Returns whether the client is an admin of the path's namespace, and therefore bypasses node
   * ACLs there.
   */
  isAdmin(identities: readonly string[], path: string): boolean {
    return this.#size > 0 && this.isAllowed(identities, 'admin', extractNamespaceRoot(path));
  }

  /**
   * Returns whether reads bypass node ACLs. The member's own reads do so even without access rules,
   * because its caches must see every change, and are filtered for each client. A client whose
   * identities merely include the member's does not qualify.
   */
  bypassesReadAcls(identities: readonly string[], path: string): boolean {
    const isLocalMember = identities.length === 1 && identities[0] === LOCAL_MEMBER_IDENTITY;
    return isLocalMember || this.isAdmin(identities, path);
  }

  /**
   * Formats the user name for an audit log entry. The authenticated identity is appended only if
   * the access mode is not `open` or this namespace has access rules. Other namespaces' rules are
   * not considered, so that the entry does not reveal that they exist.
   */
  formatAuditActor(declaredName: string, identities: readonly string[], root = ROOT): string {
    const isIdentityRelevant = this.#mode !== 'open' || this.#getNamespaceRules(root).size > 0;
    if (!isIdentityRelevant) return declaredName;
    // An agent's client may have no identity to append, so its name could pass for another's.
    const isImpersonation =
      identities.length === 0 &&
      parseActorIdentity(declaredName) !== declaredName &&
      this.#clusterVersion >= ANONYMOUS_ACTOR_VERSION;
    return formatActor(declaredName, isImpersonation ? [ANONYMOUS_IDENTITY] : identities);
  }

  #add(root: string, namedRule: NamedRule): TrackedRow {
    const namespaceRules = this.#rulesByRoot.getOrInsertComputed(
      root,
      () => new NamespaceRules(root),
    );
    this.#size++;
    const record = namespaceRules.add(namedRule);
    this.#invalidateCaches();
    return record;
  }

  #getNamespaceRules(root: string): NamespaceRules {
    return this.#rulesByRoot.get(root) ?? NO_RULES;
  }

  #findGrant(
    identities: readonly string[],
    verb: Verb,
    path: string,
    isNamespaceOnly = false,
  ): ResolvedGrant | undefined {
    const [root, clientPath] = [extractNamespaceRoot(path), toClientPath(path)];
    return this.#getGrants(identities, root).find(
      (grant) => grantAllows(grant, verb, clientPath) && !(isNamespaceOnly && grant.isClusterWide),
    );
  }

  #getGrants(identities: readonly string[], root: string): readonly ResolvedGrant[] {
    const key = root === ROOT ? identities.join('\n') : [root, ...identities].join('\n');
    const cachedGrants = this.#grantCache.get(key);
    if (cachedGrants !== undefined) return cachedGrants;
    if (this.#grantCache.size >= PERMISSION_CACHE_ENTRIES_MAX) this.#grantCache.clear();
    const grants = [ANONYMOUS_IDENTITY, ...identities]
      .filter((identity) => isIdentityValidIn(root, identity) && this.#isTrusted(identity))
      .flatMap((identity) =>
        this.#getNamespaceRules(root).resolveGrants(identity, this.#clusterVersion),
      );
    if (root !== ROOT) {
      const clusterAdminGrants = this.#getGrants(identities, ROOT).filter(isClusterAdminGrant);
      grants.push(...clusterAdminGrants.map((grant) => ({ ...grant, isClusterWide: true })));
    }
    this.#grantCache.set(key, grants);
    return grants;
  }

  /**
   * Returns false for a JWT identity whose issuer is no longer trusted. Such an identity has no
   * roles.
   */
  #isTrusted(identity: string): boolean {
    const issuer = findIssuerName(identity);
    return issuer === undefined || this.has(ROOT, 'issuer', issuer);
  }

  #invalidateCaches(): void {
    this.#grantCache = new Map();
    this.#issuers = undefined;
    this.#hasIpBindings = undefined;
    this.#tokensWithExpiry = undefined;
    this.#mode = this.#getNamespaceRules(ROOT).rule('mode', '')?.mode ?? 'open';
  }
}

function grantAllows(grant: ResolvedGrant, verb: Verb, path: string): boolean {
  if ((grant.verb !== verb && grant.verb !== 'admin') || !grantCovers(grant, path)) return false;
  // A check in `_hosts` takes a whole host out of service, so a wildcard only reads that service.
  const isWildcard = grant.isPrefix || grant.path === SERVICES_ROOT;
  return verb === 'read' || !isWildcard || !isWithin(path, HOSTS_PATH);
}

function isClusterAdminGrant({ verb, path, isPrefix }: ResolvedGrant): boolean {
  return verb === 'admin' && path === ROOT && !isPrefix;
}

/**
 * Formats a denial message from the request alone, so that it reveals nothing about the tree's
 * contents.
 */
function formatDenial(identities: readonly string[], verb: Verb, path: string): string {
  return `${identities.at(-1) ?? ANONYMOUS_IDENTITY} does not have the permission "${formatGrant(verb, toClientPath(path))}"`;
}
