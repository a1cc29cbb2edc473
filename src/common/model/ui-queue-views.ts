/** View models of the web UI for locks, semaphores, elections and groups. */
import type { Contender, KeyStatus, Queue } from './queues.js';

/** Up to 200 rows of a list, and their position in it. */
interface Rows<Row> {
  readonly rows: readonly Row[];
  readonly from: number;
  readonly matching: number;
}

/** A queue with its first contenders. */
export type QueueRow = Omit<Queue, 'keys' | 'sampledKeys'>;

/** Query parameters: `find`, and `from` and `groupsFrom` for the two lists. */
export interface QueueListing {
  /** The groups with keys that do not run come first. */
  readonly groups: Rows<QueueRow>;
  /** Locks, semaphores and elections. */
  readonly locks: Rows<QueueRow>;
  /** True if the viewer may read only some paths. */
  readonly isPartial: boolean;
  /** True if there are more queues than the member reads for one view. */
  readonly isTruncated: boolean;
}

/** The first keys of an owner, those that do not run first, and the number of all. */
export interface KeySample {
  readonly keys: readonly Pick<KeyStatus, 'key' | 'state' | 'since'>[];
  readonly count: number;
}

export interface ContenderRow extends Contender {
  /** Set for a participant of a group. */
  readonly sample?: KeySample;
}

/** Query parameters: `path` and `from`, and for a group's keys `find`, `owner` and `keysFrom`. */
export interface QueueDetails {
  /** Absent if nothing is at the path. A lock exists only while a client holds or awaits it. */
  readonly queue?: Omit<QueueRow, 'contenders'>;
  readonly contenders: Rows<ContenderRow>;
  readonly unowned: KeySample;
  /** The keys that `find` or `owner` selects, or else those without a running owner. */
  readonly keys: Rows<KeyStatus>;
}

/** The queue to which a node of the tree belongs. `key` is set for the node of a group's key. */
export interface QueuePanel extends QueueRow {
  readonly key?: KeyStatus;
}

export interface FoundQueues {
  readonly queues: readonly QueueRow[];
  /** Exact matches come first. */
  readonly keys: readonly (KeyStatus & Pick<Queue, 'path'>)[];
  readonly hasMore: boolean;
}
