/**
 * The checks of `rollcall doctor` and the formatting of its report: findings by severity, each with
 * a hint, then the checks that passed. Contains only pure functions.
 */

import type {
  Instance,
  MemberDiagnostics,
  MemberStatusView,
  ServiceSummary,
} from '../../../client/index.js';
import { formatAddress } from '../../../common/format/addresses-and-ids.js';
import { describeRolloutSummary, describeStates } from '../../../common/format/instance-counts.js';
import {
  describeFailures,
  describeVersion,
  findCertificateIssue,
  findIssue,
  findOpenPeerPortIssue,
  findQuorumDamage,
  isAbsent,
  isFollowingLeader,
  type MemberView,
  mayBeRestarting,
} from '../../../common/format/member-health.js';
import { findLinkIssues } from '../../../common/format/regions.js';
import { describeHealth } from '../../../common/format/service-health.js';
import { findStorageIssues } from '../../../common/format/storage-quota.js';
import { tokenWarning } from '../../../common/format/token-expiry-warning.js';
import { count, describeDuration, describeSize } from '../../../common/format/units.js';
import { extractHost, isLoopback } from '../../../common/lib/net/address.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { CONNECTIONS_MAX, DISK_FREE_BYTES_LOW } from '../../../common/model/limits.js';
import { quorumSize } from '../../../common/model/membership.js';
import { allowsUnauthenticatedPeers } from '../../../common/model/peer-messages.js';
import type { StorageConsumer } from '../../../common/model/storage-quota.js';
import type { ServicesStatus } from '../../cluster-status.js';
import { listNames } from '../../explain-host.js';
import { DESCRIPTORS_RESERVED } from '../../limits.js';
import { describeInstanceName } from '../../option-parsers.js';
import { printable } from '../../output.js';

const SEVERITIES: readonly Severity[] = ['broken', 'warning'];

export function runAllChecks(diagnostics: ClusterDiagnostics): Finding[] {
  const findings = [
    ...CLUSTER_CHECKS.flatMap((runCheck) => runCheck(diagnostics)),
    ...checkMachines(diagnostics.members),
  ];
  return findings.sort((a, b) => sortRank(a) - sortRank(b));
}

function sortRank({ level, check }: Finding): number {
  return SEVERITIES.indexOf(level) * CHECKS.length + CHECKS.indexOf(check);
}

/** Checks that compare members with each other, and so need at least two members. */
const COMPARATIVE_CHECKS: readonly Check[] = ['clocks', 'versions'];

type CheckedTargets = Pick<ClusterDiagnostics, 'members' | 'unhealthy'>;

/** For each check, whether the data that it needs was available for a given member. */
const WAS_CHECKED: Readonly<Record<Check, (row: DiagnosedMember) => boolean>> = {
  quorum: () => true,
  members: () => true,
  services: () => true,
  // The ports check passes only if every probe succeeded. A failed probe of a member that is down
  // is not reported as a problem, but is not a pass either.
  ports: ({ diagnostics }) => diagnostics?.peerProbes.every(({ error }) => error === '') === true,
  disk: ({ diagnostics }) => diagnostics !== undefined,
  files: ({ diagnostics }) => diagnostics !== undefined,
  memory: ({ diagnostics }) => diagnostics !== undefined,
  load: ({ diagnostics }) => diagnostics !== undefined,
  clocks: ({ clock }) => clock !== undefined,
  versions: (row) => !isAbsent(row),
  certificates: ({ view }) => view !== undefined,
  access: (row) => !isAbsent(row),
};

/**
 * Returns the checks that passed on all given members. A check that could not run counts as neither
 * passed nor failed.
 */
export function listPassedChecks(
  { members, unhealthy }: CheckedTargets,
  findings: readonly Finding[],
): readonly Check[] {
  const notPassed = new Set(findings.map(({ check }) => check));
  if (unhealthy === undefined) notPassed.add('services');
  return CHECKS.filter((check) => !notPassed.has(check) && members.every(WAS_CHECKED[check]));
}

