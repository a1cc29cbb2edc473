/**
 * One ADS stream, in the state-of-the-world variant. For each resource type it keeps the names of
 * the client's last request and what it last sent for each, and sends a resource when it differs.
 * It never waits for an ACK and never resends after a NACK. Updates are not queued: a client that
 * reads slowly gets the newest state once its send buffer has drained.
 */

import type { ClientMemory } from '../../common/admission/client-memory.js';
import { quotaKey } from '../../common/admission/fair-share.js';
import type { ServiceState } from '../../common/catalog/catalog-reader.js';
import { isRoutable } from '../../common/catalog/routing.js';
import type { DiscoveryRequest } from '../../common/gen/xds.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import { invalidArgument, isRollcallError, RollcallError } from '../../common/model/errors.js';
import type { SubscriberStatus } from '../../common/model/subscribers.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import { StreamWriter } from '../grpc-common/stream-writer.js';
import type { RequestScheduler } from '../request-scheduler.js';
import type { RejectedUpdate, ResourceType, XdsClient } from './backend.js';
import { type StreamContext, type StreamHandler, toDisplayText } from './client-stream.js';
import {
  getResource,
  getResponse,
  getSource,
  type ResourceVersion,
  URL_BY_TYPE,
} from './encodings.js';
import {
  NODE_FIELD_LENGTH_MAX,
  REJECTION_REASON_LENGTH_MAX,
  RESOURCE_NAMES_MAX,
  XDS_RESPONSE_BYTES_MAX,
} from './limits.js';
import { formatResourceName, parseResourceName, WILDCARD } from './resources.js';
import { ServiceWatches } from './service-watches.js';
import {
  type Elapsed,
  formatVersion,
  isSameOrLater,
  mayReplace,
  mayReplaceCatalog,
  parseVersion,
  type Version,
} from './versions.js';
import { WildcardWatch } from './wildcard-watch.js';

/** How often a withheld state is read again. */
const CATCH_UP_POLL_MS = 250;
const TYPE_BY_URL = new Map(
  Object.entries(URL_BY_TYPE).map(([type, url]) => [url, type as ResourceType]),
);

export interface AdsContext extends StreamContext {
  readonly time: Time;
  /** Runs the updates of all streams, in time slices and fairly between clients. */
  readonly scheduler: RequestScheduler;
  readonly memory: ClientMemory;
  onOpen(client: XdsClient): void;
  onSent(): void;
  onRejected(client: XdsClient, update: RejectedUpdate): void;
}

/** What the client has from an earlier stream, until this server is known to be as new. */
interface PreviousVersion {
  readonly version: Version;
  readonly requestedAtMs: number;
}

/** A resource that the client subscribes to. */
interface Subscription {
  readonly type: ResourceType;
  readonly name: string;
  readonly service: string;
  previous: PreviousVersion | undefined;
  sent: ResourceVersion | undefined;
}

interface TypeState {
  /** The names of the last request, which may include the wildcard. */
  names: ReadonlySet<string>;
  /** True until the client names a resource. Until then, no names mean all, and afterwards none. */
  isImplicitWildcard: boolean;
  /** True if a wildcard needs a response even if no resource has changed. */
  isResponseDue: boolean;
  /** Guards the list of a wildcard, as a subscription's guards its resource. */
  previous: PreviousVersion | undefined;
  subscriptions: ReadonlyMap<string, Subscription>;
  /** The newest version sent. It never decreases, since a client keeps one version for each type. */
  version: Version | undefined;
}

interface Update {
  readonly subscription: Subscription;
  readonly state: ServiceState;
  readonly version: ResourceVersion;
}

export class AdsStream implements StreamHandler<DiscoveryRequest> {
  readonly #context: AdsContext;
  readonly #call: ServerCall;
  readonly #client: XdsClient;
  readonly #quotaKey: string;
  readonly #writer: StreamWriter;
  readonly #watches: ServiceWatches;
  readonly #types = new Map<ResourceType, TypeState>();
  readonly #untrack: (() => void) | undefined;
  #wildcard: WildcardWatch | undefined;
  #rejectedUpdate: SubscriberStatus['rejectedUpdate'];
  /** Since when the send buffer has been full or a state withheld. Undefined while it keeps up. */
  #behindSinceMs: number | undefined;
  #haveNamesChanged = false;
  #isScheduled = false;
  #cancelPoll: Cancel | undefined;

