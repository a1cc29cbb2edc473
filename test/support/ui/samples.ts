/**
 * Sample web UI view data for screenshots and for scales that no test cluster reaches. It covers a
 * healthy cluster, a degraded one, and thousands of services.
 */

import { describeHealthReason } from '../../../src/common/format/service-health.js';
import { asRevision } from '../../../src/common/model/id-types.js';
import type {
  CallStatsSummary,
  EventRow,
  HostRow,
  InstanceRow,
  InstanceStateCounts,
  ServiceRow,
  ViewMetadata,
  Views,
} from '../../../src/common/model/ui-views.js';
import { makeServiceHealth } from '../builders/summary.js';
import { makeGraphs, makeTrend } from './sample-graphs.js';

export interface Scene {
  readonly services: number;
  readonly isDegraded: boolean;
  readonly time: number;
}

const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;

function makeViewMetadata({ time }: Scene): ViewMetadata {
  return {
    cluster: 'prod',
    clusterId: 'k3f9',
    namespace: 'default',
    member: 'r2',
    version: '0.1.0',
    time,
    others: [
      { name: 'r1', url: 'http://10.0.0.1:8657/ui/' },
      { name: 'r3', url: 'http://10.0.0.3:8657/ui/' },
    ],
    revision: 48_211,
    leaderlessSince: 0,
    actor: 'token:ann',
    roles: ['operator'],
    grantsHash: '',
    isOpen: false,
    may: { operate: true, write: true, readValues: true },
  };
}

function makeCallStats(perSecond: number, failures = 0): CallStatsSummary {
  return {
    perSecond,
    requests: Math.round(perSecond * 60),
    failures,
    failedShare: failures / (perSecond * 60),
    medianMs: 4,
    p99Ms: 38,
    maxMs: 1_212,
    callers: 38,
  };
}

const SERVICE_NAMES = [
  'web',
  'basket',
  'checkout',
  'catalogue',
  'images',
  'login',
  'mail',
  'payments',
  'prices',
  'ratings',
  'search',
  'sessions',
  'stock',
  'taxes',
  'users',
  'web-admin',
  'web-edge',
];

function makeCounts(fields: Partial<InstanceStateCounts>): InstanceStateCounts {
  return { up: 0, starting: 0, draining: 0, down: 0, suspect: 0, missing: 0, ...fields };
}

export function makeServiceRows(scene: Scene): ServiceRow[] {
  return Array.from({ length: scene.services }, (_, i) => {
    const name = `${SERVICE_NAMES[i % SERVICE_NAMES.length]}${i < SERVICE_NAMES.length ? '' : `-${Math.floor(i / SERVICE_NAMES.length)}`}`;
    const up = name === 'web' ? 12 : 3 + ((i * 7) % 9);
    const isBelowExpected = scene.isDegraded && i === 0;
    const stateCounts = isBelowExpected
      ? { up: 9, missing: 3 }
      : i === 15
        ? { up: 2, draining: 1 }
        : { up };
    const instances = isBelowExpected ? 9 : i === 15 ? 3 : up;
    const countedRow = {
      name,
      instances,
      expected: i % 3 === 0 ? up : 0,
      ...makeCounts(stateCounts),
    };
    const row = { ...countedRow, ...makeServiceHealth(countedRow) };
    return {
      ...row,
      reasonText: describeHealthReason(row),
      since: scene.time - (isBelowExpected ? 7 * MINUTE : (i + 1) * 3 * DAY),
      calls: makeCallStats(612 / (i + 1), isBelowExpected ? 37 : 0),
      trend: makeTrend(i, isBelowExpected),
    };
  });
}

function makeEventRow(id: string, overrides: Partial<EventRow>): EventRow {
  return { id, time: 0, kind: '', text: '', actor: '', reason: '', route: '', ...overrides };
}

function makeEventRows({ time, isDegraded }: Scene): EventRow[] {
  const lost = makeEventRow('1', {
    time: time - 7 * MINUTE,
    kind: 'lost',
    route: 'services/web?tab=departures',
    text: '3 instances: all of host7; disconnected; web',
  });
  return [
    ...(isDegraded ? [lost] : []),
    makeEventRow('2', {
      time: time - 12 * MINUTE,
      kind: 'change',
      route: 'tree/config/shop/limits',
      text: '/config/shop/limits',
      actor: 'token:ann',
      reason: 'Black Friday',
    }),
    makeEventRow('3', {
      time: time - 13 * MINUTE,
      kind: 'drain',
      route: 'services/web-admin',
      text: 'web-admin/host2-8080 for 1 h',
      actor: 'token:ann',
      reason: 'new disk',
    }),
    makeEventRow('4', {
      time: time - 14 * MINUTE,
      kind: 'joined',
      route: 'services/web-edge',
      text: 'web-edge/host4-8443 at 10.0.0.4:8443',
    }),
  ];
}