type Paint = (text: string, level: Severity | 'ok') => string;

export function formatReport(
  diagnostics: CheckedTargets,
  findings: readonly Finding[],
  paint: Paint,
): string[] {
  const { members } = diagnostics;
  const lines = findings.flatMap(({ level, subject, message, hint }) => [
    `${paint(level.padEnd(7), level)}  ${printable(subject === '' ? message : `${subject}: ${message}`)}`,
    `         hint: ${printable(hint)}`,
  ]);
  const isDiagnosed = ({ diagnostics }: DiagnosedMember) => diagnostics !== undefined;
  const [diagnosedMembers, undiagnosedMembers] = [
    members.filter(isDiagnosed),
    members.filter((row) => !isDiagnosed(row)),
  ];
  const passedChecks = listPassedChecks(diagnostics, findings);
  const partlyPassed = listPassedChecks(
    { ...diagnostics, members: diagnosedMembers },
    findings,
  ).filter(
    (check) =>
      diagnosedMembers.length > (COMPARATIVE_CHECKS.includes(check) ? 1 : 0) &&
      !passedChecks.includes(check),
  );
  const formatOkLine = (checks: readonly Check[], scope = '') =>
    checks.length === 0 ? [] : [`${paint('ok     ', 'ok')}  ${scope}${checks.join(', ')}`];
  const countPrefix = undiagnosedMembers.length > 0 ? `${diagnosedMembers.length} of ` : '';
  const omittedSuffix =
    undiagnosedMembers.length > 0 ? `, without ${joinMemberNames(undiagnosedMembers)}` : '';
  const memberCount = count(members.length, 'member');
  return [
    ...lines,
    ...formatOkLine(passedChecks),
    ...formatOkLine(partlyPassed, `on ${joinMemberNames(diagnosedMembers)}: `),
    `${countPrefix}${memberCount} diagnosed${omittedSuffix}: ${count(findings.length, 'finding')}`,
  ];
}

const joinMemberNames = (rows: readonly DiagnosedMember[]) =>
  rows.map(({ member }) => member.name).join(', ');

/**
 * Maximum tolerated clock skew. Synchronized clocks differ by milliseconds. The measurement error
 * from the round trip is added to this limit.
 */
const CLOCK_SKEW_MS_MAX = 500;

const CLUSTER_CHECKS = [
  checkMembers,
  checkQuorum,
  checkServices,
  checkSharedEndpoints,
  checkRollouts,
  checkLinks,
  checkPorts,
  checkClocks,
  checkVersions,
  checkCertificates,
  checkAccess,
  checkAccessMode,
  checkTokens,
  checkIssuers,
  checkStorage,
];

function checkMembers({ members, status }: ClusterDiagnostics): Finding[] {
  return members.flatMap((row): Finding[] => {
    const issue = findIssue(row, status);
    // Without a quorum there is no leader, so do not report a reachable member for not following
    // one.
    const isOnlyLeaderless = row.view !== undefined && !status.hasQuorum;
    if (issue === undefined || isOnlyLeaderless) return [];
    const level = isFollowingLeader(row, status) ? 'warning' : 'broken';
    return [{ check: 'members', level, subject: row.member.name, ...issue }];
  });
}

function checkQuorum({ members, status }: ClusterDiagnostics): Finding[] {
  const damage = findQuorumDamage(status, members);
  if (damage !== undefined) return [{ check: 'quorum', level: 'broken', subject: '', ...damage }];
  const voters = members.filter(({ member }) => member.voter);
  const healthyVoterCount = voters.filter((row) => isFollowingLeader(row, status)).length;
  const failureTolerance = healthyVoterCount - quorumSize(voters.length);
  if (failureTolerance > 0) return [];
  const message = describeFailures(status, members);
  const absenceHint = voters.every(
    (row) => isFollowingLeader(row, status) || mayBeRestarting(row, status),
  )
    ? 'do not stop another member until all have returned'
    : 'restore the unavailable members listed in this report';
  const hint =
    healthyVoterCount < voters.length
      ? absenceHint
      : 'run at least three members: `rollcall serve --join` adds one';
  const level = status.hasQuorum ? 'warning' : 'broken';
  return [{ check: 'quorum', level, subject: '', message, hint }];
}

