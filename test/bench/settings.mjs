/** Settings shared by all workloads: the value to write, and the sizes and durations of a run. */
export const VALUE = Buffer.alloc(100, 'x');

/** Default settings, large enough for stable results on an idle machine. */
const FULL = {
  seconds: 5,
  warmUpSeconds: 3,
  kills: 5,
  changes: 100,
  minuteSeconds: 60,
  watchers: [10, 100, 1000, 3000],
  callers: [10, 300],
  /** After this many changes, V8 has optimized most of the code that a member runs for one. */
  warmUpChanges: 3000,
  waiters: [10, 100, 1000],
  groupWorkers: [20, 500],
  groupKeys: [1000, 10_000],
  /** The workers that `group` replaces to warm up, and again to measure. */
  groupReplacements: 10,
  serviceSizes: [50, 5000],
  /** The sizes of the catalog in `features`. The CLI takes a value of 128 KiB at most. */
  featureSizes: [10, 1000],
  featureCalls: { SDK: 21, REST: 21, CLI: 3 },
  sessions: 9000,
  /** Longer than the session timeout, so that the sessions depend on their heartbeats. */
  idleSeconds: 12,
  nodes: [200_000],
  catalogs: [500, 5000],
  /** Maximum number of times that `growth` and `ui-pages` repeat a read. */
  repeats: 3,
  uiCatalog: { instances: 2000, services: 300 },
  uiLocks: { keys: 10_000, waiters: 1000 },
  services: 100,
  subscribers: 1000,
  followed: 1000,
  /** Time for the members to finish what a start or a load left behind, such as garbage. */
  settleSeconds: 8,
  clients: 2000,
  perClient: 1000,
  replaced: 1000,
  deploySeconds: 60,
  instances: [1000, 10_000, 100_000, 1_000_000],
  estates: [
    { instances: 20_000 },
    { instances: 20_000, hasChecks: true },
    { instances: 20_000, clients: 2_000 },
    { instances: 100_000 },
  ],
  churnChanges: 1_000_000,
  churnServices: 1300,
  checksGrowth: true,
  registered: 15_000,
  millicores: 200,
  hangSeconds: 15,
  /** Long enough for each of 40 quiet callers to connect to most servers. */
  beforeIncidentSeconds: 15,
  incidentSeconds: 40,
};

/** Settings for `--quick`. They only show that everything runs; the results are meaningless. */
const QUICK = {
  seconds: 0.5,
  warmUpSeconds: 0.3,
  kills: 1,
  changes: 5,
  minuteSeconds: 1,
  watchers: [20],
  callers: [3],
  warmUpChanges: 10,
  waiters: [2],
  groupWorkers: [2],
  groupKeys: [12],
  groupReplacements: 1,
  serviceSizes: [10],
  featureSizes: [3],
  featureCalls: { SDK: 1, REST: 1, CLI: 1 },
  sessions: 100,
  idleSeconds: 1,
  nodes: [2000],
  catalogs: [20, 200],
  repeats: 0,
  uiCatalog: { instances: 40, services: 5 },
  uiLocks: { keys: 20, waiters: 5 },
  services: 5,
  subscribers: 20,
  followed: 20,
  settleSeconds: 0.3,
  clients: 10,
  perClient: 2,
  replaced: 20,
  deploySeconds: 1,
  instances: [1000],
  estates: [{ instances: 200, hasChecks: true }],
  churnChanges: 400,
  churnServices: 20,
  checksGrowth: false,
  registered: 30,
  millicores: 1000,
  hangSeconds: 1,
  beforeIncidentSeconds: 0.5,
  incidentSeconds: 1,
};

export function settingsFor({ quick, ...overrides }) {
  const definedOverrides = Object.entries(overrides).filter(([, value]) => value !== undefined);
  return { ...(quick ? QUICK : FULL), ...Object.fromEntries(definedOverrides) };
}
