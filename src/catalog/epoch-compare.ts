/**
 * Whose revisions are whose, by the names of their histories: pure. An empty name means that the epoch is not
 * known yet, and matches every epoch.
 */
import { parseHistory } from '../model/cluster-epoch.js';

/** Returns the cluster ID in an epoch token. It stays the same across disaster recoveries. */
export function clusterOf(history = ''): string {
  return parseHistory(history)?.lineage ?? '';
}

/**
 * Returns whether revisions from the two epochs can be compared. An empty token matches any epoch.
 */
export function isSameHistory(a = '', b = ''): boolean {
  return a === b || a === '' || b === '';
}

export function isSameCluster(a = '', b = ''): boolean {
  return isSameHistory(a, b) || clusterOf(a) === clusterOf(b);
}
