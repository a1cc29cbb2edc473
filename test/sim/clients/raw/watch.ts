/**
 * One watch of a client over all its connections: it believes every delivery, writes it down as its application would
 * be shown it, and asks each new member for what it has not seen. It judges nothing.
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
  /** Names it on every connection. */
  readonly id: number;
  readonly place: WatchPlace;
  /** Everything up to here was shown. */
  revision: number;
  isEnded = false;
  /** What stands there as far as it was told; meaningless unless it began with a snapshot. */
  nodes = new Map<string, TreeNode>();
  readonly #record: WatchRecorder;
  /** Of a watch that began now: what its client had seen by then is no news, wherever the member stands. */
  #quietTo = 0;
  #needsSnapshot: boolean;
  hasShown = false;
  #hasBegun = false;
  /** On this connection. */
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

  /** What to ask of a member, for the first time or again; `seen`: what its client has seen of anything. */
  question(seen: number): Question {
    const { path, scope, start } = this.place;
    const base = { type: 'watch', timeoutMs: 5_000, watch: this.id, path, scope } as const;
    if (this.#hasBegun) this.#record.resumed(this.#needsSnapshot ? 0 : this.revision);
    if (this.#needsSnapshot) return { ...base, start: 'snapshot' };
    if (start !== 'now' || this.#hasBegun) return { ...base, start: asRevision(this.revision) };
    this.#quietTo = seen;
    return { ...base, start: 'now' };
  }

  /** What a new connection says goes for it only once it was begun there. */
  detach(): void {
    this.#isStarted = false;
  }

  /** The connection is left: what the next one says is of no watch until it has begun there. */
  left(): void {
    this.#isStarted = false;
    this.#scan = undefined;
  }

  /** The member has begun it, at this revision. */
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

  /** Where it wanted to go on, this cluster has never been: it is shown what there is, however old. */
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

  /** Changes behind the cursor of a snapshot under way, or on the way to what was shown before. */
  #merge(scan: Scan, batch: EventBatch): void {
    this.#apply(scan.nodes, batch);
    this.#showWhenCaughtUp(scan, batch.revision);
  }

  /** A member that lags behind what was shown before is followed in silence until it has caught up. */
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
