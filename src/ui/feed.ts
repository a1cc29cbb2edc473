/**
 * The web UI's data feed. It receives the current route's view from the member whenever it changes,
 * and tracks its own liveness: a stream without data for six seconds is not live, whatever the
 * socket reports, and a resumed tab is stale until it receives data.
 */
import { computed, effect, signal } from '@preact/signals';
import type { Frame, Views } from '../model/ui-views.js';
import { ask, Refusal } from './api-client.js';
import { clock, memberClock, now, setMemberTime } from './clock.js';
import { EventReader } from './event-stream.js';
import { place, type Query, withQuery } from './router.js';

export type ViewName = keyof Views;
export type AnyView = Views[ViewName];

/** A member gives a sign of life each second. */
const SILENCE_MS = 6_000;
const HIDDEN_MS = 30_000;
const RETRY_MS = [100, 1_000, 2_000, 4_000, 5_000];
/** A connection that lasted this long counts as successful and resets the retry backoff. */
const STEADY_MS = 3_000;
/**
 * The polling interval of tabs without focus. They poll because browsers allow only six connections
 * per host, and each stream occupies one.
 */
const ASK_MS = 2_000;
const KEPT_VIEWS = 30;

export interface Wanted {
  readonly name: ViewName;
  readonly query: Query;
}

/** The error that the member returned instead of the current view, if any. */
export const refusal = signal<Refusal | undefined>(undefined);
export const frame = signal<Frame | undefined>(undefined);
/** When data was last received, or 0 if none has been. */
const heardAt = signal(0);
const isConnected = signal(false);
export const retryAt = signal(0);

export const isLive = computed(
  () => isConnected.value && heardAt.value > 0 && clock.value - heardAt.value < SILENCE_MS,
);
/** When data was last received, by the member's clock, or 0 if none has been. */
export const heardLast = computed(() =>
  heardAt.value === 0 ? 0 : heardAt.value + memberClock.value - clock.value,
);
/** Whether writes are currently possible: the feed is live and the member has a leader. */
export const canAct = computed(() => isLive.value && frame.value?.leaderlessSince === 0);

const views = signal<ReadonlyMap<string, AnyView>>(new Map());
const wanted = signal<Wanted | undefined>(undefined);

const keyOf = ({ name, query }: Wanted): string => withQuery(name, query);

const key = computed(() => (wanted.value === undefined ? '' : keyOf(wanted.value)));
/** The last view for each view name and subject, which is displayed until a newer one arrives. */
const shown = new Map<string, AnyView>();

export interface Seen<N extends ViewName> {
  readonly view: Views[N] | undefined;
  /**
   * Whether the view is from a previous query, displayed until the response to the new one arrives.
   */
  readonly isEarlier: boolean;
}

/** The props of a list component: a loaded result of `useView`. */
export interface Listing<View> {
  readonly view: View;
  readonly isEarlier: boolean;
}

/**
 * Subscribes to a view and returns its latest data. A previous view is returned in the meantime
 * only if it has the same `subject`.
 */
export function see<N extends ViewName>(name: N, query: Wanted['query'], subject = ''): Seen<N> {
  const want = { name, query: { ...query, namespace: place.value.query.namespace } };
  const found = views.value.get(keyOf(want)) as Views[N] | undefined;
  const slot = `${name} ${subject}`;
  if (found !== undefined) shown.set(slot, found);
  queueMicrotask(() => {
    if (wanted.peek() === undefined || key.peek() !== keyOf(want)) wanted.value = want;
  });
  return { view: found ?? (shown.get(slot) as Views[N] | undefined), isEarlier: !found };
}

function heard(): void {
  heardAt.value = now();
  isConnected.value = true;
}

