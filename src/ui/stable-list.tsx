/**
 * Keeps a list stable while the user points at it, types in it or has text selected in it. Rows
 * keep their positions: new rows wait behind a button, and removed rows stay visible, marked as
 * gone.
 */
import type { JSX, RefObject } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { clock, now } from './clock.js';

const HAND_MS = 10_000;

let movedAt = 0;
addEventListener('pointermove', () => {
  movedAt = now();
});

function isHandOn(box: HTMLElement | null): boolean {
  if (box === null) return false;
  if (box.contains(document.activeElement)) return true;
  const marked = getSelection();
  if (marked !== null && !marked.isCollapsed && marked.containsNode(box, true)) return true;
  return now() - movedAt < HAND_MS && box.matches(':hover');
}

export interface SteadyRow<T> {
  readonly row: T;
  readonly isGone: boolean;
}

export interface Steady<T> {
  readonly rows: readonly SteadyRow<T>[];
  /** A button that reveals the new rows being held back, or false if there are none. */
  readonly news: JSX.Element | false;
}

/**
 * Returns the rows to render. `subject` identifies the list; when it changes, all rows are replaced
 * immediately.
 */
export function useSteady<T>(
  box: RefObject<HTMLElement | null>,
  list: readonly T[],
  keyOf: (row: T) => string,
  subject: string,
): Steady<T> {
  const before = useRef({ subject, rows: [] as readonly SteadyRow<T>[] });
  const fresh = new Map(list.map((row) => [keyOf(row), row]));
  const isHeld =
    before.current.subject === subject &&
    before.current.rows.length > 0 &&
    !isSameOrder(before.current.rows, list, keyOf) &&
    isHandOn(box.current);
  const rows = isHeld
    ? before.current.rows.map(({ row }) => {
        const now = fresh.get(keyOf(row));
        return { row: now ?? row, isGone: now === undefined };
      })
    : list.map((row) => ({ row, isGone: false }));
  useEffect(() => {
    before.current = { subject, rows };
  });
  // Subscribe to the clock, to check again every second until the user stops interacting.
  if (isHeld) clock.value;
  const known = new Set(rows.map(({ row }) => keyOf(row)));
  const waiting = isHeld ? list.filter((row) => !known.has(keyOf(row))).length : 0;
  const show = () => {
    before.current = { subject: '', rows: [] };
    clock.value = now();
  };
  const news = waiting > 0 && (
    <button type="button" class="waiting" onClick={show}>
      {waiting} new
    </button>
  );
  return { rows, news };
}

function isSameOrder<T>(
  rows: readonly SteadyRow<T>[],
  list: readonly T[],
  keyOf: (row: T) => string,
): boolean {
  return rows.length === list.length && rows.every(({ row }, i) => keyOf(row) === keyOf(list[i]!));
}
