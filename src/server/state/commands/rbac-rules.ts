/**
 * Applies the commands that set and remove access rules. Each namespace has its own rules. While
 * rules are enforced, the last cluster admin cannot be removed, so that operators cannot lock
 * themselves out. Only a new cluster is enforced without one, until an owner token grants the role.
 */
import {
  findIssuerName,
  type IssuerRule,
  isBuiltInRole,
  LOCAL_MEMBER_IDENTITY,
  type NamedRule,
  type Rule,
  type RuleKind,
  type TokenRule,
} from '../../../common/model/access.js';
import {
  INITIAL_ENFORCEMENT_VERSION,
  ISSUER_BINDINGS_VERSION,
} from '../../../common/model/access-versions.js';
import type { RemoveRule, SetRule } from '../../../common/model/command.js';
import type { Outcome, RejectedOutcome } from '../../../common/model/command-outcome.js';
import { RULES_MAX } from '../../../common/model/limits.js';
import { toNamespaceName } from '../../../common/model/namespace.js';
import { ROOT } from '../../../common/model/path.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';

const TOKEN_IDENTITY_PREFIX = 'token:';

export function applySetRule(body: SetRule, context: ApplyContext): Outcome {
  const resolvedRule = resolveRule(body, context);
  if ('type' in resolvedRule) return resolvedRule;
  const { name, rule } = resolvedRule;
  const isInitialMode = rule.kind === 'mode' && isInitialization(context);
  // Every initial member proposes the mode, and a late proposal must not undo an operator's change.
  if (isInitialMode && context.state.rbac.has(ROOT, 'mode', '')) return DONE;
  const rejection =
    checkExpectedRoles(body, { name, rule }, context) ??
    checkRule({ name, rule }, context) ??
    (isInitialMode ? undefined : checkAdminLockout({ name, rule }, context));
  if (rejection !== undefined) return rejection;
  context.state.rbac.set(context.root, { name, rule: withRevision({ name, rule }, context) });
  context.audit('access', formatAuditSubject(rule, name), body);
  return DONE;
}

function checkExpectedRoles(
  { name: identity, expectedRoles }: SetRule,
  { name, rule: { kind } }: NamedRule,
  { root, state }: ApplyContext,
): RejectedOutcome | undefined {
  if (expectedRoles === undefined) return undefined;
  const current = state.rbac.rules(root).find((it) => it.rule.kind === kind && it.name === name);
  const roles = current !== undefined && 'roles' in current.rule ? current.rule.roles : [];
  if (new Set(roles).symmetricDifference(new Set(expectedRoles)).size === 0) return undefined;
  return rejected('BAD_VERSION', `${identity} now has the roles: ${roles.join(', ') || 'none'}`);
}

/** Whether a member sent the command on its own, as it does in `assembly/initial-access.ts`. */
function isInitialization({ envelope: { identities }, state }: ApplyContext): boolean {
  const isFromMember = identities.length === 1 && identities[0] === LOCAL_MEMBER_IDENTITY;
  return isFromMember && state.version.current >= INITIAL_ENFORCEMENT_VERSION;
}

export function applyRemoveRule(body: RemoveRule, context: ApplyContext): Outcome {
  const { root } = context;
  const { ruleKind, name } = resolveRuleRemoval(body, root);
  const { rbac } = context.state;
  const subject = name === '' ? ruleKind : `${ruleKind} ${name}`;
  if (!rbac.has(root, ruleKind, name)) return rejected('NO_NODE', subject);
  const mayLockOut = root === ROOT && rbac.mode === 'enforce' && ruleKind !== 'mode';
  if (mayLockOut && isLastAdmin(ruleKind, name, context))
    return rejected('INVALID_ARGUMENT', describeAdminLockout(ruleKind, name));
  const removesBindings =
    ruleKind === 'issuer' && context.state.version.current >= ISSUER_BINDINGS_VERSION;
  if (mayLockOut && removesBindings && hasAllAdmins(name, context)) {
    const text = `all identities with the admin role belong to the issuer ${name}: grant it to another identity first`;
    return rejected('INVALID_ARGUMENT', text);
  }
  rbac.remove(root, ruleKind, name);
  // A later role, token or issuer with the same name must not inherit anything.
  if (removesBindings) removeIssuerBindings(name, context);
  if (ruleKind === 'role') revokeRole(name, context);
  if (ruleKind === 'token') removeTokenBindings(name, context);
  context.audit('access', `${subject} removed`, body);
  return DONE;
}

