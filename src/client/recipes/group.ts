/** Group recipe: a wait queue in which no node waits, and a view of it. */

import { invalidArgument, isRollcallError, RollcallError } from '../../common/model/errors.js';
import { encodeKey } from '../../common/model/group-nodes.js';
import { formatQueuePrefix } from '../../common/model/wait-queue.js';
import { withDeadline } from '../core/deadline.js';
import { abortedError } from '../core/errors.js';
import { AuthErrorTracker } from '../core/log.js';
import { createAbortableIterator, ObservableValue } from '../core/observable.js';
import {
  checkFunction,
  checkOptions,
  checkSignal,
  checkText,
  checkTimeout,
} from '../core/validate-arguments.js';
import type * as api from '../types.js';
import { acquire } from './acquire.js';
import { GroupView } from './group-view.js';
import type { KeysByText } from './key-sharer.js';
import { GroupParticipation, indexKeysByText } from './participation.js';
import type { RecipeDeps } from './shared-session.js';

export class WatchedGroup implements api.Group {
  readonly path: string;
  readonly #deps: RecipeDeps;
  readonly #authErrors: AuthErrorTracker;
  readonly #view: GroupView;
  readonly #participations = new Set<GroupParticipation>();
  readonly #closeController = new AbortController();
  /** The keys of the call of `share`, while it lasts. */
  #sharedKeys: ObservableValue<KeysByText> | undefined;

  constructor(deps: RecipeDeps, path: string) {
    this.path = path;
    this.#deps = deps;
    this.#authErrors = new AuthErrorTracker(deps.log, { path });
    this.#view = new GroupView(deps, path, this.#authErrors);
  }

  get participants(): readonly api.Participant[] {
    return this.#view.start().participants.value ?? [];
  }

  get isLive(): boolean {
    return this.#view.start().isLive;
  }

  get error(): RollcallError | undefined {
    return this.#view.error ?? this.#authErrors.lastError;
  }

  async ready(options: api.CallOptions = {}): Promise<api.Group> {
    checkOptions('ready', options);
    const { time, createTimeoutError } = this.#deps;
    const { timeoutMs = this.#deps.timeoutMs, signal } = options;
    checkTimeout(timeoutMs);
    checkSignal(signal);
    const participants = await withDeadline({ time, timeoutMs, signal }, (deadline) =>
      this.#view.start().participants.waitFor((value) => value !== undefined, deadline),
    );
    if (participants !== undefined) return this;
    if (signal?.aborted === true) throw abortedError(signal);
    if (this.#view.isClosed) throw this.#createClosedError();
    throw (
      this.error ?? createTimeoutError(`timed out waiting for the group ${this.path}`, undefined)
    );
  }

  observe(options: Pick<api.CallOptions, 'signal'> = {}) {
    checkOptions('observe', options);
    const { participants } = this.#view.start();
    return createAbortableIterator(async function* (signal) {
      for await (const value of participants.values(signal)) if (value !== undefined) yield value;
    }, options.signal);
  }

  ownerOf(key: api.GroupKey): api.KeyOwner | undefined {
    const owner = this.#view.start().owners.get(encodeKey(key));
    const participant = owner && this.#view.participantsById.get(owner.participant);
    if (owner === undefined || participant === undefined) return undefined;
    return { participant: { ...participant }, fencingToken: owner.createRevision };
  }

  async join(options: api.JoinOptions = {}): Promise<api.Participation> {
    checkOptions('join', options);
    const view = this.#view.start();
    const { participation, queueNode } = await this.#join(options);
    await view.changes.waitFor(() => view.revision >= queueNode.createRevision, queueNode.signal);
    this.#closeController.signal.throwIfAborted();
    return participation;
  }

  async share<Key extends api.GroupKey>(
    keys: Iterable<Key>,
    fn: (owned: api.OwnedKey<Key>) => unknown,
    options: api.ShareOptions = {},
  ): Promise<void> {
    checkOptions('group.share', options);
    checkFunction('fn', fn);
    const sharedKeys = new ObservableValue(indexKeysByText(keys));
    this.#closeController.signal.throwIfAborted();
    this.#deps.holders.stopSignal.throwIfAborted();
    if (this.#sharedKeys !== undefined)
      throw invalidArgument('this group already shares keys; change them with setKeys');
    this.#sharedKeys = sharedKeys;
    try {
      await using participation = (await this.#join(options)).participation;
      await participation.shareKeys(sharedKeys, fn, options.signal);
    } catch (error) {
      // The call ends in the same way whether or not it has joined yet.
      if (!isRollcallError(error, 'CLOSED') && !isRollcallError(error, 'ABORTED')) throw error;
    } finally {
      this.#sharedKeys = undefined;
    }
  }

  setKeys(keys: Iterable<api.GroupKey>): void {
    if (this.#sharedKeys === undefined)
      throw invalidArgument('this group shares no keys; call its share first');
    this.#sharedKeys.set(indexKeysByText(keys));
  }

  async #join(options: api.JoinOptions) {
    const [deps, closeSignal] = [this.#deps, this.#closeController.signal];
    const { value = deps.label, timeoutMs, signal } = options;
    checkText('value', value);
    checkSignal(signal);
    const waitOptions = {
      path: this.path,
      prefix: formatQueuePrefix({ kind: 'group', limit: Number.POSITIVE_INFINITY }),
      limit: Number.POSITIVE_INFINITY,
      data: value,
      authErrors: this.#authErrors,
      endsOnDrain: true,
    };
    const place = await withDeadline(
      { time: deps.time, timeoutMs: undefined, signal, closeSignal },
      (cancelSignal) => acquire(deps, waitOptions, { timeoutMs, signal: cancelSignal }),
    ).catch((error) => {
      throw closeSignal.aborted ? closeSignal.reason : error;
    });
    const participation = new GroupParticipation(deps, waitOptions, place, closeSignal);
    this.#participations.add(participation);
    void participation.left.then(() => this.#participations.delete(participation));
    if (closeSignal.aborted) await participation.leave();
    return { participation, queueNode: place.queueNode };
  }

  async close(): Promise<void> {
    this.#closeController.abort(this.#createClosedError());
    const participations = [...this.#participations];
    await Promise.all(participations.map((participation) => participation.leave()));
    this.#view.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #createClosedError(): RollcallError {
    return new RollcallError('CLOSED', `the group ${this.path} was closed`);
  }
}
