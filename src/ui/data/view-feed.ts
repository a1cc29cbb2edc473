/**
 * The web UI's live data feed. It receives the current page's data (a "view") from the member
 * whenever that data changes. The feed counts as not live after six seconds without data, even if
 * the socket is open, and in a resumed tab until new data arrives.
 */
import { computed, effect, signal } from '@preact/signals';
import type { ViewMetadata, Views } from '../../common/model/ui-views.js';
import { clock, memberClock, now, setMemberTime } from '../format/time-format.js';
import { currentRoute, type Query, withQuery } from '../router.js';
import { ApiError, request } from './api-client.js';
import { EventReader } from './event-stream.js';
import { discardUserState, onIdentityChange } from './identity.js';

export type ViewName = keyof Views;
export type AnyView = Views[ViewName];

/**
 * The feed counts as disconnected after this long without data. Members send a heartbeat every
 * second.
 */
const LIVENESS_TIMEOUT_MS = 6_000;
const HIDDEN_SUSPEND_MS = 30_000;
const RETRY_DELAYS_MS = [100, 1_000, 2_000, 4_000, 5_000];
/** A connection that lasted this long counts as successful and resets the retry backoff. */
const BACKOFF_RESET_MS = 3_000;
/**
 * The polling interval for browser tabs without focus. Those tabs poll instead of streaming,
 * because browsers allow only six connections per host and each stream occupies one.
 */
const POLL_INTERVAL_MS = 2_000;
const CACHED_VIEWS_MAX = 30;

export interface ViewRequest {
  readonly name: ViewName;
  readonly query: Query;
}

/** The error that the member returned instead of the current view, if any. */
export const viewError = signal<ApiError | undefined>(undefined);
export const frame = signal<ViewMetadata | undefined>(undefined);
/** When data was last received, or 0 if none has been. */
const lastReceivedAt = signal(0);
const isConnected = signal(false);
export const retryAt = signal(0);

export const isLive = computed(
  () =>
    isConnected.value &&
    lastReceivedAt.value > 0 &&
    clock.value - lastReceivedAt.value < LIVENESS_TIMEOUT_MS,
);
/** When data was last received, by the member's clock, or 0 if none has been. */
export const lastContactTime = computed(() =>
  lastReceivedAt.value === 0 ? 0 : lastReceivedAt.value + memberClock.value - clock.value,
);
/** Whether writes are currently possible: the feed is live and the member has a leader. */
export const canAct = computed(() => isLive.value && frame.value?.leaderlessSince === 0);

const views = signal<ReadonlyMap<string, AnyView>>(new Map());
const requestedView = signal<ViewRequest | undefined>(undefined);

const toViewKey = ({ name, query }: ViewRequest): string => withQuery(name, query);

const key = computed(() =>
  requestedView.value === undefined ? '' : toViewKey(requestedView.value),
);
/**
 * The most recent page data for each view name and subject (such as a service name). It stays on
 * screen until newer data arrives.
 */
const lastViewBySlot = new Map<string, AnyView>();

export interface ViewResult<N extends ViewName> {
  readonly view: Views[N] | undefined;
  /**
   * Whether the view is from a previous query, displayed until the response to the new one arrives.
   */
  readonly isPrevious: boolean;
}

/**
 * The props of a list component: the loaded page data from `useView`, and whether it belongs to the
 * previous query.
 */
export interface Listing<View> {
  readonly view: View;
  readonly isPrevious: boolean;
}

/**
 * Subscribes to the data of a page and returns the latest. While a new query is loading, it returns
 * the previous query's data if both have the same `subject` (such as a service name).
 */
export function useView<N extends ViewName>(
  name: N,
  query: ViewRequest['query'],
  subject = '',
): ViewResult<N> {
  const viewRequest = { name, query: { ...query, namespace: currentRoute.value.query.namespace } };
  const cachedView = views.value.get(toViewKey(viewRequest)) as Views[N] | undefined;
  const slot = `${name} ${subject}`;
  if (cachedView !== undefined) lastViewBySlot.set(slot, cachedView);
  queueMicrotask(() => {
    if (requestedView.peek() === undefined || key.peek() !== toViewKey(viewRequest))
      requestedView.value = viewRequest;
  });
  return {
    view: cachedView ?? (lastViewBySlot.get(slot) as Views[N] | undefined),
    isPrevious: !cachedView,
  };
}

function discardViews(): void {
  lastViewBySlot.clear();
  views.value = new Map();
}

onIdentityChange(() => {
  discardViews();
  frame.value = undefined;
  viewError.value = undefined;
  lastReceivedAt.value = 0;
  retryAt.value = 0;
  // This also aborts the previous user's request.
  retryNow();
});

function storeError(error: ApiError): void {
  if (error.code === 'UNAUTHENTICATED' && frame.peek() !== undefined) discardUserState();
  if (error.code === 'DENIED') discardViews();
  viewError.value = error;
}

function markReceived(): void {
  lastReceivedAt.value = now();
  isConnected.value = true;
}

const getNodePath = (view: AnyView) => ('grantedPaths' in view ? view.path : undefined);

