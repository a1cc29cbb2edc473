/**
 * One watch of a raw simulated client, across all its connections. It records every delivery as the
 * application would receive it, and resumes on each new member from the last revision that it has
 * seen. It performs no checks itself.
 */

import type { EventBatch } from '../../../../src/model/event.js';
import { asRevision } from '../../../../src/model/ids.js';
import type { TreeNode } from '../../../../src/model/node.js';
import type { Delivery, WatchScope } from '../../../../src/server/service.js';
import type { WatchRecorder } from '../../checkers/watch-recorder.js';
import type { Question } from './link.js';

type Snapshot = Extract<Delivery, { readonly type: 'snapshot' }>;

export interface WatchPlace {
  readonly path: string;
  readonly scope: Exclude<WatchScope, 'names'>;
  readonly start: 'now' | 'snapshot' | number;
}

interface Scan {
  readonly nodes: Map<string, TreeNode>;
  isComplete: boolean;
  marked: boolean;
}

export class RawWatch {
  /** Identifies the watch on every connection. */
  readonly id: number;
  readonly place: WatchPlace;
  /** The revision up to which all events have been delivered. */
  revision: number;
  isEnded = false;
  /**
   * The watched nodes, as built from the deliveries. It is valid only if the watch started with a
   * snapshot.
   */
  nodes = new Map<string, TreeNode>();
  readonly #record: WatchRecorder;
  /**
   * For a watch that starts at `now`: the revision that its client had already seen. Events up to
   * it are suppressed, even if the member lags.
   */
  #quietTo = 0;
  #needsSnapshot: boolean;
  hasShown = false;
  #hasBegun = false;
  /** Whether the member has confirmed the watch on the current connection. */
  #isStarted = false;
  #scan: Scan | undefined;

  constructor(id: number, place: WatchPlace, record: WatchRecorder) {
    const { start } = place;
    this.id = id;
    this.place = place;
    this.#record = record;
    this.#needsSnapshot = start === 'snapshot';
    this.revision = typeof start === 'number' ? start : 0;
  }

  /**
   * Builds the request that starts or resumes the watch on a member. `seenRevision` is the newest
   * revision that the client has observed.
   */
  question(seen: number): Question {
    const { path, scope, start } = this.place;
    const base = { type: 'watch', timeoutMs: 5_000, watch: this.id, path, scope } as const;
    if (this.#hasBegun) this.#record.resumed(this.#needsSnapshot ? 0 : this.revision);
    if (this.#needsSnapshot) return { ...base, start: 'snapshot' };
    if (start !== 'now' || this.#hasBegun) return { ...base, start: asRevision(this.revision) };
    this.#quietTo = seen;
    return { ...base, start: 'now' };
  }

  /**
   * Ignores bookmarks and stale notices from a new connection until the watch has started on it.
   */
  detach(): void {
    this.#isStarted = false;
  }

  /**
   * Called when the client leaves a connection. Discards a partial snapshot, and waits for the
   * watch to start on the next connection.
   */
  left(): void {
    this.#isStarted = false;
    this.#scan = undefined;
  }

  /** Called when the member confirms that the watch has started at this revision. */
  started(revision: number): void {
    this.#isStarted = true;
    const isNow = this.place.start === 'now' && !this.#hasBegun;
    this.#hasBegun = true;
    if (isNow) this.revision = Math.max(this.#quietTo, revision);
  }

  hear(batch: EventBatch): void {
    if (this.isEnded) return;
    if (this.#scan !== undefined) return this.#merge(this.#scan, batch);
    if (batch.revision <= this.#quietTo) return;
    this.revision = Math.max(this.revision, batch.revision);
    this.#apply(this.nodes, batch);
    this.#record.events(batch);
  }

  show({ nodes, revision, complete, resync, isForeign, restarted }: Snapshot): void {
    if (this.isEnded) return;
    if (isForeign) this.#startOver();
    if (this.#scan === undefined || this.#scan.isComplete || restarted)
      this.#scan = { nodes: new Map(), isComplete: false, marked: false };
    for (const node of nodes) this.#scan.nodes.set(node.path, node);
    this.#scan.isComplete = complete;
    this.#scan.marked ||= resync;
    this.#showWhenCaughtUp(this.#scan, revision);
  }

  /**
   * Resets the watch when this cluster never had the revision to resume from. The next snapshot is
   * then accepted, however old it is.
   */
  #startOver(): void {
    this.revision = 0;
    this.#needsSnapshot = true;
    this.hasShown = true;
  }

  bookmark(revision: number): void {
    if (this.isEnded || !this.#isStarted) return;
    if (this.#scan !== undefined) this.#showWhenCaughtUp(this.#scan, revision);
    if (this.#scan !== undefined || this.#needsSnapshot || revision <= this.#quietTo) return;
    this.revision = Math.max(this.revision, revision);
    this.#record.bookmark(revision);
  }

  stale(): void {
    if (!this.isEnded && this.#isStarted) this.#record.stale();
  }

  end(how: Parameters<WatchRecorder['end']>[0]): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.#record.end(how);
  }

  abandon(): void {
    if (!this.isEnded) this.#record.abandon();
  }

  /**
   * Merges events into a snapshot that is still being received, or that has not caught up with the
   * revision delivered earlier.
   */
  #merge(scan: Scan, batch: EventBatch): void {
    this.#apply(scan.nodes, batch);
    this.#showWhenCaughtUp(scan, batch.revision);
  }

  /**
   * Delivers a complete snapshot once it has reached the last delivered revision. Until then,
   * events from a lagging member are merged without being delivered.
   */
  #showWhenCaughtUp(scan: Scan, revision: number): void {
    if (!scan.isComplete || revision < this.revision) return;
    const resync = scan.marked || this.hasShown;
    this.#scan = undefined;
    this.#needsSnapshot = false;
    this.hasShown = true;
    this.revision = revision;
    this.nodes = scan.nodes;
    this.#record.snapshot({ revision, nodes: [...scan.nodes.values()], resync });
  }

  #apply(nodes: Map<string, TreeNode>, { events }: EventBatch): void {
    for (const { type, path, data, stat, override } of events)
      if (type === 'deleted') nodes.delete(path);
      else nodes.set(path, { path, data, stat, ...(override !== undefined && { override }) });
  }
}
