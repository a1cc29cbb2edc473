/**
 * Produces the messages for one subscriber of a service whose effective instances differ from the
 * registered ones. Routing needs the whole service, so the messages come from the cache shared by
 * all its subscribers (`CatalogCache`). The subscriber's own watch supplies only bookmarks and `live`.
 * Nothing is queued: a slow subscriber gets the difference between its view and the latest one.
 */
import type { ViewSubscription } from '../../api/cache/materializer.js';
import type { ServiceState } from '../../catalog/catalog-reader.js';
import {
  changesBetween,
  type EffectiveView,
  effectiveView,
  registeredView,
} from '../../catalog/effective-view.js';
import type { InstanceFilter } from '../../model/instance.js';
import { toWireMs } from '../../rpc/convert.js';
import type { Delivery } from '../../server/service.js';
import {
  encodeEffectiveChanges,
  encodeEffectiveSnapshot,
  encodeSubscribeResponse,
} from './subscribe-encoder.js';

export interface FeedStart {
  /** Whether the first snapshot is flagged as a resync. */
  readonly resync: boolean;
  readonly isEpochChanged: boolean;
  /**
   * Set if the subscriber already has the registered instances at this revision, and so needs no
   * snapshot of it.
   */
  readonly registeredAt?: number;
}

export class EffectiveFeed {
  readonly #filter: InstanceFilter | undefined;
  #service: ViewSubscription<ServiceState> | undefined;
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
  #isLoaded = false;

  constructor(filter: InstanceFilter | undefined, start: FeedStart) {
    this.#filter = filter;
    this.#start = start;
  }

  /** Resolves when the shared cache entry has loaded. No messages are produced until then. */
  async open(service: ViewSubscription<ServiceState>): Promise<void> {
    this.#service = service;
    await service.ready();
    this.#isLoaded = true;
  }

  close(): void {
    this.#service?.stop();
  }

  /** The subscriber's view if it is not the latest: only slow subscribers keep it in memory. */
  get outdated(): EffectiveView | undefined {
    const view = this.#view;
    return view && view.lastChangeRevision !== this.#service!.getState().lastChangeRevision
      ? view
      : undefined;
  }

  /**
   * Drops an outdated view, so that the subscriber gets a resync snapshot instead. Returns false if
   * it cannot.
   */
  dropOutdatedView(): boolean {
    if (this.#isInSnapshot || this.outdated === undefined) return false;
    this.#view = undefined;
    this.#messages = undefined;
    this.#start = { resync: true, isEpochChanged: false };
    return true;
  }

  /**
   * Handles a delivery from the subscriber's own watch, and returns the messages to send
   * immediately.
   */
  handleDelivery(delivery: Delivery): readonly Buffer[] {
    if (delivery.type === 'bookmark') this.#isBookmarkDue = true;
    if (delivery.type === 'live') this.#live = delivery.revision;
    if (delivery.type !== 'stale') return [];
    this.#live = undefined;
    this.#isBookmarkDue = false;
    return [encodeSubscribeResponse({ stale: { ageMs: toWireMs(delivery.ageMs) } })];
  }

  /**
   * Returns the next message, if any. Throws a RollcallError if the shared cache entry has been
   * closed.
   */
  next(): Buffer | undefined {
    if (!this.#isLoaded) return undefined;
    for (;;) {
      const step = this.#messages?.next();
      if (step !== undefined && step.done !== true) return step.value;
      this.#messages = undefined;
      const serviceState = this.#service!.getState();
      if (serviceState.lastChangeRevision === this.#view?.lastChangeRevision)
        return this.#nextProgressMessage(serviceState);
      this.#messages = this.#update(serviceState);
    }
  }

  *#update(serviceState: ServiceState): Generator<Buffer> {
    const start = this.#start;
    const isRegistered = start?.registeredAt === serviceState.lastChangeRevision;
    const previousView = isRegistered ? registeredView(serviceState, this.#filter) : this.#view;
    const view = effectiveView(serviceState, this.#filter, previousView);
    this.#start = undefined;
    this.#view = view;
    if (previousView === undefined) {
      const { resync = true, isEpochChanged = false } = start ?? {};
      this.#settingsRevision = undefined;
      this.#isInSnapshot = true;
      yield* encodeEffectiveSnapshot(view.instances, {
        revision: serviceState.revision,
        resync,
        isEpochChanged,
      });
      this.#isInSnapshot = false;
    } else {
      const missed = serviceState.since(previousView.lastChangeRevision);
      const coalesced =
        !isRegistered &&
        (missed?.some(({ revision }) => revision !== view.lastChangeRevision) ?? true);
      yield* encodeEffectiveChanges(
        changesBetween(previousView, view, { service: serviceState, missed }),
        coalesced,
      );
    }
    const { settings } = serviceState;
    if (settings.revision === this.#settingsRevision) return;
    this.#settingsRevision = settings.revision;
    yield encodeSubscribeResponse({ settings });
  }

  /**
   * Returns a pending `live` or bookmark message. Called once the subscriber has every change up to
   * the cache's revision.
   */
  #nextProgressMessage({ revision }: ServiceState): Buffer | undefined {
    if (this.#live !== undefined && this.#live <= revision) {
      this.#live = undefined;
      return encodeSubscribeResponse({ live: revision });
    }
    if (!this.#isBookmarkDue) return undefined;
    this.#isBookmarkDue = false;
    return encodeSubscribeResponse({ bookmark: revision });
  }
}
