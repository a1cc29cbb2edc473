/**
 * A local copy of a group's nodes (see `group-nodes.ts`), which one watch keeps current.
 * Invariant: between events, it is the state of the group at `revision`.
 */

import type { Cancel } from '../../common/lib/environment.js';
import type { RollcallError } from '../../common/model/errors.js';
import { compareNodesByCreation, type TreeNode } from '../../common/model/node.js';
import type { AuthErrorTracker } from '../core/log.js';
import { ObservableValue } from '../core/observable.js';
import type { Participant, WatchEvent } from '../types.js';
import { KEYS_NAME, parseKeyList, SHARES_NAME } from './group-nodes.js';
import { KeyAssigner } from './key-assignment.js';
import type { RecipeDeps } from './shared-session.js';
import { isQueueNode } from './wait-queue.js';

/** A node that a participant has created. */
export interface OwnedNode {
  /** The ID of that participant. */
  readonly participant: string;
  readonly session: number;
  readonly createRevision: number;
}

/** Delay before watching again after the watch has failed. */
const REWATCH_DELAY_MS = 2_000;

export class GroupView {
  readonly path: string;
  /** The participants by ID, in the order of joining. */
  readonly participantsById = new Map<string, Participant & { readonly createRevision: number }>();
  /** The key lists by hash. */
  readonly lists = new Map<string, readonly string[]>();
  /** The offers by participant. */
  readonly offers = new Map<string, OwnedNode & { readonly hash: string }>();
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
  #assigner: KeyAssigner | undefined;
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
    this.#watch();
  }

  get isClosed(): boolean {
    return this.#closeController.signal.aborted;
  }

  /** Returns the names of the keys that a participant should own. */
  assign(participant: string): Set<string> {
    this.#assigner ??= new KeyAssigner(
      [...this.participantsById.keys()].flatMap((id) => {
        const keys = this.lists.get(this.offers.get(id)?.hash ?? '');
        return keys === undefined ? [] : [{ participant: id, keys }];
      }),
    );
    return this.#assigner.assign(participant, (name) => this.owners.get(name)?.participant);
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
      for (const map of [this.participantsById, this.lists, this.offers, this.owners]) map.clear();
      this.#assigner = undefined;
      this.#haveParticipantsChanged = true;
      for (const node of event.nodes.toSorted(compareNodesByCreation)) this.#apply(node, false);
    } else for (const { type, node } of event.changes) this.#apply(node, type === 'deleted');
    this.revision = event.revision;
    if (this.#haveParticipantsChanged) {
      this.#haveParticipantsChanged = false;
      this.participants.set([...this.participantsById.values()].map(toParticipant));
    }
    this.changes.set(this.changes.value + 1);
  }

  #apply(node: TreeNode, isDeleted: boolean): void {
    const [first = '', second, third] = node.path.slice(this.path.length + 1).split('/');
    const { owner: session, createRevision, createTime: joinedAt } = node.stat;
    const { buffer, byteOffset, byteLength } = node.data;
    const text = Buffer.from(buffer, byteOffset, byteLength).toString();
    const update = <T>(map: Map<string, T>, name: string, value: T): void =>
      void (isDeleted ? map.delete(name) : map.set(name, value));
    if (first === KEYS_NAME && second !== undefined) {
      if (third === undefined)
        update(this.owners, second, { participant: text, session, createRevision });
      return;
    }
    this.#assigner = undefined;
    if (first === SHARES_NAME && second !== undefined) {
      if (third === undefined) update(this.lists, second, parseKeyList(text));
      else
        update(this.offers, third, { participant: third, session, createRevision, hash: second });
    } else if (first !== '' && second === undefined && isQueueNode(node)) {
      update(this.participantsById, first, { id: first, value: text, joinedAt, createRevision });
      this.#haveParticipantsChanged = true;
    }
  }
}

export function toParticipant({ id, value, joinedAt }: Participant): Participant {
  return { id, value, joinedAt };
}
