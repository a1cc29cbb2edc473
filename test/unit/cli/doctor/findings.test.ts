/**
 * Tests `rollcall doctor`: a healthy cluster yields no findings, and each fault is reported with
 * the affected member and a hint.
 */
import { describe, expect, it } from 'vitest';
import {
  type ClusterDiagnostics,
  type DiagnosedMember,
  formatReport,
  runAllChecks,
} from '../../../../src/cli/commands/doctor/report.js';
import type { MemberDiagnostics } from '../../../../src/client/index.js';
import { makeServiceSummary } from '../../../support/builders/summary.js';

const GIB = 1024 ** 3;
const NOW = Date.parse('2026-12-22T12:00:00Z');

const HEALTHY_DIAGNOSTICS: MemberDiagnostics = {
  runtime: 'Node.js 24.0.0',
  system: 'Linux 6.1 x64',
  files: { open: 100, max: 65_536, connectionsMax: 20_000 },
  memory: {
    residentBytes: GIB / 4,
    limitBytes: 4 * GIB,
    heapBytes: GIB / 8,
    heapMaxBytes: 2 * GIB,
    swappedBytes: 0,
  },
  load: { average: 0.5, processors: 2, eventLoopLagMs: 3, overloadedMs: 0 },
  disk: { freeBytes: 50 * GIB, totalBytes: 100 * GIB, writesMs: [0.3, 0.4, 0.9], error: '' },
  peerProbes: [],
  certificateError: '',
  storageConsumers: [],
  pinnedIssuers: [],
};

type DiagnosticsOverrides = {
  readonly [Part in keyof MemberDiagnostics]?: Partial<MemberDiagnostics[Part]> | string;
};

/**
 * Builds the status of one member of a cluster led by r1. `overrides` changes its machine
 * diagnostics and `view` changes its self-reported status. A `view` of null makes the member
 * unreachable.
 */
function member(
  name: string,
  overrides: DiagnosticsOverrides = {},
  view: object | null = {},
): DiagnosedMember {
  const diagnostics = Object.fromEntries(
    Object.entries(HEALTHY_DIAGNOSTICS).map(([part, value]) => {
      const override = overrides[part as keyof MemberDiagnostics];
      const isNestedObject = typeof override === 'object' && !Array.isArray(override);
      return [part, isNestedObject ? { ...(value as object), ...override } : (override ?? value)];
    }),
  ) as unknown as MemberDiagnostics;
  const peers = { peerAddress: `${name}:8656`, configuredAddress: `${name}:8656` };
  const builds = { version: '0.1.0', maxSupportedVersion: 8 };
  const memberView = {
    name,
    leader: 'r1',
    hasQuorum: true,
    certificateExpiresAt: 0,
    expiringTokens: [],
    ...builds,
    ...view,
  };
  return {
    member: {
      name,
      role: view === null ? 'unreachable' : 'follower',
      voter: true,
      unreachableMs: view === null ? 60_000 : 0,
      ...peers,
      ...builds,
    },
    reportedBy: 'r1',
    reachability: view === null ? 'no response' : 'yes',
    view: view === null ? undefined : memberView,
    diagnostics: view === null ? undefined : diagnostics,
    diagnosticsError: view === null ? 'r1 does not hear it' : '',
    clock: view === null ? undefined : { aheadMs: 2, withinMs: 1 },
  } as unknown as DiagnosedMember;
}

function clusterStatus(
  thirdMember: DiagnosedMember,
  overrides: Partial<ClusterDiagnostics> = {},
): ClusterDiagnostics {
  const members = [member('r1'), member('r2'), thirdMember];
  const status = { ...members[0]!.view!, clusterVersion: 8, autoUpgrade: false, targetVoters: 3 };
  return { status, members, unhealthy: [], now: NOW, ...overrides };
}

/** Returns the findings, each formatted as "level check subject: message", and their hints. */
function collectFindings(...args: Parameters<typeof clusterStatus>) {
  const findings = runAllChecks(clusterStatus(...args));
  return {
    lines: findings.map(
      ({ level, check, subject, message }) => `${level} ${check} ${subject}: ${message}`,
    ),
    hints: findings.map(({ hint }) => hint),
  };
}

