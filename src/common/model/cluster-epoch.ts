/**
 * The cluster epoch identifies a cluster and its generation, which changes with each disaster
 * recovery. Revisions are comparable only within one epoch, so the epoch token accompanies every
 * revision that members send to clients.
 */
import { asClusterId, type ClusterId } from './id-types.js';

export interface ClusterEpoch {
  /** The cluster ID. It is generated at bootstrap and never changes. */
  readonly clusterId: ClusterId;
  /** Starts at 1 and is incremented by each recovery from quorum loss. */
  readonly generation: number;
  /**
   * Random nonce that distinguishes two recoveries with the same generation. Empty in the first
   * generation.
   */
  readonly nonce: string;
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
export function initialEpoch(clusterId: ClusterId): ClusterEpoch {
  return { clusterId, generation: 1, nonce: '' };
}

/**
 * Builds a cluster epoch from externally supplied parts, or returns undefined if they are invalid.
 * A missing generation means generation 1.
 */
export function epochFromParts(
  clusterId: string,
  generation = 1,
  nonce = '',
): ClusterEpoch | undefined {
  const isValidGeneration = Number.isSafeInteger(generation) && generation >= 1;
  if (!isValidGeneration || !CLUSTER_ID_PATTERN.test(clusterId) || !NONCE_PATTERN.test(nonce))
    return undefined;
  return { clusterId: asClusterId(clusterId), generation, nonce };
}

/**
 * Formats a cluster epoch as a token without spaces, such as `3f2a90….1`. Two tokens are equal
 * exactly when their epochs are.
 */
export function formatEpochToken({ clusterId, generation, nonce }: ClusterEpoch): string {
  return nonce === '' ? `${clusterId}.${generation}` : `${clusterId}.${generation}.${nonce}`;
}

export function parseEpochToken(token: string): ClusterEpoch | undefined {
  const [, clusterId = '', generation, nonce = ''] = EPOCH_TOKEN_PATTERN.exec(token) ?? [];
  return epochFromParts(clusterId, Number(generation), nonce);
}

/**
 * Returns whether the first epoch is a newer generation of the same cluster, and therefore
 * supersedes the second.
 */
export function isLaterEpoch(laterEpoch: ClusterEpoch, olderEpoch: ClusterEpoch): boolean {
  return (
    laterEpoch.clusterId === olderEpoch.clusterId && laterEpoch.generation > olderEpoch.generation
  );
}

export function isSameEpoch(a: ClusterEpoch, b: ClusterEpoch): boolean {
  return a.clusterId === b.clusterId && a.generation === b.generation && a.nonce === b.nonce;
}