function checkServices({ unhealthy }: ClusterDiagnostics): Finding[] {
  return (unhealthy ?? []).map((summary) => ({
    check: 'services',
    // An empty service may have been scaled to zero on purpose.
    level: summary.health === 'down' && summary.reason !== 'empty' ? 'broken' : 'warning',
    subject: summary.service,
    message: `${describeHealth(summary)} (${describeStates(summary)})`,
    hint: getServiceHint(summary),
  }));
}

/** Maximum number of shared endpoints to name. */
const SHARED_ENDPOINTS_MAX = 10;

function checkSharedEndpoints({ sharedEndpoints = [] }: ClusterDiagnostics): Finding[] {
  const others = sharedEndpoints.length - SHARED_ENDPOINTS_MAX;
  return sharedEndpoints.slice(0, SHARED_ENDPOINTS_MAX).map((instances, i) => ({
    check: 'services',
    level: 'warning',
    subject: formatAddress(instances[0]!),
    message: `${listNames(instances.map(describeInstanceName))} share this address and port, and a probe passes whichever process responds${i === SHARED_ENDPOINTS_MAX - 1 && others > 0 ? ` (and ${count(others, 'other endpoint')})` : ''}`,
    hint: 'unless one process serves them all, remove those that have stopped with `rollcall deregister SERVICE/ID`',
  }));
}

function checkRollouts({ rollouts = [] }: ClusterDiagnostics): Finding[] {
  return rollouts
    .filter(({ phase }) => phase === 'held')
    .map(({ service, ...rollout }) => ({
      check: 'services',
      level: 'warning',
      subject: service,
      message: `the rollout of ${describeRolloutSummary(rollout)}`,
      hint: `it continues once the cause is removed; ${inlineCommand`rollcall rollout undo ${service}`} rolls it back`,
    }));
}

function checkLinks({ regions }: ClusterDiagnostics): Finding[] {
  return (regions?.links ?? []).flatMap((link) =>
    findLinkIssues(link, regions!.time).map(({ message, hint }) => {
      return {
        check: 'services',
        level: 'warning',
        subject: `region ${link.region}`,
        message,
        hint,
      };
    }),
  );
}

function getServiceHint({ service, reason, suspect }: ServiceSummary): string {
  if (reason === 'failed_over')
    return `${inlineCommand`rollcall why ${service}`} shows the region, and the rule that selected it`;
  if (reason === 'calls_failing')
    return `${inlineCommand`rollcall traffic ${service}`} shows which instances fail`;
  if (reason === 'no_primary' || reason === 'primary_conflict')
    return `${inlineCommand`rollcall why ${service}`} shows the claims to the primary role; \`rollcall promote\` decides them, unless a check does`;
  if (reason === 'version_shortage')
    return `${inlineCommand`rollcall why ${service}`} shows which instances are held back; roll out their version, or start more of the active one`;
  if (reason === 'not_ready' || reason === 'start_stuck' || reason === 'instances_down')
    return `${inlineCommand`rollcall instances ${service}`} shows the instances that are not UP`;
  return suspect === 0
    ? `${inlineCommand`rollcall why ${service}`} shows which instances left, and why`
    : `\`rollcall events\` shows what the suspects have in common; if they will not return, run ${inlineCommand`rollcall deregister ${service} --suspects --reason TEXT`}`;
}

/**
 * Reports failed connectivity probes between members. Ignores probes of a member that is down,
 * which is reported separately.
 */
