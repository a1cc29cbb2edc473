/**
 * One watch of a raw simulated client, across all its connections. It records every delivery as the
 * application would receive it, and resumes on each new member from the last revision that it has
 * seen. It performs no checks itself.
 */

import type { EventBatch } from '../../../../src/common/model/event.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import type { Delivery, WatchScope } from '../../../../src/server/member/member-api.js';
import type { WatchRecorder } from '../../checkers/watch-recorder.js';
import type { UnsentRequest } from './link.js';

type Snapshot = Extract<Delivery, { readonly type: 'snapshot' }>;

export interface WatchTarget {
  readonly path: string;
  readonly scope: Exclude<WatchScope, 'names'>;
  readonly start: 'now' | 'snapshot' | number;
}

interface PartialSnapshot {
  readonly nodes: Map<string, TreeNode>;
  isComplete: boolean;
  marked: boolean;
}

export class RawWatch {
  /** Identifies the watch on every connection. */
  readonly id: number;
  readonly target: WatchTarget;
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
  #suppressThrough = 0;
  #needsSnapshot: boolean;
  hasDeliveredSnapshot = false;
  #hasEverStarted = false;
  /** Whether the member has confirmed the watch on the current connection. */
  #isStarted = false;
  #partialSnapshot: PartialSnapshot | undefined;

  constructor(id: number, target: WatchTarget, record: WatchRecorder) {
    const { start } = target;
    this.id = id;
    this.target = target;
    this.#record = record;
    this.#needsSnapshot = start === 'snapshot';
    this.revision = typeof start === 'number' ? start : 0;
  }

  /**
   * Builds the request that starts or resumes the watch on a member. `seenRevision` is the newest
   * revision that the client has observed.
   */
  createRequest(seenRevision: number): UnsentRequest {
    const { path, scope, start } = this.target;
    const base = { type: 'watch', timeoutMs: 5_000, watch: this.id, path, scope } as const;
    if (this.#hasEverStarted) this.#record.resumed(this.#needsSnapshot ? 0 : this.revision);
    if (this.#needsSnapshot) return { ...base, start: 'snapshot' };
    if (start !== 'now' || this.#hasEverStarted)
      return { ...base, start: asRevision(this.revision) };
    this.#suppressThrough = seenRevision;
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
  onConnectionLeft(): void {
    this.#isStarted = false;
    this.#partialSnapshot = undefined;
  }

  /** Called when the member confirms that the watch has started at this revision. */
  onStarted(revision: number): void {
    this.#isStarted = true;
    const isNow = this.target.start === 'now' && !this.#hasEverStarted;
    this.#hasEverStarted = true;
    if (isNow) this.revision = Math.max(this.#suppressThrough, revision);
  }

  onEvents(batch: EventBatch): void {
    if (this.isEnded) return;
    if (this.#partialSnapshot !== undefined) return this.#merge(this.#partialSnapshot, batch);
    if (batch.revision <= this.#suppressThrough) return;
    this.revision = Math.max(this.revision, batch.revision);
    this.#apply(this.nodes, batch);
    this.#record.events(batch);
  }

  onSnapshot({ nodes, revision, complete, resync, isEpochChanged, restarted }: Snapshot): void {
    if (this.isEnded) return;
    if (isEpochChanged) this.#resetForForeignCluster();
    if (this.#partialSnapshot === undefined || this.#partialSnapshot.isComplete || restarted)
      this.#partialSnapshot = { nodes: new Map(), isComplete: false, marked: false };
    for (const node of nodes) this.#partialSnapshot.nodes.set(node.path, node);
    this.#partialSnapshot.isComplete = complete;
    this.#partialSnapshot.marked ||= resync;
    this.#deliverWhenCaughtUp(this.#partialSnapshot, revision);
  }

  /**
   * Resets the watch when this cluster never had the revision to resume from. The next snapshot is
   * then accepted, however old it is.
   */
  #resetForForeignCluster(): void {
    this.revision = 0;
    this.#needsSnapshot = true;
    this.hasDeliveredSnapshot = true;
  }

  bookmark(revision: number): void {
    if (this.isEnded || !this.#isStarted) return;
    if (this.#partialSnapshot !== undefined)
      this.#deliverWhenCaughtUp(this.#partialSnapshot, revision);
    if (
      this.#partialSnapshot !== undefined ||
      this.#needsSnapshot ||
      revision <= this.#suppressThrough
    )
      return;
    this.revision = Math.max(this.revision, revision);
    this.#record.bookmark(revision);
  }

  stale(): void {
    if (!this.isEnded && this.#isStarted) this.#record.stale();
  }

  end(reason: Parameters<WatchRecorder['end']>[0]): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.#record.end(reason);
  }

  abandon(): void {
    if (!this.isEnded) this.#record.abandon();
  }

  /**
   * Merges events into a snapshot that is still being received, or that has not caught up with the
   * revision delivered earlier.
   */
  #merge(snapshot: PartialSnapshot, batch: EventBatch): void {
    this.#apply(snapshot.nodes, batch);
    this.#deliverWhenCaughtUp(snapshot, batch.revision);
  }

  /**
   * Delivers a complete snapshot once it has reached the last delivered revision. Until then,
   * events from a lagging member are merged without being delivered.
   */
  #deliverWhenCaughtUp(snapshot: PartialSnapshot, revision: number): void {
    if (!snapshot.isComplete || revision < this.revision) return;
    const resync = snapshot.marked || this.hasDeliveredSnapshot;
    this.#partialSnapshot = undefined;
    this.#needsSnapshot = false;
    this.hasDeliveredSnapshot = true;
    this.revision = revision;
    this.nodes = snapshot.nodes;
    this.#record.snapshot({ revision, nodes: [...snapshot.nodes.values()], resync });
  }

  #apply(nodes: Map<string, TreeNode>, { events }: EventBatch): void {
    for (const { type, path, data, stat, override } of events)
      if (type === 'deleted') nodes.delete(path);
      else nodes.set(path, { path, data, stat, ...(override !== undefined && { override }) });
  }
}
