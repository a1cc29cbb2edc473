/**
 * Applies the commands that set and remove access rules. Each namespace has its own rules. While
 * rules are enforced, at least one identity must remain a cluster admin, so that operators cannot
 * lock themselves out.
 */
import {
  builtInGrants,
  type NamedRule,
  type Rule,
  type RuleKind,
  type TokenRule,
} from '../../model/access.js';
import type { RemoveRule, SetRule } from '../../model/command.js';
import { RULES_MAX } from '../../model/limits.js';
import { namespaceOf } from '../../model/namespace.js';
import type { Outcome, Refused } from '../../model/outcome.js';
import { ROOT } from '../../model/path.js';
import { DONE, refused, type Work } from '../apply-context.js';

const TOKEN = 'token:';

export function applySetRule(body: SetRule, work: Work): Outcome {
  const meant = ruleMeant(body, work);
  if ('type' in meant) return meant;
  const { name, rule } = meant;
  const refusal = ruleProblem({ name, rule }, work) ?? lockOut({ name, rule }, work);
  if (refusal !== undefined) return refusal;
  const stored = rule.kind === 'token' ? withResetRevision(name, rule, work) : rule;
  work.state.rights.set(work.root, { name, rule: stored });
  work.audit('access', subjectOf(rule, name), body);
  return DONE;
}

export function applyRemoveRule(body: RemoveRule, work: Work): Outcome {
  const { root } = work;
  const { what, name } = removalMeant(body, root);
  const { rights } = work.state;
  const subject = name === '' ? what : `${what} ${name}`;
  if (!rights.has(root, what, name)) return refused('NO_NODE', subject);
  const mayLockOut = root === ROOT && rights.mode === 'enforce' && what !== 'mode';
  if (mayLockOut && !rights.hasAdminBeside(what, name))
    return refused('INVALID_ARGUMENT', lastAdmin(what, name));
  rights.remove(root, what, name);
  work.audit('access', `${subject} removed`, body);
  return DONE;
}

/**
 * Resolves which rule a removal refers to. Removing the role binding of a token's identity removes
 * the token itself, which holds the roles.
 */
export function removalMeant(
  { what, name }: RemoveRule,
  root: string,
): Pick<RemoveRule, 'what' | 'name'> {
  const token = what === 'holder' ? ownToken(name, root) : undefined;
  return token === undefined ? { what, name } : { what: 'token', name: token };
}

/**
 * Resolves which rule to store. A role binding for a token's identity becomes an update of the
 * token rule, because a token's roles live in its own rule and a separate binding could not revoke
 * any of them.
 */
export function ruleMeant(
  { name, rule }: SetRule,
  { root, state }: Pick<Work, 'root' | 'state'>,
): NamedRule | Refused {
  const token = rule.kind === 'holder' ? ownToken(name, root) : undefined;
  if (rule.kind === 'token') return { name, rule: afterFormer(rule, state.rights.own(root, name)) };
  if (rule.kind !== 'holder' || token === undefined) return { name, rule };
  const known = state.rights.token(name.slice(TOKEN.length));
  if (known === undefined)
    return refused('INVALID_ARGUMENT', `token "${token}" does not exist: create it with these roles`);
  return { name: token, rule: { ...known, roles: rule.roles } };
}

/**
 * Fills in a rotated token's previous secret. It stays valid for the requested overlap, but never
 * beyond its original expiry. Retrying the rotation changes nothing.
 */
function afterFormer({ former, ...rule }: TokenRule, known: TokenRule | undefined): TokenRule {
  if (former === undefined || known === undefined) return rule;
  if (known.hash === rule.hash) return { ...rule, ...(known.former && { former: known.former }) };
  const expiresAt =
    known.expiresAt === 0 ? former.expiresAt : Math.min(former.expiresAt, known.expiresAt);
  return { ...rule, former: { hash: known.hash, expiresAt } };
}

/**
 * Sets `resetRevision` if the secret is replaced without an overlap period. Any other change keeps
 * the existing value.
 */
function withResetRevision(name: string, rule: TokenRule, work: Work): TokenRule {
  const { rights } = work.state;
  const known = rights.own(work.root, name);
  if (known === undefined) return rule;
  const isReset = known.hash !== rule.hash && rule.former === undefined;
  const resetRevision = isReset && rights.mode === 'enforce' ? work.revision : known.resetRevision;
  return resetRevision === undefined ? rule : { ...rule, resetRevision };
}

/**
 * Returns the token name if the identity is a single token of this namespace. Returns undefined for
 * any other identity or a wildcard.
 */
function ownToken(identity: string, root: string): string | undefined {
  const start = root === ROOT ? TOKEN : `${TOKEN}${namespaceOf(root)}/`;
  const name = identity.startsWith(start) ? identity.slice(start.length) : '';
  return name === '' || name.endsWith('*') || name.includes('/') ? undefined : name;
}

function ruleProblem({ name, rule }: NamedRule, { root, state }: Work): Refused | undefined {
  const { rights } = state;
  // Members fetch an issuer's keys from the URL in its rule, so only cluster admins may set issuer
  // rules.
  if (root !== ROOT && (rule.kind === 'mode' || rule.kind === 'issuer'))
    return refused(
      'INVALID_ARGUMENT',
      `a rule of kind ${rule.kind} applies to all namespaces: set it in the default namespace`,
    );
  if (!rights.has(root, rule.kind, name) && !rights.hasRoom(root))
    return refused(
      'TOO_LARGE',
      `${rights.size} of ${RULES_MAX} access rules are in use, most of them in this namespace: remove some`,
    );
  if (rule.kind === 'role' && name === 'admin')
    return refused('INVALID_ARGUMENT', 'the admin role has all permissions and cannot be changed');
  const roles = 'roles' in rule ? rule.roles : [];
  const isRole = (role: string) =>
    rights.has(root, 'role', role) || builtInGrants(role) !== undefined;
  const unknown = roles.find((role) => !isRole(role));
  if (unknown === undefined) return undefined;
  return refused('INVALID_ARGUMENT', `role "${unknown}" does not exist: create it first`);
}

function lockOut({ name, rule }: NamedRule, { root, state }: Work): Refused | undefined {
  const { rights } = state;
  const mode = rule.kind === 'mode' ? rule.mode : rights.mode;
  const isAdmin = 'roles' in rule && rule.roles.includes('admin');
  if (root !== ROOT || mode !== 'enforce' || isAdmin) return undefined;
  if (rights.hasAdminBeside(rule.kind, name)) return undefined;
  return refused('INVALID_ARGUMENT', lastAdmin(rule.kind, name));
}

function lastAdmin(kind: RuleKind, name: string): string {
  return kind === 'mode'
    ? 'no identity has the admin role: grant it to an identity first'
    : `${name} is the only identity with the admin role: grant it to another identity first`;
}

function subjectOf(rule: Rule, name: string): string {
  return rule.kind === 'mode' ? `mode ${rule.mode}` : `${rule.kind} ${name}`;
}
