/**
 * Serves the participants of a group that are connected to this member. One watch keeps a copy of
 * the group's nodes for all of them. Every member plans for the whole group and acts only for its
 * own participants, so there is no state to lose when a member or a leader fails.
 */

import { MemoryAccount } from '../../../common/admission/client-memory.js';
import { MultiMap } from '../../../common/lib/collections/multi-map.js';
import type { Cancel } from '../../../common/lib/environment.js';
import { runInSlices } from '../../../common/lib/time/time-slicing.js';
import { qualifyPath } from '../../../common/model/namespace.js';
import type { CallContext } from '../fault-isolation.js';
import type { SharedTicker } from '../shared-ticker.js';
import { SharedWatch } from '../shared-watch.js';
import { GroupState } from './rules/group-state.js';
import type { KeyList } from './rules/group-writes.js';
import { GROUP_BYTES } from './rules/limits.js';

export interface GroupContext extends CallContext {
  readonly ticker: SharedTicker;
}

/** A participant that is connected to this member. */
export interface LocalParticipant {
  readonly id: string;
  readonly quotaKey: string;
  /** The list that it offers, if it can receive keys. */
  readonly list: KeyList | undefined;
  markChanged(names: Iterable<string>): void;
  /** Acts on the group as of `revision`. Returns true if it waits for a later one. */
  update(group: GroupState, revision: number): boolean;
  tick(nowMs: number): void;
}

/** Interval of retries, and the time without progress after which members may disagree. */
export const GROUP_TICK_MS = 250;

/** The coordinators of the groups that have a participant at this member. */
export class GroupCoordinators {
  readonly #context: GroupContext;
  readonly #byPath = new Map<string, GroupCoordinator>();

  constructor(context: GroupContext) {
    this.#context = context;
  }

  /** Adds a participant to the group at `path` in the namespace at `root`. */
  add(root: string, path: string, participant: LocalParticipant): GroupCoordinator {
    const key = qualifyPath(root, path);
    const coordinator = this.#byPath.getOrInsertComputed(key, () => {
      const onClose = (): void => void this.#byPath.delete(key);
      return new GroupCoordinator(this.#context, root, path, onClose);
    });
    coordinator.add(participant);
    return coordinator;
  }
}

export class GroupCoordinator {
  readonly #context: GroupContext;
  readonly #root: string;
  readonly #onClose: () => void;
  readonly #stopTicking: Cancel;
  readonly #account: MemoryAccount;
  readonly #participants = new Set<LocalParticipant>();
  readonly #participantsById = new MultiMap<string, LocalParticipant>();
  /** The participants to update in the next run. */
  #due = new Set<LocalParticipant>();
  /** The participants to update when the revision advances. */
  readonly #waiting = new Set<LocalParticipant>();
  /** After a failure, the participants keep their keys, and the next tick replaces it. */
  #watch: SharedWatch;
  #group: GroupState;
  #isPlanning = false;
  #isScheduled = false;
  /** The number of ticks since the group last changed. */
  #idleTicks = 0;
  #isStalled = false;

  constructor(context: GroupContext, root: string, path: string, onClose: () => void) {
    this.#context = context;
    this.#root = root;
    this.#onClose = onClose;
    this.#group = new GroupState(path);
    this.#account = new MemoryAccount(context.service.connections.memory);
    this.#stopTicking = context.ticker.add(GROUP_TICK_MS, () => this.#tick());
    this.#watch = this.#startWatch();
  }

  add(participant: LocalParticipant): void {
    this.#participants.add(participant);
    this.#participantsById.add(participant.id, participant);
    this.#chargeMemory();
    this.sync();
  }

  /** Advances the copy's revision to the member's. */
  sync(): void {
    this.#watch.sync();
  }

  /** The coordinator closes with its last participant. */
  remove(participant: LocalParticipant): void {
    for (const set of [this.#participants, this.#due, this.#waiting]) set.delete(participant);
    this.#participantsById.delete(participant.id, participant);
    if (this.#participants.size > 0) return;
    this.#stopTicking();
    this.#account.set(0);
    this.#watch.close();
    this.#onClose();
  }

  /** The distinct lists of the participants, who share the memory of equal ones. */
  get lists(): KeyList[] {
    return [...new Set([...this.#participants].flatMap(({ list }) => list ?? []))];
  }

  /** Updates a participant soon. The member's API must not be called from one of its callbacks. */
  schedule(participant?: LocalParticipant): void {
    if (participant !== undefined && this.#participants.has(participant))
      this.#due.add(participant);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#context.deps.defer(() => {
      this.#isScheduled = false;
      this.#run().catch((error) => {
        this.#context.onFault(error);
        this.#watch.close();
      });
    });
  }

  #startWatch(): SharedWatch {
    const { path } = this.#group;
    return new SharedWatch(
      this.#context,
      { root: this.#root, path, scope: 'subtree' },
      {
        reset: () => {
          this.#group = new GroupState(path);
        },
        apply: (node, isDeleted) => {
          this.#group.apply(node, isDeleted);
          this.#idleTicks = 0;
        },
        onAdvanced: () => {
          for (const participant of this.#waiting) this.#due.add(participant);
          this.#waiting.clear();
          this.schedule();
        },
        onFailed: () => {},
      },
    );
  }

  async #run(): Promise<void> {
    if (!this.#watch.isLoaded || this.#isPlanning) return;
    if (!this.#group.isPlanStale && !this.#isStalled) return this.#updateParticipants();
    const preferred = this.#isStalled ? new Set(this.#participantsById.keys()) : undefined;
    const resume = this.#watch.pause();
    this.#isStalled = false;
    this.#isPlanning = true;
    try {
      await runInSlices(this.#group.replan(preferred), this.#context.deps);
    } finally {
      this.#isPlanning = false;
    }
    this.#due = new Set(this.#participants);
    this.#updateParticipants();
    resume();
  }

  #updateParticipants(): void {
    const due = this.#due;
    this.#due = new Set();
    const changedKeys = this.#group.takeChangedKeys();
    for (const id of changedKeys.keys())
      for (const participant of this.#participantsById.get(id)) {
        participant.markChanged(changedKeys.get(id));
        due.add(participant);
      }
    for (const participant of due)
      if (participant.update(this.#group, this.#watch.revision)) this.#waiting.add(participant);
  }

  /**
   * Workers of 0.2.0 agree on how many keys each participant gets, but not on which. So may members,
   * if lists differ. Each could then leave a key to the other, so when moves have stalled, this
   * member plans again and gives the keys without an owner to its own participants first.
   */
  #tick(): void {
    if (this.#watch.isClosed && !this.#isPlanning) this.#watch = this.#startWatch();
    if (++this.#idleTicks === 2 && this.#group.moves.size > 0) this.#isStalled = true;
    const nowMs = this.#context.deps.nowMs();
    for (const participant of this.#participants) participant.tick(nowMs);
    this.#chargeMemory();
    this.#due = new Set(this.#participants);
    this.schedule();
  }

  /** The whole copy is charged to the client of the oldest participant. */
  #chargeMemory(): void {
    let bytes = this.#group.bytes + this.#participants.size * GROUP_BYTES.participant;
    for (const { keys, text } of this.lists)
      bytes += keys.length * GROUP_BYTES.entry + 3 * text.length;
    this.#account.set(bytes, this.#participants.values().next().value?.quotaKey);
  }
}