  constructor(context: AdsContext, call: ServerCall, client: XdsClient) {
    this.#context = context;
    this.#call = call;
    this.#client = client;
    this.#quotaKey = quotaKey(client.principal.identities);
    this.#writer = new StreamWriter(call, this.#schedule);
    this.#watches = new ServiceWatches({
      backend: context.backend,
      time: context.time,
      memory: context.memory,
      client,
      quotaKey: this.#quotaKey,
      onChange: this.#schedule,
      onError: (error, service) => this.#onWatchError(error, service),
    });
    this.#untrack = context.backend.trackSubscriber?.(client, () => this.#getStatus());
    context.onOpen(client);
  }

  onRequest(request: DiscoveryRequest): void {
    const type = validateRequest(request);
    if (request.errorDetail !== undefined) this.#recordRejection(type, request);
    const isFirst = !this.#types.has(type);
    const typeState = this.#types.get(type) ?? this.#addType(type, request);
    typeState.isImplicitWildcard &&= request.resourceNames.length === 0;
    const names = typeState.isImplicitWildcard ? [WILDCARD] : request.resourceNames;
    if (hasSameNames(typeState.names, names)) return;
    typeState.names = new Set(names);
    // Only the names of the first request can be from an earlier stream.
    this.#subscribe(type, typeState, isFirst ? typeState.previous : undefined);
    this.#updateWildcardWatch();
    this.#schedule();
  }

  close(): void {
    this.#cancelPoll?.();
    this.#wildcard?.close();
    this.#watches.close();
    this.#untrack?.();
  }

  #addType(type: ResourceType, { versionInfo }: DiscoveryRequest): TypeState {
    const version = parseVersion(versionInfo);
    const typeState: TypeState = {
      names: new Set(),
      // gRPC has no wildcard, so its empty list always means none.
      isImplicitWildcard: type !== 'ClusterLoadAssignment' && this.#client.node.kind !== 'grpc',
      isResponseDue: false,
      previous: version && { version, requestedAtMs: this.#context.time.nowMs() },
      subscriptions: new Map(),
      version: undefined,
    };
    this.#types.set(type, typeState);
    return typeState;
  }

  /** Derives the subscriptions from the requested names and the services of the wildcard. */
  #subscribe(type: ResourceType, typeState: TypeState, previous?: PreviousVersion): void {
    const { subscriptions } = typeState;
    const isWildcard = hasWildcard(type, typeState);
    // The listeners are API listeners, which Envoy does not accept from a server.
    const matchesNothing = type === 'Listener' && this.#client.node.kind === 'envoy';
    const matches = matchesNothing ? [] : (this.#wildcard?.services ?? []);
    const names = [...typeState.names].flatMap((name) =>
      isWildcard && name === WILDCARD ? matches.map(formatResourceName) : name,
    );
    const subscribe = (name: string): Subscription =>
      subscriptions.get(name) ?? {
        type,
        name,
        service: toService(name),
        previous,
        sent: undefined,
      };
    typeState.subscriptions = new Map(names.map((name) => [name, subscribe(name)]));
    typeState.isResponseDue = isWildcard;
    this.#haveNamesChanged = true;
  }

  /** Watches the catalog for as long as any type has a wildcard. */
  #updateWildcardWatch(): void {
    const listWildcards = () => [...this.#types].filter((entry) => hasWildcard(...entry));
    if (listWildcards().length === 0) {
      this.#wildcard?.close();
      this.#wildcard = undefined;
      return;
    }
    this.#wildcard ??= new WildcardWatch({
      backend: this.#context.backend,
      time: this.#context.time,
      client: this.#client,
      onRead: (haveServicesChanged) => {
        if (haveServicesChanged) for (const entry of listWildcards()) this.#subscribe(...entry);
        this.#schedule();
      },
      onError: (error) => this.#fail(error),
    });
  }

  /**
   * A denial does not end a stream with a wildcard. Its client asks for the same assignment on every
   * new stream, until a response has removed the cluster.
   */
  #onWatchError(error: unknown, service: string): void {
    // Without a resource that the client has named, no response of that type could be complete.
    const isNamed = (['Listener', 'Cluster'] as const)
      .flatMap((type) => [...(this.#types.get(type)?.names ?? [])])
      .some((name) => parseResourceName(name)?.service === service);
    if (isRollcallError(error, 'DENIED') && !isNamed && this.#wildcard?.tryRecordDenial(service))
      return;
    this.#fail(error);
  }

  #getStatus(): SubscriberStatus {
    const { id, userAgent } = this.#client.node;
    return {
      protocol: 'xds',
      label: id,
      userAgent,
      services: this.#watches.services,
      behindSinceMs: this.#behindSinceMs,
      rejectedUpdate: this.#rejectedUpdate,
    };
  }

  #recordRejection(type: ResourceType, { errorDetail }: DiscoveryRequest): void {
    const update = {
      type,
      reason: toDisplayText(errorDetail!.message, REJECTION_REASON_LENGTH_MAX),
    };
    this.#context.onRejected(this.#client, update);
    const time = this.#context.time.wallMs();
    this.#rejectedUpdate = { resourceType: type, reason: update.reason, time };
  }

  readonly #schedule = (): void => {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#context.scheduler.add(this.#quotaKey, this.#update);
  };

  readonly #update = (): void => {
    try {
      if (this.#haveNamesChanged && !this.#call.isOver) this.#watchServices();
      this.#isScheduled = false;
      if (this.#call.isOver) return;
      for (const [type, typeState] of this.#types) this.#sendChanges(type, typeState);
      const isWithholding = this.#cancelPoll !== undefined;
      if (this.#writer.hasCapacity() && !isWithholding) this.#behindSinceMs = undefined;
      else this.#behindSinceMs ??= this.#context.time.nowMs();
    } catch (error) {
      this.#fail(error);
    }
  };

  #watchServices(): void {
    this.#haveNamesChanged = false;
    const serviceByName = new Map<string, string>();
    for (const { subscriptions } of this.#types.values())
      for (const { name, service } of subscriptions.values())
        if (!this.#wildcard?.isDenied(service)) serviceByName.set(name, service);
    this.#watches.set(serviceByName);
  }

  #sendChanges(type: ResourceType, typeState: TypeState): void {
    if (hasWildcard(type, typeState) && !this.#maySendWildcard(typeState)) return;
    const updates: Update[] = [];
    for (const subscription of typeState.subscriptions.values()) {
      const state = this.#watches.getState(subscription.name);
      if (state === undefined || !this.#maySend(subscription, state)) continue;
      // A stream that is not being read must not cause any encoding.
      if (!this.#writer.hasCapacity()) continue;
      // An unchanged service must not be encoded again, even if the cache has evicted it.
      const version =
        subscription.sent?.source === getSource(state)
          ? subscription.sent
          : getResource(subscription, state, this.#client.node).version;
      const update = { subscription, state, version };
      // Each assignment has its own response, which streams share and which stays within the limit.
      if (type !== 'ClusterLoadAssignment') updates.push(update);
      else if (hasChanged(update) && this.#writer.hasCapacity(() => version.size))
        this.#send(type, typeState, [update]);
    }
    // A client deletes the listeners and clusters that a response leaves out.
    if (updates.length < typeState.subscriptions.size) return;
    const changes = updates.filter(hasChanged);
    if (changes.length === 0 && !typeState.isResponseDue) return;
    this.#send(type, typeState, updates);
    if (type === 'Cluster' && this.#client.node.kind === 'envoy') this.#resendAssignments(changes);
  }

  /** Envoy does not use a changed cluster until it has received its assignment again. */
  #resendAssignments(clusters: readonly Update[]): void {
    const assignments = this.#types.get('ClusterLoadAssignment')?.subscriptions;
    for (const { subscription } of clusters) {
      const assignment = assignments?.get(subscription.name);
      if (assignment !== undefined) assignment.sent = undefined;
    }
    this.#schedule();
  }

  /** Returns whether the list of all services may be sent. If it is too old, it is read again. */
  #maySendWildcard(typeState: TypeState): boolean {
    const catalog = this.#wildcard?.catalog;
    if (catalog === undefined || this.#call.isOver || !this.#writer.hasCapacity()) return false;
    const { previous } = typeState;
    if (
      previous &&
      !mayReplaceCatalog(catalog, previous.version, this.#getElapsed(catalog, previous))
    ) {
      this.#wildcard?.refresh();
      this.#pollLater();
      return false;
    }
    typeState.previous = undefined;
    advanceVersion(typeState, catalog);
    return true;
  }

  #getElapsed({ staleMs }: Pick<ServiceState, 'staleMs'>, previous: PreviousVersion): Elapsed {
    const { time, backend } = this.#context;
    if (staleMs !== undefined || backend.isIsolated?.()) return { waitedMs: 0, epochAgeMs: 0 };
    return { waitedMs: time.nowMs() - previous.requestedAtMs, epochAgeMs: backend.getEpochAgeMs() };
  }

  /** Returns whether a state may be sent. If not, it is read again later. */
  #maySend(subscription: Subscription, state: ServiceState): boolean {
    const { type, previous, sent } = subscription;
    if (sent !== undefined) return true;
    const isIsolated = this.#context.backend.isIsolated?.() === true;
    const isAssignment = type === 'ClusterLoadAssignment';
    // An empty list fails calls at once. Without one, they wait until the client has moved.
    const isUnconfirmedEmpty = isAssignment && isIsolated && !state.instances.some(isRoutable);
    const isNewEnough =
      previous === undefined ||
      mayReplace(state, previous.version, { isAssignment, ...this.#getElapsed(state, previous) });
    if (isNewEnough && !isUnconfirmedEmpty) {
      subscription.previous = undefined;
      return true;
    }
    this.#pollLater();
    return false;
  }

  #pollLater(): void {
    this.#cancelPoll ??= this.#context.time.after(CATCH_UP_POLL_MS, () => {
      this.#cancelPoll = undefined;
      this.#watches.invalidate();
      this.#schedule();
    });
  }

  #send(type: ResourceType, typeState: TypeState, updates: readonly Update[]): void {
    for (const { subscription, state, version } of updates) {
      advanceVersion(typeState, state);
      subscription.sent = version;
    }
    typeState.isResponseDue = false;
    const resources = updates.map(({ subscription, state }) =>
      getResource(subscription, state, this.#client.node),
    );
    const response = getResponse(type, resources, formatVersion(getVersionToSend(typeState)));
    if (response.length > XDS_RESPONSE_BYTES_MAX)
      throw new RollcallError(
        'QUOTA_EXCEEDED',
        `the ${type} of "${resources[0]!.name}" has ${response.length} bytes, and clients accept ${XDS_RESPONSE_BYTES_MAX}: divide the service`,
      );
    this.#writer.write(response);
    this.#context.onSent();
  }

  #fail(error: unknown): void {
    this.#writer.fail(error instanceof RollcallError ? error : this.#context.onFault(error));
    // The call closes only when the client has read the status, which it may never do.
    this.close();
  }
}

function hasWildcard(type: ResourceType, { names }: TypeState): boolean {
  return type !== 'ClusterLoadAssignment' && names.has(WILDCARD);
}

function advanceVersion(typeState: TypeState, { clusterEpoch, revision }: Version): void {
  if (typeState.version?.clusterEpoch !== clusterEpoch || typeState.version.revision < revision)
    typeState.version = { clusterEpoch, revision };
}

/**
 * While a resource is withheld, the client must keep the version that it came with. With an older
 * one, its next stream would get the withheld state.
 */
function getVersionToSend({ subscriptions, version }: TypeState): Version {
  for (const { previous } of subscriptions.values())
    if (previous !== undefined && !isSameOrLater(version!, previous.version))
      return previous.version;
  return version!;
}

function validateRequest({ typeUrl, resourceNames }: DiscoveryRequest): ResourceType {
  const type = TYPE_BY_URL.get(typeUrl);
  if (type === undefined)
    throw new RollcallError(
      'UNIMPLEMENTED',
      `the resource type "${toDisplayText(typeUrl, NODE_FIELD_LENGTH_MAX)}" is not served: request a v3 Listener, Cluster or ClusterLoadAssignment`,
    );
  if (resourceNames.length > RESOURCE_NAMES_MAX)
    throw new RollcallError(
      'QUOTA_EXCEEDED',
      `the request has ${resourceNames.length} resource names: request at most ${RESOURCE_NAMES_MAX}`,
    );
  return type;
}

function toService(name: string): string {
  const service = parseResourceName(name)?.service;
  if (service !== undefined) return service;
  throw invalidArgument(
    `"${toDisplayText(name, NODE_FIELD_LENGTH_MAX)}" is not a service name: dial xds:///SERVICE or xds:///SERVICE~PORT`,
  );
}

function hasSameNames(known: ReadonlySet<string>, names: readonly string[]): boolean {
  const count = names.length < 2 ? names.length : new Set(names).size;
  return count === known.size && names.every((name) => known.has(name));
}

function hasChanged({ subscription, version }: Update): boolean {
  if (subscription.sent?.digest !== version.digest) return true;
  // The newer source lets the next comparison skip the encoding.
  subscription.sent = version;
  return false;
}