it('`rollcall doctor` reports no findings for a healthy cluster and lists the checks that passed', () => {
  const healthyCluster = clusterStatus(member('r3'));
  expect(runAllChecks(healthyCluster)).toEqual([]);
  expect(formatReport(healthyCluster, [], (text) => text)).toMatchInlineSnapshot(`
    [
      "ok       quorum, members, services, ports, disk, files, memory, load, clocks, versions, certificates, access",
      "3 members diagnosed: 0 findings",
    ]
  `);
});

describe('doctor findings for a single member', () => {
  const failedProbe = { member: 'r2', address: 'r2:8656', ms: 1, error: 'ECONNREFUSED' };
  const day = 86_400_000;
  const rows: [string, DiagnosedMember][] = [
    ['a slow disk', member('r3', { disk: { writesMs: [18, 22, 60] } })],
    [
      'a disk that stalls',
      member('r3', { disk: { writesMs: [900], error: '7 of 8 writes did not end' } }),
    ],
    ['a disk that is nearly full', member('r3', { disk: { freeBytes: 2 * GIB } })],
    ['a low file descriptor limit', member('r3', { files: { max: 1_024, connectionsMax: 512 } })],
    ['nearly exhausted file descriptors', member('r3', { files: { open: 60_000 } })],
    ['memory usage near the limit', member('r3', { memory: { residentBytes: 3.5 * GIB } })],
    ['a heap that is nearly full', member('r3', { memory: { heapBytes: 1.9 * GIB } })],
    ['swapped memory', member('r3', { memory: { swappedBytes: GIB } })],
    ['a high load average', member('r3', { load: { average: 9 } })],
    ['event loop lag', member('r3', { load: { eventLoopLagMs: 400 } })],
    ['overload', member('r3', { load: { overloadedMs: 12_000, eventLoopLagMs: 400 } })],
    [
      'an unreachable peer port',
      member('r3', { peerProbes: [{ ...failedProbe, port: 'peer' }] as never }),
    ],
    [
      'an unreachable client port',
      member('r3', { peerProbes: [{ ...failedProbe, port: 'client' }] as never }),
    ],
    ['clock skew', { ...member('r3'), clock: { aheadMs: -60_000, withinMs: 2 } }],
    ['an old build', member('r3', {}, { version: '0.0.9' })],
    ['a certificate that expires soon', member('r3', {}, { certificateExpiresAt: NOW + 3 * day })],
    ['an expired certificate', member('r3', {}, { certificateExpiresAt: NOW - day })],
    [
      'new certificate files that cannot be used',
      member('r3', { certificateError: 'the key does not fit' }),
    ],
    [
      'a member whose diagnostics are unavailable',
      { ...member('r3'), diagnostics: undefined, diagnosticsError: 'not permitted' },
    ],
  ];

  it.each(rows)('reports one finding with a hint for %s', (_, thirdMember) => {
    const { lines, hints } = collectFindings(thirdMember);
    expect(lines).toHaveLength(1);
    expect({ line: lines[0], hint: hints[0] }).toMatchSnapshot();
  });
});

it('`rollcall doctor` reports one finding, and passes no machine check, when all members deny it their diagnostics', () => {
  const deniedDiagnostics = { diagnostics: undefined, diagnosticsError: 'not permitted' };
  const members = ['r1', 'r2', 'r3'].map((name) => ({ ...member(name), ...deniedDiagnostics }));
  const cluster = { ...clusterStatus(members[2]!), members };
  const findings = runAllChecks(cluster);
  expect(findings.map(({ subject, message }) => `${subject}: ${message}`)).toMatchInlineSnapshot(`
    [
      ": no machine could be diagnosed: not permitted",
    ]
  `);
  expect(formatReport(cluster, findings, (text) => text).slice(-2)).toMatchInlineSnapshot(`
    [
      "ok       quorum, services, clocks, versions, certificates, access",
      "0 of 3 members diagnosed, without r1, r2, r3: 1 finding",
    ]
  `);
});

