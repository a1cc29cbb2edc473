/**
 * A local copy of a group's participants and owners, which one watch keeps current. The watch starts
 * when it is first needed, because a worker that only shares keys has no use for it.
 * Invariant: between events, it is the state of the group at `revision`.
 */

import type { Cancel } from '../../common/lib/environment.js';
import type { RollcallError } from '../../common/model/errors.js';
import { KEYS_NAME } from '../../common/model/group-nodes.js';
import { compareNodesByCreation, type TreeNode } from '../../common/model/node.js';
import { isQueueNode } from '../../common/model/wait-queue.js';
import type { AuthErrorTracker } from '../core/log.js';
import { ObservableValue } from '../core/observable.js';
import type { Participant, WatchEvent } from '../types.js';
import type { RecipeDeps } from './shared-session.js';

/** The lock on a key. */
interface OwnedNode {
  /** The ID of its owner. */
  readonly participant: string;
  readonly createRevision: number;
}

/** Delay before watching again after the watch has failed. */
const REWATCH_DELAY_MS = 2_000;

export class GroupView {
  readonly path: string;
  /** The participants by ID, in the order of joining. */
  readonly participantsById = new Map<string, Participant>();
  /** The locks by key name. */
  readonly owners = new Map<string, OwnedNode>();
  /** Undefined until the first snapshot. */
  readonly participants = new ObservableValue<readonly Participant[] | undefined>(undefined);
  /** Counts the events, and is closed with the view. */
  readonly changes = new ObservableValue(0);
  revision = 0;
  isLive = false;
  /** Why the watch has failed, until it works again. */
  error: RollcallError | undefined;
  readonly #deps: Pick<RecipeDeps, 'watch' | 'time'>;
  readonly #authErrors: AuthErrorTracker;
  readonly #closeController = new AbortController();
  #isStarted = false;
  #haveParticipantsChanged = false;
  #cancelRewatch: Cancel | undefined;

  constructor(
    deps: Pick<RecipeDeps, 'watch' | 'time'>,
    path: string,
    authErrors: AuthErrorTracker,
  ) {
    this.path = path;
    this.#deps = deps;
    this.#authErrors = authErrors;
  }

  get isClosed(): boolean {
    return this.#closeController.signal.aborted;
  }

  /** Starts the watch unless it has started, and returns the view. */
  start(): this {
    if (!this.#isStarted && !this.isClosed) this.#watch();
    this.#isStarted = true;
    return this;
  }

  close(): void {
    this.#closeController.abort();
    this.#cancelRewatch?.();
    this.isLive = false;
    this.participants.close(this.participants.value);
    this.changes.close(-1);
  }

  #watch(): void {
    this.#deps.watch(this.path, this.#closeController.signal, 'subtree').deliverTo({
      onEvent: (event) => this.#onEvent(event),
      onDenied: (error) => this.#onError(error),
      onEnd: (error) => {
        if (error === undefined || error.code === 'CLOSED') return this.close();
        this.#onError(error);
        this.#cancelRewatch = this.#deps.time.after(REWATCH_DELAY_MS, () => this.#watch());
      },
    });
  }

  #onError(error: RollcallError): void {
    this.#authErrors.recordIfAuthError(error);
    this.error = error;
    this.isLive = false;
  }

  #onEvent(event: WatchEvent): void {
    this.isLive = event.type === 'change' ? this.isLive : event.type !== 'stale';
    if (event.type === 'stale') return;
    if (this.error !== undefined) this.#authErrors.clear();
    this.error = undefined;
    if (event.type === 'live') return;
    if (event.type === 'snapshot') {
      this.participantsById.clear();
      this.owners.clear();
      this.#haveParticipantsChanged = true;
      for (const node of event.nodes.toSorted(compareNodesByCreation)) this.#apply(node, false);
    } else for (const { type, node } of event.changes) this.#apply(node, type === 'deleted');
    this.revision = event.revision;
    if (this.#haveParticipantsChanged) {
      this.#haveParticipantsChanged = false;
      this.participants.set([...this.participantsById.values()]);
    }
    this.changes.set(this.changes.value + 1);
  }

  #apply(node: TreeNode, isDeleted: boolean): void {
    const [first = '', second, third] = node.path.slice(this.path.length + 1).split('/');
    const { createRevision, createTime: joinedAt } = node.stat;
    const { buffer, byteOffset, byteLength } = node.data;
    const readText = () => Buffer.from(buffer, byteOffset, byteLength).toString();
    if (first === KEYS_NAME && second !== undefined && third === undefined) {
      if (isDeleted) this.owners.delete(second);
      else this.owners.set(second, { participant: readText(), createRevision });
    } else if (first !== '' && second === undefined && isQueueNode(node)) {
      if (isDeleted) this.participantsById.delete(first);
      else this.participantsById.set(first, { id: first, value: readText(), joinedAt });
      this.#haveParticipantsChanged = true;
    }
  }
}
