/**
 * Streams a service to one client as server-sent events: a snapshot of its instances, then each
 * change. All clients that watch or poll the service share one cached state, and each reads at its
 * own pace. A client that falls behind gets the missed changes, or a resync snapshot.
 */

import type { ViewSubscription } from '../../../api/cache/materializer.js';
import type { ServiceState } from '../../../catalog/catalog-reader.js';
import {
  changesBetween,
  type EffectiveView,
  effectiveView,
  isUnrouted,
  registeredView,
} from '../../../catalog/effective-instances.js';
import type { InstanceChange } from '../../../catalog/instance-changes.js';
import { matchesFilter } from '../../../catalog/instance-filter.js';
import { truncateOutput } from '../../../health/check-output.js';
import type { Time } from '../../../lib/environment.js';
import { isRollcallError, RollcallError } from '../../../model/errors.js';
import type { Instance, InstanceFilter } from '../../../model/instance.js';
import { HTTP_INSTANCES_AT_ONCE_MAX, USER_AGENT_BYTES_MAX } from '../../../model/limits.js';
import { toSettingsMessage } from '../../../rpc/proto-conversions.js';
import { toJson } from '../../../rpc/proto-json.js';
import { getAgeHeader } from '../response-writer.js';
import { type EncodedText, EventStream, encodeText } from '../sse-stream.js';
import { serializeInstance, serializeInstances } from './instance-json.js';
import { getPrincipal, type Request } from './request-params.js';
import type { DiscoveryDeps } from './route-builders.js';
import { type EventId, formatSseEvent, parseLastEventId } from './sse-format.js';

export function streamService(
  c: Request,
  deps: DiscoveryDeps,
  filter: InstanceFilter | undefined,
): Promise<Response> {
  const { deps: env, onFault } = deps.context;
  const principal = getPrincipal(c);
  const encoder = new InstanceEventEncoder(filter, parseLastEventId(c));
  const stream = new EventStream(c, deps.streams);
  const fail = (error: unknown) => stream.fail(isRollcallError(error) ? error : onFault(error));
  let flush = (): void => {};
  try {
    const subscription = deps.catalogCache.watch(c.req.param('service')!, principal, () => flush());
    stream.signal.addEventListener('abort', () => subscription.stop(), { once: true });
    trackCaller(c, deps, stream);
    waitUntilCaughtUp(subscription, encoder, env).then(({ staleMs }) => {
      const { age } = getAgeHeader(staleMs);
      if (age !== undefined && !c.env.outgoing!.headersSent) c.env.outgoing!.setHeader('age', age);
      flush = createPump(stream, subscription, encoder, fail);
      // Resume in a later event-loop iteration, so that sending ten thousand instances does not
      // block other clients.
      stream.onDrained = () => env.defer(flush);
      flush();
    }, fail);
  } catch (error) {
    fail(error);
  }
  return stream.response;
}

/** Lists the client among the callers of its service until the stream ends. */
function trackCaller(c: Request, { context }: DiscoveryDeps, stream: EventStream): void {
  if (context.service === undefined) return;
  const services = new Set([c.req.param('service')!]);
  const userAgent = truncateOutput(c.req.header('user-agent') ?? '', USER_AGENT_BYTES_MAX);
  const untrack = context.service.trackCaller(getPrincipal(c), () => {
    return { protocol: 'sse', label: '', userAgent, services, behindSinceMs: stream.fullSinceMs };
  });
  if (stream.signal.aborted) untrack();
  else stream.signal.addEventListener('abort', untrack, { once: true });
}

/**
 * Returns a function that writes pending events until the client is up to date or its send buffer
 * is full.
 */
function createPump(
  stream: EventStream,
  subscription: ViewSubscription<ServiceState>,
  encoder: InstanceEventEncoder,
  fail: (error: unknown) => void,
): () => void {
  let chunks: Iterator<string | EncodedText> | undefined;
  return () => {
    try {
      while (!stream.isFull && !stream.isOver) {
        if (chunks === undefined) {
          const serviceState = subscription.getState();
          if (encoder.isUpToDate(serviceState)) return;
          chunks = encoder.encode(serviceState);
        }
        const nextChunk = chunks.next();
        if (nextChunk.done === true) chunks = undefined;
        else stream.write(nextChunk.value);
      }
    } catch (error) {
      fail(error);
    }
  };
}

/**
 * How long to wait for this member to catch up with a revision that the client has seen on another
 * member.
 */
const CATCH_UP_TIMEOUT_MS = 5_000;
const CATCH_UP_POLL_MS = 100;