it('warns about a member that accepts unauthenticated peers when access control is enforced', () => {
  const thirdMember = member('r3', {}, { accessMode: 'enforce' });
  const findingsFor = (peerAuth: string, accessMode: string) => {
    const members = [member('r1'), member('r2'), thirdMember].map((entry) => ({
      ...entry,
      member: { ...entry.member, peerAuth: entry === thirdMember ? peerAuth : 'required' },
    }));
    const { status } = clusterStatus(thirdMember);
    return runAllChecks({
      ...clusterStatus(thirdMember),
      status: { ...status, accessMode },
      members,
    });
  };
  expect(findingsFor('required', 'enforce')).toEqual([]);
  expect(findingsFor('none', 'open')).toEqual([]);
  for (const peerAuthMode of ['none', 'accepted'])
    expect(findingsFor(peerAuthMode, 'enforce')).toMatchObject([
      { check: 'access', level: 'warning', subject: 'r3' },
    ]);
});

it('warns about a cluster on the network that authenticates its members, but not its clients', () => {
  const findingsFor = (accessMode: string, peerAuth: string, address: string) => {
    const { status, members, ...rest } = clusterStatus(member('r3'));
    return runAllChecks({
      ...rest,
      status: { ...status, accessMode },
      members: members.map((it) => ({ ...it, member: { ...it.member, peerAuth, address } })),
    });
  };
  for (const mode of ['open', 'report'])
    expect(findingsFor(mode, 'required', '10.0.0.1:8655')).toMatchObject([
      { check: 'access', level: 'warning', subject: '' },
    ]);
  expect(findingsFor('enforce', 'required', '10.0.0.1:8655')).toEqual([]);
  expect(findingsFor('open', 'required', '[::1]:8655')).toEqual([]);
  expect(findingsFor('open', 'none', '10.0.0.1:8655')).toEqual([]);
});

it('`rollcall doctor` reports an unreachable member as broken, and warns that one more failure stops writes', () => {
  const { lines, hints } = collectFindings(member('r3', {}, null));
  expect(lines).toMatchInlineSnapshot(`
    [
      "broken members r3: is not responding to r1",
      "warning quorum : one more failure stops writes",
    ]
  `);
  expect(hints[0]).toMatchInlineSnapshot(
    `"check its log and, unless it reports overload, restart it, even if its process is still running; if its disk is lost, start it on an empty directory with --join"`,
  );
});

it('`rollcall doctor` does not blame the disk for slow test writes of an overloaded member', () => {
  const diagnostics = { load: { overloadedMs: 40_000 }, disk: { writesMs: [50, 98, 148] } };
  const { lines, hints } = collectFindings(member('r3', diagnostics));
  expect(hints[lines.findIndex((line) => line.startsWith('warning disk'))]).toMatch(/overload/);
});

it('`rollcall doctor` warns about a reachable member that returns no diagnostics, and does not report its machine checks as passed', () => {
  const thirdMember = member('r3', {}, null);
  const reachableMember = { ...thirdMember, member: { ...thirdMember.member, role: 'follower' } };
  const { lines, hints } = collectFindings(reachableMember);
  expect(lines).toMatchInlineSnapshot(`
    [
      "warning members r3: its machine could not be diagnosed: r1 does not hear it",
    ]
  `);
  expect(hints[0]).toMatchInlineSnapshot(
    `"try again; after a timeout, look for overload in the events or the log of the member; otherwise upgrade it if it is older than this CLI, or use a role with the "operate" permission"`,
  );
  expect(
    formatReport(
      clusterStatus(reachableMember),
      runAllChecks(clusterStatus(reachableMember)),
      (text) => text,
    ).slice(-3),
  ).toMatchInlineSnapshot(`
    [
      "ok       quorum, services, versions, access",
      "ok       on r1, r2: ports, disk, files, memory, load, clocks, certificates",
      "2 of 3 members diagnosed, without r3: 1 finding",
    ]
  `);
});

