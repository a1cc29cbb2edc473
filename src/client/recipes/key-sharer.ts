/**
 * The client's end of a participant's stream, for the lifetime of one node. It offers the keys,
 * starts and stops them as the member orders, and confirms each stop.
 *
 * Invariant: a token is started at most once, and confirmed only when its function has returned. A
 * confirmation is therefore safe on any stream, however late it arrives.
 */

import type * as wire from '../../common/gen/index.js';
import type { Cancel } from '../../common/lib/environment.js';
import { RollcallError } from '../../common/model/errors.js';
import { fromErrorDetail } from '../../common/rpc/error-conversion.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import type { ClientSession } from '../client-session.js';
import { onAbort } from '../core/deadline.js';
import { type AuthErrorTracker, toTransientLog } from '../core/log.js';
import type { ObservableValue } from '../core/observable.js';
import type { ShareListener, ShareStream } from '../core/share-streams.js';
import { STOPS_PER_MESSAGE_MAX } from '../limits.js';
import type { GroupKey } from '../types.js';
import type { KeyRun, KeyRunner } from './key-runner.js';
import { isTransient, type QueueNode } from './queue-node.js';
import type { RecipeDeps } from './shared-session.js';

/** The application's keys by their text. */
export type KeysByText = ReadonlyMap<string, GroupKey>;

export interface SharerOptions {
  readonly deps: Pick<RecipeDeps, 'log' | 'time'>;
  /** The group's path. */
  readonly path: string;
  readonly authErrors: AuthErrorTracker;
  /** The participant's node. */
  readonly node: QueueNode;
  readonly keys: ObservableValue<KeysByText>;
  readonly runner: KeyRunner;
  /** Aborts when the keys must be handed over. */
  readonly signal: AbortSignal;
}

/** A key and token that the member has named, until it has applied the confirmation. */
interface Grant extends wire.KeyToken {
  /** Undefined if it was never started, or has ended. */
  run: KeyRun | undefined;
}

/** Delay before sending the state again after the member has rejected it. */
const REJECTED_RETRY_MS = 2_000;
/** Shared by all keys, because a stack trace for each would delay their handover. */
const KEY_MOVED_REASON = new RollcallError('ABORTED', 'the key moves to another participant');

export class KeySharer implements ShareListener {
  /** Resolves when all functions have returned and all keys are released or lost. */
  readonly done: Promise<void>;
  /** Resolves when it starts no more keys, with the error if the member cannot assign any. */
  readonly stopped: Promise<RollcallError | undefined>;
  readonly #options: SharerOptions;
  readonly #stream: ShareStream;
  readonly #onStopped: (error: RollcallError | undefined) => void;
  /** The grants by key and token. A key has two while a lost one is still stopping. */
  readonly #grants = new Map<string, Grant>();
  readonly #toConfirm = new Set<Grant>();
  /** The sequence number with which each confirmation was sent, oldest first. */
  readonly #confirmed = new Map<Grant, number>();
  #finish: (() => void) | undefined;
  #stopReason: Error | undefined;
  #runCount = 0;
  #sequence = 0;
  #applied = 0;
  #mustSendOffer = true;
  #mustSendFailures = true;
  /** While every message has been rejected, no member has claimed a key for this participant. */
  #rejectedCount = 0;
  #hasResponse = false;
  /** True while the client may not release its keys, so that only the end of its session does. */
  #isDenied = false;
  #cancelRetry: Cancel | undefined;

