/**
 * A traffic split between two versions of a service that run side by side. The new version is
 * identified by a tag and its value.
 */
export interface Split {
  readonly tag: string;
  readonly value: string;
  /** The percentage of users routed to the new version, from 0 to 100 with at most two decimals. */
  readonly weight: number;
  /**
   * The hash seed that determines which users get the new version first. Each split has a new seed.
   */
  readonly seed: string;
}
