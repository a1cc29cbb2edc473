/** The access rules of one namespace, and the resolution of identities to roles and grants. */

import type { RuleRow } from '../../../common/codec/checkpoint-row.js';
import { type Grant, parseGrant } from '../../../common/codec/rbac-grant.js';
import { type IpRange, isInRange, parseIp, parseIpRange } from '../../../common/lib/net/address.js';
import {
  BUILT_IN_ROLES,
  isMemberIdentity,
  type NamedRule,
  type Rule,
  type RuleKind,
} from '../../../common/model/access.js';
import { builtInGrants } from '../../../common/model/built-in-grants.js';
import { isForeignToken, qualifyName, toNamespaceName } from '../../../common/model/namespace.js';
import { compareNames, ROOT } from '../../../common/model/path.js';
import { RetainedRow } from '../dirty-tracking.js';

/**
 * A stored access rule. Its name includes the namespace root, because different namespaces may use
 * the same rule name.
 */
export type RuleRecord = RetainedRow<RuleRow>;

/** A grant together with the role and the identity through which a client has it. */
export interface ResolvedGrant extends Grant {
  readonly text: string;
  readonly role: string;
  readonly subject: string;
  /** True if the grant was made in the default namespace and is being applied in another one. */
  readonly isClusterWide?: boolean;
}

type RuleOf<Kind extends RuleKind> = Extract<Rule, { readonly kind: Kind }>;

export class NamespaceRules {
  readonly #root: string;
  /** The rules, keyed by kind and by name within the namespace. */
  readonly #records = new Map<string, RuleRecord>();
  /** Lazily built index of the role bindings for IP ranges. */
  #ranges: { readonly range: IpRange; readonly namedRule: NamedRule }[] | undefined;
  /** Lazily built index of the role bindings for identity prefixes. */
  #prefixes: { readonly prefix: string; readonly roles: readonly string[] }[] | undefined;

  constructor(root: string) {
    this.#root = root;
  }

  records(): Iterable<RuleRecord> {
    return this.#records.values();
  }

  get size(): number {
    return this.#records.size;
  }

  /** Returns the rules, sorted by kind and name. */
  rules(): readonly NamedRule[] {
    return [...this.#records]
      .sort(([a], [b]) => compareNames(a, b))
      .map(([key, { row }]) => ({ name: key.slice(key.indexOf(':') + 1), rule: row.rule }));
  }

  get(kind: RuleKind, name: string): RuleRecord | undefined {
    return this.#records.get(ruleKey(kind, name));
  }

  rule<Kind extends RuleKind>(kind: Kind, name: string): RuleOf<Kind> | undefined {
    return this.get(kind, name)?.row.rule as RuleOf<Kind> | undefined;
  }

  add({ name, rule }: NamedRule): RuleRecord {
    const qualifiedName = qualifyName(this.#root, name);
    const record = new RetainedRow<RuleRow>(`r${rule.kind}:${qualifiedName}`, {
      table: 'rule',
      name: qualifiedName,
      rule,
    });
    this.#records.set(ruleKey(rule.kind, name), record);
    this.invalidateCaches();
    return record;
  }

  delete(kind: RuleKind, name: string): void {
    this.#records.delete(ruleKey(kind, name));
    this.invalidateCaches();
  }

  /** Discards the derived indexes after a rule has changed. */
  invalidateCaches(): void {
    this.#ranges = undefined;
    this.#prefixes = undefined;
  }

  resolveGrants(identity: string, clusterVersion: number): readonly ResolvedGrant[] {
    if (isMemberIdentity(identity))
      return parseRoleGrants('admin', identity, BUILT_IN_ROLES.admin!);
    return this.#findRoles(identity).flatMap((role) => {
      return parseRoleGrants(role, identity, this.#getRoleGrants(role, clusterVersion));
    });
  }

  #findRoles(identity: string): readonly string[] {
    const roles = [
      ...(this.rule('holder', identity)?.roles ?? []),
      ...this.#findRolesByPrefix(identity),
    ];
    const colonIndex = identity.indexOf(':');
    const [scheme, id] = [identity.slice(0, colonIndex), identity.slice(colonIndex + 1)];
    if (scheme === 'token') roles.push(...this.#findTokenRoles(id));
    if (scheme === 'ip') roles.push(...this.#findRolesByAddress(id));
    return roles;
  }

  /**
   * Returns the roles of an API token, or none if the token belongs to another namespace. Outside
   * the default namespace, `id` has the form "namespace/name".
   */
  #findTokenRoles(id: string): readonly string[] {
    const namespacePrefix = this.#root === ROOT ? '' : `${toNamespaceName(this.#root)}/`;
    if (!id.startsWith(namespacePrefix)) return [];
    return this.rule('token', id.slice(namespacePrefix.length))?.roles ?? [];
  }

  /**
   * Returns the roles that an identity gets from wildcard role bindings such as `cert:web-*`.
   * Wildcards match only this namespace's own tokens; a token of the default namespace must be
   * bound by its full name.
   */
  #findRolesByPrefix(identity: string): readonly string[] {
    if (isForeignToken(this.#root, identity)) return [];
    this.#prefixes ??= this.rules().flatMap(({ name, rule }) =>
      rule.kind === 'holder' && name.endsWith('*')
        ? [{ prefix: name.slice(0, -1), roles: rule.roles }]
        : [],
    );
    return this.#prefixes
      .filter(({ prefix }) => identity.startsWith(prefix))
      .flatMap(({ roles }) => roles);
  }

  #findRolesByAddress(text: string): readonly string[] {
    // Drop the zone id of a link-local address. It only names a local network interface.
    const address = parseIp(text.split('%', 1)[0]!);
    if (address === undefined) return [];
    this.#ranges ??= this.rules().flatMap((namedRule) => {
      const range = namedRule.name.startsWith('ip:')
        ? parseIpRange(namedRule.name.slice(3))
        : undefined;
      return namedRule.rule.kind === 'holder' && range !== undefined ? [{ range, namedRule }] : [];
    });
    return this.#ranges
      .filter(
        ({ range, namedRule }) => isInRange(address, range) && namedRule.name !== `ip:${text}`,
      )
      .flatMap(({ namedRule: { rule } }) => (rule.kind === 'holder' ? rule.roles : []));
  }

  #getRoleGrants(role: string, clusterVersion: number): readonly string[] {
    const customGrants = role === 'admin' ? undefined : this.rule('role', role)?.grants;
    return customGrants ?? builtInGrants(role, clusterVersion) ?? [];
  }
}

function parseRoleGrants(role: string, subject: string, texts: readonly string[]): ResolvedGrant[] {
  return texts.flatMap((text) => {
    const grant = parseGrant(text);
    return typeof grant === 'string' ? [] : [{ ...grant, text, role, subject }];
  });
}

function ruleKey(kind: RuleKind, name: string): string {
  return `${kind}:${name}`;
}