  constructor(options: SharerOptions) {
    const { node, keys, runner, signal } = options;
    const { promise: stopped, resolve } = Promise.withResolvers<RollcallError | undefined>();
    this.#options = options;
    this.stopped = stopped;
    this.#onStopped = resolve;
    this.#stream = (node.session as ClientSession).openShare(node, this);
    const listeners = [
      keys.listen(() => this.#resend({ offer: true })),
      runner.failureChanges.listen(() => this.#resend({ offer: false })),
    ];
    const removers = [signal, node.signal, node.session.signal].map((source) =>
      onAbort(source, () => this.#stop(source.reason)),
    );
    this.done = new Promise((resolve) => {
      this.#finish = () => {
        this.#finish = undefined;
        this.#cancelRetry?.();
        this.#stream.close();
        for (const listener of listeners) listener[Symbol.dispose]();
        for (const remove of removers) remove();
        resolve();
      };
    });
    if (node.session.signal.aborted) this.#stop(node.session.signal.reason);
  }

  takeRequest(): Outgoing<wire.ShareRequest> | undefined {
    if (!this.#mustSendOffer && !this.#mustSendFailures && this.#toConfirm.size === 0)
      return undefined;
    const { keys, runner } = this.#options;
    const sequence = ++this.#sequence;
    const stopped: wire.KeyToken[] = [];
    for (const grant of this.#toConfirm.values().take(STOPS_PER_MESSAGE_MAX)) {
      this.#toConfirm.delete(grant);
      this.#confirmed.set(grant, sequence);
      stopped.push({ key: grant.key, fencingToken: grant.fencingToken });
    }
    const offered = this.#stopReason === undefined ? keys.value.keys() : [];
    const offer = this.#mustSendOffer ? { keys: [...offered] } : undefined;
    const failing = this.#mustSendFailures ? { keys: runner.failing } : undefined;
    this.#mustSendOffer = false;
    this.#mustSendFailures = false;
    return { sequence, offer, stopped, failing };
  }

  onResponse({ isComplete, start, stop, lost, applied, error }: wire.ShareResponse): void {
    // Reading the state checks the clock, so nothing starts in a session that a pause has lost.
    if (this.#options.node.session.state === 'LOST') return;
    if (isComplete) {
      const named = new Set([...start, ...stop].map(toGrantId));
      for (const [id, grant] of this.#grants)
        if (!named.has(id)) grant.run?.abort(keyLostError(grant.key));
    }
    for (const order of lost) this.#stopKey(order, keyLostError(order.key));
    for (const order of stop) this.#stopKey(order, KEY_MOVED_REASON);
    for (const order of start) this.#startKey(order);
    this.#applied = Math.max(this.#applied, applied);
    for (const [grant, sequence] of this.#confirmed) {
      if (sequence > applied) break;
      this.#confirmed.delete(grant);
      this.#grants.delete(toGrantId(grant));
    }
    if (error === undefined) this.#options.authErrors.clear();
    else this.#report(fromErrorDetail(error));
    this.#hasResponse = true;
    this.#isDenied = false;
    if (error?.code === 'DENIED' && this.#grants.size > 0) this.#deny(fromErrorDetail(error));
    this.#finishIfDone();
  }

  onRejected(error: RollcallError): void {
    // The list was validated here, so the member does not know the operation.
    const cause = error.code === 'INVALID_ARGUMENT' ? memberTooOldError(error) : error;
    if (++this.#rejectedCount === this.#sequence && cause !== error)
      return this.#stop(cause, cause);
    this.#report(cause);
    this.#cancelRetry ??= this.#options.deps.time.after(REJECTED_RETRY_MS, () => {
      this.#cancelRetry = undefined;
      this.onDetached();
      this.#stream.flush();
    });
    if (error.code === 'DENIED' && this.#hasResponse) this.#deny(error);
    this.#finishIfDone();
  }

  onDetached(): void {
    this.#mustSendOffer = true;
    this.#mustSendFailures = true;
    for (const grant of [...this.#confirmed.keys()]) this.#confirm(grant);
  }

  #startKey(order: wire.KeyToken): void {
    const { keys, runner, node } = this.#options;
    const isKnown = this.#grants.has(toGrantId(order));
    const grant = this.#getGrant(order);
    const key = keys.value.get(order.key);
    if (grant.run !== undefined) return;
    if (isKnown || key === undefined || this.#stopReason !== undefined) return this.#confirm(grant);
    this.#runCount++;
    grant.run = runner.start(key, order.fencingToken, () => node.session.state);
    void grant.run.ended.then(() => {
      this.#runCount--;
      grant.run = undefined;
      this.#confirm(grant);
      this.#finishIfDone();
    });
  }

  #stopKey(order: wire.KeyToken, reason: RollcallError): void {
    const grant = this.#getGrant(order);
    if (grant.run === undefined) this.#confirm(grant);
    else grant.run.abort(reason);
  }

  #getGrant(order: wire.KeyToken): Grant {
    const { key, fencingToken } = order;
    return this.#grants.getOrInsert(toGrantId(order), { key, fencingToken, run: undefined });
  }

  #confirm(grant: Grant): void {
    this.#confirmed.delete(grant);
    this.#toConfirm.add(grant);
    if (this.#finish !== undefined) this.#stream.flush();
  }

  #resend({ offer }: { readonly offer: boolean }): void {
    this.#mustSendOffer ||= offer;
    this.#mustSendFailures ||= !offer;
    this.#stream.flush();
  }

  #deny(error: RollcallError): void {
    this.#isDenied = true;
    this.#options.node.abort(error);
  }

  #stop(reason: Error, failure?: RollcallError): void {
    if (this.#stopReason === undefined) {
      this.#stopReason = reason;
      this.#onStopped(failure);
      this.#resend({ offer: true });
      for (const { run } of this.#grants.values()) run?.abort(reason);
    }
    this.#finishIfDone();
  }

  #finishIfDone(): void {
    if (this.#stopReason === undefined || this.#runCount > 0) return;
    const { node, path } = this.#options;
    if (this.#isDenied)
      (node.session as ClientSession).abandon(`this client may no longer use the group ${path}`);
    const isReleased =
      !this.#mustSendOffer && this.#grants.size === 0 && this.#applied === this.#sequence;
    const hasNoKeys = isReleased || this.#rejectedCount === this.#sequence;
    if (hasNoKeys || node.session.signal.aborted) this.#finish?.();
  }

  #report(error: RollcallError): void {
    const { deps, path, authErrors } = this.#options;
    if (authErrors.recordIfAuthError(error)) return;
    const log = isTransient(error) ? toTransientLog(deps.log) : deps.log;
    log.warn({ path, error }, 'cannot update the keys of a group; retrying');
  }
}

function toGrantId({ key, fencingToken }: wire.KeyToken): string {
  return `${fencingToken} ${key}`;
}

function keyLostError(key: string): RollcallError {
  return new RollcallError('NO_NODE', `the node of the key ${key} was deleted by another client`);
}

function memberTooOldError({ endpoint }: RollcallError): RollcallError {
  return new RollcallError(
    'UNIMPLEMENTED',
    `the member ${endpoint} is older than this SDK, and cannot assign the keys of a group: upgrade all members before the workers`,
    { ...(endpoint !== undefined && { endpoint }) },
  );
}
