/**
 * A watch that a member runs for several clients, to keep a copy of some nodes. It reads as the
 * member itself, so its users must be authorized elsewhere.
 */

import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import type { RollcallError } from '../../common/model/errors.js';
import { NO_INDEX } from '../../common/model/id-types.js';
import { toNamespaceName } from '../../common/model/namespace.js';
import type { TreeNode } from '../../common/model/node.js';
import { ROOT } from '../../common/model/path.js';
import type { Attachment, Delivery, Request } from '../../server/member/member-api.js';
import { attachIsolated, type CallContext, type CallSink } from './fault-isolation.js';
import { getRejection } from './operation.js';

export interface WatchTarget {
  /** The root of the namespace, to which `path` is relative. */
  readonly root: string;
  readonly path: string;
  readonly scope: 'node' | 'children' | 'subtree';
}

/** Its methods must not call the member's API. */
export interface NodeCopy {
  /** Discards the copy, because a snapshot begins. */
  reset(): void;
  apply(node: Pick<TreeNode, 'path' | 'stat' | 'data'>, isDeleted: boolean): void;
  /** Called when the copy is loaded and `revision` may have advanced. */
  onAdvanced(): void;
  /** Called when the watch has closed because of an error. */
  onFailed(error: RollcallError): void;
}

const SYNC_REQUEST: Request = {
  type: 'read',
  id: 2,
  timeoutMs: 0,
  query: { type: 'stat', path: ROOT },
  consistency: 'session',
  minRevision: NO_INDEX,
};

export class SharedWatch implements CallSink {
  /** While it is loaded, the copy has every change up to this revision. */
  revision = 0;
  readonly #context: CallContext;
  readonly #copy: NodeCopy;
  readonly #attachment: Attachment;
  #state: 'starting' | 'loading' | 'loaded' | 'closed' = 'starting';
  /** The deliveries that wait during a pause. */
  #deferred: (readonly Delivery[])[] | undefined;

  constructor(context: CallContext, { root, path, scope }: WatchTarget, copy: NodeCopy) {
    this.#context = context;
    this.#copy = copy;
    const options = { identities: [LOCAL_MEMBER_IDENTITY], namespace: toNamespaceName(root) };
    this.#attachment = attachIsolated(context, { ...options, ordered: false }, this);
    const watch = { id: 1, watch: 1, timeoutMs: 0, path, scope };
    this.#attachment.submit([{ type: 'watch', ...watch, start: 'snapshot' }]);
  }

  get isLoaded(): boolean {
    return this.#state === 'loaded';
  }

  get isClosed(): boolean {
    return this.#state === 'closed';
  }

  /** Advances `revision` to the member's, with a read that follows all earlier events (W10). */
  sync(): void {
    this.#context.deps.defer(() => this.#attachment.submit([SYNC_REQUEST]));
  }

  /** Leaves the copy unchanged until the returned function is called. */
  pause(): () => void {
    const deferred: (readonly Delivery[])[] = [];
    this.#deferred = deferred;
    return () => {
      this.#deferred = undefined;
      for (const batch of deferred) this.deliver(batch);
    };
  }

  close(): void {
    this.#state = 'closed';
    this.#context.deps.defer(() => this.#attachment.close('local'));
  }

  deliver(batch: readonly Delivery[]): void {
    if (this.#deferred !== undefined) return void this.#deferred.push(batch);
    for (const delivery of batch) if (!this.isClosed) this.#apply(delivery);
  }

  unsentBytes(): number {
    return 0;
  }

  fail(error: RollcallError): void {
    this.close();
    this.#copy.onFailed(error);
  }

  #apply(delivery: Delivery): void {
    const rejection = getRejection(delivery);
    if (rejection !== undefined) return this.fail(rejection.error);
    if (delivery.type === 'snapshot') {
      if (this.#state !== 'loading' || delivery.restarted) this.#copy.reset();
      for (const node of delivery.nodes) this.#copy.apply(node, false);
      this.#state = delivery.complete ? 'loaded' : 'loading';
      this.#advance(delivery.revision);
    } else if (delivery.type === 'events') {
      const { events, revision } = delivery.batch;
      for (const event of events) this.#copy.apply(event, event.type === 'deleted');
      this.#advance(revision);
    } else if (delivery.type === 'queryResult') this.#advance(delivery.revision);
  }

  #advance(revision: number): void {
    this.revision = Math.max(this.revision, revision);
    if (this.isLoaded) this.#copy.onAdvanced();
  }
}
