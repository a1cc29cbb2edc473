/**
 * Derives from the ground truth the ZooKeeper watch events that should have fired, and which kinds
 * of watch each one triggers.
 */
import type { EventBatch, TreeEvent } from '../../../../src/common/model/event.js';
import { parentPath } from '../../../../src/common/model/path.js';
import { countPrefix } from '../revision-windows.js';
import type { WatchEventLine } from './log.js';

/**
 * The kinds of ZooKeeper watch: data, existence, child, persistent and persistent recursive.
 * Clients keep one list per kind, and send the lists again when they reconnect.
 */
export const WATCH_KINDS = ['data', 'exist', 'child', 'persistent', 'recursive'] as const;
export type WatchKind = (typeof WATCH_KINDS)[number];
export type ExpectedEvent = Omit<WatchEventLine, 'type'>;

export const CREATED = 1;
export const DELETED = 2;
const DATA_CHANGED = 3;
const CHILDREN_CHANGED = 4;
const EVENT_TYPE_CODES = {
  created: CREATED,
  deleted: DELETED,
  changed: DATA_CHANGED,
  overridden: DATA_CHANGED,
  healthChanged: DATA_CHANGED,
} as const;

export function triggersWatch(
  watchKind: WatchKind,
  watchPath: string,
  { kind, path }: Omit<ExpectedEvent, 'zxid'>,
): boolean {
  switch (watchKind) {
    case 'data':
    case 'exist':
      return path === watchPath && kind !== CHILDREN_CHANGED;
    case 'child':
      return path === watchPath && (kind === CHILDREN_CHANGED || kind === DELETED);
    case 'persistent':
      return path === watchPath;
    case 'recursive':
      return kind !== CHILDREN_CHANGED && (path === watchPath || path.startsWith(`${watchPath}/`));
  }
}

export class ExpectedEvents {
  readonly #batches: readonly {
    readonly zxid: number;
    readonly expectedEvents: readonly ExpectedEvent[];
  }[];

  constructor(batches: readonly EventBatch[]) {
    this.#batches = batches.map(({ revision, events }) => ({
      zxid: revision,
      expectedEvents: events.flatMap(toExpectedEvents),
    }));
  }

  /** Yields the expected events with a zxid after `after`, up to and including `upTo`. */
  *between(after: number, upTo: number): Iterable<ExpectedEvent> {
    const batches = this.#batches;
    for (let i = countPrefix(batches, ({ zxid }) => zxid <= after); i < batches.length; i++) {
      if (batches[i]!.zxid > upTo) return;
      yield* batches[i]!.expectedEvents;
    }
  }

  *forWatch(
    watchKind: WatchKind,
    path: string,
    [after, upTo]: readonly [number, number],
  ): Iterable<ExpectedEvent> {
    for (const event of this.between(after, upTo))
      if (triggersWatch(watchKind, path, event)) yield event;
  }
}

/**
 * Returns the ZooKeeper events for a tree event: one for the node and, for a create or delete, one
 * for its parent's children.
 */
function toExpectedEvents({ type, path, revision: zxid }: TreeEvent): readonly ExpectedEvent[] {
  const nodeEvent: ExpectedEvent = { kind: EVENT_TYPE_CODES[type], path, zxid };
  const parent = parentPath(path);
  if ((type !== 'created' && type !== 'deleted') || parent === undefined) return [nodeEvent];
  return [nodeEvent, { kind: CHILDREN_CHANGED, path: parent, zxid }];
}

export function describeEvent({ kind, path, zxid }: ExpectedEvent): string {
  return `${['', 'created', 'deleted', 'dataChanged', 'childrenChanged'][kind]} ${path} at ${zxid}`;
}