/** Removes a role from all bindings and tokens. A token without roles stays, since ACLs may name it. */
function revokeRole(role: string, { root, state: { rbac } }: ApplyContext): void {
  // Removing the override of a built-in role restores its default.
  if (isBuiltInRole(role)) return;
  for (const { name, rule } of rbac.rules(root)) {
    if (!('roles' in rule) || !rule.roles.includes(role)) continue;
    const roles = rule.roles.filter((other) => other !== role);
    if (roles.length === 0 && rule.kind === 'holder') rbac.remove(root, rule.kind, name);
    else rbac.set(root, { name, rule: { ...rule, roles } });
  }
}

/** Removes the roles that other namespaces have bound to a token. */
function removeTokenBindings(name: string, { root, state }: ApplyContext): void {
  const identity = `${getTokenPrefix(root)}${name}`;
  for (const path of [ROOT, ...state.nodes.roots.map(({ path }) => path)])
    state.rbac.remove(path, 'holder', identity);
}

/** Removes the roles that any namespace has bound to the subjects and groups of an issuer. */
function removeIssuerBindings(issuer: string, { state: { nodes, rbac } }: ApplyContext): void {
  for (const root of [ROOT, ...nodes.roots.map(({ path }) => path)])
    for (const namedRule of rbac.rules(root))
      if (isBindingOf(issuer, namedRule)) rbac.remove(root, 'holder', namedRule.name);
}

function isBindingOf(issuer: string, { name, rule }: NamedRule): boolean {
  return rule.kind === 'holder' && findIssuerName(name) === issuer;
}

/** Whether the cluster would lose its last admin with the bindings of this issuer. */
function hasAllAdmins(issuer: string, { state }: ApplyContext): boolean {
  const admins = state.rbac
    .rules(ROOT)
    .filter(({ rule }) => 'roles' in rule && rule.roles.includes('admin'));
  return admins.length > 0 && admins.every((admin) => isBindingOf(issuer, admin));
}

export function getTokenPrefix(root: string): string {
  return root === ROOT
    ? TOKEN_IDENTITY_PREFIX
    : `${TOKEN_IDENTITY_PREFIX}${toNamespaceName(root)}/`;
}

/**
 * Returns the kind and name of the access rule to remove. A request to remove the role binding of
 * `token:NAME` removes the token itself, because a token's roles are stored in its own rule.
 */
export function resolveRuleRemoval(
  { ruleKind, name }: RemoveRule,
  root: string,
): Pick<RemoveRule, 'ruleKind' | 'name'> {
  const token = ruleKind === 'holder' ? parseLocalTokenName(name, root) : undefined;
  return token === undefined ? { ruleKind, name } : { ruleKind: 'token', name: token };
}

/**
 * Returns the access rule to store for a `setRule` command. Binding roles to `token:NAME` updates
 * the token's own rule instead, because a token's roles are stored there and a separate binding
 * could only add to them.
 */
export function resolveRule(
  { name, rule }: SetRule,
  { root, state }: Pick<ApplyContext, 'root' | 'state'>,
): NamedRule | RejectedOutcome {
  const token = rule.kind === 'holder' ? parseLocalTokenName(name, root) : undefined;
  if (rule.kind === 'token')
    return { name, rule: withPreviousSecret(rule, state.rbac.getLocalToken(root, name)) };
  if (rule.kind !== 'holder' || token === undefined) return { name, rule };
  const existingToken = state.rbac.token(name.slice(TOKEN_IDENTITY_PREFIX.length));
  if (existingToken === undefined)
    return rejected(
      'INVALID_ARGUMENT',
      `token "${token}" does not exist: create it with these roles`,
    );
  return { name: token, rule: { ...existingToken, roles: rule.roles } };
}

/**
 * Returns the token rule with the hash of the old secret filled in after a rotation. The old secret
 * stays valid for the requested overlap period, but never beyond its original expiry. Retrying the
 * rotation changes nothing.
 */
function withPreviousSecret(
  { previous, ...rule }: TokenRule,
  existingToken: TokenRule | undefined,
): TokenRule {
  if (previous === undefined || existingToken === undefined) return rule;
  if (existingToken.hash === rule.hash)
    return { ...rule, ...(existingToken.previous && { previous: existingToken.previous }) };
  const expiresAt =
    existingToken.expiresAt === 0
      ? previous.expiresAt
      : Math.min(previous.expiresAt, existingToken.expiresAt);
  return { ...rule, previous: { hash: existingToken.hash, expiresAt } };
}

