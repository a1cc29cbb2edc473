/**
 * Runs the keys of one participant for the lifetime of its node. It is a reconciliation loop: after
 * each change it compares the view with the assignment, starts and aborts functions, and writes the
 * difference in one transaction. What it owns is read from the view, not from responses, so a write
 * with an unknown outcome needs no case of its own.
 *
 * Invariant: a function runs only while this session has the key's node, which is deleted only
 * after the function has returned. Exclusion therefore does not depend on the assignment.
 */

import { once } from 'node:events';
import { EndSignal } from '../../common/lib/async/async-context.js';
import { sleep } from '../../common/lib/time/timeout.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import { lastPathSegment } from '../../common/model/path.js';
import { onAbort } from '../core/deadline.js';
import { type AuthErrorTracker, toTransientLog } from '../core/log.js';
import { createTickScheduler } from '../core/timers.js';
import { KEYS_PER_WRITE_MAX } from '../limits.js';
import type { GroupKey, OwnedKey, SessionTransaction } from '../types.js';
import { KEYS_NAME, type KeyList, SHARES_NAME } from './group-nodes.js';
import type { GroupView, OwnedNode } from './group-view.js';
import type { Holder } from './holders.js';
import {
  createContainers,
  isTransient,
  nodeDeletedError,
  type QueueNode,
  RETRY_DELAY_MS,
} from './queue-node.js';
import type { RecipeDeps } from './shared-session.js';
import { MAX_TIMEOUT } from './wait-queue.js';

export interface SharerOptions<Key extends GroupKey> {
  readonly deps: RecipeDeps;
  readonly view: GroupView;
  readonly authErrors: AuthErrorTracker;
  /** The participant's node. */
  readonly node: QueueNode;
  readonly list: KeyList<Key>;
  readonly fn: (owned: OwnedKey<Key>) => unknown;
  /** Runs a callback in the async context of the call of `share`. */
  readonly inContext: (callback: () => void) => void;
  /** The keys whose functions are running, also for the participant's earlier nodes. */
  readonly runningKeys: Set<string>;
  readonly onFunctionEnd: () => void;
  /** Aborts when the keys must be handed over. */
  readonly signal: AbortSignal;
}

/** A key whose node this participant has created, until the node and the function are both gone. */
interface Ownership extends Holder {
  readonly createRevision: number;
  readonly signal: AbortSignal;
  isRunning: boolean;
}

interface Write {
  readonly build: (t: SessionTransaction) => void;
  /** The container that the write needs. */
  readonly parent: string;
}