function checkPorts({ members }: ClusterDiagnostics): Finding[] {
  const reachableNames = new Set(
    members.filter((row) => !isAbsent(row)).map(({ member }) => member.name),
  );
  return members.flatMap(({ member, diagnostics }) =>
    (diagnostics?.peerProbes ?? [])
      .filter((probe) => probe.error !== '' && reachableNames.has(probe.member))
      .map((probe): Finding => {
        const isPeer = probe.port === 'peer';
        const message = `it cannot reach the ${probe.port} port of ${probe.member} at ${probe.address}: ${probe.error}`;
        const consequence = isPeer
          ? 'every member must be able to reach it'
          : 'clients on that machine cannot reach it either';
        const hint = `allow traffic from ${member.name} to this port in firewalls, security groups and network policies: ${consequence}`;
        return {
          check: 'ports',
          level: isPeer ? 'broken' : 'warning',
          subject: member.name,
          message,
          hint,
        };
      }),
  );
}

/** Compares each member's clock with the median clock, on the assumption that most are correct. */
function checkClocks({ members }: ClusterDiagnostics): Finding[] {
  const clocks = members.flatMap(({ member, clock }) => (clock ? [{ ...clock, member }] : []));
  const medianClock = clocks.toSorted((a, b) => a.aheadMs - b.aheadMs)[clocks.length >> 1];
  if (medianClock === undefined) return [];
  return clocks.flatMap(({ member, aheadMs, withinMs }): Finding[] => {
    const skewMs = aheadMs - medianClock.aheadMs;
    if (Math.abs(skewMs) <= CLOCK_SKEW_MS_MAX + withinMs + medianClock.withinMs) return [];
    const message = `its clock is ${describeDuration(Math.abs(skewMs))} ${skewMs > 0 ? 'ahead of' : 'behind'} the others`;
    const hint =
      'synchronize it with chrony or systemd-timesyncd: certificates, tokens and event timestamps depend on it, elections and sessions do not';
    return [{ check: 'clocks', level: 'warning', subject: member.name, message, hint }];
  });
}

function checkVersions({ members, status }: ClusterDiagnostics): Finding[] {
  const builds = new Map<string, string[]>();
  for (const row of members) {
    if (isAbsent(row)) continue;
    const { member } = row;
    const { version, maxSupportedVersion } = row.view ?? member;
    // Include the cluster version, because two builds between releases can have the same version
    // string.
    const build = `${version} (cluster version ${maxSupportedVersion})`;
    builds.set(build, [...(builds.get(build) ?? []), member.name]);
  }
  const isMixed = builds.size > 1;
  const maxCommonVersion = Math.min(...members.map(({ member }) => member.maxSupportedVersion));
  if (!isMixed && (status.autoUpgrade || maxCommonVersion <= status.clusterVersion)) return [];
  const buildSummary = [...builds]
    .map(([version, names]) => `${names.join(', ')}: ${version}`)
    .join('; ');
  const message = isMixed
    ? `the members run different builds: ${buildSummary}`
    : `new features are waiting for a cluster version upgrade: ${describeVersion(status, members)}`;
  const hint = isMixed
    ? 'upgrade the remaining members one at a time: see docs/operations/clustering.md'
    : 'run `rollcall upgrade` once you no longer need to downgrade';
  return [{ check: 'versions', level: 'warning', subject: '', message, hint }];
}

function checkAccess({ members, status }: ClusterDiagnostics): Finding[] {
  return members.flatMap(({ member }): Finding[] => {
    const issue = findOpenPeerPortIssue(member, status);
    if (issue === undefined) return [];
    return [{ check: 'access', level: 'warning', subject: member.name, ...issue }];
  });
}

