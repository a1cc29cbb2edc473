/**
 * The scenarios (rows) of the conformance matrix. The expected results are written by hand from the
 * documented routing rules; none may be computed by the code under test.
 */

type Ids = readonly string[];

interface InstanceUpdate {
  readonly state?: string;
  readonly weight?: number;
  readonly tags?: { readonly version: string };
  readonly checks?: readonly { readonly id: string; readonly status: string }[];
}

export type ManagedStep = 'beginMaintenance' | 'endMaintenance' | 'failCheck';

/**
 * One scenario. Instances have one-letter names: w to z run the new version, the others the old
 * one.
 */
export interface Situation {
  readonly name: string;
  /**
   * The instances, which all start healthy with weight 100. The fields below are then applied in
   * order.
   */
  readonly instances: Ids;
  /** The cluster's condition. By default it has a leader. */
  readonly cluster?: 'leaderless' | 'outdated' | 'enforced' | 'restored' | 'linked' | 'cut';
  /** The instances in west, from which a `linked` cluster imports. A `cut` one then loses contact. */
  readonly remote?: Ids;
  /** The successive values of the setting `regions`. The cluster itself is east. */
  readonly regions?: readonly string[];
  readonly regionMinimum?: number;
  /** Percentage of traffic for the new version. */
  readonly split?: number;
  /** Whether the old version is the approved one. */
  readonly requiresRollout?: true;
  readonly minimumHealthy?: number;
  readonly suspectTimeoutMs?: number;
  readonly failOpen?: true;
  /** Instances that register again with the given fields. */
  readonly updates?: Readonly<Record<string, InstanceUpdate>>;
  /**
   * Instances that register through Consul's agent API with one passing check, and the requests that
   * their owners then send.
   */
  readonly managed?: Readonly<Record<string, readonly ManagedStep[]>>;
  /** The `managed` instances that have no port. */
  readonly portless?: Ids;
  /** Instances whose hosts get a check with this status. */
  readonly hostChecks?: Readonly<Record<string, string>>;
  /** Instances that an operator drains. */
  readonly drained?: Ids;
  /** Instances whose hosts an operator then drains, and those whose hosts are undrained again. */
  readonly hostDrained?: Ids;
  readonly hostUndrained?: Ids;
  readonly deregistered?: Ids;
  /** Instances that stop sending heartbeats and time out. */
  readonly timedOut?: Ids;

  /** Expected percentage of traffic for each instance that receives any. */
  readonly shares: Readonly<Record<string, number>>;
  /** The instances in `shares` that are expected to be suspects. */
  readonly suspects?: Ids;
  /** Expected instances for a protocol without weights. Defaults to all in `shares`. */
  readonly unweighted?: Ids;
  /**
   * Expected instances for a protocol that hides suspects. Defaults to `unweighted` without the
   * suspects.
   */
  readonly withoutSuspects?: Ids;
  /** Expected shares for a protocol that excludes instances with a warning. Defaults to `shares`. */
  readonly withoutWarnings?: Readonly<Record<string, number>>;
}

const [AB, ABC, ABCD, ABX, XYZ] = [[...'ab'], [...'abc'], [...'abcd'], [...'abx'], [...'xyz']];
const BOTH_VERSIONS = [...ABC, ...XYZ];
const THIRDS = { a: 33.3, b: 33.3, c: 33.3 };
const NEW_THIRDS = { x: 33.3, y: 33.3, z: 33.3 };
const HALVES = { a: 50, b: 50 };
const [STARTING, DRAINING, DOWN] = [
  { state: 'STARTING' },
  { state: 'DRAINING' },
  { state: 'DOWN' },
];
const [PQ, REMOTE_HALVES] = [[...'pq'], { p: 50, q: 50 }];
const [EAST_FIRST, WEST_FIRST] = [['east,west'], ['west,east']];
const ZERO = { weight: 0 };
const THIRD_VERSION: InstanceUpdate = { tags: { version: 'third' } };
const withChecks = (...statuses: string[]): InstanceUpdate => ({
  checks: statuses.map((status, i) => ({ id: `check-${i}`, status })),
});
const FAILING = withChecks('critical');
const failing = (ids: Ids) => Object.fromEntries(ids.map((id) => [id, FAILING]));
const [SIX, FOUR_OF_EACH] = [[...'abcdef'], [...'abcdwxyz']];
const QUARTERS = { a: 25, b: 25, c: 25, d: 25 };
const SIXTHS = { a: 16.7, b: 16.7, c: 16.7, d: 16.7, e: 16.7, f: 16.7 };
const OPEN_BELOW_HALF = { failOpen: true, minimumHealthy: 50 } as const;

