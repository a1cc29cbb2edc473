/**
 * Translates tree events into instance changes for one subscriber without caching the instances,
 * because each event says whether its instance was registered before. With a filter, it tracks ids.
 * After a snapshot, these are the ids sent to the subscriber. Before one, they are the ids that
 * failed the filter, and any other id may have been sent.
 */
import { decodeInstance, decodePlace, instanceAt } from '../codec/instance.js';
import type { EventBatch, TreeEvent } from '../model/event.js';
import { NO_INDEX, type Revision } from '../model/ids.js';
import type { Instance, InstanceFilter } from '../model/instance.js';
import type { TreeNode } from '../model/node.js';
import { nameOf, parentPath } from '../model/path.js';
import { changeOf, type RollChange } from './changes.js';
import { passes } from './filter.js';
import { wholeSpec } from './spec.js';

export class RollReader {
  readonly #filter: InstanceFilter | undefined;
  /** The ids sent to the subscriber. Undefined until it receives a snapshot. */
  #inside: Set<string> | undefined;
  /** Before the first snapshot: the ids that failed the filter when they were last seen. */
  readonly #outside = new Set<string>();

  constructor(filter?: InstanceFilter) {
    this.#filter = filter;
  }

  /** Starts a snapshot. Pass its chunks to `filterSnapshot`. */
  startOver(): void {
    if (this.#filter !== undefined) this.#inside = new Set();
    this.#outside.clear();
  }

  /** Returns the snapshot nodes that pass the filter, and records their ids as sent. */
  show(nodes: readonly TreeNode[]): readonly TreeNode[] {
    if (this.#filter === undefined) return nodes;
    return nodes.filter((node) => {
      const instance = decodeInstance(node);
      if (instance === undefined || !passes(instance, this.#filter)) return false;
      this.#inside?.add(instance.id);
      return true;
    });
  }

  /**
   * Translates one event. If earlier events were coalesced, `wasRegistered` says whether the
   * instance was registered when the subscriber was last notified of it.
   */
  see(event: TreeEvent, wasThere?: boolean): RollChange | undefined {
    const { type, cause, revision } = event;
    const shown = decodeInstance(event);
    const wasTold = this.#wasTold(event, wasThere ?? wasOnRoll(event, shown));
    const before = wasTold ? (shown ?? bare(event)) : undefined;
    const now = type === 'deleted' ? undefined : shown;
    const change = changeOf({ type, cause, revision, before, now }, this.#filter);
    if (this.#filter !== undefined) this.#note(event, change);
    return change;
  }

  #wasTold({ path }: TreeEvent, wasThere: boolean): boolean {
    if (this.#filter === undefined) return wasThere;
    const id = nameOf(path);
    return this.#inside?.has(id) ?? (wasThere && !this.#outside.has(id));
  }

  #note({ type, path }: TreeEvent, change: RollChange | undefined): void {
    const id = nameOf(path);
    const isInside = change !== undefined && change.type !== 'leave';
    if (this.#inside === undefined) {
      if (isInside || type === 'deleted') this.#outside.delete(id);
      else this.#outside.add(id);
    } else if (isInside) this.#inside.add(id);
    else this.#inside.delete(id);
  }
}

/**
 * Returns whether the instance was registered just before the event. Pass `instance` if the event
 * is already decoded.
 */
function wasOnRoll(event: TreeEvent, shown?: Instance): boolean {
  if (isNew(event)) return false;
  // Only a `changed` event writes data. Any other event carries the data that the node had before.
  return event.type === 'changed' || (shown ?? decodePlace(event.data)) !== undefined;
}

/** Returns whether the node held no instance, or did not exist, before the event. */
function isNew({ type, wasVacant }: TreeEvent): boolean {
  return type === 'created' || wasVacant === true;
}

/**
 * Builds a stub with only the service name and id, for a node that no longer holds a valid
 * instance.
 */
function bare({ path, stat, revision }: TreeEvent): Instance {
  const name = { service: nameOf(parentPath(path) ?? path), id: nameOf(path) };
  const nowhere = { address: '', port: 0, protocol: '', weight: 0, state: 'DOWN' } as const;
  return { ...instanceAt(wholeSpec({ ...name, ...nowhere }), { stat }), revision, url: '' };
}

interface Waiting {
  /** The first event for this instance since the subscriber was last notified of it. */
  readonly first: TreeEvent;
  /** The event that deleted the instance, if any. */
  readonly left: TreeEvent | undefined;
  /** The event with the instance's current state. Undefined if it is now deleted. */
  readonly now: TreeEvent | undefined;
}

/** A buffered event, and whether its instance was registered as far as the subscriber knows. */
export interface Waited {
  readonly event: TreeEvent;
  readonly wasThere: boolean;
}

export interface Caught {
  readonly waited: readonly Waited[];
  /** The batch covers all changes up to this revision. */
  readonly revision: Revision;
  /** True if changes from several revisions were merged. */
  readonly coalesced: boolean;
}

/**
 * Coalescing buffer for a slow subscriber under backpressure. It holds each instance's latest state
 * relative to what the subscriber last received. An instance that joined and left in the meantime
 * is omitted; one that left and registered again yields a leave and a join. Its size is bounded by
 * the number of instances at the start plus the number now.
 */
export class RollBacklog {
  readonly #path: string;
  #byPath = new Map<string, Waiting>();
  #revision: Revision = NO_INDEX;
  #batches = 0;

  /** `path` is the path of the service's node. */
  constructor(path: string) {
    this.#path = path;
  }

  get size(): number {
    return this.#byPath.size;
  }

  get isEmpty(): boolean {
    return this.#batches === 0;
  }

  add(batch: EventBatch): void {
    this.#revision = batch.revision;
    this.#batches++;
    for (const event of batch.events)
      if (parentPath(event.path) === this.#path) this.#addEvent(event);
  }

  clear(): void {
    this.#byPath = new Map();
    this.#batches = 0;
  }

  /** Removes and returns all buffered events in log order. */
  take(): Caught {
    const waited = [...this.#byPath.values()].flatMap(waitedOf).sort(byPlace);
    const caught = { waited, revision: this.#revision, coalesced: this.#batches > 1 };
    this.clear();
    return caught;
  }

  #addEvent(event: TreeEvent): void {
    const { path } = event;
    const { first, left } = this.#byPath.get(path) ?? { first: event, left: undefined };
    if (event.type !== 'deleted') this.#byPath.set(path, { first, left, now: event });
    else if (isNew(first)) this.#byPath.delete(path);
    else this.#byPath.set(path, { first, left: left ?? event, now: undefined });
  }
}

function waitedOf({ first, left, now }: Waiting): Waited[] {
  const wasThere = wasOnRoll(first);
  const waited: Waited[] = left === undefined ? [] : [{ event: left, wasThere }];
  if (now !== undefined) waited.push({ event: now, wasThere: wasThere && left === undefined });
  return waited;
}

function byPlace({ event: a }: Waited, { event: b }: Waited): number {
  return a.revision - b.revision || a.ordinal - b.ordinal;
}