/** A cluster whose members need no credentials is open on purpose, with `--insecure`. */
function checkAccessMode({ members, status }: ClusterDiagnostics): Finding[] {
  const reachable = members.filter((row) => !isAbsent(row)).map(({ member }) => member);
  if (
    status.accessMode === 'enforce' ||
    reachable.some(({ peerAuth }) => allowsUnauthenticatedPeers(peerAuth)) ||
    reachable.every(({ address }) => isLoopback(extractHost(address)))
  )
    return [];
  const message = `the access mode is ${status.accessMode}, so any client that can reach a member has full access`;
  const hint =
    'see "Enable access control on a running cluster" in docs/operations/access-control.md';
  return [{ check: 'access', level: 'warning', subject: '', message, hint }];
}

function checkStorage({ status, members }: ClusterDiagnostics): Finding[] {
  const { storageConsumers, largestClient } =
    members.find(({ diagnostics }) => diagnostics)?.diagnostics ?? {};
  const describe = ({ name, bytes }: StorageConsumer) => `${name} ${describeSize(bytes)}`;
  const largest = storageConsumers?.map(describe).join(', ');
  const client = largestClient ? `; most sessions and locks: ${describe(largestClient)}` : '';
  return findStorageIssues(status.storage).map(({ message, hint }) => ({
    check: 'memory',
    level: 'warning',
    subject: '',
    message: largest ? `${message}; largest: ${largest}${client}` : message,
    hint,
  }));
}

function checkTokens({ status }: ClusterDiagnostics): Finding[] {
  const warning = tokenWarning(status);
  return warning === undefined
    ? []
    : [{ check: 'access', level: 'warning', subject: '', ...warning }];
}

function checkIssuers({ members }: ClusterDiagnostics): Finding[] {
  const names = new Set(members.flatMap(({ diagnostics }) => diagnostics?.pinnedIssuers ?? []));
  return [...names].map((name) => ({
    check: 'access',
    level: 'warning',
    subject: '',
    message: `the keys of the JWT issuer ${name} are pinned, so its tokens are rejected once it rotates them`,
    hint: 'check that every member can reach the issuer, and then set it again with --keys kubernetes, with --keys URL, or without --keys',
  }));
}

function checkCertificates({ members, now }: ClusterDiagnostics): Finding[] {
  return members.flatMap(({ member, view, diagnostics }): Finding[] => {
    const commonFields = { check: 'certificates', subject: member.name } as const;
    const issue = view && findCertificateIssue(view, now);
    const reloadError = diagnostics?.certificateError ?? '';
    const hasExpired = view !== undefined && view.certificateExpiresAt < now;
    const findings: Finding[] = [];
    if (issue !== undefined)
      findings.push({ ...commonFields, level: hasExpired ? 'broken' : 'warning', ...issue });
    if (reloadError !== '')
      findings.push({
        ...commonFields,
        level: 'warning',
        message: `its new certificate files could not be loaded: ${reloadError}`,
        hint: 'correct the files; until then the old certificate stays in use',
      });
    return findings;
  });
}

/** All checks, in display order. */
const CHECKS = [
  'quorum',
  'members',
  'services',
  'ports',
  'disk',
  'files',
  'memory',
  'load',
  'clocks',
  'versions',
  'certificates',
  'access',
] as const;
type Check = (typeof CHECKS)[number];

/** Severity of a finding: `broken` affects the cluster now, `warning` may affect it later. */
export type Severity = 'broken' | 'warning';

export interface Finding {
  readonly check: Check;
  readonly level: Severity;
  /** Name of the affected member, service or endpoint, or empty for the cluster as a whole. */
  readonly subject: string;
  readonly message: string;
  readonly hint: string;
}

export interface DiagnosedMember extends MemberView {
  /** Diagnostics of the member's machine, if they could be fetched. */
  readonly diagnostics: MemberDiagnostics | undefined;
  /** The reason why the diagnostics are missing, or empty if they are present. */
  readonly diagnosticsError: string;
}

export interface ClusterDiagnostics extends ServicesStatus {
  /** The status reported by one member, preferably one that has a leader. */
  readonly status: MemberStatusView;
  readonly members: readonly DiagnosedMember[];
  /** The probed instances that share an address and port. Undefined if they could not be read. */
  readonly sharedEndpoints?: readonly (readonly Instance[])[] | undefined;
  /** Current time in milliseconds since the Unix epoch. */
  readonly now: number;
}