// biome-ignore format: one row for each situation
export const SITUATIONS: readonly Situation[] = [
  { name: 'all healthy', instances: ABC, shares: THIRDS },
  { name: 'unequal weights', instances: AB, updates: { b: { weight: 25 } }, shares: { a: 80, b: 20 } },
  { name: 'one starting', instances: ABC, updates: { c: STARTING }, shares: HALVES },
  { name: 'only starting left', instances: AB, updates: { a: STARTING, b: STARTING }, shares: {} },
  { name: 'one draining', instances: ABC, updates: { c: DRAINING }, shares: HALVES },
  { name: 'one drained', instances: ABC, drained: ['c'], shares: HALVES },
  { name: 'only drained left', instances: AB, drained: AB, shares: {} },
  { name: 'one host drained', instances: ABC, hostDrained: ['c'], shares: HALVES },
  { name: 'hosts undrained, one drain stays', instances: ABC, drained: ['c'], hostDrained: ['b', 'c'], hostUndrained: ['b', 'c'], shares: HALVES },
  { name: 'one down', instances: ABC, updates: { c: DOWN }, shares: HALVES },
  { name: 'most down', instances: ABC, updates: { b: DOWN, c: DOWN }, shares: { a: 100 } },
  { name: 'all down', instances: AB, updates: { a: DOWN, b: DOWN }, shares: {} },
  { name: 'one at weight 0', instances: ABC, updates: { c: ZERO }, shares: HALVES },
  { name: 'all at weight 0', instances: AB, updates: { a: ZERO, b: ZERO }, shares: HALVES },
  { name: 'one at weight 0 and the other drained', instances: AB, updates: { a: ZERO }, drained: ['b'], shares: { a: 100 } },

  { name: 'two passing checks', instances: ABC, updates: { c: withChecks('passing', 'passing') }, shares: THIRDS },
  { name: 'one with a warning', instances: ABC, updates: { c: withChecks('passing', 'warning') }, shares: THIRDS, withoutWarnings: HALVES },
  { name: 'all with a warning', instances: AB, updates: { a: withChecks('warning'), b: withChecks('warning') }, shares: HALVES, withoutWarnings: {} },
  { name: 'one failing check of two', instances: ABC, updates: { c: withChecks('passing', 'critical') }, shares: HALVES },
  { name: 'all with a failing check', instances: AB, updates: { a: withChecks('critical'), b: withChecks('critical') }, shares: {} },
  { name: 'one without a port', instances: ABC, managed: { c: [] }, portless: ['c'], shares: HALVES },
  { name: 'all with a port timed out', instances: ABCD, managed: { d: [] }, portless: ['d'], timedOut: ABC, shares: THIRDS, suspects: ABC },
  { name: 'host checks', instances: ABC, hostChecks: { a: 'passing', b: 'warning', c: 'critical' }, shares: HALVES, withoutWarnings: { a: 100 } },
  { name: 'failing open, all with a failing host check', instances: AB, failOpen: true, hostChecks: { a: 'critical', b: 'critical' }, shares: HALVES, suspects: AB, withoutSuspects: AB },
  { name: 'in maintenance', instances: ABC, managed: { c: ['beginMaintenance'] }, shares: HALVES },
  { name: 'maintenance ended', instances: ABC, managed: { c: ['beginMaintenance', 'endMaintenance'] }, shares: THIRDS },
  { name: 'maintenance ended while a check fails', instances: ABC, managed: { c: ['beginMaintenance', 'failCheck', 'endMaintenance'] }, shares: HALVES },
  { name: 'split at 100, a third version', instances: ABX, split: 100, updates: { b: THIRD_VERSION }, shares: { b: 50, x: 50 } },
  { name: 'split at 100, a third version, new side DOWN', instances: ABX, split: 100, updates: { b: THIRD_VERSION, x: DOWN }, shares: HALVES },
  { name: 'split at 0, a third version, old side gone', instances: ABX, split: 0, updates: { b: THIRD_VERSION }, deregistered: ['a'], shares: { b: 50, x: 50 } },
  { name: 'split at 5, a third version, old side gone', instances: ABX, split: 5, updates: { b: THIRD_VERSION }, deregistered: ['a'], shares: { b: 50, x: 50 } },
  { name: 'rollout required', instances: ABX, requiresRollout: true, shares: HALVES },
  { name: 'rollout required, approved version DOWN', instances: ABX, requiresRollout: true, updates: { a: DOWN, b: THIRD_VERSION }, shares: { b: 50, x: 50 } },
  { name: 'split at 100, new side with a failing check', instances: ABX, split: 100, updates: { x: withChecks('critical') }, shares: HALVES },
  { name: 'failing open, all with a failing check', instances: ABC, failOpen: true, updates: { a: FAILING, b: FAILING }, managed: { c: ['failCheck'] }, shares: THIRDS, suspects: ABC, withoutSuspects: ABC },
  { name: 'failing open, one healthy', instances: ABC, failOpen: true, updates: { a: FAILING, b: FAILING }, shares: { c: 100 } },
  { name: 'failing open, below the minimum healthy', instances: ABC, failOpen: true, minimumHealthy: 50, updates: { a: FAILING, b: FAILING }, shares: THIRDS, suspects: AB, withoutSuspects: ABC },
  { name: 'failing open, one drained and one in maintenance', instances: ABC, failOpen: true, updates: { a: FAILING, b: FAILING }, managed: { c: ['failCheck', 'beginMaintenance'] }, drained: ['b'], shares: { a: 100 }, suspects: ['a'], withoutSuspects: ['a'] },

  { name: 'split at 0', instances: ABX, split: 0, shares: HALVES },
  { name: 'split at 5', instances: ABX, split: 5, shares: { a: 47.5, b: 47.5, x: 5 }, unweighted: AB },
  { name: 'split at 60', instances: ABX, split: 60, shares: { a: 20, b: 20, x: 60 } },
  { name: 'split at 60, the new side has replaced most instances', instances: ['a', ...XYZ], split: 60, shares: { a: 40, x: 20, y: 20, z: 20 } },
  { name: 'split at 100', instances: ABX, split: 100, shares: { x: 100 } },
  { name: 'split at 60, one old instance gone', instances: ABX, split: 60, deregistered: ['b'], shares: { a: 40, x: 60 } },
  { name: 'split at 100, new side down', instances: ABX, split: 100, updates: { x: DOWN }, shares: HALVES },
  { name: 'split at 100, new side timed out', instances: BOTH_VERSIONS, split: 100, timedOut: XYZ, shares: THIRDS },
  { name: 'split at 5, old side timed out', instances: BOTH_VERSIONS, split: 5, timedOut: ABC, shares: NEW_THIRDS },
  { name: 'split at 0, old side gone', instances: ABX, split: 0, deregistered: AB, shares: { x: 100 } },
  { name: 'split at 0, old side timed out', instances: BOTH_VERSIONS, split: 0, timedOut: ABC, shares: THIRDS, suspects: ABC, withoutSuspects: XYZ },
  { name: 'split at 0, an old side of two timed out', instances: [...AB, ...XYZ], split: 0, timedOut: AB, shares: NEW_THIRDS },
  { name: 'split at 0, all timed out', instances: BOTH_VERSIONS, split: 0, timedOut: BOTH_VERSIONS, shares: THIRDS, suspects: ABC },

  { name: 'one timeout', instances: ABC, timedOut: ['c'], shares: HALVES },
  { name: 'two of two timed out', instances: AB, timedOut: AB, shares: HALVES, suspects: AB },
  { name: 'three of four timed out', instances: ABCD, timedOut: ABC, shares: { d: 100 } },
  { name: 'all timed out', instances: ABC, timedOut: ABC, shares: THIRDS, suspects: ABC },
  { name: 'all timed out, suspects turned off', instances: ABC, suspectTimeoutMs: 0, timedOut: ABC, shares: {} },
  { name: 'all timed out, one drained and one at weight 0', instances: ABCD, updates: { c: ZERO }, drained: ['d'], timedOut: ABCD, shares: HALVES, suspects: AB },
  { name: 'all timed out, one host drained', instances: ABCD, hostDrained: ['d'], timedOut: ABCD, shares: THIRDS, suspects: ABC },
  { name: 'at the minimum healthy', instances: ABCD, minimumHealthy: 50, timedOut: ['c', 'd'], shares: HALVES },
  { name: 'below the minimum healthy', instances: ABC, minimumHealthy: 50, timedOut: AB, shares: THIRDS, suspects: AB },
  { name: 'below the minimum healthy by failures and drains', instances: ABC, minimumHealthy: 50, updates: { b: DOWN }, drained: ['c'], shares: { a: 100 } },

  { name: 'failing open beside an idle version, three of four fail', instances: FOUR_OF_EACH, ...OPEN_BELOW_HALF, split: 0, updates: failing(ABC), shares: QUARTERS, suspects: ABC, withoutSuspects: ABCD },
  { name: 'failing open beside an idle version, three of four time out', instances: FOUR_OF_EACH, ...OPEN_BELOW_HALF, split: 0, timedOut: ABC, shares: QUARTERS, suspects: ABC },
  { name: 'failing open, of six two fail and two time out', instances: SIX, ...OPEN_BELOW_HALF, updates: failing(AB), timedOut: ['c', 'd'], shares: SIXTHS, suspects: ABCD, withoutSuspects: [...'abef'] },
  { name: 'failing open, of six four fail', instances: SIX, ...OPEN_BELOW_HALF, updates: failing(ABCD), shares: SIXTHS, suspects: ABCD, withoutSuspects: SIX },
  { name: 'failing open, of six four time out', instances: SIX, ...OPEN_BELOW_HALF, timedOut: ABCD, shares: SIXTHS, suspects: ABCD },
  // ZooKeeper clients can call an instance that fails open, so the other version stays idle.
  { name: 'failing open, split at 0, old side fails', instances: ABX, failOpen: true, split: 0, updates: failing(AB), shares: HALVES, suspects: AB, withoutSuspects: AB },
  { name: 'failing open, split at 0, both sides fail', instances: ABX, failOpen: true, split: 0, updates: failing(ABX), shares: HALVES, suspects: AB, withoutSuspects: AB },
  { name: 'failing open, split at 100, new side fails', instances: ABX, failOpen: true, split: 100, updates: failing(['x']), shares: HALVES },
  { name: 'failing open, rollout required, approved version fails', instances: ABX, failOpen: true, requiresRollout: true, updates: failing(AB), shares: HALVES, suspects: AB, withoutSuspects: AB },

  { name: 'no leader', cluster: 'leaderless', instances: ABC, drained: ['c'], shares: HALVES },
  { name: 'no leader, split at 0', cluster: 'leaderless', instances: ABX, split: 0, shares: HALVES },
  { name: 'an outdated member starts without a leader', cluster: 'outdated', instances: ABC, drained: ['c'], shares: HALVES },
  { name: 'an unrelated access rule changes', cluster: 'enforced', instances: ABC, drained: ['c'], shares: HALVES },
  { name: 'an unrelated access rule changes, split at 0', cluster: 'enforced', instances: ABX, split: 0, shares: HALVES },

  // ZooKeeper clients see instances restored from a backup as ordinary nodes, not as hidden
  // suspects.
  { name: 'after a restore', cluster: 'restored', instances: ABC, shares: THIRDS, suspects: ABC, withoutSuspects: ABC },
  { name: 'after a restore, one of three back', cluster: 'restored', instances: ABC, updates: { a: {} }, shares: THIRDS, suspects: ['b', 'c'], withoutSuspects: ABC },
  { name: 'after a restore, two of three back', cluster: 'restored', instances: ABC, updates: { a: {}, b: {} }, shares: THIRDS, suspects: ['c'], withoutSuspects: ABC },

  { name: 'no failover is set, none local', cluster: 'linked', instances: AB, remote: PQ, drained: AB, shares: {} },
  { name: 'both regions healthy', cluster: 'linked', instances: AB, remote: PQ, regions: EAST_FIRST, shares: HALVES },
  { name: 'none local', cluster: 'linked', instances: AB, remote: PQ, regions: EAST_FIRST, deregistered: AB, shares: REMOTE_HALVES },
  { name: 'only local suspects', cluster: 'linked', instances: ABC, remote: PQ, regions: EAST_FIRST, timedOut: ABC, shares: REMOTE_HALVES },
  { name: 'below the region minimum', cluster: 'linked', instances: AB, remote: PQ, regions: EAST_FIRST, regionMinimum: 2, drained: ['b'], shares: REMOTE_HALVES },
  { name: 'both below the region minimum', cluster: 'linked', instances: AB, remote: PQ, regions: EAST_FIRST, regionMinimum: 3, shares: HALVES },
  { name: 'evacuated, one copy at weight 0', cluster: 'linked', instances: AB, remote: PQ, regions: WEST_FIRST, updates: { q: ZERO }, shares: { p: 100 } },
  { name: 'evacuated, local split at 0', cluster: 'linked', instances: ABX, remote: ['p', 'y'], regions: WEST_FIRST, split: 0, shares: { p: 50, y: 50 } },
  { name: 'evacuation ended, split at 60', cluster: 'linked', instances: ABX, remote: ['y', 'z'], regions: [...WEST_FIRST, ...EAST_FIRST], split: 60, shares: { a: 20, b: 20, x: 60 } },
  { name: 'all local at weight 0', cluster: 'linked', instances: AB, remote: PQ, regions: EAST_FIRST, updates: { a: ZERO, b: ZERO }, shares: HALVES },
  { name: 'only stale copies, one at weight 0', cluster: 'cut', instances: AB, remote: [...PQ, 'r'], updates: { r: ZERO }, regions: EAST_FIRST, deregistered: AB, shares: REMOTE_HALVES, suspects: PQ, withoutSuspects: PQ },
  { name: 'evacuated to a stale region', cluster: 'cut', instances: AB, remote: PQ, regions: WEST_FIRST, shares: HALVES },
  { name: 'local suspects and stale copies', cluster: 'cut', instances: ABC, remote: PQ, regions: EAST_FIRST, timedOut: ABC, shares: THIRDS, suspects: ABC },
];