function storeView(viewKey: string, text: string): void {
  const view = JSON.parse(text) as AnyView;
  const previousActor = frame.peek()?.actor;
  if (previousActor !== undefined && previousActor !== view.frame.actor) discardUserState();
  if (frame.peek()?.grantsHash !== view.frame.grantsHash) discardViews();
  setMemberTime(view.frame.time);
  frame.value = view.frame;
  viewError.value = undefined;
  // A node's value is dropped when the user leaves it, because they may lose the right to read it.
  const isLeftNode = (other: AnyView) =>
    ![undefined, getNodePath(view)].includes(getNodePath(other));
  for (const [slot, other] of lastViewBySlot) if (isLeftNode(other)) lastViewBySlot.delete(slot);
  const updatedViews = new Map([...views.peek()].filter(([, other]) => !isLeftNode(other)));
  updatedViews.delete(viewKey);
  updatedViews.set(viewKey, view);
  for (const oldestKey of updatedViews.keys())
    if (updatedViews.size > CACHED_VIEWS_MAX) updatedViews.delete(oldestKey);
  views.value = updatedViews;
  markReceived();
}

/**
 * Streams a view until the member closes the stream or `signal` aborts. Throws if the request
 * fails.
 */
async function streamView(viewKey: string, signal: AbortSignal): Promise<void> {
  const headers = { accept: 'text/event-stream' };
  const response = await request(`views/${viewKey}`, { headers, signal });
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  const events = new EventReader();
  // Time out the first read, which `watchLiveness` does not cover: a proxy may buffer the events.
  const timer = setTimeout(() => reader.cancel().catch(() => {}), LIVENESS_TIMEOUT_MS);
  for (;;) {
    const { done, value } = await reader.read().finally(() => clearTimeout(timer));
    if (done) return;
    markReceived();
    for (const { name, data } of events.push(value)) {
      if (name === 'view') storeView(viewKey, data);
      if (name === 'shutdown') return;
    }
  }
}

async function pollView(viewKey: string, signal: AbortSignal): Promise<void> {
  let lastText = '';
  while (!signal.aborted) {
    const response = await request(`views/${viewKey}`, { signal });
    markReceived();
    const text = await response.text();
    if (text !== lastText) storeView(viewKey, text);
    lastText = text;
    await pause(POLL_INTERVAL_MS, signal);
  }
}

function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    signal.addEventListener('abort', () => {
      clearTimeout(timer);
      resolve();
    });
  });
}

/**
 * Whether this tab holds the event stream. Only the most recently focused tab streams; the other
 * tabs poll.
 */
const ownsStream = signal(true);
const isSuspended = signal(document.hidden);
const attempt = signal(0);
let failures = 0;

const tabChannel = new BroadcastChannel('rollcall');
tabChannel.onmessage = () => {
  ownsStream.value = false;
};

function claimStream(): void {
  ownsStream.value = true;
  tabChannel.postMessage('claim');
}

/**
 * Runs one stream or polling loop, then schedules a retry. A closed stream is reopened almost
 * immediately, since some proxies cut long connections; the page stops being live only if that
 * fails.
 */
async function run(viewKey: string, isStream: boolean, signal: AbortSignal): Promise<void> {
  const startedAt = now();
  try {
    await (isStream ? streamView(viewKey, signal) : pollView(viewKey, signal));
  } catch (error) {
    if (signal.aborted) return;
    if (error instanceof ApiError) {
      if (error.code === 'UNREACHABLE') isConnected.value = false;
      else storeError(error);
    }
  }
  if (signal.aborted) return;
  if (now() - startedAt > BACKOFF_RESET_MS) failures = 0;
  const delay = RETRY_DELAYS_MS[Math.min(failures++, RETRY_DELAYS_MS.length - 1)]!;
  retryAt.value = now() + delay;
  await pause(delay, signal);
  if (!signal.aborted) attempt.value++;
}

export function retryNow(): void {
  failures = 0;
  attempt.value++;
}

function suspend(): void {
  isSuspended.value = true;
  isConnected.value = false;
}

function watchVisibility(): void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  document.addEventListener('visibilitychange', () => {
    clearTimeout(timer);
    if (document.hidden) {
      timer = setTimeout(suspend, HIDDEN_SUSPEND_MS);
      return;
    }
    if (!isLive.peek()) isConnected.value = false;
    isSuspended.value = false;
    claimStream();
  });
  // A tab that the browser has frozen runs no timers, so mark its data as stale before it freezes.
  document.addEventListener('freeze', suspend);
  document.addEventListener('resume', () => {
    isSuspended.value = document.hidden;
  });
  addEventListener('focus', claimStream);
}

/**
 * Reconnects when a stream has received no data for too long. Behind a proxy, nothing else reveals
 * that the member is gone.
 */
function watchLiveness(): void {
  effect(() => {
    if (isConnected.value && clock.value - lastReceivedAt.peek() >= LIVENESS_TIMEOUT_MS) {
      isConnected.value = false;
      retryNow();
    }
  });
}

export function startFeed(): void {
  watchVisibility();
  watchLiveness();
  claimStream();
  effect(() => {
    const viewKey = key.value;
    const isStream = ownsStream.value;
    attempt.value;
    if (viewKey === '' || isSuspended.value) return;
    const controller = new AbortController();
    void run(viewKey, isStream, controller.signal);
    return () => controller.abort();
  });
}
