/**
 * Whose revisions are whose, by the names of their histories: pure. An empty name means that the epoch is not
 * known yet, and matches every epoch.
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