it('without a quorum, `rollcall doctor` reports only that and the unreachable members, and does not list skipped checks as passed', () => {
  const leaderlessMember = member('r1', {}, { leader: undefined, hasQuorum: false });
  const unreachableMembers = ['r2', 'r3'].map((name) => member(name, {}, null));
  const status = {
    ...leaderlessMember.view!,
    clusterVersion: 8,
    autoUpgrade: false,
    targetVoters: 3,
  };
  const clusterWithoutQuorum: ClusterDiagnostics = {
    status,
    members: [leaderlessMember, ...unreachableMembers],
    unhealthy: undefined,
    now: NOW,
  };
  const findings = runAllChecks(clusterWithoutQuorum);
  expect(findings.map(({ check, subject }) => `${check} ${subject}`)).toEqual([
    'quorum ',
    'members r2',
    'members r3',
  ]);
  expect(formatReport(clusterWithoutQuorum, findings, (text) => text).join()).not.toContain(
    'services',
  );
});

it('`rollcall doctor` does not report clock skew that is within the measurement error of slow responses', () => {
  const slowMember = (name: string) => ({
    ...member(name),
    clock: { aheadMs: 600, withinMs: 700 },
  });
  const thirdMember = { ...member('r3'), clock: { aheadMs: 0, withinMs: 1 } };
  expect(
    runAllChecks({
      ...clusterStatus(thirdMember),
      members: [slowMember('r1'), slowMember('r2'), thirdMember],
    }),
  ).toEqual([]);
});

it('`rollcall doctor` reports a service that is down as broken, and a degraded service as a warning', () => {
  const serviceSummary = (service: string, up: number) =>
    makeServiceSummary({ service, expected: 10, up });
  const { lines } = collectFindings(member('r3'), {
    unhealthy: [serviceSummary('web', 1), serviceSummary('api', 0)],
  });
  expect(lines).toMatchInlineSnapshot(`
    [
      "broken services api: down, no instance is UP (0 of 10 UP)",
      "warning services web: degraded, fewer than half of the instances are UP (1 of 10 UP)",
    ]
  `);
});

it('`rollcall doctor` warns about a service with timed-out (suspect) instances, and suggests how to deregister them', () => {
  const web = makeServiceSummary({ service: 'web', expected: 0, up: 6, suspect: 4 });
  const { lines, hints } = collectFindings(member('r3'), { unhealthy: [web] });
  expect(lines).toMatchInlineSnapshot(`
    [
      "warning services web: degraded, suspects are served (6 UP, 4 SUSPECT)",
    ]
  `);
  expect(hints[0]).toContain('rollcall deregister web --suspects');
});

it('`rollcall doctor` warns about a held rollout, and not about one that waits', () => {
  const rollout = { version: 'version=8', weight: 5, reason: 'too few requests' };
  const { lines } = collectFindings(member('r3'), {
    rollouts: [
      { ...rollout, service: 'web', phase: 'held' },
      { ...rollout, service: 'api', phase: 'waiting' },
    ],
  });
  expect(lines).toEqual([
    'warning services web: the rollout of version=8 is held at 5 %: too few requests',
  ]);
});

it('advises waiting, and no repair, while a member may be restarting', () => {
  const row = member('r3', {}, null);
  const { hints } = collectFindings({ ...row, member: { ...row.member, unreachableMs: 59_999 } });
  expect(hints).toEqual([
    'it may be restarting; wait up to a minute for it to return',
    'do not stop another member until all have returned',
  ]);
});

it('`rollcall doctor` warns once of a JWT issuer whose keys are pinned', () => {
  const members = ['r1', 'r2', 'r3'].map((name) => member(name, { pinnedIssuers: ['k8s'] }));
  expect(collectFindings(members[2]!, { members })).toMatchInlineSnapshot(`
    {
      "hints": [
        "check that every member can reach the issuer, and then set it again with --keys kubernetes, with --keys URL, or without --keys",
      ],
      "lines": [
        "warning access : the keys of the JWT issuer k8s are pinned, so its tokens are rejected once it rotates them",
      ],
    }
  `);
});
