/** Types that say which versions of a service receive traffic. */

/** A version of a service: a tag and its value. The empty value stands for a missing tag. */
export interface Version {
  readonly tag: string;
  readonly value: string;
}

/** A traffic split between two versions of a service. `tag` and `value` name the new one. */
export interface Split extends Version {
  /** The tag's value on the old version, or several if the split began with mixed versions. */
  readonly oldValues: readonly string[];
  /** The percentage of users routed to the new version, from 0 to 100 with at most two decimals. */
  readonly weight: number;
  /**
   * The hash seed that determines which users get the new version first. Each split has a new seed.
   */
  readonly seed: string;
  /** Incremented to discard the call results that were reported so far. Default: 0. */
  readonly round?: number;
}

/** A version that has lost a rollout. It receives no traffic while another one is healthy. */
export interface Retirement extends Version {
  readonly cause: 'replaced' | 'rolled_back';
  /** Hashes of the IDs of the instances that it covers. If absent, it covers the whole version. */
  readonly idHashes?: readonly string[];
}

/** Everything in a service's settings that routes by version. */
export interface VersionPolicy {
  readonly split?: Split | undefined;
  readonly retired?: readonly Retirement[] | undefined;
  /** Set if the service requires rollouts: the only version that needs none. */
  readonly approved?: Version | undefined;
}

/**
 * The tiers of instances, in order of preference. Traffic goes to the first that has an instance UP.
 *
 * - `active`: receives traffic.
 * - `replaced`: the old version at 100 % of a split, or after a promotion.
 * - `pending`: the new version at 0 % of a split, or a version that awaits its required rollout.
 * - `rolled_back`: has failed its rollout.
 */
export const VERSION_TIERS = ['active', 'replaced', 'pending', 'rolled_back'] as const;
export type VersionTier = (typeof VERSION_TIERS)[number];