function makeInstanceRows({ time, isDegraded }: Scene): InstanceRow[] {
  return Array.from({ length: isDegraded ? 9 : 12 }, (_, i) => {
    const host = isDegraded && i > 5 ? i + 2 : i + 1;
    const isDrained = i === 1;
    return {
      id: `host${host}-8080`,
      state: isDrained ? 'DRAINING' : 'UP',
      isSuspect: false,
      traffic: [
        isDrained
          ? 'It receives no traffic, because an operator has drained it.'
          : 'It receives traffic.',
      ],
      address: `10.0.0.${host}`,
      host: `host${host}`,
      port: 8080,
      url: `http://10.0.0.${host}:8080`,
      zone: 'abc'[i % 3]!,
      version: i % 4 === 3 ? '7.1.0' : '7.0.2',
      weight: 1,
      tags: { team: 'shop', commit: '4be1a72', version: i % 4 === 3 ? '7.1.0' : '7.0.2' },
      joined: time - 2 * DAY,
      session: 4_012 + i,
      incarnation: 4_012 + i,
      group: '',
      ...(isDrained
        ? {
            override: {
              action: 'drain',
              until: time + 46 * MINUTE,
              actor: 'token:ann',
              reason: 'new disk',
              revision: asRevision(48_000),
            },
          }
        : {}),
      calls: makeCallStats(51, i === 4 ? 3 : 0),
    } as InstanceRow;
  });
}

const SAMPLE_HOST: HostRow = {
  name: 'host1',
  agents: [],
  state: 'UP',
  instances: 0,
  up: 0,
  services: [],
  totalServices: 0,
  failure: '',
};

const toPage = <Row>(rows: readonly Row[]) => ({ rows, from: 0, matching: rows.length });

const SAMPLE_LIMITS_JSON =
  '{\n  "rps": 200,\n  "burst": 40,\n  "perCustomer": {\n    "rps": 5\n  }\n}\n';

/**
 * Returns sample data for every view of the web UI. Only the name, path and search parameters of
 * the query are used.
 */
