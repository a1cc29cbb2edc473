/**
 * Translates node events into instance joins, changes and leaves for one subscriber, without
 * caching the instances. If the subscriber has a filter, it tracks instance ids to know what the
 * subscriber has seen: the ids that were sent or, if the subscriber resumed without a snapshot, the
 * ids that the filter excluded.
 */
import { buildInstance, decodeHostPort, decodeInstance } from '../codec/instance.js';
import type { EventBatch, TreeEvent } from '../model/event.js';
import { NO_INDEX, type Revision } from '../model/id-types.js';
import type { Instance, InstanceFilter } from '../model/instance.js';
import type { TreeNode } from '../model/node.js';
import { lastPathSegment, parentPath } from '../model/path.js';
import { classifyChange, type InstanceChange } from './instance-changes.js';
import { matchesFilter } from './instance-filter.js';
import { applySpecDefaults } from './registration-spec.js';

export class InstanceEventTranslator {
  readonly #filter: InstanceFilter | undefined;
  /** The ids sent to the subscriber. Undefined until it receives a snapshot. */
  #sentIds: Set<string> | undefined;
  /**
   * The ids of the instances that the subscriber's filter excluded when they were last seen. Used
   * only until the subscriber receives a snapshot.
   */
  readonly #filteredOutIds = new Set<string>();

  constructor(filter?: InstanceFilter) {
    this.#filter = filter;
  }

