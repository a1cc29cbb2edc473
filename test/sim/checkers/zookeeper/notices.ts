/**
 * Derives from the ground truth the ZooKeeper watch events that should have fired, and which kinds
 * of watch each one triggers.
 */
import type { EventBatch, TreeEvent } from '../../../../src/model/event.js';
import { parentPath } from '../../../../src/model/path.js';
import { count } from '../windows.js';
import type { Told } from './log.js';

/**
 * The kinds of ZooKeeper watch: data, existence, child, persistent and persistent recursive.
 * Clients keep one list per kind, and send the lists again when they reconnect.
 */
export const LISTS = ['data', 'exist', 'child', 'persistent', 'recursive'] as const;
export type List = (typeof LISTS)[number];
export type Notice = Omit<Told, 'type'>;

export const CREATED = 1;
export const DELETED = 2;
const DATA_CHANGED = 3;
const CHILDREN_CHANGED = 4;
const KINDS = {
  created: CREATED,
  deleted: DELETED,
  changed: DATA_CHANGED,
  overridden: DATA_CHANGED,
} as const;

export function concerns(list: List, top: string, { kind, path }: Omit<Notice, 'zxid'>): boolean {
  switch (list) {
    case 'data':
    case 'exist':
      return path === top && kind !== CHILDREN_CHANGED;
    case 'child':
      return path === top && (kind === CHILDREN_CHANGED || kind === DELETED);
    case 'persistent':
      return path === top;
    case 'recursive':
      return kind !== CHILDREN_CHANGED && (path === top || path.startsWith(`${top}/`));
  }
}

export class Notices {
  readonly #batches: readonly { readonly zxid: number; readonly notices: readonly Notice[] }[];

  constructor(batches: readonly EventBatch[]) {
    this.#batches = batches.map(({ revision, events }) => ({
      zxid: revision,
      notices: events.flatMap(noticesOf),
    }));
  }

  /** Yields the expected events with a zxid after `after`, up to and including `upTo`. */
  *between(after: number, upTo: number): Iterable<Notice> {
    const batches = this.#batches;
    for (let i = count(batches, ({ zxid }) => zxid <= after); i < batches.length; i++) {
      if (batches[i]!.zxid > upTo) return;
      yield* batches[i]!.notices;
    }
  }

  *meantFor(list: List, path: string, [after, upTo]: readonly [number, number]): Iterable<Notice> {
    for (const notice of this.between(after, upTo)) if (concerns(list, path, notice)) yield notice;
  }
}

/**
 * Returns the ZooKeeper events for a tree event: one for the node and, for a create or delete, one
 * for its parent's children.
 */
function noticesOf({ type, path, revision: zxid }: TreeEvent): readonly Notice[] {
  const own: Notice = { kind: KINDS[type], path, zxid };
  const parent = parentPath(path);
  if (type === 'changed' || type === 'overridden' || parent === undefined) return [own];
  return [own, { kind: CHILDREN_CHANGED, path: parent, zxid }];
}

export function nameOf({ kind, path, zxid }: Notice): string {
  return `${['', 'created', 'deleted', 'dataChanged', 'childrenChanged'][kind]} ${path} at ${zxid}`;
}
