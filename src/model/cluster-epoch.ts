/**
 * Which cluster, and which history of it. Revisions mean something within one history only: they are never
 * compared with those of another one. Wherever a revision leaves the members, the token of its history goes
 * with it.
 */
import { asClusterId, type ClusterId } from './ids.js';

export interface History {
  /** The cluster's id: drawn when it was founded, the same for as long as it lives. */
  readonly lineage: ClusterId;
  /** 1 at first, and one more with each recovery of a lost majority. */
  readonly generation: number;
  /** Random: tells two recoveries of one generation apart. Empty in the first. */
  readonly mark: string;
}

/** What a cluster is called whose operator gave it no name. */
export const DEFAULT_CLUSTER = 'rollcall';

const LINEAGE = /^[A-Za-z0-9_-]{1,64}$/;
const MARK = /^[A-Za-z0-9_-]{0,64}$/;
/** Fits into a header, an SSE id, an ETag and a file name. */
const TOKEN = /^([A-Za-z0-9_-]{1,64})\.([1-9]\d{0,15})(?:\.([A-Za-z0-9_-]{1,64}))?$/;

/** Of a cluster that was founded, and never recovered. */
export function firstHistory(lineage: ClusterId): History {
  return { lineage, generation: 1, mark: '' };
}

/**
 * From its parts as others have written them; undefined when they are none. Whoever does not write a generation
 * knows of none but the first.
 */
export function historyFrom(lineage: string, generation = 1, mark = ''): History | undefined {
  const isCounted = Number.isSafeInteger(generation) && generation >= 1;
  if (!isCounted || !LINEAGE.test(lineage) || !MARK.test(mark)) return undefined;
  return { lineage: asClusterId(lineage), generation, mark };
}

/** One word without spaces, as in `3f2a90….1`. Two are the same exactly when their histories are. */
export function historyToken({ lineage, generation, mark }: History): string {
  return mark === '' ? `${lineage}.${generation}` : `${lineage}.${generation}.${mark}`;
}

export function parseHistory(token: string): History | undefined {
  const [, lineage = '', generation, mark = ''] = TOKEN.exec(token) ?? [];
  return historyFrom(lineage, Number(generation), mark);
}

/** Whether the cluster went on from `older`, which has ended. */
export function isLaterHistory(later: History, older: History): boolean {
  return later.lineage === older.lineage && later.generation > older.generation;
}

export function isSameHistory(a: History, b: History): boolean {
  return a.lineage === b.lineage && a.generation === b.generation && a.mark === b.mark;
}