/** Fills in the revision that a token rule or an issuer rule records. */
function withRevision({ name, rule }: NamedRule, context: ApplyContext): Rule {
  if (rule.kind === 'token') return withResetRevision(name, rule, context);
  return rule.kind === 'issuer' ? withKeysRevision(name, rule, context) : rule;
}

function withKeysRevision(name: string, rule: IssuerRule, context: ApplyContext): IssuerRule {
  const existingRule = context.state.rbac.issuers.get(name);
  const isSameSource = existingRule?.issuer === rule.issuer && existingRule.keys === rule.keys;
  return { ...rule, keysRevision: isSameSource ? existingRule.keysRevision : context.revision };
}

/**
 * Returns the token rule with `resetRevision` set to the current revision if the token's secret is
 * being replaced with no overlap period for the old secret. Any other change keeps the existing
 * `resetRevision`.
 */
function withResetRevision(name: string, rule: TokenRule, context: ApplyContext): TokenRule {
  const { rbac } = context.state;
  const existingToken = rbac.getLocalToken(context.root, name);
  if (existingToken === undefined) return rule;
  const isReset = existingToken.hash !== rule.hash && rule.previous === undefined;
  const resetRevision =
    isReset && rbac.mode === 'enforce' ? context.revision : existingToken.resetRevision;
  return resetRevision === undefined ? rule : { ...rule, resetRevision };
}

/**
 * Returns the token name if the identity is a single token of this namespace. Returns undefined for
 * any other identity or a wildcard.
 */
export function parseLocalTokenName(identity: string, root: string): string | undefined {
  const prefix = getTokenPrefix(root);
  const name = identity.startsWith(prefix) ? identity.slice(prefix.length) : '';
  return name === '' || name.endsWith('*') || name.includes('/') ? undefined : name;
}

function checkRule(
  { name, rule }: NamedRule,
  { root, state }: ApplyContext,
): RejectedOutcome | undefined {
  const { rbac } = state;
  // Members fetch an issuer's keys from the URL in its rule, so only cluster admins may set issuer
  // rules.
  if (root !== ROOT && (rule.kind === 'mode' || rule.kind === 'issuer'))
    return rejected(
      'INVALID_ARGUMENT',
      `a rule of kind ${rule.kind} applies to all namespaces: set it in the default namespace`,
    );
  if (!rbac.has(root, rule.kind, name) && !rbac.hasCapacity(root))
    return rejected(
      'TOO_LARGE',
      `${rbac.size} of ${RULES_MAX} access rules are in use, most of them in this namespace: remove some`,
    );
  if (rule.kind === 'role' && name === 'admin')
    return rejected('INVALID_ARGUMENT', 'the admin role has all permissions and cannot be changed');
  const roles = 'roles' in rule ? rule.roles : [];
  const isRole = (role: string) => rbac.has(root, 'role', role) || isBuiltInRole(role);
  const unknownRole = roles.find((role) => !isRole(role));
  if (unknownRole === undefined) return undefined;
  return rejected('INVALID_ARGUMENT', `role "${unknownRole}" does not exist: create it first`);
}

function checkAdminLockout(
  { name, rule }: NamedRule,
  { root, state }: ApplyContext,
): RejectedOutcome | undefined {
  const { rbac } = state;
  const mode = rule.kind === 'mode' ? rule.mode : rbac.mode;
  const isAdmin = 'roles' in rule && rule.roles.includes('admin');
  if (root !== ROOT || mode !== 'enforce' || isAdmin) return undefined;
  const isLockout = rule.kind === 'mode' ? !rbac.hasAdmin : isLastAdmin(rule.kind, name, { state });
  if (!isLockout) return undefined;
  return rejected('INVALID_ARGUMENT', describeAdminLockout(rule.kind, name));
}

/** Whether the cluster would lose its last admin with this rule. */
function isLastAdmin(
  kind: RuleKind,
  name: string,
  { state: { rbac, version } }: Pick<ApplyContext, 'state'>,
): boolean {
  if (!rbac.hasAdmin && version.current >= INITIAL_ENFORCEMENT_VERSION) return false;
  return !rbac.hasOtherAdmin(kind, name);
}

function describeAdminLockout(kind: RuleKind, name: string): string {
  return kind === 'mode'
    ? 'no identity has the admin role: grant it to an identity first'
    : `${name} is the only identity with the admin role: grant it to another identity first`;
}

function formatAuditSubject(rule: Rule, name: string): string {
  return rule.kind === 'mode' ? `mode ${rule.mode}` : `${rule.kind} ${name}`;
}
