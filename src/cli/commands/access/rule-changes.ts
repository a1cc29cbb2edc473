/** The shared flags and steps of the commands that change an access rule. */

import type { Client, RuleChange } from '../../../client/index.js';
import type { PreviewResponse } from '../../../common/gen/index.js';
import { CAUSES, rethrowWithHint } from '../../errors.js';
import { REASON_HELP } from '../../instance-actions.js';
import { note, printable, printText } from '../../output.js';

export const REASON_OPTION = ['--reason <text>', REASON_HELP] as const;
export const FORCE_OPTION = [
  '--force',
  'proceed even if it deregisters over 30% of a service, or takes a lock or group from a client',
] as const;

/** Flags shared by all commands that change access rules. */
export interface ChangeFlags {
  readonly reason?: string | undefined;
  /** Confirms the change even if it ends many registrations, or a lock. */
  readonly force?: true | undefined;
}

/** Converts the shared flags to the options that the SDK expects. */
export const toChangeOptions = ({ reason, force }: ChangeFlags) => ({
  reason,
  allowDeregistrations: force,
});

type NameSample = PreviewResponse['locks'];

/**
 * Prints the instances and locks that a rule change would end, before the change is made. The member
 * may then reject it unless `--force` is given. Returns the static instances of a token.
 */
export async function previewChange(client: Client, change: RuleChange): Promise<NameSample> {
  const { losses, locks, staticInstances } = await client.admin.access.previewAll(change);
  for (const { service, instances, leaving } of losses)
    note(printable(`${service}: ${leaving} of ${instances} instances would be deregistered`));
  noteNames('clients would lose these locks or groups:', locks);
  return staticInstances;
}

/** Prints the static instances that a token may have registered with its former roles. */
export function noteStaticInstances(instances: NameSample): void {
  noteNames(
    "these static instances stay registered, and the token's roles let it create or change them until now; after a leak, check them with `rollcall instances`:",
    instances,
  );
}

function noteNames(heading: string, sample: NameSample): void {
  if (!sample?.count) return;
  const { names, count } = sample;
  note(heading);
  for (const name of names) note(printable(`  ${name}`));
  if (count > names.length) note(`  and ${count - names.length} more`);
}

export const rethrowUnknownRule = rethrowWithHint(CAUSES.unknownRule);

/** Returns the action that removes a rule, and then prints `result`. */
export function createRemoveAction(kind: 'role' | 'token' | 'issuer', result: string) {
  return async (client: Client, name: string, flags: ChangeFlags): Promise<void> => {
    const staticInstances = await previewChange(client, { kind, name, removed: true });
    const revision = await client.admin.access
      .remove(kind, name, toChangeOptions(flags))
      .catch(rethrowUnknownRule);
    printText(`${kind} ${name} ${result}, revision ${revision}`);
    noteStaticInstances(staticInstances);
  };
}
