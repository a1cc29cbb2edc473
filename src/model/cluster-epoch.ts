/**
 * The cluster epoch identifies a cluster and its generation, which changes with each disaster
 * recovery. Revisions are comparable only within one epoch, so the epoch token accompanies every
 * revision that members send to clients.
 */
import { asClusterId, type ClusterId } from './ids.js';

export interface ClusterEpoch {
  /** The cluster ID. It is generated at bootstrap and never changes. */
  readonly lineage: ClusterId;
  /** Starts at 1 and is incremented by each recovery from quorum loss. */
  readonly generation: number;
  /**
   * Random nonce that distinguishes two recoveries with the same generation. Empty in the first
   * generation.
   */
  readonly mark: string;
}

/** The cluster name that is used if the operator does not configure one. */
export const DEFAULT_CLUSTER_NAME = 'rollcall';

const CLUSTER_ID_PATTERN = /^[A-Za-z0-9_-]{1,64}$/;
const NONCE_PATTERN = /^[A-Za-z0-9_-]{0,64}$/;
/**
 * Format of an epoch token. It is safe to use in an HTTP header, an SSE id, an ETag and a file
 * name.
 */
const EPOCH_TOKEN_PATTERN = /^([A-Za-z0-9_-]{1,64})\.([1-9]\d{0,15})(?:\.([A-Za-z0-9_-]{1,64}))?$/;

/** Returns the epoch of a newly bootstrapped cluster that has never been recovered. */
export function initialEpoch(lineage: ClusterId): ClusterEpoch {
  return { lineage, generation: 1, mark: '' };
}

/**
 * Builds a cluster epoch from externally supplied parts, or returns undefined if they are invalid.
 * A missing generation means generation 1.
 */
export function epochFromParts(
  lineage: string,
  generation = 1,
  mark = '',
): ClusterEpoch | undefined {
  const isValidGeneration = Number.isSafeInteger(generation) && generation >= 1;
  if (!isValidGeneration || !CLUSTER_ID_PATTERN.test(lineage) || !NONCE_PATTERN.test(mark))
    return undefined;
  return { lineage: asClusterId(lineage), generation, mark };
}

/**
 * Formats a cluster epoch as a token without spaces, such as `3f2a90….1`. Two tokens are equal
 * exactly when their epochs are.
 */
export function formatEpochToken({ lineage, generation, mark }: ClusterEpoch): string {
  return mark === '' ? `${lineage}.${generation}` : `${lineage}.${generation}.${mark}`;
}

export function parseEpochToken(token: string): ClusterEpoch | undefined {
  const [, lineage = '', generation, mark = ''] = EPOCH_TOKEN_PATTERN.exec(token) ?? [];
  return epochFromParts(lineage, Number(generation), mark);
}

/**
 * Returns whether `later` is a newer generation of the same cluster, and therefore supersedes
 * `older`.
 */
export function isLaterEpoch(later: ClusterEpoch, older: ClusterEpoch): boolean {
  return later.lineage === older.lineage && later.generation > older.generation;
}

export function isSameEpoch(a: ClusterEpoch, b: ClusterEpoch): boolean {
  return a.lineage === b.lineage && a.generation === b.generation && a.mark === b.mark;
}
