/** `rollcall access explain`: shows which rule allows or denies a request. */

import { Argument } from 'commander';
import type { Client } from '../../../client/index.js';
import { parseGrant } from '../../../common/codec/rbac-grant.js';
import { VERBS, type Verb } from '../../../common/model/access.js';
import { wallMs } from '../../command-deps.js';
import type { Command, Flags } from '../../command-helpers.js';
import { UsageError } from '../../errors.js';
import { isDataFormat } from '../../option-parsers.js';
import { note, printable, printObject, printText } from '../../output.js';
import { IDENTITY_HELP } from './binding.js';
import { MODE_DESCRIPTIONS } from './mode.js';
import { hasToken } from './token.js';

export function addExplain(group: Command): void {
  group
    .child('explain', 'show whether an identity has a permission, and which rule decides')
    .argument('<identity>', `me, or ${IDENTITY_HELP}`)
    .addArgument(new Argument('<verb>', 'the action to check').choices(VERBS))
    .argument('<resource>', 'a service name or a path')
    .output()
    .quickAction(explainAccess)
    .examples([
      ['me register web', 'check the credentials that this command uses'],
      ['token:ci write /config', 'check another identity'],
    ]);
}

async function explainAccess(
  client: Client,
  identity: string,
  verb: Verb,
  resource: string,
  { output }: Flags,
): Promise<void> {
  const parsedGrant = parseGrant(`${verb} ${resource}`);
  if (typeof parsedGrant === 'string')
    throw new UsageError(parsedGrant, 'specify a service name or a path');
  const subject = identity === 'me' ? {} : { identities: [identity] };
  const decision = await client.admin.access.explain({ verb, path: parsedGrant.path, ...subject });
  if (isDataFormat(output)) return printObject(decision, output);
  const { isAllowed, reason, mode: currentMode } = decision;
  if (!isAllowed) await warnIfUnknownToken(client, identity);
  const effect =
    isAllowed || currentMode === 'enforce'
      ? ''
      : ` (mode ${currentMode}: ${MODE_DESCRIPTIONS[currentMode]})`;
  printText(`${isAllowed ? 'yes' : 'no'}: ${reason}${effect}`);
}

/**
 * Warns if `identity` names an unknown or expired token, because a mistyped name otherwise looks
 * like an identity without roles.
 */
async function warnIfUnknownToken({ admin }: Client, identity: string): Promise<void> {
  const [, token] = /^token:(.*)$/.exec(identity) ?? [];
  if (token === undefined) return;
  const rules = await admin.access.rules().catch(() => undefined);
  if (rules === undefined || hasToken(rules, token, wallMs())) return;
  note(printable(`token ${token} does not exist or has expired`));
}
