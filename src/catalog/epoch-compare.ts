/**
 * Whose revisions are whose, by the names of their histories: pure. Members of older versions do not name theirs, and
 * are taken for members of the one that is known.
 */
import { parseHistory } from '../model/cluster-epoch.js';

/** A cluster keeps its id through recoveries. */
export function clusterOf(history = ''): string {
  return parseHistory(history)?.lineage ?? '';
}

/** Their revisions can be compared. */
export function isSameHistory(a = '', b = ''): boolean {
  return a === b || a === '' || b === '';
}

export function isSameCluster(a = '', b = ''): boolean {
  return isSameHistory(a, b) || clusterOf(a) === clusterOf(b);
}
