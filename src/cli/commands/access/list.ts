/** `rollcall access list`: prints the built-in roles and all stored rules. */

import type { AccessRuleView, Client } from '../../../client/index.js';
import { describeTime } from '../../../common/format/units.js';
import { BUILT_IN_ROLES } from '../../../common/model/access.js';
import { builtInGrants } from '../../../common/model/built-in-grants.js';
import { wallMs } from '../../command-deps.js';
import type { Flags } from '../../command-helpers.js';
import { toIsoTime } from '../../json-output.js';
import { isDataFormat } from '../../option-parsers.js';
import { type Column, note, printRows } from '../../output.js';
import { findAccessMode, MODE_DESCRIPTIONS } from './mode.js';
import { isServiceRole } from './role.js';

interface RuleRow {
  readonly kind: string;
  readonly name: string;
  /** The grants of a role, the roles of an identity or token, or the audience of an issuer. */
  readonly permissions: readonly string[];
  readonly expiresAt: number;
}

const COLUMNS: readonly Column<RuleRow>[] = [
  { title: 'KIND', value: (row) => row.kind },
  { title: 'NAME', value: (row) => row.name },
  { title: 'GRANTS', value: (row) => row.permissions.join(', ') },
  {
    title: 'EXPIRES',
    value: (row) => (row.expiresAt === 0 ? '' : describeTime(row.expiresAt, wallMs())),
  },
];

export async function listRules(client: Client, { output }: Pick<Flags, 'output'>): Promise<void> {
  const rules = await client.admin.access.rules();
  const { clusterVersion } = await client.status();
  const rows = [
    ...listBuiltInRoles(rules, clusterVersion),
    ...rules.filter(({ kind }) => kind !== 'mode').map(toRuleRow),
  ];
  await printRows(rows, output, { row: toJsonRow, columns: COLUMNS });
  if (isDataFormat(output)) return;
  const mode = findAccessMode(rules);
  note(`mode ${mode}: ${MODE_DESCRIPTIONS[mode]}`);
}

function listBuiltInRoles(rules: readonly AccessRuleView[], clusterVersion: number): RuleRow[] {
  const customRoles = new Set(rules.filter(({ kind }) => kind === 'role').map(({ name }) => name));
  // Every service has a built-in role. List only those that are assigned to an identity.
  const assignedServiceRoles = new Set(rules.flatMap(({ roles }) => roles).filter(isServiceRole));
  return [...Object.keys(BUILT_IN_ROLES), ...[...assignedServiceRoles].sort()]
    .filter((name) => !customRoles.has(name))
    .map((name) => ({
      kind: 'role',
      name,
      permissions: builtInGrants(name, clusterVersion)!,
      expiresAt: 0,
    }));
}

function toRuleRow(rule: AccessRuleView): RuleRow {
  const { kind, name, grants, roles, expiresAt, issuer, audience } = rule;
  if (kind === 'issuer')
    return {
      kind,
      name,
      permissions: [
        `authenticates audience ${audience}: ${issuer}`,
        rule.usernameClaim && `username claim ${rule.usernameClaim}`,
        rule.groupsClaim && `groups claim ${rule.groupsClaim}`,
        rule.signInScopes && `sign-in scopes "${rule.signInScopes}"`,
        rule.signInPrompt && `sign-in prompt "${rule.signInPrompt}"`,
      ].filter(Boolean),
      expiresAt,
    };
  return { kind, name, permissions: kind === 'role' ? grants : roles, expiresAt };
}

function toJsonRow({ kind, name, permissions, expiresAt }: RuleRow): object {
  return {
    kind,
    name,
    grants: permissions,
    expiryTime: expiresAt === 0 ? null : toIsoTime(expiresAt),
  };
}