async function waitUntilCaughtUp(
  subscription: ViewSubscription<ServiceState>,
  encoder: InstanceEventEncoder,
  { after }: Time,
): Promise<ServiceState> {
  await subscription.ready();
  for (
    let waitedMs = 0;
    encoder.isClientAhead(subscription.getState());
    waitedMs += CATCH_UP_POLL_MS
  ) {
    if (waitedMs >= CATCH_UP_TIMEOUT_MS) throw behindError();
    await new Promise<void>((resolve) => void after(CATCH_UP_POLL_MS, resolve));
  }
  return subscription.getState();
}

function behindError(): RollcallError {
  const text =
    'this member has not yet caught up with the revision you last saw: retry the request';
  return new RollcallError('BEHIND', text);
}

const CHANGE_TYPE_NAMES: Readonly<Record<InstanceChange['type'], string>> = {
  join: 'JOIN',
  change: 'CHANGE',
  leave: 'LEAVE',
};

/**
 * The encoded changes of one revision, keyed by its first change and shared by all unfiltered
 * clients.
 */
const unfilteredCache = new WeakMap<InstanceChange, EncodedText>();

class InstanceEventEncoder {
  readonly #filter: InstanceFilter | undefined;
  readonly #lastEventId: EventId | undefined;
  /** The state of the service that was sent last. */
  #lastSent: ServiceState | undefined;
  /**
   * The instance list, with routing applied, that the client currently has. Undefined while routing
   * leaves the registered instances unchanged.
   */
  #view: EffectiveView | undefined;
  #settings: ServiceState['settings'] | undefined;
  /** The IDs of the instances that the client knows about. Tracked only if there is a filter. */
  #visibleIds = new Set<string>();

  constructor(filter: InstanceFilter | undefined, lastEventId: EventId | undefined) {
    this.#filter = filter;
    this.#lastEventId = lastEventId;
  }

  /** Returns whether the client has seen a revision that this member has not applied yet. */
  isClientAhead({ clusterEpoch, revision, lastChangeRevision }: ServiceState): boolean {
    return (
      this.#lastEventId?.clusterEpoch === clusterEpoch &&
      this.#lastEventId.revision > Math.max(revision, lastChangeRevision)
    );
  }

  isUpToDate({ lastChangeRevision }: ServiceState): boolean {
    return lastChangeRevision === this.#lastSent?.lastChangeRevision;
  }

