/**
 * What one reader of a service is told, when its instances are not kept for it: an event says by itself whether
 * its instance was on the roll before. With a filter, ids are kept: of those that the reader was told of, once it
 * was shown the whole; until then of those that did not pass, and any other may be one that it was told of.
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
  /** Ids that it was told of; undefined until it is shown the whole. */
  #inside: Set<string> | undefined;
  /** Until then: ids that did not pass when they were seen last. */
  readonly #outside = new Set<string>();

  constructor(filter?: InstanceFilter) {
    this.#filter = filter;
  }

  /** A snapshot begins; its parts follow by `show`. */
  startOver(): void {
    if (this.#filter !== undefined) this.#inside = new Set();
    this.#outside.clear();
  }

  /** The nodes that pass the filter. */
  show(nodes: readonly TreeNode[]): readonly TreeNode[] {
    if (this.#filter === undefined) return nodes;
    return nodes.filter((node) => {
      const instance = decodeInstance(node);
      if (instance === undefined || !passes(instance, this.#filter)) return false;
      this.#inside?.add(instance.id);
      return true;
    });
  }

  /** `wasThere`: on the roll when the reader was told of it last, if that was not right before the event. */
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

/** Right before the event. `shown`: the instance that it shows, for who has looked. */
function wasOnRoll(event: TreeEvent, shown?: Instance): boolean {
  if (isNew(event)) return false;
  // Unless it was written, the node holds what it held before.
  return event.type === 'changed' || (shown ?? decodePlace(event.data)) !== undefined;
}

/** Neither the node nor an instance in it was there before. */
function isNew({ type, wasVacant }: TreeEvent): boolean {
  return type === 'created' || wasVacant === true;
}

/** Of a node that no longer holds an instance there is only the name to say. */
function bare({ path, stat, revision }: TreeEvent): Instance {
  const name = { service: nameOf(parentPath(path) ?? path), id: nameOf(path) };
  const nowhere = { address: '', port: 0, protocol: '', weight: 0, state: 'DOWN' } as const;
  return { ...instanceAt(wholeSpec({ ...name, ...nowhere }), { stat }), revision, url: '' };
}

interface Waiting {
  /** What happened first since the reader was told of it last. */
  readonly first: TreeEvent;
  /** The event by which it left, if it did. */
  readonly left: TreeEvent | undefined;
  /** What it is now; undefined when it is not. */
  readonly now: TreeEvent | undefined;
}

/** An event, and whether its instance was on the roll as the reader knows it. */
export interface Waited {
  readonly event: TreeEvent;
  readonly wasThere: boolean;
}

export interface Caught {
  readonly waited: readonly Waited[];
  /** All that happened up to here is in it. */
  readonly revision: Revision;
  /** Changes of several revisions were merged. */
  readonly coalesced: boolean;
}

/**
 * What a reader of the roll has not been told while it takes no more: of each instance where it stands now,
 * against what the reader was told last. An instance that came and went meanwhile is not mentioned; one that went
 * and came again (another creation) leaves and joins. Bounded by the instances there were when it began and those
 * there are now.
 */
export class RollBacklog {
  readonly #path: string;
  #byPath = new Map<string, Waiting>();
  #revision: Revision = NO_INDEX;
  #batches = 0;

  /** `path`: of the service. */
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

  /** All of it, in the order in which it happened. */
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
