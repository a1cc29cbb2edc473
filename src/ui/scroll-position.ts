/**
 * Restores the scroll position after Back and Forward. The browser cannot do that, because it tries
 * before the page has been rendered.
 */
import { signal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';

/** Browsers keep at most this many history entries for a tab. */
const POSITIONS_MAX = 100;
/** The events with which the user takes over before the page is long enough for the position. */
const INPUT_EVENTS = ['wheel', 'touchstart', 'pointerdown', 'keydown'];

history.scrollRestoration = 'manual';

const positions = new Map<number, number>();
const currentEntryId = signal(identifyEntry());

/** Returns the ID of the current history entry, which a new entry gets here. */
export function identifyEntry(): number {
  const entryId: number = history.state?.entryId ?? Math.random();
  history.replaceState({ entryId }, '');
  return entryId;
}

/** Saves the position of the previous history entry. Call it before the new one is rendered. */
export function leaveHistoryEntry(): void {
  positions.delete(currentEntryId.peek());
  positions.set(currentEntryId.peek(), scrollY);
  if (positions.size > POSITIONS_MAX) positions.delete(positions.keys().next().value!);
  currentEntryId.value = identifyEntry();
}

/** Scrolls to the top when `listKey` changes, or to where the user left this history entry. */
export function useScrollPosition(listKey: string): void {
  const entryId = currentEntryId.value;
  useLayoutEffect(() => scrollTo(0, 0), [listKey]);
  useLayoutEffect(() => {
    const position = positions.get(entryId);
    return position === undefined ? undefined : scrollWhenLoaded(position);
  }, [entryId]);
}

/** Scrolls to a position, again whenever the page grows towards it. Returns a function that stops. */
function scrollWhenLoaded(position: number): () => void {
  const controller = new AbortController();
  const stop = () => {
    observer.disconnect();
    controller.abort();
  };
  const scroll = () => {
    scrollTo(0, position);
    if (scrollY >= position - 1) stop();
  };
  const observer = new ResizeObserver(scroll);
  observer.observe(document.body);
  for (const name of INPUT_EVENTS) addEventListener(name, stop, { signal: controller.signal });
  scroll();
  return stop;
}
