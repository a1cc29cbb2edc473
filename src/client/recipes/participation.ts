/**
 * A participant of a group. It keeps one node in the group, replaces the node when it is lost, and
 * runs a `KeySharer` for each node. A function that outlasts its node holds back only its own key.
 */

import { bindAsyncContext } from '../../common/lib/async/async-context.js';
import { sleep } from '../../common/lib/time/timeout.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { lastPathSegment } from '../../common/model/path.js';
import { onAbort, withDeadline } from '../core/deadline.js';
import { toTransientLog } from '../core/log.js';
import { ObservableValue } from '../core/observable.js';
import { checkFunction, checkOptions, checkSignal } from '../core/validate-arguments.js';
import type * as api from '../types.js';
import { type AcquiredLock, acquire, type WaitOptions } from './acquire.js';
import { createKeyList } from './group-nodes.js';
import type { GroupView } from './group-view.js';
import { KeySharer } from './key-sharer.js';
import { type QueueNode, RETRY_DELAY_MS } from './queue-node.js';
import type { RecipeDeps } from './shared-session.js';

export class GroupParticipation implements api.Participation {
  /** Resolves when the participant has left for good. */
  readonly left: Promise<void>;
  readonly #deps: RecipeDeps;
  readonly #view: GroupView;
  readonly #waitOptions: WaitOptions;
  readonly #node: ObservableValue<QueueNode>;
  readonly #leaveController = new AbortController();
  /** The sharer of the current node, and the earlier ones whose functions are still running. */
  readonly #sharers = new Set<
    Pick<KeySharer<api.GroupKey>, 'done' | 'isCaller' | 'scheduleUpdate'>
  >();
  #isSharing = false;

  constructor(deps: RecipeDeps, view: GroupView, waitOptions: WaitOptions, first: AcquiredLock) {
    this.#deps = deps;
    this.#view = view;
    this.#waitOptions = { ...waitOptions, isRejoining: true };
    this.#node = new ObservableValue(first.queueNode);
    const { stopSignal } = deps.holders;
    const onClose = (): void => this.#leaveController.abort(stopSignal.reason);
    if (stopSignal.aborted) onClose();
    this.left = this.#stayJoined(first).finally(onAbort(stopSignal, onClose));
  }

  get id(): string {
    return lastPathSegment(this.#node.value.path);
  }

  async share<Key extends api.GroupKey>(
    keys: Iterable<Key>,
    fn: (owned: api.OwnedKey<Key>) => unknown,
    options: Pick<api.CallOptions, 'signal'> = {},
  ): Promise<void> {
    checkOptions('share', options);
    checkSignal(options.signal);
    checkFunction('fn', fn);
    const list = createKeyList(keys);
    const [deps, view, { authErrors }] = [this.#deps, this.#view, this.#waitOptions];
    const closeSignal = this.#leaveController.signal;
    if (this.#isSharing)
      throw invalidArgument('this participant already shares keys; end that call of share first');
    const inContext = bindAsyncContext((callback: () => void) => callback());
    const runningKeys = new Set<string>();
    const onFunctionEnd = (): void => {
      for (const sharer of this.#sharers) sharer.scheduleUpdate();
    };
    const shared = { deps, view, authErrors, list, fn, inContext, runningKeys, onFunctionEnd };
    const shareUntil = async (signal: AbortSignal): Promise<void> => {
      closeSignal.throwIfAborted();
      for (;;) {
        const node = await this.#node.waitFor((it) => !it.signal.aborted, signal);
        if (node === undefined || signal.aborted) return this.#waitForSharers();
        if (node.signal.aborted) continue;
        const sharer = new KeySharer({ ...shared, node, signal });
        this.#sharers.add(sharer);
        const ended = Promise.allSettled([sharer.done]).then(() => this.#sharers.delete(sharer));
        await Promise.race([sharer.stopped, ended]);
        if (sharer.hasFailed) return this.#waitForSharers().then(() => sharer.done);
      }
    };
    this.#isSharing = true;
    try {
      const { signal } = options;
      await withDeadline(
        { time: deps.time, timeoutMs: undefined, signal, closeSignal },
        shareUntil,
      );
    } finally {
      this.#isSharing = false;
      if (deps.holders.stopSignal.aborted) await deps.holders.waitUntilClosed();
    }
  }

  async leave(): Promise<void> {
    this.#leaveController.abort(new RollcallError('CLOSED', 'the participant has left its group'));
    // Leaving waits for the function that has called this.
    if (![...this.#sharers].some(({ isCaller }) => isCaller)) await this.left;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.leave();
  }

  async #stayJoined(first: AcquiredLock): Promise<void> {
    const { time, log } = this.#deps;
    const { signal } = this.#leaveController;
    let released: Promise<unknown> = Promise.resolve();
    for (let place: AcquiredLock | undefined = first; place !== undefined;) {
      const { queueNode } = place;
      this.#node.set(queueNode);
      await waitForAbort(queueNode.signal, signal);
      released = this.#release(place);
      if (signal.aborted) break;
      const error = queueNode.signal.reason;
      toTransientLog(log).warn(
        { path: this.#view.path, error },
        'lost the place in the group; rejoining',
      );
      await sleep(time, RETRY_DELAY_MS, signal);
      place = await this.#rejoin();
    }
    await released;
  }

  async #waitForSharers(): Promise<void> {
    await Promise.allSettled([...this.#sharers].map(({ done }) => done));
  }

  /** The place keeps its session open, so it is released only after the functions have returned. */
  async #release(place: AcquiredLock): Promise<void> {
    await this.#waitForSharers();
    await place.releaseQuietly();
  }

  /** Resolves with undefined if the participant leaves first, or can never join again. */
  async #rejoin(): Promise<AcquiredLock | undefined> {
    const { signal } = this.#leaveController;
    try {
      return await acquire(this.#deps, this.#waitOptions, { signal });
    } catch (error) {
      if (!signal.aborted)
        this.#deps.log.error({ path: this.#view.path, error }, 'cannot rejoin the group');
      this.#leaveController.abort(error);
      return undefined;
    }
  }
}

function waitForAbort(...signals: readonly AbortSignal[]): Promise<void> {
  if (signals.some(({ aborted }) => aborted)) return Promise.resolve();
  return new Promise((resolve) => {
    const onAborted = (): void => {
      for (const remove of removers) remove();
      resolve();
    };
    const removers = signals.map((signal) => onAbort(signal, onAborted));
  });
}