export function makeSampleViews(
  scene: Scene,
  query: URLSearchParams,
): Omit<Views, 'locks' | 'lock'> {
  const rows = makeServiceRows(scene);
  const find = query.get('find') ?? query.get('text') ?? '';
  const matching = rows.filter(({ name }) => name.includes(find));
  const { time } = scene;
  const name = query.get('name') ?? 'web';
  const sum = (key: keyof InstanceStateCounts) => rows.reduce((total, row) => total + row[key], 0);
  const path = query.get('path') ?? '/';
  const makeHistoryEntry = (
    revision: number,
    version: number,
    days: number,
    actor: string,
    reason: string,
  ) => ({
    revision,
    version,
    time: time - days * DAY,
    actor,
    reason,
    bytes: 78,
  });
  const viewMetadata = makeViewMetadata(scene);
  return {
    overview: {
      frame: viewMetadata,
      issues: scene.isDegraded
        ? [
            {
              level: 'broken',
              label: 'TOO FEW',
              since: time - 7 * MINUTE,
              text: 'web has 9 of 12 instances UP',
              cause: 'services/web?tab=departures',
              causeText: 'View departures',
            },
            {
              level: 'risk',
              label: 'RISK',
              since: time - 7 * MINUTE,
              text: 'r3 is not responding: one more failure stops writes',
              cause: 'cluster',
              causeText: 'View cluster',
            },
          ]
        : [],
      services: rows.length,
      counts: makeCounts({ up: sum('up'), draining: sum('draining'), missing: sum('missing') }),
      calls: makeCallStats(1_204, scene.isDegraded ? 18 : 0),
      mostFailures: scene.isDegraded ? [{ name: 'web', failedShare: 0.02 }] : [],
      callsUnreachableMembers: scene.isDegraded ? ['r3'] : [],
      failureTolerance: 'The cluster survives 1 member failure.',
      events: makeEventRows(scene),
      totalEvents: makeEventRows(scene).length,
      totalIssues: scene.isDegraded ? 2 : 0,
      unhealthyServices: scene.isDegraded ? 1 : 0,
      accessNotice: '',
    },
    services: {
      frame: viewMetadata,
      rows: matching.slice(0, 200),
      from: 0,
      matching: matching.length,
      all: rows.length,
      closest: ['web'],
    },
    service: {
      frame: viewMetadata,
      service: rows.find((row) => row.name === name) ?? rows[0]!,
      graphs: makeGraphs(scene),
      instances: makeInstanceRows(scene),
      from: 0,
      matching: scene.isDegraded ? 9 : 12,
      blocks: [],
      totalBlocks: 0,
      departures: scene.isDegraded
        ? [7, 8, 9].map((port) => ({
            id: `host7-808${port}`,
            address: '10.0.0.7',
            port: 8080 + port,
            time: time - 7 * MINUTE,
            reason: 'disconnected',
            actor: '',
            isLoss: true,
            presence: 'absent' as const,
            text: 'Its connection closed and it did not reconnect within its grace period of 5s.',
          }))
        : [],
      subscribers: ['basket', 'web-edge', 'mail'].map((caller, i) => ({
        protocol: 'sdk',
        name: caller,
        address: `10.0.1.${i + 1}`,
        isBehind: i === 2,
        userAgent: '',
        rejection: '',
        services: [caller],
        host: '',
      })),
      callsUnreachableMembers: [],
      unreachableMembers: [],
      accessNotice: '',
      settings: { policy: 'p2c', minimumHealthy: 0, fields: { expected: '12' }, revision: 7 },
      release: { version: 0, revision: 0 },
    },
    hosts: { frame: viewMetadata, ...toPage([SAMPLE_HOST]), all: 1 },
    host: {
      frame: viewMetadata,
      host: SAMPLE_HOST,
      instances: [],
      from: 0,
      matching: 0,
    },
    tree: {
      frame: viewMetadata,
      path,
      mayRead: true,
      value: {
        version: 7,
        revision: 48_100,
        time: time - 1 * DAY,
        actor: 'token:ann',
        reason: 'Black Friday',
        bytes: SAMPLE_LIMITS_JSON.length,
        kind: 'persistent',
        text: SAMPLE_LIMITS_JSON,
        children: 3,
        values: 1,
        ephemeralNodes: 0,
        heldLocks: [],
        mayWrite: true,
      },
      history: [
        makeHistoryEntry(48_100, 7, 1, 'token:ann', 'Black Friday'),
        makeHistoryEntry(31_007, 6, 12, 'token:ci', 'release 41'),
        makeHistoryEntry(9_120, 5, 50, 'token:bo', ''),
      ],
      children: ['config', 'features', 'locks'].map((child, i) => ({
        path: `${path === '/' ? '' : path}/${child}`,
        children: i * 4,
        bytes: i === 1 ? 312 : 0,
      })),
      grantedPaths: [],
    },
    docs: { frame: viewMetadata },
    events: {
      frame: viewMetadata,
      events: makeEventRows(scene),
      unreachableMembers: [],
      since: time - 3 * DAY,
      hasMore: true,
      accessNotice: '',
    },
    find: {
      frame: viewMetadata,
      services: { ...toPage(matching), rows: matching.slice(0, 20) },
      hosts: toPage([SAMPLE_HOST]),
      instances: toPage(makeInstanceRows(scene).map((row) => ({ ...row, service: 'web' }))),
      departures: toPage([]),
      locks: { queues: [], keys: [], hasMore: false },
      hasMoreValues: false,
      hasMoreEvents: true,
      values: ['/config/shop/limits'],
      events: makeEventRows(scene),
    },
    cluster: {
      frame: viewMetadata,
      members: ['r1', 'r2', 'r3'].map((member, i) => ({
        name: member,
        address: `10.0.0.${i + 1}:8656`,
        version: '0.1.0',
        behind: 0,
        ...(scene.isDegraded && i === 2
          ? {
              role: 'no response',
              isHealthy: false,
              isAbsent: true,
              issue: 'r3 is not responding to r1 since 11:57',
            }
          : {
              role: i === 0 ? 'leader' : 'follows r1',
              isHealthy: true,
              isAbsent: false,
              issue: '',
            }),
      })),
      failureTolerance: scene.isDegraded
        ? 'One more failure stops writes.'
        : 'The cluster survives 1 member failure.',
      sessions: rows.slice(0, 12).map((row, i) => ({
        id: 4_012 + i,
        name: `0x${(4_012 + i).toString(16)}`,
        nodes: 1 + (i % 3),
        label: `${row.name}@host${i + 1}`,
        member: `r${1 + (i % 3)}`,
        opened: time - 2 * DAY,
        isDetached: i === 3,
      })),
      hasMoreSessions: true,
      totals: { sessions: 228, nodes: 4_312, watches: 611 },
      accessNotice: '',
    },
  };
}
