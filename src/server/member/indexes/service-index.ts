/**
 * The interface of a service index: data that a member derives from the catalog, keeps outside the
 * replicated state, and updates with each log entry. `service-indexes.ts` has all of them.
 */
import { buildInstance, decodeSpec } from '../../../common/codec/instance.js';
import type { TreeEvent } from '../../../common/model/event.js';
import type { Revision } from '../../../common/model/id-types.js';
import type { Instance } from '../../../common/model/instance.js';
import { lastPathSegment, parentPath } from '../../../common/model/path.js';
import type { PendingDeparture } from '../../state/departed-instances.js';
import type { ApplyResult } from '../../state/state-machine.js';

export interface ServiceIndex {
  /** Called after each log entry has changed the tree. */
  onApplied(entry: AppliedEntry): void;
  /** Called when a checkpoint has replaced the tree. `time` is the timestamp of its last entry. */
  reset(time: number): void;
}

type DecodedSpec = ReturnType<typeof decodeSpec>;

/** The part of an entry that holds the data of a registration: as it is now, or as it left. */
export type Registration = TreeEvent | PendingDeparture;

export const getPath = (source: Registration): string =>
  'node' in source ? source.node.path : source.path;

/** The changes of one log entry. It decodes each registration at most once, for all indexes. */
export class AppliedEntry {
  /** Undefined if the entry was skipped. */
  readonly revision: Revision | undefined;
  /** The timestamp of the entry, in Unix milliseconds. */
  readonly time: number;
  readonly events: readonly TreeEvent[];
  readonly departures: readonly PendingDeparture[];
  #specs: Map<Registration, DecodedSpec> | undefined;

  constructor({ applied, events, departures = [] }: ApplyResult, time: number) {
    this.revision = applied?.revision;
    this.time = time;
    this.events = events;
    this.departures = departures;
  }

  /** Returns the registration in an event or a departure, or undefined if it has other data. */
  getSpec(source: Registration): DecodedSpec {
    this.#specs ??= new Map();
    if (!this.#specs.has(source)) {
      const path = getPath(source);
      const service = lastPathSegment(parentPath(path)!);
      this.#specs.set(source, decodeSpec(service, lastPathSegment(path), source.data));
    }
    return this.#specs.get(source);
  }

  /** Returns the instance after an event, or undefined if its node is gone or has other data. */
  getInstance(event: TreeEvent): Instance | undefined {
    const spec = event.type === 'deleted' ? undefined : this.getSpec(event);
    return spec && buildInstance(spec, event);
  }
}
