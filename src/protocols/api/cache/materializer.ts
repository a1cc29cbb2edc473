/**
 * Materializer: keeps a materialized view up to date through a watch on this member's tree, and
 * lets polling clients and blocking queries wait for changes. The view decides what is stored and
 * how it is returned. Invariant: readers always see the complete state of one revision.
 */

import type { CatalogWaitOptions } from '../../../common/catalog/catalog-reader.js';
import { estimateInstanceBytes } from '../../../common/catalog/instance-size.js';
import type { NodeChange } from '../../../common/catalog/service-view.js';
import {
  type ServiceSnapshot,
  SnapshotAssembler,
} from '../../../common/catalog/snapshot-assembler.js';
import { decodeInstance } from '../../../common/codec/instance.js';
import { runInSlices, type Steps } from '../../../common/lib/time/time-slicing.js';
import { LOCAL_MEMBER_IDENTITY } from '../../../common/model/access.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { EventBatch } from '../../../common/model/event.js';
import { NO_INDEX } from '../../../common/model/id-types.js';
import type { Instance } from '../../../common/model/instance.js';
import {
  POLLER_IDLE_TIMEOUT_MS,
  REQUEST_TIMEOUT_MS_DEFAULT,
} from '../../../common/model/limits.js';
import type { TreeNode } from '../../../common/model/node.js';
import { ROOT } from '../../../common/model/path.js';
import type { Attachment, Delivery, ReadRequest } from '../../../server/member/member-api.js';
import { attachIsolated, type CallContext, type CallSink } from '../fault-isolation.js';
import { CATALOG_CACHE_CHANGES_MAX, VIEW_OVERHEAD_BYTES } from '../limits.js';
import { getRejection } from '../operation.js';

/** All instances at one revision, decoded from their nodes. */
export interface DecodedSnapshot {
  readonly instances: readonly Instance[];
  /** The watched node, or undefined if it does not exist. */
  readonly service: TreeNode | undefined;
  /** The nodes of all services, if the watched node is the catalog root. */
  readonly services: readonly TreeNode[];
  /** The revision at which a child was last added, written or removed. */
  readonly childrenRevision: number;
  readonly revision: number;
}

export interface WatchedChange extends NodeChange {
  /** The ID of the node's ACL at the time of the change. */
  readonly aclId: number;
}

export interface MaterializedView<State> {
  /** Path of the node to watch. */
  readonly path: string;
  readonly scope: 'subtree' | 'children';
  /** Depth of the instance nodes below `path`. */
  readonly depth: 1 | 2;
  /** Estimated memory of the contents. It is 0 for an empty view. */
  readonly bytes: number;
  /** True if the contents are the one decoded copy of each instance that the storage quota counts. */
  readonly isInQuota?: boolean;
  /** Estimated memory of the retained changes. */
  readonly changeBytes?: number;
  /**
   * Revision of the view's last change, at least 1. A blocking query with this revision waits for
   * the next change.
   */
  readonly changed: number;
  replace(snapshot: DecodedSnapshot): void;
  /** Like `replace`, for a view that takes long to build. Its state changes in the last step. */
  replaceInSteps?(snapshot: DecodedSnapshot): Steps;
  /** Applies the changes of one revision. Returns false if the visible state did not change. */
  apply(changes: readonly WatchedChange[], revision: number): boolean;
  /** Records that the view contains everything up to this revision. */
  confirm(revision: number): void;
  /** Drops old changes. Called after listeners have had the chance to read the new ones. */
  compact?(changesMax: number): void;
  getState(): State;
}

const WATCH_REQUEST = { type: 'watch', id: 1, watch: 1, timeoutMs: 0 } as const;
const SYNC_REQUEST: ReadRequest = {
  type: 'read',
  id: 2,
  timeoutMs: 0,
  query: { type: 'stat', path: ROOT },
  consistency: 'session',
  minRevision: NO_INDEX,
};

export interface ViewSubscription<State> {
  /** Resolves once the view has state to return. */
  ready(): Promise<void>;
  /** Returns the current state. Throws a RollcallError if the view has failed or was closed. */
  getState(): State;
  stop(): void;
}

export class Materializer<State = unknown> implements CallSink {
  /** Called when `bytes` or `changeBytes` may have grown. It may close the view. */
  onResize = (): void => {};
  readonly #context: CallContext;
  readonly #view: MaterializedView<State>;
  readonly #attachment: Attachment;
  #partialSnapshot: SnapshotAssembler | undefined;
  #hasSnapshot = false;
  /** Set by a `live` delivery, which follows the events that the member had missed. */
  #isLeaderConfirmed: boolean;
  /** Deliveries that are deferred while a snapshot is being decoded. */
  #deferredDeliveries: Delivery[] | undefined;
  #lastUsedAtMs = Number.NEGATIVE_INFINITY;
  /** Estimated memory of the instances that have been decoded from a snapshot so far. */
  #loadedBytes = 0;
  #failure: RollcallError | undefined;
  #hasUnnotifiedChanges = false;
  /** The revision of the last response on the watch's connection. */
  #syncedRevision = 0;
  /** The read that `sync` waits for, if any. */
  #pendingSync: { readonly done: Promise<void>; finish(error?: RollcallError): void } | undefined;
  /** Listeners that are called after each batch of changes, and when the view becomes ready or fails. */
  readonly #listeners = new Set<() => void>();

