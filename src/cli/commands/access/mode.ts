/** `rollcall access mode`: shows or sets whether the rules are enforced. */

import { Argument } from 'commander';
import type { AccessRuleView, Client } from '../../../client/index.js';
import { ACCESS_MODES, type AccessMode } from '../../../common/model/access.js';
import { type Command, openClient } from '../../command-helpers.js';
import { warnOfUnauthenticatedRules } from '../../hints/unauthenticated-rules.js';
import type { Output } from '../../option-parsers.js';
import { printResult } from '../../output.js';
import {
  type ChangeFlags,
  FORCE_OPTION,
  previewChange,
  REASON_OPTION,
  toChangeOptions,
} from './rule-changes.js';

export const MODE_DESCRIPTIONS: Readonly<Record<AccessMode, string>> = {
  open: 'all requests are allowed',
  report: 'all requests are allowed; members log and count those that would be denied',
  enforce: 'requests that no role permits are denied',
};

export function addMode(group: Command): void {
  group
    .child('mode', 'show or set the access control mode')
    .addArgument(new Argument('[mode]', 'whether access rules are enforced').choices(ACCESS_MODES))
    .option(
      '--allow-unauthenticated-peers',
      'enforce even though unauthenticated peers can join and get full access',
    )
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .output()
    .quickAction(runMode)
    .examples([
      ['', 'show the current mode'],
      ['report', 'log requests that would be denied, but allow them'],
      ['enforce', 'deny requests that no role permits'],
    ]);
}

export async function runMode(
  client: Client,
  newMode: AccessMode | undefined,
  {
    allowUnauthenticatedPeers,
    output = 'table',
    ...flags
  }: ChangeFlags & { readonly allowUnauthenticatedPeers?: true; readonly output?: Output },
  command: Command,
): Promise<void> {
  const { access } = client.admin;
  if (newMode === 'enforce') await previewChange(client, { kind: 'mode', mode: newMode });
  if (newMode !== undefined)
    await access.setMode(newMode, { ...toChangeOptions(flags), allowUnauthenticatedPeers });
  const currentMode = findAccessMode(await access.rules());
  await printResult({ mode: currentMode }, output, [
    `${currentMode}: ${MODE_DESCRIPTIONS[currentMode]}`,
  ]);
  // Only now can no unauthenticated client add another rule.
  if (newMode === 'enforce')
    await warnOfUnauthenticatedRules(client, (namespace) => openClient(command, namespace));
}

export function findAccessMode(rules: readonly AccessRuleView[]): AccessMode {
  return rules.find(({ kind }) => kind === 'mode')?.mode || 'open';
}