function take(at: string, text: string): void {
  const view = JSON.parse(text) as AnyView;
  setMemberTime(view.frame.time);
  frame.value = view.frame;
  refusal.value = undefined;
  const next = new Map(views.peek());
  next.delete(at);
  next.set(at, view);
  for (const old of next.keys()) if (next.size > KEPT_VIEWS) next.delete(old);
  views.value = next;
  heard();
}

/**
 * Streams a view until the member closes the stream or `signal` aborts. Throws if the request
 * fails.
 */
async function follow(at: string, signal: AbortSignal): Promise<void> {
  const headers = { accept: 'text/event-stream' };
  const answer = await ask(`views/${at}`, { headers, signal });
  heard();
  const reader = answer.body!.pipeThrough(new TextDecoderStream()).getReader();
  const events = new EventReader();
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    heard();
    for (const { name, data } of events.take(value)) {
      if (name === 'view') take(at, data);
      if (name === 'going') return;
    }
  }
}

async function askAgain(at: string, signal: AbortSignal): Promise<void> {
  let known = '';
  while (!signal.aborted) {
    const answer = await ask(`views/${at}`, { signal });
    heard();
    const text = await answer.text();
    if (text !== known) take(at, text);
    known = text;
    await pause(ASK_MS, signal);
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
 * Whether this tab was focused last. Of all the tabs open in a browser, only that one keeps a
 * stream.
 */
const hasTurn = signal(true);
const isAsleep = signal(document.hidden);
const attempt = signal(0);
let failures = 0;

const others = new BroadcastChannel('rollcall');
others.onmessage = () => {
  hasTurn.value = false;
};

function takeTurn(): void {
  hasTurn.value = true;
  others.postMessage('mine');
}

/**
 * Runs one stream or polling loop, then schedules a retry. A closed stream is reopened almost
 * immediately, since some proxies cut long connections; the page stops being live only if that
 * fails.
 */
async function run(at: string, isStream: boolean, signal: AbortSignal): Promise<void> {
  const begun = now();
  try {
    await (isStream ? follow(at, signal) : askAgain(at, signal));
  } catch (error) {
    if (signal.aborted) return;
    if (error instanceof Refusal) {
      if (error.code === 'UNREACHABLE') isConnected.value = false;
      else refusal.value = error;
    }
  }
  if (signal.aborted) return;
  if (now() - begun > STEADY_MS) failures = 0;
  const delay = RETRY_MS[Math.min(failures++, RETRY_MS.length - 1)]!;
  retryAt.value = now() + delay;
  await pause(delay, signal);
  if (!signal.aborted) attempt.value++;
}

export function tryNow(): void {
  failures = 0;
  attempt.value++;
}

function sleep(): void {
  isAsleep.value = true;
  isConnected.value = false;
}

function watchVisibility(): void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  document.addEventListener('visibilitychange', () => {
    clearTimeout(timer);
    if (document.hidden) {
      timer = setTimeout(sleep, HIDDEN_MS);
      return;
    }
    if (!isLive.peek()) isConnected.value = false;
    isAsleep.value = false;
    takeTurn();
  });
  // A frozen tab cannot notice that it has gone stale, so mark it before it freezes.
  document.addEventListener('freeze', sleep);
  document.addEventListener('resume', () => {
    isAsleep.value = document.hidden;
  });
  addEventListener('focus', takeTurn);
}

/**
 * Reconnects when a stream has received no data for too long. Behind a proxy, nothing else reveals
 * that the member is gone.
 */
function watchSilence(): void {
  effect(() => {
    if (isConnected.value && clock.value - heardAt.peek() >= SILENCE_MS) {
      isConnected.value = false;
      tryNow();
    }
  });
}

export function startFeed(): void {
  watchVisibility();
  watchSilence();
  takeTurn();
  effect(() => {
    const at = key.value;
    const isStream = hasTurn.value;
    attempt.value;
    if (at === '' || isAsleep.value) return;
    const ending = new AbortController();
    void run(at, isStream, ending.signal);
    return () => ending.abort();
  });
}
