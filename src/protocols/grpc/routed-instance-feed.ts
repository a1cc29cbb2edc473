/**
 * Produces the subscription messages for a service whose effective instances (after routing, such
 * as a traffic split) differ from the registered ones. Routing needs the whole service, so the
 * instances come from the cache that all subscribers share (`CatalogCache`). The subscriber's own
 * watch supplies only progress and staleness notifications. Nothing is queued: a slow subscriber
 * gets the difference between the list it last received and the latest one.
 */
import type { ViewSubscription } from '../../api/cache/materializer.js';
import type { ServiceState } from '../../catalog/catalog-reader.js';
import {
  changesBetween,
  type EffectiveView,
  effectiveView,
  registeredView,
} from '../../catalog/effective-instances.js';
import type { InstanceFilter } from '../../model/instance.js';
import { toWireMs } from '../../rpc/proto-conversions.js';
import type { Delivery } from '../../server/member-api.js';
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
   * If set, the subscriber already has the unrouted instance list at this revision, so it needs
   * only the differences instead of a snapshot.
   */
  readonly registeredAt?: number;
}

export class EffectiveFeed {
  readonly #filter: InstanceFilter | undefined;
  #service: ViewSubscription<ServiceState> | undefined;
  /**
   * Options for the next snapshot. Set until the first instance list is sent, and again when the
   * subscriber needs a resync.
   */
  #start: FeedStart | undefined;
  /** The instance list that the subscriber will have after all pending messages are sent. */
  #view: EffectiveView | undefined;
  #messages: Iterator<Buffer> | undefined;
  #isInSnapshot = false;
  #settingsRevision: number | undefined;
  /**
   * Revision of the unsent `live` message, which tells the subscriber that its stream is no longer
   * stale.
   */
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

  /**
   * The instance list last sent to the subscriber, if the service has changed since; otherwise
   * undefined. It counts as memory held for a slow subscriber.
   */
  get outdated(): EffectiveView | undefined {
    const view = this.#view;
    return view && view.lastChangeRevision !== this.#service!.getState().lastChangeRevision
      ? view
      : undefined;
  }

  /**
   * Frees the outdated instance list kept for a slow subscriber, which then gets a resync snapshot
   * instead of changes. Returns false if the list is current or a snapshot is being sent.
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
      const missedChanges = serviceState.since(previousView.lastChangeRevision);
      const isCoalesced =
        !isRegistered &&
        (missedChanges?.some(({ revision }) => revision !== view.lastChangeRevision) ?? true);
      yield* encodeEffectiveChanges(
        changesBetween(previousView, view, { service: serviceState, missed: missedChanges }),
        isCoalesced,
      );
    }
    const { settings } = serviceState;
    if (settings.revision === this.#settingsRevision) return;
    this.#settingsRevision = settings.revision;
    yield encodeSubscribeResponse({ settings });
  }

  /**
   * Returns a pending message that confirms the subscriber is up to date (`live` or a bookmark), if
   * any. Called once the subscriber has received every change up to the cache's revision.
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