  /** Starts a snapshot. Pass its chunks to `filterSnapshot`. */
  beginSnapshot(): void {
    if (this.#filter !== undefined) this.#sentIds = new Set();
    this.#filteredOutIds.clear();
  }

  /** Returns the snapshot nodes that pass the filter, and records their ids as sent. */
  filterSnapshot(nodes: readonly TreeNode[]): readonly TreeNode[] {
    if (this.#filter === undefined) return nodes;
    return nodes.filter((node) => {
      const instance = decodeInstance(node);
      if (instance === undefined || !matchesFilter(instance, this.#filter)) return false;
      this.#sentIds?.add(instance.id);
      return true;
    });
  }

  /**
   * Translates one event. If earlier events were coalesced, `wasRegistered` says whether the
   * instance was registered when the subscriber was last notified of it.
   */
  translate(event: TreeEvent, wasRegistered?: boolean): InstanceChange | undefined {
    const { type, cause, revision } = event;
    const instance = decodeInstance(event);
    const wasSent = this.#wasSent(event, wasRegistered ?? wasRegisteredBefore(event, instance));
    const before = wasSent ? (instance ?? createStubInstance(event)) : undefined;
    const current = type === 'deleted' ? undefined : instance;
    const change = classifyChange({ type, cause, revision, before, current }, this.#filter);
    if (this.#filter !== undefined) this.#trackId(event, change);
    return change;
  }

  #wasSent({ path }: TreeEvent, wasRegistered: boolean): boolean {
    if (this.#filter === undefined) return wasRegistered;
    const id = lastPathSegment(path);
    return this.#sentIds?.has(id) ?? (wasRegistered && !this.#filteredOutIds.has(id));
  }

  #trackId({ type, path }: TreeEvent, change: InstanceChange | undefined): void {
    const id = lastPathSegment(path);
    const isVisible = change !== undefined && change.type !== 'leave';
    if (this.#sentIds === undefined) {
      if (isVisible || type === 'deleted') this.#filteredOutIds.delete(id);
      else this.#filteredOutIds.add(id);
    } else if (isVisible) this.#sentIds.add(id);
    else this.#sentIds.delete(id);
  }
}

/**
 * Returns whether the instance was registered just before the event. Pass `instance` if the event
 * is already decoded.
 */
function wasRegisteredBefore(event: TreeEvent, instance?: Instance): boolean {
  if (isNew(event)) return false;
  // Only a `changed` event writes data. Any other event carries the data that the node had before.
  return event.type === 'changed' || (instance ?? decodeHostPort(event.data)) !== undefined;
}

/** Returns whether the node held no instance, or did not exist, before the event. */
function isNew({ type, wasVacant }: TreeEvent): boolean {
  return type === 'created' || wasVacant === true;
}

/**
 * Builds a stub with only the service name and id, for a node that no longer holds a valid
 * instance.
 */
function createStubInstance({ path, stat, revision }: TreeEvent): Instance {
  const name = { service: lastPathSegment(parentPath(path) ?? path), id: lastPathSegment(path) };
  const emptyFields = { address: '', port: 0, protocol: '', weight: 0, state: 'DOWN' } as const;
  return {
    ...buildInstance(applySpecDefaults({ ...name, ...emptyFields }), { stat }),
    revision,
    url: '',
  };
}

interface PendingChange {
  /**
   * The earliest buffered event for this instance. It shows whether the instance was registered
   * when the subscriber was last notified.
   */
  readonly first: TreeEvent;
  /** The event that deleted the instance, if any. */
  readonly deleteEvent: TreeEvent | undefined;
  /** The event with the instance's current state. Undefined if it is now deleted. */
  readonly current: TreeEvent | undefined;
}

/**
 * An event buffered for a slow subscriber, and whether the subscriber was last notified that the
 * event's instance is registered.
 */
export interface BacklogEvent {
  readonly event: TreeEvent;
  readonly wasRegistered: boolean;
}

export interface BacklogBatch {
  readonly events: readonly BacklogEvent[];
  /** The batch covers all changes up to this revision. */
  readonly revision: Revision;
  /** True if changes from several revisions were merged. */
  readonly coalesced: boolean;
}

/**
 * Coalescing buffer of instance events for a slow subscriber under backpressure. It keeps only the
 * net change of each instance. An instance that joined and left in the meantime is omitted; one
 * that left and registered again yields a leave and a join. Its size is bounded by the number of
 * instances when buffering began plus the number now.
 */
export class InstanceBacklog {
  readonly #path: string;
  #byPath = new Map<string, PendingChange>();
  #revision: Revision = NO_INDEX;
  #batchCount = 0;

  /** Creates an empty event buffer for the service whose node is at `path`. */
  constructor(path: string) {
    this.#path = path;
  }

  get size(): number {
    return this.#byPath.size;
  }

  get isEmpty(): boolean {
    return this.#batchCount === 0;
  }

  add(batch: EventBatch): void {
    this.#revision = batch.revision;
    this.#batchCount++;
    for (const event of batch.events)
      if (parentPath(event.path) === this.#path) this.#addEvent(event);
  }

  clear(): void {
    this.#byPath = new Map();
    this.#batchCount = 0;
  }

  /** Removes and returns all buffered events in log order. */
  take(): BacklogBatch {
    const events = [...this.#byPath.values()].flatMap(toBacklogEvents).sort(compareByLogPosition);
    const batch = { events, revision: this.#revision, coalesced: this.#batchCount > 1 };
    this.clear();
    return batch;
  }

  #addEvent(event: TreeEvent): void {
    const { path } = event;
    const { first, deleteEvent } = this.#byPath.get(path) ?? {
      first: event,
      deleteEvent: undefined,
    };
    if (event.type !== 'deleted') this.#byPath.set(path, { first, deleteEvent, current: event });
    else if (isNew(first)) this.#byPath.delete(path);
    else this.#byPath.set(path, { first, deleteEvent: deleteEvent ?? event, current: undefined });
  }
}

function toBacklogEvents({ first, deleteEvent, current }: PendingChange): BacklogEvent[] {
  const wasRegistered = wasRegisteredBefore(first);
  const events: BacklogEvent[] =
    deleteEvent === undefined ? [] : [{ event: deleteEvent, wasRegistered }];
  if (current !== undefined)
    events.push({ event: current, wasRegistered: wasRegistered && deleteEvent === undefined });
  return events;
}

function compareByLogPosition({ event: a }: BacklogEvent, { event: b }: BacklogEvent): number {
  return a.revision - b.revision || a.ordinal - b.ordinal;
}
