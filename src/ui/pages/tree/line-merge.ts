/**
 * A three-way merge of texts, by line. Invariant: no change of either side is dropped. Where both
 * sides have changed the same lines, the result has both versions between conflict markers.
 */
import { diffArrays } from 'diff';
import { DIFF_TIMEOUT_MS } from './line-diff.js';

export interface MergeInput {
  readonly base: string;
  readonly mine: string;
  readonly theirs: string;
  /** The name of `theirs` in conflict markers, such as "version 3". */
  readonly theirLabel: string;
}

/** Replaces the lines of the base from `start` up to, but not including, `end`. */
interface Hunk {
  readonly side: 'mine' | 'theirs';
  readonly start: number;
  end: number;
  lines: readonly string[];
}

/** A range of the base, with the overlapping hunks that change it. */
interface Region {
  readonly start: number;
  end: number;
  readonly hunks: Hunk[];
}

const CONFLICT_START = '<<<<<<< your draft';
const CONFLICT_MARKER = /^(<{7} your draft|>{7} version \d+)$/m;

export const hasConflictMarkers = (text: string): boolean => CONFLICT_MARKER.test(text);

/** Merges texts whose line breaks are LF. */
export function mergeLines({ base, mine, theirs, theirLabel }: MergeInput): string {
  const baseLines = base.split('\n');
  const hunks = [...listHunks(baseLines, mine, 'mine'), ...listHunks(baseLines, theirs, 'theirs')];
  const parts: (readonly string[])[] = [];
  let position = 0;
  for (const region of groupOverlapping(hunks)) {
    parts.push(baseLines.slice(position, region.start), resolve(baseLines, region, theirLabel));
    position = region.end;
  }
  return [...parts, baseLines.slice(position)].flat().join('\n');
}

/** If the texts differ too much to compare them in time, one hunk replaces all lines. */
function listHunks(baseLines: string[], text: string, side: Hunk['side']): Hunk[] {
  const lines = text.split('\n');
  const changes = diffArrays(baseLines, lines, { timeout: DIFF_TIMEOUT_MS });
  if (changes === undefined) return [{ side, start: 0, end: baseLines.length, lines }];
  const hunks: Hunk[] = [];
  let position = 0;
  for (const { added, removed, value } of changes) {
    if ((added || removed) && hunks.at(-1)?.end !== position)
      hunks.push({ side, start: position, end: position, lines: [] });
    if (added) hunks.at(-1)!.lines = value;
    else position += value.length;
    if (removed) hunks.at(-1)!.end = position;
  }
  return hunks;
}

/** Hunks overlap if they share a line, or start at the same place, which leaves their order open. */
function groupOverlapping(hunks: readonly Hunk[]): Region[] {
  const regions: Region[] = [];
  for (const hunk of hunks.toSorted((a, b) => a.start - b.start)) {
    const last = regions.at(-1);
    if (last !== undefined && (hunk.start < last.end || hunk.start === last.start)) {
      last.end = Math.max(last.end, hunk.end);
      last.hunks.push(hunk);
    } else regions.push({ start: hunk.start, end: hunk.end, hunks: [hunk] });
  }
  return regions;
}

function resolve(baseLines: string[], region: Region, theirLabel: string): readonly string[] {
  if (region.hunks.length === 1) return region.hunks[0]!.lines;
  const mine = applySide(baseLines, region, 'mine');
  const theirs = applySide(baseLines, region, 'theirs');
  if (mine.length === theirs.length && mine.every((line, i) => line === theirs[i])) return mine;
  return [CONFLICT_START, ...mine, '=======', ...theirs, `>>>>>>> ${theirLabel}`];
}

function applySide(baseLines: string[], region: Region, side: Hunk['side']): string[] {
  const parts: (readonly string[])[] = [];
  let position = region.start;
  for (const hunk of region.hunks.filter((candidate) => candidate.side === side)) {
    parts.push(baseLines.slice(position, hunk.start), hunk.lines);
    position = hunk.end;
  }
  return [...parts, baseLines.slice(position, region.end)].flat();
}