  /** Yields the events that bring the client up to date. A large event is yielded in chunks. */
  *encode(serviceState: ServiceState): Generator<string | EncodedText> {
    const { lastChangeRevision, clusterEpoch, settings } = serviceState;
    const missedChanges = this.#getMissedChanges(serviceState);
    if (missedChanges === undefined) yield* this.#snapshot(serviceState);
    else if (this.#view === undefined && isUnrouted(serviceState))
      yield* this.#changes(missedChanges, clusterEpoch);
    else yield* this.#effectiveChanges(serviceState, missedChanges);
    this.#lastSent = serviceState;
    if (settings === this.#settings) return;
    this.#settings = settings;
    const { version, revision } = settings;
    const message = toSettingsMessage(settings, { version, revision });
    const id = { clusterEpoch, revision: lastChangeRevision };
    yield formatSseEvent('settings', JSON.stringify(toJson('ServiceSettings', message)), id);
  }

  /**
   * Returns the changes that the client has missed, or undefined if it needs a snapshot. A filtered
   * client that reconnects always needs one, because the instances it knew before are not recorded.
   */
  #getMissedChanges(serviceState: ServiceState): readonly InstanceChange[] | undefined {
    if (this.#lastSent !== undefined) return serviceState.since(this.#lastSent.lastChangeRevision);
    if (this.#filter !== undefined || this.#lastEventId?.clusterEpoch !== serviceState.clusterEpoch)
      return undefined;
    const { revision } = this.#lastEventId;
    // Send a snapshot if routing applies or the service settings changed since the client's last
    // event, because the weights that it received on its previous stream are unknown.
    if (!isUnrouted(serviceState) || serviceState.settings.revision > revision) return undefined;
    return revision === serviceState.lastChangeRevision ? [] : serviceState.since(revision);
  }

  /**
   * Records the instance list that is being sent to the client, so that later changes can be
   * computed against it.
   */
  #recordClientView(serviceState: ServiceState, view: EffectiveView): void {
    this.#view = isUnrouted(serviceState) ? undefined : view;
    const isTracked = this.#filter !== undefined && this.#view === undefined;
    this.#visibleIds = new Set(isTracked ? view.entries.keys() : []);
  }

  *#effectiveChanges(
    serviceState: ServiceState,
    missedChanges: readonly InstanceChange[],
  ): Generator<string> {
    const previousView = this.#view ?? registeredView(this.#lastSent!, this.#filter);
    const view = effectiveView(serviceState, this.#filter, previousView);
    this.#recordClientView(serviceState, view);
    const changes = changesBetween(previousView, view, {
      service: serviceState,
      missed: missedChanges,
    });
    if (changes.length === 0) return;
    const { clusterEpoch, lastChangeRevision: revision } = serviceState;
    yield `id: ${clusterEpoch}:${revision}\nevent: changes\ndata: {"revision":${revision},"changes":[`;
    for (let i = 0; i < changes.length; i += HTTP_INSTANCES_AT_ONCE_MAX) {
      const chunk = changes.slice(i, i + HTTP_INSTANCES_AT_ONCE_MAX);
      yield `${i === 0 ? '' : ','}${chunk.map(serializeChange).join(',')}`;
    }
    yield ']}\n\n';
  }

  /**
   * Yields a snapshot event. If it is flagged as a resync, it replaces the client's earlier state.
   */
  *#snapshot(serviceState: ServiceState): Generator<string> {
    const { lastChangeRevision: revision, clusterEpoch } = serviceState;
    const isFirstEvent = this.#lastSent === undefined;
    const resync = !isFirstEvent || this.#lastEventId !== undefined;
    const epochChanged = isFirstEvent && resync && this.#lastEventId?.clusterEpoch !== clusterEpoch;
    const view = effectiveView(serviceState, this.#filter, this.#view);
    this.#recordClientView(serviceState, view);
    yield `id: ${clusterEpoch}:${revision}\nevent: snapshot\ndata: {"instances":[`;
    yield* serializeInstances(view.instances);
    yield `],"revision":${revision},"resync":${resync},"epochChanged":${epochChanged}}\n\n`;
  }

  *#changes(
    changes: readonly InstanceChange[],
    clusterEpoch: string,
  ): Generator<string | EncodedText> {
    for (let groupStart = 0; groupStart < changes.length; ) {
      const { revision } = changes[groupStart]!;
      const nextRevisionIndex = changes.findIndex(
        (change, i) => i > groupStart && change.revision !== revision,
      );
      const groupEnd = nextRevisionIndex < 0 ? changes.length : nextRevisionIndex;
      const group = changes.slice(groupStart, groupEnd);
      const text =
        this.#filter === undefined
          ? encodeUnfiltered(group, clusterEpoch)
          : formatChangesEvent(this.#filterChanges(group, this.#filter), clusterEpoch);
      if (text !== undefined) yield text;
      groupStart = groupEnd;
    }
  }

  /**
   * Translates changes for a filtered client: an instance joins when it starts to match the filter
   * and leaves when it stops.
   */
  #filterChanges(
    changes: readonly InstanceChange[],
    filter: InstanceFilter,
  ): readonly InstanceChange[] {
    return changes.flatMap((change): InstanceChange | readonly [] => {
      const { instance, revision } = change;
      const isVisible = change.type !== 'leave' && matchesFilter(instance, filter);
      const wasVisible = this.#visibleIds.has(instance.id);
      if (isVisible) this.#visibleIds.add(instance.id);
      else this.#visibleIds.delete(instance.id);
      if (isVisible) return { type: wasVisible ? 'change' : 'join', instance, revision };
      if (!wasVisible) return [];
      return change.type === 'leave'
        ? change
        : { type: 'leave', instance, revision, reason: 'filtered' };
    });
  }
}

function encodeUnfiltered(
  changes: readonly InstanceChange[],
  clusterEpoch: string,
): EncodedText | undefined {
  const [firstChange] = changes;
  const cachedText = unfilteredCache.get(firstChange!);
  if (cachedText !== undefined) return cachedText;
  const text = formatChangesEvent(changes, clusterEpoch);
  if (text === undefined) return undefined;
  const encodedText = encodeText(text);
  unfilteredCache.set(firstChange!, encodedText);
  return encodedText;
}

function formatChangesEvent(
  changes: readonly InstanceChange[],
  clusterEpoch: string,
): string | undefined {
  const [firstChange] = changes;
  if (firstChange === undefined) return undefined;
  const { revision } = firstChange;
  const changeList = changes.map(serializeChange).join(',');
  const data = `{"revision":${revision},"changes":[${changeList}]}`;
  return formatSseEvent('changes', data, { clusterEpoch, revision });
}

function serializeChange(change: InstanceChange): string {
  const reason = change.type === 'leave' ? change.reason : '';
  const instance: Instance = change.instance;
  return `{"type":"${CHANGE_TYPE_NAMES[change.type]}","instance":${serializeInstance(instance)},"reason":"${reason}"}`;
}
