/** `rollcall access role`: manages custom roles, and explains a role name that does not exist. */

import type { Client } from '../../../client/index.js';
import { findSimilarNames, formatDidYouMean } from '../../../common/lib/did-you-mean.js';
import { BUILT_IN_ROLES, serviceOfRole, VERBS } from '../../../common/model/access.js';
import { isRollcallError } from '../../../common/model/errors.js';
import type { Command } from '../../command-helpers.js';
import { EXIT, Exit } from '../../errors.js';
import { printText } from '../../output.js';
import {
  type ChangeFlags,
  createRemoveAction,
  FORCE_OPTION,
  previewChange,
  REASON_OPTION,
  toChangeOptions,
} from './rule-changes.js';

export function addRoles(access: Command): void {
  const group = access
    .child('role', 'set and remove custom roles')
    .examples([['set deployer "register web-*"', 'create a role, or replace its grants']]);
  group
    .child('set', 'create a custom role, or replace its grants')
    .argument('<name>', 'name of the role')
    .argument('<grants...>', `"VERB RESOURCE" each; verbs: ${VERBS.join(', ')}`)
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction(setRole)
    .examples([['deployer "register web-*" "read /config"', 'grants on services and on a path']]);
  group
    .child('remove', 'remove a custom role, and revoke it from all identities')
    .argument('<name>', 'name of the role')
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction(createRemoveAction('role', 'removed'))
    .examples([['deployer', 'identities with this role lose its permissions']]);
}

async function setRole(
  client: Client,
  name: string,
  grants: readonly string[],
  flags: ChangeFlags,
): Promise<void> {
  const { access } = client.admin;
  await previewChange(client, { kind: 'role', name, grants });
  const revision = await access.setRole(name, grants, toChangeOptions(flags));
  printText(`role ${name} grants ${grants.join(', ')}, revision ${revision}`);
}

export const isServiceRole = (role: string) => serviceOfRole(role) !== undefined;

/**
 * Runs `assignRoles`. If it fails because one of `roles` does not exist, throws a usage error that
 * names the role.
 */
export async function withUnknownRoleHint<T>(
  client: Client,
  roles: readonly string[],
  assignRoles: () => Promise<T>,
): Promise<T> {
  try {
    return await assignRoles();
  } catch (error) {
    const isInvalidArgument = isRollcallError(error, 'INVALID_ARGUMENT');
    throw (isInvalidArgument ? await findUnknownRoleError(client, roles) : undefined) ?? error;
  }
}

/**
 * Returns a usage error for the first role that does not exist, or undefined if all exist or the
 * rules cannot be read.
 */
async function findUnknownRoleError(
  client: Client,
  roles: readonly string[],
): Promise<Exit | undefined> {
  const rules = await client.admin.access.rules().catch(() => undefined);
  if (rules === undefined) return undefined;
  const customRoles = rules.filter(({ kind }) => kind === 'role').map(({ name }) => name);
  const knownRoles = new Set([...Object.keys(BUILT_IN_ROLES), ...customRoles]);
  const unknownRole = roles.find((role) => !knownRoles.has(role) && !isServiceRole(role));
  if (unknownRole === undefined) return undefined;
  const message = `unknown role ${unknownRole}${formatDidYouMean(findSimilarNames(unknownRole, knownRoles))}`;
  const hint = 'see `rollcall access list`, or create it with `rollcall access role set`';
  return new Exit(EXIT.usage, message, hint);
}
