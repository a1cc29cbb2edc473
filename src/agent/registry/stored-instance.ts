/** The form in which an instance is stored in the data directory. */
import type { CheckDefinition } from '../../common/model/health-check.js';
import type { CheckWrite, InstanceExtension } from '../../common/model/instance-extension.js';
import { type InstanceRecord, resetChecks } from './instance-record.js';

export interface StoredInstance extends Omit<InstanceRecord, 'extension' | 'commands'> {
  /** The boot of the host during which the checks got their results. */
  readonly bootId: string;
  readonly extension: Omit<InstanceExtension, 'definitions' | 'writes'>;
  readonly definitions: readonly (readonly [string, CheckDefinition])[];
  readonly writes: readonly (readonly [string, CheckWrite])[];
}

/** Commands are not stored, so that only a service file can make the agent run one. */
export function toStoredInstance(record: InstanceRecord, bootId: string): StoredInstance {
  const { commands: _, ...fields } = record;
  const { definitions, writes = [], ...extension } = record.extension;
  return { ...fields, bootId, extension, definitions: [...definitions], writes: [...writes] };
}

/** After a reboot the checks are critical, because the programs that passed them have ended. */
export function fromStoredInstance(
  { bootId, definitions, writes, ...fields }: StoredInstance,
  now: { readonly bootId: string; readonly time: number },
): InstanceRecord {
  const record = {
    ...fields,
    extension: { ...fields.extension, definitions: new Map(definitions), writes: new Map(writes) },
    commands: new Map(),
  };
  if (bootId === now.bootId) return record;
  return resetChecks(record, 'no result since the host rebooted', now.time);
}
