/**
 * What the member tells: the view of the present place, again whenever it has changed. Owns the truth about itself too: a stream without a
 * byte for six seconds is not live, whatever the socket says, and after a sleep a page is old until its first byte.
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
/** What lasted so long was no failed attempt. */
const STEADY_MS = 3_000;
/** Pages that nobody is in ask now and then: browsers open only six connections to a host, and a stream keeps one. */
const ASK_MS = 2_000;
const KEPT_VIEWS = 30;

export interface Wanted {
  readonly name: ViewName;
  readonly query: Query;
}

/** Why there is nothing to see, though the member answers. */
export const refusal = signal<Refusal | undefined>(undefined);
export const frame = signal<Frame | undefined>(undefined);
/** When something was last heard; 0 until then. */
const heardAt = signal(0);
const isConnected = signal(false);
export const retryAt = signal(0);

export const isLive = computed(
  () => isConnected.value && heardAt.value > 0 && clock.value - heardAt.value < SILENCE_MS,
);
/** By the clock of the member; 0 while nothing was ever heard. */
export const heardLast = computed(() =>
  heardAt.value === 0 ? 0 : heardAt.value + memberClock.value - clock.value,
);
/** Whether a change could be made now. */
export const canAct = computed(() => isLive.value && frame.value?.leaderlessSince === 0);

const views = signal<ReadonlyMap<string, AnyView>>(new Map());
const wanted = signal<Wanted | undefined>(undefined);

const keyOf = ({ name, query }: Wanted): string => withQuery(name, query);

const key = computed(() => (wanted.value === undefined ? '' : keyOf(wanted.value)));
/** By what each is about: what stood there last is shown until the new comes. */
const shown = new Map<string, AnyView>();

export interface Seen<N extends ViewName> {
  readonly view: Views[N] | undefined;
  /** It answers an earlier question: shown until the new answer comes. */
  readonly isEarlier: boolean;
}

/** A list that is shown, as `see` gives it. */
export interface Listing<View> {
  readonly view: View;
  readonly isEarlier: boolean;
}

/** `subject`: what must be the same for an earlier view to stand in for the new one. */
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

/** Ends when the member ends it, or `signal` does. Throws what went wrong. */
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

/** Whether this page is the one that somebody is in: of all that are open in a browser, only that one keeps a stream. */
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

/** A stream that ends is begun anew at once, as behind proxies that cut each after a while: only if that fails is the page not live. */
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
  // What is frozen cannot tell that it is old: it is said before.
  document.addEventListener('freeze', sleep);
  document.addEventListener('resume', () => {
    isAsleep.value = document.hidden;
  });
  addEventListener('focus', takeTurn);
}

/** A stream that has gone silent is given up: behind a proxy nothing else shows that the member is gone. */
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
