/** The shared flags and steps of the commands that change an access rule. */

import type { Client, RuleChange } from '../../../client/index.js';
import { CAUSES, rethrowWithHint } from '../../errors.js';
import { REASON_HELP } from '../../instance-actions.js';
import { note, printable, printText } from '../../output.js';

export const REASON_OPTION = ['--reason <text>', REASON_HELP] as const;
export const FORCE_OPTION = [
  '--force',
  'proceed even if it deregisters over 30% of the instances of a service',
] as const;

/** Flags shared by all commands that change access rules. */
export interface ChangeFlags {
  readonly reason?: string | undefined;
  /** Confirms the change even if it deregisters many instances. */
  readonly force?: true | undefined;
}

/** Converts the shared flags to the options that the SDK expects. */
export const toChangeOptions = ({ reason, force }: ChangeFlags) => ({
  reason,
  allowDeregistrations: force,
});

/**
 * Prints how many instances a rule change would deregister, before the change is made. If there are
 * many, the member rejects the change unless `--force` is given.
 */
export async function previewDeregistrations(client: Client, change: RuleChange): Promise<void> {
  for (const { service, instances, leaving } of await client.admin.access.preview(change))
    note(printable(`${service}: ${leaving} of ${instances} instances would be deregistered`));
}

export const rethrowUnknownRule = rethrowWithHint(CAUSES.unknownRule);

/** Returns the action that removes a rule, and then prints `result`. */
export function createRemoveAction(kind: 'role' | 'token' | 'issuer', result: string) {
  return async (client: Client, name: string, flags: ChangeFlags): Promise<void> => {
    await previewDeregistrations(client, { kind, name, removed: true });
    const revision = await client.admin.access
      .remove(kind, name, toChangeOptions(flags))
      .catch(rethrowUnknownRule);
    printText(`${kind} ${name} ${result}, revision ${revision}`);
  };
}
