/**
 * Index of service names for DNS, kept up to date by a watch. Queries for nonexistent names are
 * resolved from this index, so a flood of them costs no more than handling the packets.
 */

import { attachIsolated, type CallContext, type CallSink } from '../../api/fault-isolation.js';
import { getRejection } from '../../api/operation.js';
import { SERVICES_ROOT } from '../../codec/instance.js';
import { LOCAL_MEMBER_IDENTITY } from '../../model/access.js';
import type { RollcallError } from '../../model/errors.js';
import { lastPathSegment, parentPath } from '../../model/path.js';
import type { Attachment, Delivery } from '../../server/member-api.js';
import type { ServiceIndex } from './name-parser.js';
import { ServiceNameTable } from './service-name-table.js';

const WATCH = { type: 'watch', id: 1, watch: 1, timeoutMs: 0 } as const;
const RETRY_DELAY_MS = 250;

export class WatchedServiceIndex implements CallSink {
  readonly #context: CallContext;
  #names = new Set<string>();
  /** The names received so far in a snapshot that is still incomplete. */
  #pendingSnapshot: Set<string> | undefined;
  /** Lookup tables keyed by normalized name, rebuilt lazily on the first query after a change. */
  #table: ServiceNameTable | undefined;
  #attachment: Attachment | undefined;
  #hasSnapshot = false;
  /** Whether a leader has confirmed this member's state since the member started. */
  #isLeaderConfirmed = false;
  #isClosed = false;
  /** Callbacks to call once, when the index becomes ready. */
  readonly #readyCallbacks = new Set<() => void>();

  constructor(context: CallContext) {
    this.#context = context;
    this.#startWatch();
  }

  get isReady(): boolean {
    return this.#hasSnapshot && this.#isLeaderConfirmed;
  }

  /**
   * Calls `callback` once when the index becomes ready. Returns a function that cancels the wait.
   */
  whenReady(callback: () => void): () => void {
    this.#readyCallbacks.add(callback);
    return () => void this.#readyCallbacks.delete(callback);
  }

  /**
   * Returns the index as one client sees it. Services that the client may not read appear not to
   * exist.
   */
  filter(mayRead: (service: string) => boolean): ServiceIndex {
    this.#table ??= new ServiceNameTable(this.#names);
    return this.#table.filter(mayRead);
  }

  deliver(batch: readonly Delivery[]): void {
    for (const delivery of batch) this.#handleDelivery(delivery);
    if (!this.isReady) return;
    for (const callback of [...this.#readyCallbacks]) callback();
    this.#readyCallbacks.clear();
  }

  unsentBytes(): number {
    return 0;
  }

  /**
   * Restarts the watch after a failure. The existing names are served until the new watch replaces
   * them.
   */
  fail(_: RollcallError): void {
    const { deps } = this.#context;
    const failedAttachment = this.#attachment;
    this.#attachment = undefined;
    this.#pendingSnapshot = undefined;
    deps.defer(() => failedAttachment?.close('local'));
    if (!this.#isClosed) deps.after(RETRY_DELAY_MS, () => this.#startWatch());
  }

  close(): void {
    this.#isClosed = true;
    this.#attachment?.close('local');
  }

  #startWatch(): void {
    if (this.#isClosed) return;
    const { service } = this.#context;
    this.#isLeaderConfirmed ||= Number.isFinite(service.status().confirmationAgeMs);
    const principal = { identities: [LOCAL_MEMBER_IDENTITY], ordered: false };
    this.#attachment = attachIsolated(this.#context, principal, this);
    this.#attachment.submit([
      { ...WATCH, path: SERVICES_ROOT, scope: 'children', start: 'snapshot' },
    ]);
  }

  #handleDelivery(delivery: Delivery): void {
    const rejection = getRejection(delivery);
    if (rejection !== undefined) return this.fail(rejection.error);
    switch (delivery.type) {
      case 'snapshot':
        if (delivery.restarted) this.#pendingSnapshot = undefined;
        this.#pendingSnapshot ??= new Set();
        for (const { path } of delivery.nodes) this.#recordService(path, true);
        if (delivery.complete) this.#replace(this.#pendingSnapshot);
        return;
      case 'events':
        for (const { type, path } of delivery.batch.events)
          this.#recordService(path, type !== 'deleted');
        return;
      case 'live':
        this.#isLeaderConfirmed = true;
        return;
      default:
        return;
    }
  }

  #recordService(path: string, exists: boolean): void {
    if (parentPath(path) !== SERVICES_ROOT) return;
    const names = this.#pendingSnapshot ?? this.#names;
    if (exists) names.add(lastPathSegment(path));
    else names.delete(lastPathSegment(path));
    if (names === this.#names) this.#table = undefined;
  }

  #replace(names: Set<string>): void {
    this.#names = names;
    this.#pendingSnapshot = undefined;
    this.#table = undefined;
    this.#hasSnapshot = true;
  }
}
