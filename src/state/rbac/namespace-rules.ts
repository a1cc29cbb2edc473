/** The access rules of one namespace, and the resolution of identities to roles and grants. */
import { type Grant, parseGrant } from '../../codec/grant.js';
import type { RuleRow } from '../../codec/row.js';
import { type IpRange, isInRange, parseIp, parseIpRange } from '../../lib/net/address.js';
import {
  BUILT_IN_ROLES,
  builtInGrants,
  isMember,
  type NamedRule,
  type Rule,
  type RuleKind,
} from '../../model/access.js';
import { fullName, isForeignToken, namespaceOf } from '../../model/namespace.js';
import { compareNames, ROOT } from '../../model/path.js';
import { KeptRow } from '../dirty-tracking.js';

/**
 * A stored access rule. Its name includes the namespace root, because different namespaces may use
 * the same rule name.
 */
export type RuleRecord = KeptRow<RuleRow>;

/** A grant together with the role and the identity through which a client has it. */
export interface HeldGrant extends Grant {
  readonly text: string;
  readonly role: string;
  readonly holder: string;
  /** True if the grant was made in the default namespace and is being applied in another one. */
  readonly isOfCluster?: boolean;
}

type RuleOf<Kind extends RuleKind> = Extract<Rule, { readonly kind: Kind }>;

export class RuleBook {
  readonly #root: string;
  /** The rules, keyed by kind and by name within the namespace. */
  readonly #records = new Map<string, RuleRecord>();
  /** Lazily built index of the role bindings for IP ranges. */
  #ranges: { readonly range: IpRange; readonly named: NamedRule }[] | undefined;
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
    return this.#records.get(keyOf(kind, name));
  }

  rule<Kind extends RuleKind>(kind: Kind, name: string): RuleOf<Kind> | undefined {
    return this.get(kind, name)?.row.rule as RuleOf<Kind> | undefined;
  }

  add({ name, rule }: NamedRule): RuleRecord {
    const full = fullName(this.#root, name);
    const record = new KeptRow<RuleRow>(`r${rule.kind}:${full}`, {
      table: 'rule',
      name: full,
      rule,
    });
    this.#records.set(keyOf(rule.kind, name), record);
    this.changed();
    return record;
  }

  delete(kind: RuleKind, name: string): void {
    this.#records.delete(keyOf(kind, name));
    this.changed();
  }

  /** Discards the derived indexes after a rule has changed. */
  changed(): void {
    this.#ranges = undefined;
    this.#prefixes = undefined;
  }

  grantsOf(identity: string): readonly HeldGrant[] {
    if (isMember(identity)) return grantsIn('admin', identity, BUILT_IN_ROLES.admin!);
    return this.#rolesOf(identity).flatMap((role) => {
      return grantsIn(role, identity, this.#textsOf(role));
    });
  }

  #rolesOf(identity: string): readonly string[] {
    const roles = [
      ...(this.rule('holder', identity)?.roles ?? []),
      ...this.#rolesBeginning(identity),
    ];
    const colon = identity.indexOf(':');
    const [scheme, id] = [identity.slice(0, colon), identity.slice(colon + 1)];
    if (scheme === 'token') roles.push(...this.#rolesOfToken(id));
    if (scheme === 'ip') roles.push(...this.#rolesAt(id));
    return roles;
  }

  /**
   * Returns the roles of a token. The token's name starts with its namespace, which must be this
   * one.
   */
  #rolesOfToken(id: string): readonly string[] {
    const start = this.#root === ROOT ? '' : `${namespaceOf(this.#root)}/`;
    if (!id.startsWith(start)) return [];
    return this.rule('token', id.slice(start.length))?.roles ?? [];
  }

  /**
   * Returns the roles from prefix bindings. A wildcard binding for tokens covers only this
   * namespace's tokens; a token of the default namespace must be bound by its full name.
   */
  #rolesBeginning(identity: string): readonly string[] {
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

  #rolesAt(text: string): readonly string[] {
    // Drop the zone id of a link-local address. It only names a local network interface.
    const address = parseIp(text.split('%', 1)[0]!);
    if (address === undefined) return [];
    this.#ranges ??= this.rules().flatMap((named) => {
      const range = named.name.startsWith('ip:') ? parseIpRange(named.name.slice(3)) : undefined;
      return named.rule.kind === 'holder' && range !== undefined ? [{ range, named }] : [];
    });
    return this.#ranges
      .filter(({ range, named }) => isInRange(address, range) && named.name !== `ip:${text}`)
      .flatMap(({ named: { rule } }) => (rule.kind === 'holder' ? rule.roles : []));
  }

  #textsOf(role: string): readonly string[] {
    const own = role === 'admin' ? undefined : this.rule('role', role)?.grants;
    return own ?? builtInGrants(role) ?? [];
  }
}

function grantsIn(role: string, holder: string, texts: readonly string[]): HeldGrant[] {
  return texts.flatMap((text) => {
    const grant = parseGrant(text);
    return typeof grant === 'string' ? [] : [{ ...grant, text, role, holder }];
  });
}

function keyOf(kind: RuleKind, name: string): string {
  return `${kind}:${name}`;
}
