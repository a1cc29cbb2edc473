/**
 * Serves the participants of a group that are connected to this member. One watch keeps a copy of
 * the group's nodes for all of them. Every member plans for the whole group and acts only for its
 * own participants, so there is no state to lose when a member or a leader fails.
 */

import { MemoryAccount } from '../../../common/admission/client-memory.js';
import { MultiMap } from '../../../common/lib/collections/multi-map.js';
import type { Cancel } from '../../../common/lib/environment.js';
import { runInSlices } from '../../../common/lib/time/time-slicing.js';
import { LOCAL_MEMBER_IDENTITY } from '../../../common/model/access.js';
import { NO_INDEX } from '../../../common/model/id-types.js';
import { qualifyPath, toNamespaceName } from '../../../common/model/namespace.js';
import { ROOT } from '../../../common/model/path.js';
import type { Attachment, Delivery, Request } from '../../../server/member/member-api.js';
import { attachIsolated, type CallContext } from '../fault-isolation.js';
import { getRejection } from '../operation.js';
import type { SharedTicker } from '../shared-ticker.js';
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

const WATCH_ID = 1;
const SYNC_REQUEST: Request = {
  type: 'read',
  id: 2,
  timeoutMs: 0,
  query: { type: 'stat', path: ROOT },
  consistency: 'session',
  minRevision: NO_INDEX,
};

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
      return new GroupCoordinator(this.#context, toNamespaceName(root), path, onClose);
    });
    coordinator.add(participant);
    return coordinator;
  }
}

export class GroupCoordinator {
  readonly #context: GroupContext;
  readonly #namespace: string;
  readonly #onClose: () => void;
  readonly #stopTicking: Cancel;
  readonly #account: MemoryAccount;
  readonly #participants = new Set<LocalParticipant>();
  readonly #participantsById = new MultiMap<string, LocalParticipant>();
  /** The participants to update in the next run. */
  #due = new Set<LocalParticipant>();
  /** The participants to update when the revision advances. */
  readonly #waiting = new Set<LocalParticipant>();
  /** Undefined from a failure of the watch until the next tick. */
  #attachment: Attachment | undefined;
  #group: GroupState;
  #isLoaded = false;
  /** The copy has every change up to this revision. */
  #revision = 0;
  /** The deliveries that wait while a plan is being computed. */
  #deferred: (readonly Delivery[])[] | undefined;
  #isScheduled = false;
  /** The number of ticks since the group last changed. */
  #idleTicks = 0;
  #isStalled = false;

  constructor(context: GroupContext, namespace: string, path: string, onClose: () => void) {
    this.#context = context;
    this.#namespace = namespace;
    this.#onClose = onClose;
    this.#group = new GroupState(path);
    this.#account = new MemoryAccount(context.service.connections.memory);
    this.#stopTicking = context.ticker.add(GROUP_TICK_MS, () => this.#tick());
    this.#watch();
  }

  add(participant: LocalParticipant): void {
    this.#participants.add(participant);
    this.#participantsById.add(participant.id, participant);
    this.#chargeMemory();
    this.sync();
  }

  /** Advances the copy's revision to the member's, with a read that follows all earlier events. */
  sync(): void {
    this.#context.deps.defer(() => this.#attachment?.submit([SYNC_REQUEST]));
  }

  /** The coordinator closes with its last participant. */
  remove(participant: LocalParticipant): void {
    for (const set of [this.#participants, this.#due, this.#waiting]) set.delete(participant);
    this.#participantsById.delete(participant.id, participant);
    if (this.#participants.size > 0) return;
    this.#stopTicking();
    this.#account.set(0);
    this.#unwatch();
    this.#onClose();
  }

  /** Returns an equal list that a participant already has, so that they share its memory. */
  findList(hash: string): KeyList | undefined {
    return this.#participants.values().find(({ list }) => list?.hash === hash)?.list;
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
        this.#unwatch();
      });
    });
  }

  #deliver(batch: readonly Delivery[]): void {
    if (this.#deferred !== undefined) return void this.#deferred.push(batch);
    for (const delivery of batch) if (this.#attachment !== undefined) this.#apply(delivery);
  }

  #watch(): void {
    const options = { identities: [LOCAL_MEMBER_IDENTITY], namespace: this.#namespace };
    const attachment = attachIsolated(
      this.#context,
      { ...options, ordered: false },
      {
        deliver: (batch) => void (this.#attachment === attachment && this.#deliver(batch)),
        unsentBytes: () => 0,
        fail: () => this.#unwatch(),
      },
    );
    this.#attachment = attachment;
    const { path } = this.#group;
    this.#group = new GroupState(path);
    const watch = { id: WATCH_ID, watch: WATCH_ID, timeoutMs: 0, path };
    attachment.submit([{ type: 'watch', ...watch, scope: 'subtree', start: 'snapshot' }]);
  }

  /** The participants keep their keys, and the next tick loads the group again. */
  #unwatch(): void {
    const attachment = this.#attachment;
    this.#attachment = undefined;
    this.#isLoaded = false;
    this.#context.deps.defer(() => attachment?.close('local'));
  }

  #apply(delivery: Delivery): void {
    if (getRejection(delivery) !== undefined) return this.#unwatch();
    if (delivery.type === 'snapshot') {
      if (this.#isLoaded || delivery.restarted) this.#group = new GroupState(this.#group.path);
      for (const node of delivery.nodes) this.#group.apply(node, false);
      this.#isLoaded = delivery.complete;
      this.#idleTicks = 0;
      this.#advance(delivery.revision);
    } else if (delivery.type === 'events') {
      const { events, revision } = delivery.batch;
      for (const event of events) this.#group.apply(event, event.type === 'deleted');
      this.#idleTicks = 0;
      this.#advance(revision);
    } else if (delivery.type === 'queryResult') this.#advance(delivery.revision);
  }

  #advance(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
    for (const participant of this.#waiting) this.#due.add(participant);
    this.#waiting.clear();
    this.schedule();
  }

  async #run(): Promise<void> {
    if (!this.#isLoaded || this.#deferred !== undefined) return;
    if (!this.#group.isPlanStale && !this.#isStalled) return this.#updateParticipants();
    const preferred = this.#isStalled ? new Set(this.#participantsById.keys()) : undefined;
    const deferred: (readonly Delivery[])[] = [];
    this.#isStalled = false;
    this.#deferred = deferred;
    try {
      await runInSlices(this.#group.replan(preferred), this.#context.deps);
    } finally {
      this.#deferred = undefined;
    }
    if (!this.#isLoaded) return;
    this.#due = new Set(this.#participants);
    this.#updateParticipants();
    for (const batch of deferred) this.#deliver(batch);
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
      if (participant.update(this.#group, this.#revision)) this.#waiting.add(participant);
  }

  /**
   * Workers of 0.2.0 agree on how many keys each participant gets, but not on which. So may members,
   * if lists differ. Each could then leave a key to the other, so when moves have stalled, this
   * member plans again and gives the keys without an owner to its own participants first.
   */
  #tick(): void {
    if (this.#attachment === undefined && this.#deferred === undefined) this.#watch();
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
    for (const list of new Set(this.#participants.values().map(({ list }) => list)))
      bytes += (list?.names.size ?? 0) * GROUP_BYTES.entry;
    this.#account.set(bytes, this.#participants.values().next().value?.quotaKey);
  }
}