/**
 * Percentage of the file descriptor or memory limit at which `rollcall doctor` reports a problem,
 * early enough to act.
 */
const FULL_PERCENT = 80;
/**
 * Median disk write latency from which `rollcall doctor` reports a slow disk. Server disks take 1
 * ms or less.
 */
const WRITE_SLOW_MS = 10;
/** Disk write latency that counts as a stall: long enough for two elections to start. */
const WRITE_STALLED_MS = 450;
const DISK_LOW_PERCENT = 10;
/** Minimum recommended file descriptor limit. The common default of 1024 is too low. */
const FILES_MIN = 10_000;
/** Event loop lag that triggers a warning: a third of the minimum election timeout. */
const EVENT_LOOP_LAG_MS_MAX = 150;
const SWAPPED_BYTES = 16 * 1024 * 1024;

type MachineFinding = Omit<Finding, 'subject'>;

const UNDIAGNOSED_FINDING = {
  check: 'members',
  level: 'warning',
  hint: 'try again; after a timeout, look for overload in the events or the log of the member; otherwise upgrade it if it is older than this CLI, or use a role with the "operate" permission',
} as const;

function checkMachines(members: readonly DiagnosedMember[]): Finding[] {
  const reachableMembers = members.filter((row) => !isAbsent(row));
  const reasons = new Set(reachableMembers.map(({ diagnosticsError }) => diagnosticsError));
  const [reason = ''] = reasons;
  const allFailedAlike = reasons.size === 1 && reason !== '' && reachableMembers.length > 1;
  if (allFailedAlike)
    return [
      { ...UNDIAGNOSED_FINDING, subject: '', message: `no machine could be diagnosed: ${reason}` },
    ];
  // Skip unreachable members, which the `members` check has already reported.
  return reachableMembers.flatMap(checkMachine);
}

function checkMachine({ member, diagnostics, diagnosticsError }: DiagnosedMember): Finding[] {
  const subject = member.name;
  if (diagnostics === undefined)
    return [
      {
        ...UNDIAGNOSED_FINDING,
        subject,
        message: `its machine could not be diagnosed: ${diagnosticsError}`,
      },
    ];
  const machineChecks = [checkDisk, checkFileDescriptors, checkMemory, checkCpuLoad];
  return machineChecks
    .flatMap((runCheck) => runCheck(diagnostics))
    .map((finding) => ({ ...finding, subject }));
}

function checkDisk({ disk, load }: MemberDiagnostics): MachineFinding[] {
  const { writesMs, error, freeBytes, totalBytes = 0 } = disk;
  const latencyFindings = checkDiskLatency(writesMs, error, load.overloadedMs > 0);
  if (freeBytes === undefined) return latencyFindings;
  const isFull = freeBytes < DISK_FREE_BYTES_LOW;
  if (!isFull && freeBytes * 100 >= totalBytes * DISK_LOW_PERCENT) return latencyFindings;
  const message = `its disk has ${describeSize(freeBytes)} of ${describeSize(totalBytes)} free`;
  const hint = 'free up space or use a larger disk: a member stops when it cannot write its log';
  return [
    ...latencyFindings,
    { check: 'disk', level: isFull ? 'broken' : 'warning', message, hint },
  ];
}

