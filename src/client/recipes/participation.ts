/**
 * A participant of a group. It keeps one node in the group, replaces the node when it is lost, and
 * runs a `KeySharer` for each node. A function that outlasts its node holds back only its own key.
 */

import { sleep } from '../../common/lib/time/timeout.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { indexKeys } from '../../common/model/group-nodes.js';
import { lastPathSegment } from '../../common/model/path.js';
import { onAbort, withDeadline } from '../core/deadline.js';
import { toTransientLog } from '../core/log.js';
import { ObservableValue } from '../core/observable.js';
import { checkFunction, checkOptions, checkSignal } from '../core/validate-arguments.js';
import type * as api from '../types.js';
import { type AcquiredLock, acquire, type WaitOptions } from './acquire.js';
import { KeyRunner } from './key-runner.js';
import { KeySharer, type KeysByText } from './key-sharer.js';
import { type QueueNode, RETRY_DELAY_MS } from './queue-node.js';
import type { RecipeDeps } from './shared-session.js';

export class GroupParticipation implements api.Participation {
  /** Resolves when the participant has left for good. */
  readonly left: Promise<void>;
  readonly #deps: RecipeDeps;
  readonly #waitOptions: WaitOptions;
  readonly #node: ObservableValue<QueueNode>;
  /** Aborts when the participant begins to leave, for any reason. */
  readonly #leaveController = new AbortController();
  /** Aborts when the application calls `leave`. */
  readonly #requestController = new AbortController();
  readonly #groupCloseSignal: AbortSignal;
  /** The sharer of the current node, and the earlier ones whose functions are still running. */
  readonly #sharers = new Set<KeySharer>();
  /** The call of `share`, while it lasts. */
  #sharing: { readonly keys: ObservableValue<KeysByText>; readonly runner: KeyRunner } | undefined;

  constructor(
    deps: RecipeDeps,
    waitOptions: WaitOptions,
    first: AcquiredLock,
    groupCloseSignal: AbortSignal,
  ) {
    this.#deps = deps;
    this.#groupCloseSignal = groupCloseSignal;
    this.#waitOptions = { ...waitOptions, isRejoining: true };
    this.#node = new ObservableValue(first.queueNode);
    const { handovers } = deps.holders;
    const onDrain = (): void => {
      this.#leaveController.abort(handovers.signal.reason);
      handovers.track(this.left);
    };
    this.left = this.#stayJoined(first).finally(onAbort(handovers.signal, onDrain));
    if (handovers.signal.aborted) onDrain();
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
    await this.shareKeys(new ObservableValue(indexKeysByText(keys)), fn, options.signal);
  }

  /** Like `share`, with validated arguments. */
  async shareKeys<Key extends api.GroupKey>(
    keys: ObservableValue<KeysByText>,
    fn: (owned: api.OwnedKey<Key>) => unknown,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const [deps, closeSignal] = [this.#deps, this.#leaveController.signal];
    if (this.#sharing !== undefined)
      throw invalidArgument('this participant already shares keys; change them with setKeys');
    const { path, authErrors } = this.#waitOptions;
    const runner = new KeyRunner(deps, path, fn as (owned: api.OwnedKey<api.GroupKey>) => unknown);
    const { handovers, stopSignal } = deps.holders;
    const requestSignals = [this.#requestController.signal, this.#groupCloseSignal];
    const shareUntil = async (signal: AbortSignal): Promise<void> => {
      // A drain alone does not fail the call, which then runs no key.
      const isClosed = [stopSignal, ...requestSignals].some(({ aborted }) => aborted);
      if (isClosed || !handovers.signal.aborted) closeSignal.throwIfAborted();
      let failure: RollcallError | undefined;
      while (failure === undefined) {
        const node = await this.#node.waitFor((it) => !it.signal.aborted, signal);
        if (node === undefined || signal.aborted) break;
        if (node.signal.aborted) continue;
        const sharer = new KeySharer({ deps, path, authErrors, keys, runner, node, signal });
        this.#sharers.add(sharer);
        void sharer.done.then(() => this.#sharers.delete(sharer));
        failure = await sharer.stopped;
      }
      await this.#waitForSharers();
      if (failure !== undefined) throw failure;
    };
    this.#sharing = { keys, runner };
    try {
      await withDeadline(
        { time: deps.time, timeoutMs: undefined, signal, closeSignal },
        shareUntil,
      );
    } finally {
      if (handovers.signal.aborted)
        await deps.holders.waitUntilClosed(AbortSignal.any(requestSignals.concat(signal ?? [])));
      this.#sharing = undefined;
    }
  }

  setKeys(keys: Iterable<api.GroupKey>): void {
    if (this.#sharing === undefined)
      throw invalidArgument('this participant shares no keys; call share first');
    this.#sharing.keys.set(indexKeysByText(keys));
  }

  async leave(): Promise<void> {
    this.#requestController.abort();
    this.#leaveController.abort(new RollcallError('CLOSED', 'the participant has left its group'));
    // Leaving waits for the function that has called this.
    if (this.#sharing?.runner.isCaller !== true) await this.left;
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
        { path: this.#waitOptions.path, error },
        'lost the place in the group; rejoining',
      );
      await sleep(time, RETRY_DELAY_MS, signal);
      place = await this.#rejoin();
    }
    await released;
  }

  async #waitForSharers(): Promise<void> {
    await Promise.all([...this.#sharers].map(({ done }) => done));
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
        this.#deps.log.error({ path: this.#waitOptions.path, error }, 'cannot rejoin the group');
      this.#leaveController.abort(error);
      return undefined;
    }
  }
}

/** Validates a list of keys. */
export function indexKeysByText(keys: Iterable<api.GroupKey>): KeysByText {
  return new Map(
    indexKeys(keys)
      .values()
      .map((key) => [String(key), key]),
  );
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