  /** The view is read as the member itself, so its readers must be authorized elsewhere. */
  constructor(context: CallContext, namespace: string, view: MaterializedView<State>) {
    this.#context = context;
    this.#view = view;
    this.#isLeaderConfirmed = context.service.leaderContact().isConfirmed;
    const options = { identities: [LOCAL_MEMBER_IDENTITY], namespace, ordered: false };
    this.#attachment = attachIsolated(context, options, this);
    const { path, scope } = view;
    this.#attachment.submit([{ ...WATCH_REQUEST, path, scope, start: 'snapshot' }]);
  }

  get changed(): number {
    return this.#view.changed;
  }

  get isClosed(): boolean {
    return this.#failure !== undefined;
  }

  /**
   * True once the view has loaded, on a member that a leader has confirmed since it started. False
   * again while a resync is loading, because the view is then behind the member's tree.
   */
  get isReady(): boolean {
    return this.#hasSnapshot && !this.#isLoading && this.#isLeaderConfirmed;
  }

  get #isLoading(): boolean {
    return this.#partialSnapshot !== undefined || this.#deferredDeliveries !== undefined;
  }

  get isIdle(): boolean {
    const sinceMs = this.#context.deps.nowMs() - this.#lastUsedAtMs;
    return sinceMs > POLLER_IDLE_TIMEOUT_MS;
  }

  get isEmpty(): boolean {
    return this.#view.bytes === 0;
  }

  /** Estimated memory outside the quota, without the retained changes. */
  get bytes(): number {
    const contentBytes = this.#view.isInQuota ? 0 : Math.max(this.#view.bytes, this.#loadedBytes);
    return VIEW_OVERHEAD_BYTES + contentBytes;
  }

  get changeBytes(): number {
    return this.#view.changeBytes ?? 0;
  }

  /** Frees the retained changes. A subscriber that lacks them gets their net effect instead. */
  dropChanges(): void {
    this.#view.compact?.(0);
  }

  markUsed(): void {
    this.#lastUsedAtMs = this.#context.deps.nowMs();
  }

  /** Adds a listener. Returns a function that removes it. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  getState(): State {
    if (this.#failure !== undefined) throw this.#failure;
    return this.#view.getState();
  }

  async ready(): Promise<void> {
    const { deps } = this.#context;
    const dueMs = deps.nowMs() + REQUEST_TIMEOUT_MS_DEFAULT;
    while (!this.isReady && this.#failure === undefined) {
      const remainingMs = dueMs - deps.nowMs();
      // Loading a large catalog can take longer, but it depends only on this member.
      if (remainingMs <= 0 && !(this.#isLeaderConfirmed && this.#isLoading))
        throw createNotReadyError();
      await this.#waitForUpdate(remainingMs > 0 ? remainingMs : REQUEST_TIMEOUT_MS_DEFAULT);
    }
  }

  /** Resolves once the view has every change that the member had applied at the time of the call. */
  async sync(): Promise<void> {
    const { revision } = this.#context.service;
    while (this.#syncedRevision < revision && !this.isClosed)
      await (this.#pendingSync ?? this.#startSync()).done;
    await this.ready();
  }

  /** Sends a read, whose response follows all events up to its revision (guarantee W10). */
  #startSync() {
    let finish!: (error?: RollcallError) => void;
    const done = new Promise<void>((resolve, reject) => {
      finish = (error) => (error === undefined ? resolve() : reject(error));
    });
    const pendingSync = { done, finish };
    this.#pendingSync = pendingSync;
    this.#attachment.submit([SYNC_REQUEST]);
    return pendingSync;
  }

  #finishSync(error?: RollcallError): void {
    this.#pendingSync?.finish(error);
    this.#pendingSync = undefined;
  }

  /**
   * Waits until the view changes from revision `after`, the view is closed, `waitMs` elapses or
   * `signal` aborts. `authorize` is called at each notification, and throws to end the wait.
   */
  async waitForChange(
    { after, waitMs, signal }: CatalogWaitOptions,
    authorize: () => void,
  ): Promise<void> {
    const { deps } = this.#context;
    const dueMs = deps.nowMs() + waitMs;
    while (this.changed === after && !this.isClosed && signal?.aborted !== true) {
      const remainingMs = dueMs - deps.nowMs();
      if (remainingMs <= 0) return;
      await this.#waitForUpdate(remainingMs, signal);
      authorize();
    }
  }

  /**
   * Waits until the listeners are next notified, the timeout elapses or the signal aborts. A
   * notification does not imply a change: one is also sent when the leader confirms this member's
   * state.
   */
  #waitForUpdate(waitMs: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        cancel();
        signal?.removeEventListener('abort', finish);
        this.#listeners.delete(finish);
        resolve();
      };
      const cancel = this.#context.deps.after(waitMs, finish);
      this.#listeners.add(finish);
      if (signal?.aborted === true) finish();
      else signal?.addEventListener('abort', finish, { once: true });
    });
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) {
      if (this.#deferredDeliveries === undefined) this.#handleDelivery(delivery);
      else this.#deferredDeliveries.push(delivery);
    }
    if (!this.#hasUnnotifiedChanges) return;
    this.notifyListeners();
    this.#view.compact?.(CATALOG_CACHE_CHANGES_MAX);
    this.#hasUnnotifiedChanges = false;
    this.onResize();
  }

  /** Always 0, because deliveries are consumed as they arrive. */
  unsentBytes(): number {
    return 0;
  }

  fail(error: RollcallError): void {
    this.#failure ??= error;
    this.#finishSync();
    this.notifyListeners();
    // Close the watch connection later, because the member's API must not be called from inside one
    // of its own callbacks.
    this.#context.deps.defer(() => this.#attachment.close('local'));
  }

  close(): void {
    const text =
      'the cached view was closed because this member is shutting down: retry the request';
    this.fail(new RollcallError('UNAVAILABLE', text));
  }

  #handleDelivery(delivery: Delivery): void {
    const rejection = getRejection(delivery);
    // A rejected sync, as under overload, fails only the subscribers that are waiting for it.
    const isSync = 'id' in delivery && delivery.id === SYNC_REQUEST.id;
    if (rejection !== undefined)
      return isSync ? this.#finishSync(rejection.error) : this.fail(rejection.error);
    switch (delivery.type) {
      case 'snapshot':
        return this.#addSnapshotChunk(delivery);
      case 'events':
        return this.#apply(delivery.batch);
      case 'bookmark':
        return this.#view.confirm(delivery.revision);
      case 'queryResult':
        this.#syncedRevision = delivery.revision;
        if (this.isReady) this.#view.confirm(delivery.revision);
        return this.#finishSync();
      case 'live':
        this.#isLeaderConfirmed = true;
        if (this.#hasSnapshot) this.#view.confirm(delivery.revision);
        return this.notifyListeners();
      default:
        return;
    }
  }

  #addSnapshotChunk(chunk: Delivery & { readonly type: 'snapshot' }): void {
    const { path, depth } = this.#view;
    if (chunk.restarted) this.#partialSnapshot = undefined;
    this.#partialSnapshot ??= new SnapshotAssembler(path, depth);
    const snapshot = this.#partialSnapshot.add(chunk);
    if (snapshot === undefined) return;
    this.#partialSnapshot = undefined;
    const { deps, onFault } = this.#context;
    runInSlices(this.#load(snapshot), deps).catch((error) => this.fail(onFault(error)));
  }

  /** Builds the view from a snapshot. Deliveries that arrive meanwhile are deferred. */
  *#load(snapshot: ServiceSnapshot): Steps {
    const deferredDeliveries: Delivery[] = [];
    this.#deferredDeliveries = deferredDeliveries;
    const instances: Instance[] = [];
    for (const node of snapshot.instances) {
      if (this.isClosed) return;
      const instance = decodeInstance(node);
      if (instance !== undefined) {
        instances.push(instance);
        this.#loadedBytes += estimateInstanceBytes(instance);
        this.onResize();
      }
      yield;
    }
    if (this.#view.replaceInSteps) yield* this.#view.replaceInSteps({ ...snapshot, instances });
    else this.#view.replace({ ...snapshot, instances });
    this.#deferredDeliveries = undefined;
    this.#hasSnapshot = true;
    this.#loadedBytes = 0;
    this.onResize();
    this.notifyListeners();
    this.deliver(deferredDeliveries);
  }

  #apply({ revision, events }: EventBatch): void {
    if (this.#partialSnapshot !== undefined) this.#partialSnapshot.merge({ revision, events });
    if (!this.#hasSnapshot || this.#partialSnapshot !== undefined) return;
    const changes = events.map((node) => {
      return { type: node.type, path: node.path, cause: node.cause, aclId: node.aclId, node };
    });
    if (this.#view.apply(changes, revision)) this.#hasUnnotifiedChanges = true;
  }

  notifyListeners(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}

export function createNotReadyError(): RollcallError {
  const text = 'this member has had no contact with a leader since it started: try another member';
  return new RollcallError('UNAVAILABLE', text);
}