function checkDiskLatency(
  writesMs: readonly number[],
  writeError: string,
  isOverloaded: boolean,
): MachineFinding[] {
  const hint =
    'check what else writes to this disk (`iostat -x 1`), and put the data directory on a dedicated local SSD';
  if (writeError !== '') {
    const message = `a test write to its disk failed: ${writeError}`;
    return [{ check: 'disk', level: 'broken', message, hint }];
  }
  const medianMs = writesMs[writesMs.length >> 1] ?? 0;
  const longestMs = writesMs.at(-1) ?? 0;
  if (medianMs < WRITE_SLOW_MS && longestMs < WRITE_STALLED_MS) return [];
  const message = `a small synced write takes ${Math.round(medianMs)} ms (median), and up to ${Math.round(longestMs)} ms`;
  const level = longestMs < WRITE_STALLED_MS ? 'warning' : 'broken';
  // The writes are timed on the event loop, so they include the wait for it.
  const overloadHint =
    'the overload of this member also delays the test writes, so resolve it first and check again';
  return [{ check: 'disk', level, message, hint: isOverloaded ? overloadHint : hint }];
}

function checkFileDescriptors({
  files: { open = 0, max, connectionsMax },
}: MemberDiagnostics): MachineFinding[] {
  if (max === undefined) return [];
  const recommendedLimit = CONNECTIONS_MAX + DESCRIPTORS_RESERVED;
  const raiseLimitHint = `raise the limit to ${recommendedLimit}: \`LimitNOFILE=${recommendedLimit}\` in its systemd unit, or ${inlineCommand`ulimit -n ${recommendedLimit}`}`;
  if (open * 100 >= max * FULL_PERCENT) {
    const message = `it uses ${open} of its ${max} file descriptors`;
    return [{ check: 'files', level: 'broken', message, hint: raiseLimitHint }];
  }
  if (max >= FILES_MIN) return [];
  const message = `its open file limit is only ${max}, which allows ${connectionsMax} client connections`;
  return [{ check: 'files', level: 'warning', message, hint: raiseLimitHint }];
}

function checkMemory({ memory }: MemberDiagnostics): MachineFinding[] {
  const { residentBytes, limitBytes, heapBytes, heapMaxBytes, swappedBytes = 0 } = memory;
  const findings: MachineFinding[] = [];
  const isFull = residentBytes * 100 >= limitBytes * FULL_PERCENT;
  const isHeapFull = heapBytes * 100 >= heapMaxBytes * FULL_PERCENT;
  if (isFull || isHeapFull) {
    const message = isFull
      ? `it uses ${describeSize(residentBytes)} of its ${describeSize(limitBytes)} memory limit`
      : `its heap uses ${describeSize(heapBytes)} of at most ${describeSize(heapMaxBytes)}`;
    const hint = isFull
      ? 'give its machine or container more memory; `rollcall tree du` shows what uses it'
      : 'raise the heap limit with `NODE_OPTIONS=--max-old-space-size=MEGABYTES`; `rollcall tree du` shows what uses it';
    findings.push({ check: 'memory', level: 'warning', message, hint });
  }
  if (swappedBytes >= SWAPPED_BYTES) {
    const message = `${describeSize(swappedBytes)} of its memory is swapped out, which stalls every access to it`;
    const hint =
      'disable swap for it (`MemorySwapMax=0` in its systemd unit), and give it more memory';
    findings.push({ check: 'memory', level: 'warning', message, hint });
  }
  return findings;
}

function checkCpuLoad({
  load: { average, processors, eventLoopLagMs, overloadedMs },
}: MemberDiagnostics): MachineFinding[] {
  if (overloadedMs > 0) {
    const message = `it has been overloaded for ${describeDuration(overloadedMs)}, so its clients wait and expiry is postponed`;
    const hint =
      'check what else runs on the machine (`top`), and give the member more CPU or add learners';
    return [{ check: 'load', level: 'warning', message, hint }];
  }
  const isBusy = average > 2 * processors;
  if (eventLoopLagMs < EVENT_LOOP_LAG_MS_MAX && !isBusy) return [];
  const message = isBusy
    ? `its machine has ${count(processors, 'CPU')} and a load average of ${Math.round(average)}`
    : `its event loop was blocked for up to ${Math.round(eventLoopLagMs)} ms`;
  const hint = 'check what else runs on the machine (`top`), and give the member a dedicated CPU';
  return [{ check: 'load', level: 'warning', message, hint }];
}
