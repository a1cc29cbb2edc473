/** A complete sample of the values that a member collects for a metrics scrape. */
import { CallTimes } from '../../../src/common/lib/latency-histogram.js';
import { initialEpoch } from '../../../src/common/model/cluster-epoch.js';
import { asClusterId } from '../../../src/common/model/id-types.js';
import type { ScrapeSnapshot } from '../../../src/server/member/metrics/scrape-snapshot.js';

const SAMPLE_STATS: ScrapeSnapshot['stats'] = {
  attachments: 6,
  pendingRequests: 1,
  pendingBytes: 100,
  unconfirmedReads: 0,
  watches: 4,
  laggingWatches: 1,
  resyncs: 2,
  rounds: 30,
  forwarded: 8,
  reaps: 3,
  checkExpiries: { timeout: 2, deregister: 1 },
  isOverloaded: true,
  postponedMs: 2_500,
  shedHandshakes: 4,
  agreements: 5,
  mismatches: 1,
};
function createCallTimes(...durations: readonly number[]): CallTimes {
  const times = new CallTimes();
  for (const ms of durations) times.add(ms, ms > 1_000);
  return times;
}

export const SAMPLE_SCRAPE: ScrapeSnapshot = {
  clusterEpoch: initialEpoch(asClusterId('c1')),
  term: 7,
  commitIndex: 120,
  appliedIndex: 118,
  lastIndex: 121,
  role: 'leader',
  sessions: 3,
  nodes: 12,
  followers: [{ name: 'r2', lag: 5 }],
  instances: [{ service: 'web', state: 'UP', count: 2 }],
  checks: [{ service: 'web', status: 'passing', count: 2 }],
  links: [
    {
      region: 'west',
      namespace: 'default',
      endpoints: [],
      clusterId: 'c',
      revision: 1,
      ageMs: 0,
      imports: [
        {
          service: 'web',
          state: 'current',
          unconfirmedSince: 0,
          error: '',
          clusterEpoch: 'c.1',
          copies: 2,
          selectedSince: 1,
          revision: 1,
        },
      ],
    },
  ],
  rollouts: [{ service: 'web', version: 'version=8', weight: 5, phase: 'held', reason: '' }],
  splits: [{ service: 'web', version: 'version=8', weight: 5, share: 30, rolloutState: 'running' }],
  health: [
    { service: 'api', health: 'healthy', reason: 'ok' },
    { service: 'web', health: 'degraded', reason: 'most_missing' },
  ],
  expectations: [
    { service: 'api', expected: 3, up: 3 },
    { service: 'web', expected: 10, up: 2 },
  ],
  departures: [{ service: 'web', reason: 'expired', count: 8 }],
  calls: {
    services: [{ service: 'web', times: createCallTimes(1, 2_000) }],
    received: 3,
    refused: 1,
  },
  subscribers: { current: 20, behind: 2, stale: 1, behindMs: 1_500 },
  failureTolerance: 1,
  agentProblems: { down: 1 },
  unservedKeys: new Map([['/groups/orders', 3]]),
  expiringTokens: 2,
  storage: { usedBytes: 4096, limitBytes: 8192, capacityBytes: 8192, isConfigured: false },
  membersMissing: 0,
  confirmationAgeMs: 250,
  log: { bytes: 4096, segments: 1, firstIndex: 17, waitingMs: 3 },
  checkpoint: { taken: 2, tookMs: 40, bytes: 900, ageMs: 1_500, index: 100 },
  history: { compactRevision: 90, events: 9, bytes: 4_000 },
  stats: SAMPLE_STATS,
  connections: { current: 2, limit: 10, opened: 5, refused: 1, received: 70, sent: 80 },
  resources: { sessions: { used: 3, limit: 200 } },
  peers: [{ name: 'r2', isConnected: true, received: 11, sent: 12 }],
  disk: { freeBytes: 1_000, totalBytes: 2_000 },
};
