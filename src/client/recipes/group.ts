/** Group recipe: a wait queue in which no node waits, and a view of it. */

import { RollcallError } from '../../common/model/errors.js';
import { withDeadline } from '../core/deadline.js';
import { abortedError } from '../core/errors.js';
import { AuthErrorTracker } from '../core/log.js';
import { createAbortableIterator } from '../core/observable.js';
import { checkOptions, checkSignal, checkText, checkTimeout } from '../core/validate-arguments.js';
import type * as api from '../types.js';
import { acquire } from './acquire.js';
import { encodeKey } from './group-nodes.js';
import { GroupView, toParticipant } from './group-view.js';
import { GroupParticipation } from './participation.js';
import type { RecipeDeps } from './shared-session.js';
import { formatPrefix } from './wait-queue.js';

export class WatchedGroup implements api.Group {
  readonly path: string;
  readonly #deps: RecipeDeps;
  readonly #authErrors: AuthErrorTracker;
  readonly #view: GroupView;
  readonly #participations = new Set<GroupParticipation>();
  readonly #closeController = new AbortController();

  constructor(deps: RecipeDeps, path: string) {
    this.path = path;
    this.#deps = deps;
    this.#authErrors = new AuthErrorTracker(deps.log, { path });
    this.#view = new GroupView(deps, path, this.#authErrors);
  }

  get participants(): readonly api.Participant[] {
    return this.#view.participants.value ?? [];
  }

  get isLive(): boolean {
    return this.#view.isLive;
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
      this.#view.participants.waitFor((value) => value !== undefined, deadline),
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
    const { participants } = this.#view;
    return createAbortableIterator(async function* (signal) {
      for await (const value of participants.values(signal)) if (value !== undefined) yield value;
    }, options.signal);
  }

  ownerOf(key: api.GroupKey): api.KeyOwner | undefined {
    const owner = this.#view.owners.get(encodeKey(key));
    const participant = owner && this.#view.participantsById.get(owner.participant);
    if (owner === undefined || participant === undefined) return undefined;
    return { participant: toParticipant(participant), fencingToken: owner.createRevision };
  }

  async join(options: api.JoinOptions = {}): Promise<api.Participation> {
    checkOptions('join', options);
    const [deps, view, closeSignal] = [this.#deps, this.#view, this.#closeController.signal];
    const { value = deps.label, timeoutMs, signal } = options;
    checkText('value', value);
    checkSignal(signal);
    const waitOptions = {
      path: this.path,
      prefix: formatPrefix('participant'),
      limit: Number.POSITIVE_INFINITY,
      data: value,
      authErrors: this.#authErrors,
    };
    const place = await withDeadline(
      { time: deps.time, timeoutMs: undefined, signal, closeSignal },
      (cancelSignal) => acquire(deps, waitOptions, { timeoutMs, signal: cancelSignal }),
    ).catch((error) => {
      throw closeSignal.aborted ? closeSignal.reason : error;
    });
    const participation = new GroupParticipation(deps, view, waitOptions, place);
    this.#participations.add(participation);
    void participation.left.then(() => this.#participations.delete(participation));
    if (closeSignal.aborted) await participation.leave();
    const { createRevision, signal: lostSignal } = place.queueNode;
    await view.changes.waitFor(() => view.revision >= createRevision, lostSignal);
    closeSignal.throwIfAborted();
    return participation;
  }

  async close(): Promise<void> {
    this.#closeController.abort(this.#createClosedError());
    const participations = [...this.#participations];
    // A function that closes its own group does not wait for the handover, which needs the view.
    const closed = Promise.all(participations.map(({ left }) => left)).then(() =>
      this.#view.close(),
    );
    await Promise.all(participations.map((participation) => participation.leave()));
    if (this.#participations.size === 0) await closed;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #createClosedError(): RollcallError {
    return new RollcallError('CLOSED', `the group ${this.path} was closed`);
  }
}
