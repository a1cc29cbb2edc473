/**
 * One ADS stream, in the state-of-the-world variant. For each resource type it keeps the names of
 * the client's last request and what it last sent for each, and sends a resource when it differs.
 * It never waits for an ACK and never resends after a NACK. Updates are not queued: a client that
 * reads slowly gets the newest state once its send buffer has drained.
 */

import { quotaKey, type SharedBudget } from '../../admission/fair-share.js';
import type { ServiceState } from '../../catalog/catalog-reader.js';
import { isRoutable } from '../../catalog/routing.js';
import type { DiscoveryRequest } from '../../gen/xds.js';
import type { Cancel, Time } from '../../lib/environment.js';
import { invalidArgument, RollcallError } from '../../model/errors.js';
import type { CallerStatus } from '../../model/subscribers.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import { StreamWriter } from '../grpc-common/stream-writer.js';
import type { RequestScheduler } from '../request-scheduler.js';
import type { RejectedUpdate, ResourceType, XdsClient } from './backend.js';
import { type StreamContext, type StreamHandler, toDisplayText } from './client-stream.js';
import { getResource, getResponse, type Resource, URL_BY_TYPE } from './encodings.js';
import {
  NODE_FIELD_LENGTH_MAX,
  REJECTION_REASON_LENGTH_MAX,
  RESOURCE_NAMES_MAX,
  XDS_RESPONSE_BYTES_MAX,
} from './limits.js';
import { parseResourceName } from './resources.js';
import { ServiceWatches } from './service-watches.js';
import {
  formatVersion,
  isSameOrLater,
  mayReplace,
  parseVersion,
  type Version,
} from './versions.js';

/** How often a withheld state is read again. */
const CATCH_UP_POLL_MS = 250;
const TYPE_BY_URL = new Map(
  Object.entries(URL_BY_TYPE).map(([type, url]) => [url, type as ResourceType]),
);

export interface AdsContext extends StreamContext {
  readonly time: Time;
  /** Runs the updates of all streams, in time slices and fairly between clients. */
  readonly scheduler: RequestScheduler;
  readonly watchBudget: SharedBudget;
  onSent(): void;
  onRejected(client: XdsClient, update: RejectedUpdate): void;
}

/** A resource that the client subscribes to. */
interface Subscription {
  readonly type: ResourceType;
  readonly name: string;
  readonly service: string;
  /** What the client has from an earlier stream, until this server is known to be as new. */
  previous: { readonly version: Version; readonly requestedAtMs: number } | undefined;
  sent: Resource | undefined;
}

interface TypeState {
  subscriptions: ReadonlyMap<string, Subscription>;
  /** The newest version sent. It never decreases, since a client keeps one version for each type. */
  version: Version | undefined;
}

interface Update {
  readonly subscription: Subscription;
  readonly state: ServiceState;
  readonly resource: Resource;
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
  #rejectedUpdate: CallerStatus['rejectedUpdate'];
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
      budget: context.watchBudget,
      client,
      quotaKey: this.#quotaKey,
      onChange: this.#schedule,
      onError: (error) => this.#fail(error),
    });
    this.#untrack = context.backend.trackCaller?.(client, () => this.#getStatus());
  }

  onRequest(request: DiscoveryRequest): void {
    const { resourceNames: names } = request;
    const type = validateRequest(request);
    const typeState = this.#types.get(type) ?? { subscriptions: new Map(), version: undefined };
    const { subscriptions } = typeState;
    if (request.errorDetail !== undefined) this.#recordRejection(type, request);
    if (hasSameNames(subscriptions, names)) return;
    // Only the names of the first request can be from an earlier stream.
    const version = this.#types.has(type) ? undefined : parseVersion(request.versionInfo);
    const previous = version && { version, requestedAtMs: this.#context.time.nowMs() };
    const subscribe = (name: string): Subscription =>
      subscriptions.get(name) ?? {
        type,
        name,
        service: toService(name),
        previous,
        sent: undefined,
      };
    typeState.subscriptions = new Map(names.map((name) => [name, subscribe(name)]));
    this.#types.set(type, typeState);
    this.#haveNamesChanged = true;
    this.#schedule();
  }

  close(): void {
    this.#cancelPoll?.();
    this.#watches.close();
    this.#untrack?.();
  }

  #getStatus(): CallerStatus {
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
      for (const { name, service } of subscriptions.values()) serviceByName.set(name, service);
    this.#watches.set(serviceByName);
  }

  #sendChanges(type: ResourceType, typeState: TypeState): void {
    const updates: Update[] = [];
    for (const subscription of typeState.subscriptions.values()) {
      const state = this.#watches.getState(subscription.name);
      if (state === undefined || !this.#maySend(subscription, state)) continue;
      // A stream that is not being read must not cause any encoding.
      if (!this.#writer.hasCapacity()) continue;
      const resource = getResource(subscription, state, this.#client.node.zone);
      const update = { subscription, state, resource };
      // Each assignment has its own response, which streams share and which stays within the limit.
      if (type !== 'ClusterLoadAssignment') updates.push(update);
      else if (hasChanged(update)) this.#send(type, typeState, [update]);
    }
    // A client deletes the listeners and clusters that a response leaves out.
    if (updates.length === typeState.subscriptions.size && updates.some(hasChanged))
      this.#send(type, typeState, updates);
  }

  /** Returns whether a state may be sent. If not, it is read again later. */
  #maySend(subscription: Subscription, state: ServiceState): boolean {
    const { type, previous, sent } = subscription;
    if (sent !== undefined) return true;
    const { time, backend } = this.#context;
    const isIsolated = backend.isIsolated?.() === true;
    const isAssignment = type === 'ClusterLoadAssignment';
    // An empty list fails calls at once. Without one, they wait until the client has moved.
    const isUnconfirmedEmpty = isAssignment && isIsolated && !state.instances.some(isRoutable);
    const isCurrent = state.staleMs === undefined && !isIsolated;
    const isNewEnough =
      previous === undefined ||
      mayReplace(state, previous.version, {
        isAssignment,
        waitedMs: isCurrent ? time.nowMs() - previous.requestedAtMs : 0,
      });
    if (isNewEnough && !isUnconfirmedEmpty) {
      subscription.previous = undefined;
      return true;
    }
    this.#cancelPoll ??= time.after(CATCH_UP_POLL_MS, () => {
      this.#cancelPoll = undefined;
      this.#watches.invalidate();
      this.#schedule();
    });
    return false;
  }

  #send(type: ResourceType, typeState: TypeState, updates: readonly Update[]): void {
    for (const { subscription, state, resource } of updates) {
      const { clusterEpoch, revision } = state;
      if (typeState.version?.clusterEpoch !== clusterEpoch || typeState.version.revision < revision)
        typeState.version = { clusterEpoch, revision };
      subscription.sent = resource;
    }
    const resources = updates.map(({ resource }) => resource);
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

function hasSameNames(
  subscriptions: TypeState['subscriptions'],
  names: readonly string[],
): boolean {
  const count = names.length < 2 ? names.length : new Set(names).size;
  return count === subscriptions.size && names.every((name) => subscriptions.has(name));
}

function hasChanged({ subscription, resource }: Update): boolean {
  const { sent } = subscription;
  if (sent === resource) return false;
  if (sent === undefined || Buffer.compare(sent.bytes, resource.bytes) !== 0) return true;
  // Keep the equal, newer object, so that the next comparison is by reference.
  subscription.sent = resource;
  return false;
}
