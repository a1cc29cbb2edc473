/**
 * Keeps a list stable while the user points at it, types in it or has text selected in it. Rows
 * keep their positions: new rows wait behind a button, and removed rows stay visible, marked as
 * gone.
 */
import type { JSX, RefObject } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { clock, now } from '../format/time-format.js';

const POINTER_IDLE_MS = 10_000;

let lastPointerMoveAt = 0;
addEventListener('pointermove', () => {
  lastPointerMoveAt = now();
});

function isUserInteracting(container: HTMLElement | null): boolean {
  if (container === null) return false;
  if (container.contains(document.activeElement)) return true;
  const selection = getSelection();
  if (selection !== null && !selection.isCollapsed && selection.containsNode(container, true))
    return true;
  return now() - lastPointerMoveAt < POINTER_IDLE_MS && container.matches(':hover');
}

export interface StableRow<T> {
  readonly row: T;
  readonly isRemoved: boolean;
}

export interface StableList<T> {
  readonly rows: readonly StableRow<T>[];
  /** A button that reveals the new rows being held back, or false if there are none. */
  readonly updateNotice: JSX.Element | false;
}

/**
 * Returns the rows to render. `listSubject` identifies the list; when it changes, all rows are
 * replaced immediately.
 */
export function useStableList<T>(
  container: RefObject<HTMLElement | null>,
  list: readonly T[],
  getKey: (row: T) => string,
  listSubject: string,
): StableList<T> {
  // The rows are refreshed whenever `subject` changes, so a click on "N new" must change it.
  const [clickCount, setClickCount] = useState(0);
  const subject = `${clickCount} ${listSubject}`;
  const previousRender = useRef({ subject, rows: [] as readonly StableRow<T>[] });
  const latestByKey = new Map(list.map((row) => [getKey(row), row]));
  const isFrozen =
    previousRender.current.subject === subject &&
    previousRender.current.rows.length > 0 &&
    !isSameOrder(previousRender.current.rows, list, getKey) &&
    isUserInteracting(container.current);
  const rows = isFrozen
    ? previousRender.current.rows.map(({ row }) => {
        const latestRow = latestByKey.get(getKey(row));
        return { row: latestRow ?? row, isRemoved: latestRow === undefined };
      })
    : list.map((row) => ({ row, isRemoved: false }));
  useEffect(() => {
    previousRender.current = { subject, rows };
  });
  // Subscribe to the clock, to check again every second until the user stops interacting.
  if (isFrozen) clock.value;
  const visibleKeys = new Set(rows.map(({ row }) => getKey(row)));
  const newRowCount = isFrozen ? list.filter((row) => !visibleKeys.has(getKey(row))).length : 0;
  const updateNotice = newRowCount > 0 && (
    <button type="button" class="waiting" onClick={() => setClickCount(clickCount + 1)}>
      {newRowCount} new
    </button>
  );
  return { rows, updateNotice };
}

function isSameOrder<T>(
  rows: readonly StableRow<T>[],
  list: readonly T[],
  getKey: (row: T) => string,
): boolean {
  return (
    rows.length === list.length && rows.every(({ row }, i) => getKey(row) === getKey(list[i]!))
  );
}
