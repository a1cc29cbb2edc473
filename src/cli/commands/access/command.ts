/** `rollcall access`: manages role-based access control (RBAC). Each noun has its own file. */

import type { Command } from '../../command-helpers.js';
import { addBindings } from './binding.js';
import { addExplain } from './explain.js';
import { addIssuer } from './issuer.js';
import { listRules } from './list.js';
import { addMode } from './mode.js';
import { addRoles } from './role.js';
import { addTokens } from './token.js';

export function addAccess(program: Command): void {
  const group = program.child('access', 'manage access control: roles, tokens and JWT issuers');
  group
    .list('list roles, role bindings and tokens')
    .output()
    .quickAction(listRules)
    .examples([['', 'includes the built-in roles']]);
  addMode(group);
  addRoles(group);
  addBindings(group);
  addTokens(group);
  addIssuer(group);
  addExplain(group);
  group.examples([
    ['grant cert:ann admin', 'start with an administrator who can change the rules'],
    ['token create --service web', 'create a token for a server that registers itself'],
    ['mode report', 'log requests that would be denied, but allow them'],
    ['mode enforce', 'deny requests that no role permits'],
  ]);
}