export class KeySharer<Key extends GroupKey> {
  /** Settles when all functions have returned and all keys are released or lost. */
  readonly done: Promise<void>;
  /** Resolves when it has aborted its functions and starts no more. */
  readonly stopped: Promise<unknown>;
  readonly #stopController = new AbortController();
  readonly #options: SharerOptions<Key>;
  readonly #id: string;
  readonly #ownerships = new Map<string, Ownership>();
  readonly scheduleUpdate = createTickScheduler(() => this.#update());
  #finish: (() => void) | undefined;
  #stopReason: Error | undefined;
  #failure: { readonly error: unknown } | undefined;
  #isWriting = false;
  /** The view must have this revision before the next write, or it would repeat the last one. */
  #writtenRevision: number;
  #lastErrorCode: string | undefined;

  constructor(options: SharerOptions<Key>) {
    const { view, node, signal } = options;
    this.#options = options;
    this.stopped = once(this.#stopController.signal, 'abort');
    this.#id = lastPathSegment(node.path);
    this.#writtenRevision = node.createRevision;
    const listener = view.changes.listen(this.scheduleUpdate);
    const removers = [signal, node.signal, node.session.signal].map((source) =>
      onAbort(source, () => this.#stop(source.reason)),
    );
    this.done = new Promise((resolve, reject) => {
      this.#finish = () => {
        this.#finish = undefined;
        listener[Symbol.dispose]();
        for (const remove of removers) remove();
        if (this.#failure === undefined) resolve();
        else reject(this.#failure.error);
      };
    });
    this.scheduleUpdate();
  }

  /** True if the running code was called from the function of one of the keys. */
  get isCaller(): boolean {
    const callers = this.#options.deps.holders.getCallers();
    return [...this.#ownerships.values()].some((ownership) => callers.includes(ownership));
  }

  get hasFailed(): boolean {
    return this.#failure !== undefined;
  }

  #stop(reason: Error): void {
    this.#stopReason ??= reason;
    this.#stopController.abort(reason);
    for (const ownership of this.#ownerships.values()) ownership.abort(this.#stopReason);
    this.scheduleUpdate();
  }

  #update(): void {
    if (this.#finish === undefined) return;
    const { view, node } = this.#options;
    // Reading the state checks the clock, so that nothing starts in a session that a pause has lost.
    if (['LOST', 'CLOSED'].includes(node.session.state)) {
      if (![...this.#ownerships.values()].some(({ isRunning }) => isRunning)) this.#finish();
      return;
    }
    const wanted = this.#stopReason === undefined ? view.assign(this.#id) : new Set<string>();
    this.#updateOwnerships(wanted);
    if (this.#isWriting || view.revision < this.#writtenRevision) return;
    const write = this.#planWrite(wanted);
    if (write !== undefined) void this.#write(write);
    else if (this.#stopReason !== undefined && this.#ownerships.size === 0) this.#finish();
  }

  #updateOwnerships(wanted: ReadonlySet<string>): void {
    const { view, runningKeys } = this.#options;
    const { owners } = view;
    for (const [name, ownership] of this.#ownerships) {
      const isOwned = owners.get(name)?.createRevision === ownership.createRevision;
      if (!ownership.signal.aborted && !(isOwned && wanted.has(name)))
        ownership.abort(isOwned ? keyMovedError(name) : nodeDeletedError(this.#getKeyPath(name)));
      if (!isOwned && !ownership.isRunning) this.#ownerships.delete(name);
    }
    for (const [name, owner] of owners)
      if (this.#isOwn(owner) && !this.#ownerships.has(name) && !runningKeys.has(name))
        this.#options.inContext(() => this.#start(name, owner.createRevision, wanted.has(name)));
  }

  /** A group that was deleted and created again may have given this ID to another participant. */
  #isOwn({ participant, session }: OwnedNode): boolean {
    const { view, node } = this.#options;
    if (participant !== this.#id || session !== node.session.id) return false;
    const { createRevision } = view.participantsById.get(participant) ?? node;
    return createRevision === node.createRevision;
  }

  #start(name: string, createRevision: number, isWanted: boolean): void {
    const { deps, list, fn, runningKeys, onFunctionEnd } = this.#options;
    const { signal, end: abort } = new EndSignal();
    const ownership = { createRevision, signal, abort, isRunning: false };
    const key = list.keysByName.get(name);
    this.#ownerships.set(name, ownership);
    if (!isWanted || key === undefined || this.#stopReason !== undefined)
      return abort(keyMovedError(name));
    ownership.isRunning = true;
    runningKeys.add(name);
    void deps.holders
      .run(ownership, () => fn({ key, signal, fencingToken: createRevision }))
      .catch((error) => this.#onFunctionError(key, signal, error))
      .finally(() => {
        ownership.isRunning = false;
        runningKeys.delete(name);
        onFunctionEnd();
      });
  }

  #onFunctionError(key: Key, signal: AbortSignal, error: unknown): void {
    const { deps, view } = this.#options;
    if (!signal.aborted) {
      this.#failure = { error };
      const text = `the function of the key ${key} has failed`;
      this.#stop(new RollcallError('ABORTED', text, { cause: error }));
    } else if (error !== signal.reason && (error as Error | undefined)?.cause !== signal.reason)
      deps.log.warn({ path: view.path, key, error }, 'a function has failed after it lost its key');
  }

  /** Returns the next write, or undefined if the nodes are as they should be. */
  #planWrite(wanted: ReadonlySet<string>): Write | undefined {
    const { view, list, node, runningKeys } = this.#options;
    const offer = view.offers.get(this.#id);
    const ownOffer = offer !== undefined && this.#isOwn(offer) ? offer : undefined;
    const listPath = `${view.path}/${SHARES_NAME}/${list.hash}`;
    const offerPath = `${listPath}/${this.#id}`;
    const isStopping = this.#stopReason !== undefined;
    if (ownOffer === undefined && !isStopping) {
      const build = (t: SessionTransaction): void => {
        t.check(node.path, { createRevision: node.createRevision });
        if (!view.lists.has(list.hash)) t.create(listPath, list.data, { kind: 'container' });
        t.createEphemeral(offerPath);
      };
      return { build, parent: `${view.path}/${SHARES_NAME}` };
    }
    const deletes = [...this.#ownerships]
      .filter(([, { signal, isRunning }]) => signal.aborted && !isRunning)
      .slice(0, KEYS_PER_WRITE_MAX)
      .map(([name, { createRevision }]) => ({ path: this.#getKeyPath(name), createRevision }));
    if (ownOffer !== undefined && isStopping)
      deletes.push({ path: offerPath, createRevision: ownOffer.createRevision });
    // Releases are written alone, so that a conflicting claim cannot delay another participant.
    const claims = [...(deletes.length > 0 ? [] : wanted)]
      .filter(
        (name) => !view.owners.has(name) && !this.#ownerships.has(name) && !runningKeys.has(name),
      )
      .slice(0, KEYS_PER_WRITE_MAX);
    if (deletes.length + claims.length === 0) return undefined;
    const build = (t: SessionTransaction): void => {
      for (const { path, createRevision } of deletes)
        t.check(path, { createRevision }).delete(path);
      if (claims.length > 0) t.check(node.path, { createRevision: node.createRevision });
      for (const name of claims) t.createEphemeral(this.#getKeyPath(name), this.#id);
    };
    return { build, parent: `${view.path}/${KEYS_NAME}` };
  }

  async #write({ build, parent }: Write): Promise<void> {
    const { deps, view, node, authErrors } = this.#options;
    const plannedRevision = view.revision;
    this.#isWriting = true;
    try {
      this.#writtenRevision = (await node.session.transact(build, MAX_TIMEOUT)).revision;
      this.#lastErrorCode = undefined;
      authErrors.clear();
    } catch (error) {
      if (isRollcallError(error, 'NO_PARENT'))
        await createContainers(node.session, parent).catch((cause) => this.#report(cause));
      else this.#report(error);
      await this.#catchUp();
      if (view.revision === plannedRevision)
        await sleep(deps.time, RETRY_DELAY_MS, node.session.signal);
    }
    this.#isWriting = false;
    this.scheduleUpdate();
  }

  /**
   * Waits until the view has the effect of a failed write, if any, and its cause. The first read
   * follows the write, and the events precede the response to the second (guarantees C5 and W10).
   */
  async #catchUp(): Promise<void> {
    const { deps, view, node } = this.#options;
    const { signal } = node.session;
    while (!signal.aborted) {
      try {
        await node.session.get(view.path, MAX_TIMEOUT);
        await deps.tree.get(view.path, { ...MAX_TIMEOUT, signal });
        return;
      } catch (error) {
        this.#report(error);
        await sleep(deps.time, RETRY_DELAY_MS, signal);
      }
    }
  }

  #report(error: unknown): void {
    const { deps, view, node, authErrors } = this.#options;
    const code = isRollcallError(error) ? error.code : 'INTERNAL';
    const isConflict = code === 'NODE_EXISTS' || code === 'GUARD_FAILED';
    if (isConflict || node.signal.aborted || authErrors.recordIfAuthError(error)) return;
    const log = isTransient(error) ? toTransientLog(deps.log) : deps.log;
    if (code !== this.#lastErrorCode)
      log.warn({ path: view.path, error }, 'cannot update the keys of a group; retrying');
    this.#lastErrorCode = code;
  }

  #getKeyPath(name: string): string {
    return `${this.#options.view.path}/${KEYS_NAME}/${name}`;
  }
}

function keyMovedError(name: string): RollcallError {
  return new RollcallError('ABORTED', `the key ${name} moves to another participant`);
}
