/**
 * What a service says to all of its callers. Stored as JSON in the data of `/services/<service>`
 * (`codec/settings.ts`); its version is that node's.
 */
export interface ServiceSettings {
  /** Name of the balancing policy that callers use unless their code says otherwise; empty: theirs. */
  readonly policy: string;
  /**
   * The protection threshold: while fewer than this percentage of the healthy and suspect instances
   * are healthy, suspects are served too. 0: unset.
   */
  readonly minimumHealthy: number;
  /** Settings of balancing by name (`codec/balancing-fields.ts`), and whatever begins with `x-`. */
  readonly fields: Readonly<Record<string, string>>;
}

export const NO_SETTINGS: ServiceSettings = { policy: '', minimumHealthy: 0, fields: {} };

/** Policies that the SDK has. */
export const POLICY_NAMES = [
  'p2c',
  'p2c-ewma',
  'round-robin',
  'weighted-round-robin',
  'random',
  'ring-hash',
  'rendezvous',
] as const;

export type PolicyName = (typeof POLICY_NAMES)[number];

/** Those that send equal keys to the same instance, from whichever caller. */
export const KEYED_POLICIES: readonly string[] = ['ring-hash', 'rendezvous'] satisfies PolicyName[];

/** What a service may name: those, and the one that only channels of grpc-js have. */
export const SERVICE_POLICIES: readonly string[] = [...POLICY_NAMES, 'pick-first'];
