/**
 * Produces the messages for one subscriber of a service whose effective instances differ from the
 * registered ones. Routing needs the whole service, so the messages come from the cache shared by
 * all its subscribers (`Rolls`). The subscriber's own watch supplies only bookmarks and `live`.
 * Nothing is queued: a slow subscriber gets the difference between its view and the latest one.
 */
import type { Followed } from '../../api/cache/materializer.js';
import type { RollSet } from '../../catalog/catalog-reader.js';
import {
  changesBetween,
  type EffectiveView,
  effectiveView,
  registeredView,
} from '../../catalog/effective-view.js';
import type { InstanceFilter } from '../../model/instance.js';
import { wholeMs } from '../../rpc/convert.js';
import type { Delivery } from '../../server/service.js';
import {
  effectiveChangesBytes,
  effectiveSnapshotBytes,
  subscribeBytes,
} from './subscribe-encoder.js';

export interface FeedStart {
  /** Whether the first snapshot is flagged as a resync. */
  readonly resync: boolean;
  readonly isForeign: boolean;
  /**
   * Set if the subscriber already has the registered instances at this revision, and so needs no
   * snapshot of it.
   */
  readonly registeredAt?: number;
}

export class EffectiveFeed {
  readonly #filter: InstanceFilter | undefined;
  #service: Followed<RollSet> | undefined;
  /** Set until the first view is sent, and again after the view was dropped. */
  #start: FeedStart | undefined;
  /** The view that the subscriber will have once `#messages` is exhausted. */
  #view: EffectiveView | undefined;
  #messages: Iterator<Buffer> | undefined;
  #isInSnapshot = false;
  #settingsRevision: number | undefined;
  /** The revision of a `live` message that has not been sent yet. */
  #live: number | undefined;
  #isBookmarkDue = false;
  #isKnown = false;

  constructor(filter: InstanceFilter | undefined, start: FeedStart) {
    this.#filter = filter;
    this.#start = start;
  }

  /** Resolves when the shared cache entry has loaded. No messages are produced until then. */
  async open(service: Followed<RollSet>): Promise<void> {
    this.#service = service;
    await service.known();
    this.#isKnown = true;
  }

  close(): void {
    this.#service?.stop();
  }

  /** The subscriber's view if it is not the latest: only slow subscribers keep it in memory. */
  get outdated(): EffectiveView | undefined {
    const view = this.#view;
    return view && view.changed !== this.#service!.show().changed ? view : undefined;
  }

  /**
   * Drops an outdated view, so that the subscriber gets a resync snapshot instead. Returns false if
   * it cannot.
   */
  giveUp(): boolean {
    if (this.#isInSnapshot || this.outdated === undefined) return false;
    this.#view = undefined;
    this.#messages = undefined;
    this.#start = { resync: true, isForeign: false };
    return true;
  }

  /**
   * Handles a delivery from the subscriber's own watch, and returns the messages to send
   * immediately.
   */
  take(delivery: Delivery): readonly Buffer[] {
    if (delivery.type === 'bookmark') this.#isBookmarkDue = true;
    if (delivery.type === 'live') this.#live = delivery.revision;
    if (delivery.type !== 'stale') return [];
    this.#live = undefined;
    this.#isBookmarkDue = false;
    return [subscribeBytes({ stale: { ageMs: wholeMs(delivery.ageMs) } })];
  }

  /**
   * Returns the next message, if any. Throws a RollcallError if the shared cache entry has been
   * closed.
   */
  next(): Buffer | undefined {
    if (!this.#isKnown) return undefined;
    for (;;) {
      const step = this.#messages?.next();
      if (step !== undefined && step.done !== true) return step.value;
      this.#messages = undefined;
      const set = this.#service!.show();
      if (set.changed === this.#view?.changed) return this.#progress(set);
      this.#messages = this.#update(set);
    }
  }

  *#update(set: RollSet): Generator<Buffer> {
    const start = this.#start;
    const isRegistered = start?.registeredAt === set.changed;
    const from = isRegistered ? registeredView(set, this.#filter) : this.#view;
    const view = effectiveView(set, this.#filter, from);
    this.#start = undefined;
    this.#view = view;
    if (from === undefined) {
      const { resync = true, isForeign = false } = start ?? {};
      this.#settingsRevision = undefined;
      this.#isInSnapshot = true;
      yield* effectiveSnapshotBytes(view.instances, { revision: set.revision, resync, isForeign });
      this.#isInSnapshot = false;
    } else {
      const missed = set.since(from.changed);
      const coalesced =
        !isRegistered && (missed?.some(({ revision }) => revision !== view.changed) ?? true);
      yield* effectiveChangesBytes(changesBetween(from, view, { service: set, missed }), coalesced);
    }
    const { settings } = set;
    if (settings.revision === this.#settingsRevision) return;
    this.#settingsRevision = settings.revision;
    yield subscribeBytes({ settings });
  }

  /**
   * Returns a pending `live` or bookmark message. Called once the subscriber has every change up to
   * the cache's revision.
   */
  #progress({ revision }: RollSet): Buffer | undefined {
    if (this.#live !== undefined && this.#live <= revision) {
      this.#live = undefined;
      return subscribeBytes({ live: revision });
    }
    if (!this.#isBookmarkDue) return undefined;
    this.#isBookmarkDue = false;
    return subscribeBytes({ bookmark: revision });
  }
}
