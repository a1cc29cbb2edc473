/** Computes the rows of a side-by-side diff. */
import { diffLines } from 'diff';

export interface Line {
  readonly number: number;
  readonly text: string;
  /** Empty for a last line without a line break. */
  readonly ending: string;
}

/** One row of the diff. An unchanged line appears on both sides. */
export interface LinePair {
  readonly old: Line | undefined;
  readonly new: Line | undefined;
  readonly isSame: boolean;
}

/** A row to display, or the length of a run of unchanged lines that is left out. */
export type DiffRow = LinePair | number;

/** Number of unchanged lines shown around each change. */
const CONTEXT_LINES = 3;
/** How long a diff may block the tab. Its cost grows with the square of the changed lines. */
export const DIFF_TIMEOUT_MS = 300;

/** Returns the rows, or undefined if the texts differ too much to compare them in time. */
export function computeDiffRows(oldText: string, newText: string): readonly DiffRow[] | undefined {
  const parts = diffLines(oldText, newText, { timeout: DIFF_TIMEOUT_MS });
  if (parts === undefined) return undefined;
  const pairs: LinePair[] = [];
  let [oldNumber, newNumber] = [0, 0];
  let removed: readonly Line[] = [];
  const flush = (added: readonly Line[] = []) => {
    for (let i = 0; i < Math.max(removed.length, added.length); i++)
      pairs.push({ old: removed[i], new: added[i], isSame: false });
    removed = [];
  };
  for (const part of parts) {
    const lines = part.value.split(/(?<=\n)/);
    if (part.removed) removed = lines.map((line) => toLine(++oldNumber, line));
    else if (part.added) flush(lines.map((line) => toLine(++newNumber, line)));
    else {
      flush();
      for (const line of lines)
        pairs.push({
          old: toLine(++oldNumber, line),
          new: toLine(++newNumber, line),
          isSame: true,
        });
    }
  }
  flush();
  return collapseUnchanged(pairs);
}

function toLine(number: number, line: string): Line {
  const ending = ['\r\n', '\n'].find((candidate) => line.endsWith(candidate)) ?? '';
  return { number, text: line.slice(0, line.length - ending.length), ending };
}

function collapseUnchanged(pairs: readonly LinePair[]): readonly DiffRow[] {
  const isNearChange = (i: number) =>
    pairs
      .slice(Math.max(0, i - CONTEXT_LINES), i + CONTEXT_LINES + 1)
      .some(({ isSame }) => !isSame);
  const rows: DiffRow[] = [];
  let hiddenLineCount = 0;
  pairs.forEach((pair, i) => {
    if (isNearChange(i)) {
      if (hiddenLineCount > 0) rows.push(hiddenLineCount);
      hiddenLineCount = 0;
      rows.push(pair);
    } else hiddenLineCount++;
  });
  if (hiddenLineCount > 0) rows.push(hiddenLineCount);
  return rows;
}
