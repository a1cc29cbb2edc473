/** The true instance list of a service at each revision, derived from the committed changes. */
import { decodeInstance, servicePath } from '../../../../src/common/codec/instance.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { parentPath } from '../../../../src/common/model/path.js';
import type { GroundTruth } from '../../checkers/history.js';

/**
 * An instance list as text: each instance's ID, create revision, incarnation and state, in
 * registration order.
 */
export type InstanceListText = string;

interface ListVersion {
  readonly revision: number;
  readonly list: InstanceListText;
  /** When the revision was first applied by any member. */
  readonly appliedMs: number;
}

export class InstanceListTruth {
  readonly #versions: ListVersion[] = [{ revision: 0, list: '', appliedMs: 0 }];

  constructor({ batches, entries = [] }: GroundTruth, service: string) {
    const path = servicePath(service);
    const appliedMs = new Map(entries.map((entry) => [entry.revision, entry.appliedMs]));
    const byId = new Map<string, Instance>();
    for (const { revision, events } of batches) {
      const serviceEvents = events.filter((event) => parentPath(event.path) === path);
      if (serviceEvents.length === 0) continue;
      for (const event of serviceEvents) {
        const instance = event.type === 'deleted' ? undefined : decodeInstance(event);
        if (instance === undefined) byId.delete(event.path);
        else byId.set(event.path, instance);
      }
      const appliedAtMs = appliedMs.get(revision as number) ?? 0;
      this.#versions.push({
        revision,
        list: formatInstanceList([...byId.values()]),
        appliedMs: appliedAtMs,
      });
    }
  }

  at(revision: number): InstanceListText {
    return this.#versions.findLast((version) => version.revision <= revision)!.list;
  }

  /** Returns the newest version of the list that any member had applied by the given time. */
  newestAt(atMs: number): ListVersion {
    return this.#versions.findLast(({ appliedMs }) => appliedMs <= atMs) ?? this.#versions[0]!;
  }
}

export function formatInstanceList(instances: readonly Instance[]): InstanceListText {
  const sorted = [...instances].sort(
    (a, b) => a.createRevision - b.createRevision || a.ordinal - b.ordinal,
  );
  return sorted
    .map(({ id, createRevision, incarnation, state }) =>
      [id, createRevision, incarnation, state].join(' '),
    )
    .join(', ');
}
