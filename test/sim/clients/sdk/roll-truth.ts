/** The true instance list of a service at each revision, derived from the committed changes. */
import { decodeInstance, servicePath } from '../../../../src/codec/instance.js';
import type { Instance } from '../../../../src/model/instance.js';
import { parentPath } from '../../../../src/model/path.js';
import type { GroundTruth } from '../../checkers/history.js';

/**
 * An instance list as text: each instance's ID, create revision, incarnation and state, in
 * registration order.
 */
export type Roll = string;

interface Stand {
  readonly revision: number;
  readonly roll: Roll;
  /** When the revision was first applied by any member. */
  readonly appliedMs: number;
}

export class RollTruth {
  readonly #stands: Stand[] = [{ revision: 0, roll: '', appliedMs: 0 }];

  constructor({ batches, entries = [] }: GroundTruth, service: string) {
    const path = servicePath(service);
    const appliedMs = new Map(entries.map((entry) => [entry.revision, entry.appliedMs]));
    const byId = new Map<string, Instance>();
    for (const { revision, events } of batches) {
      const ours = events.filter((event) => parentPath(event.path) === path);
      if (ours.length === 0) continue;
      for (const event of ours) {
        const instance = event.type === 'deleted' ? undefined : decodeInstance(event);
        if (instance === undefined) byId.delete(event.path);
        else byId.set(event.path, instance);
      }
      const at = appliedMs.get(revision as number) ?? 0;
      this.#stands.push({ revision, roll: rollOf([...byId.values()]), appliedMs: at });
    }
  }

  at(revision: number): Roll {
    return this.#stands.findLast((stand) => stand.revision <= revision)!.roll;
  }

  /** Returns the newest version of the list that any member had applied by the given time. */
  newestAt(atMs: number): Stand {
    return this.#stands.findLast(({ appliedMs }) => appliedMs <= atMs) ?? this.#stands[0]!;
  }
}

export function rollOf(instances: readonly Instance[]): Roll {
  const inOrder = [...instances].sort(
    (a, b) => a.createRevision - b.createRevision || a.ordinal - b.ordinal,
  );
  return inOrder
    .map(({ id, createRevision, incarnation, state }) =>
      [id, createRevision, incarnation, state].join(' '),
    )
    .join(', ');
}
