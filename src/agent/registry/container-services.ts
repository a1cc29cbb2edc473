/** Applies the services of containers to the instance table. */

import { invalidArgument } from '../../common/model/errors.js';
import { withCheck } from '../../common/model/extension-changes.js';
import type { AgentContext } from '../context.js';
import {
  fromDefinition,
  hasUnconfirmedPort,
  type InstanceRecord,
  toKey,
  toStamp,
  validateRecord,
} from './instance-record.js';
import type { Entry, InstanceTable } from './instance-table.js';
import type { ContainerDefinition } from './service-definition.js';

export class ContainerServices {
  readonly #table: InstanceTable;
  readonly #context: AgentContext;
  /**
   * The last record of each container, by container ID. It outlasts an instance that an operator has
   * deregistered, which must not return until the container restarts.
   */
  readonly #records = new Map<string, InstanceRecord>();

  /** Adopts the instances that the table has restored from the previous run. */
  constructor(context: AgentContext, table: InstanceTable) {
    this.#context = context;
    this.#table = table;
    for (const { record } of table.entries)
      if (record.container !== undefined) this.#records.set(record.container.id, record);
  }

  /** The IDs of the containers that were set and not removed, also by the previous run. */
  get ids(): string[] {
    return [...this.#records.keys()];
  }

  /** Returns whether the container's instance stays DOWN until the next `set`. */
  needsInspection(id: string): boolean {
    const entry = this.#findEntry(id);
    return entry !== undefined && hasUnconfirmedPort(entry.record);
  }

  /** Rejects with INVALID_ARGUMENT if the instance is invalid, or its ID belongs to another. */
  set(id: string, definition: ContainerDefinition): Promise<void> {
    return this.#table.change(() => {
      const last = this.#records.get(id);
      if (last === undefined || !isSameServer(last, definition)) this.#discard(id);
      else if (this.#findEntry(id) === undefined) return;
      const previous = this.#findEntry(id)?.record;
      const key = toKey(definition.spec);
      if (previous === undefined && this.#table.get(key) !== undefined)
        throw invalidArgument(`${key} is already registered: give that instance another ID`);
      const record = this.#toRecord(id, definition, previous);
      const error = validateRecord(record, this.#context.settings.host);
      if (error !== undefined) throw invalidArgument(error);
      void this.#table.set(record);
      this.#records.set(id, record);
    });
  }

  /** With `failure`, which says how the container has failed, its instance counts as lost. */
  remove(id: string, failure?: string): Promise<void> {
    return this.#table.change(() => this.#discard(id, failure));
  }

  #toRecord(
    id: string,
    definition: ContainerDefinition,
    previous?: InstanceRecord,
  ): InstanceRecord {
    const incarnation = previous?.incarnation ?? this.#table.nextIncarnation();
    const time = this.#context.time.wallMs();
    const { engineCheck, startedAt } = definition;
    const checks = [engineCheck, ...definition.checks];
    const record = fromDefinition({ ...definition, checks }, previous, { incarnation, time });
    // `fromDefinition` keeps the previous result of the engine's check.
    const extension = withCheck(record.extension, engineCheck, toStamp(time));
    return { ...record, extension, container: { id, startedAt } };
  }

  #findEntry(id: string): Entry | undefined {
    const record = this.#records.get(id);
    const entry = record && this.#table.get(toKey(record.spec));
    return entry?.record.container?.id === id ? entry : undefined;
  }

  #discard(id: string, failure?: string): void {
    const entry = this.#findEntry(id);
    if (entry !== undefined) void this.#table.discard(entry, failure);
    this.#records.delete(id);
  }
}

/** Check results do not carry over to a restarted container or to another address or port. */
function isSameServer({ container, spec }: InstanceRecord, next: ContainerDefinition): boolean {
  return (
    container?.startedAt === next.startedAt &&
    spec.address === next.spec.address &&
    spec.port === next.spec.port
  );
}
