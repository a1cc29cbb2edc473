/**
 * The checks of `rollcall doctor` and the formatting of its report: findings by severity, each with
 * a hint, then the checks that passed. Contains only pure functions.
 */

import type { MemberDiagnostics, MemberStatusView, ServiceSummary } from '../../../client/index.js';
import { describeStates } from '../../../format/expected-instances.js';
import {
  certificateTrouble,
  describeFailures,
  describeVersion,
  follows,
  isAbsent,
  type MemberView,
  openPortTrouble,
  troubleIn,
} from '../../../format/member-health.js';
import { describeHealth } from '../../../format/service-health.js';
import { tokenWarning } from '../../../format/tokens.js';
import { count, describeDuration, describeSize } from '../../../format/units.js';
import {
  CONNECTIONS_MAX,
  DESCRIPTORS_RESERVED,
  DISK_FREE_BYTES_LOW,
} from '../../../model/limits.js';
import { quorumSize } from '../../../model/membership.js';
import { printable } from '../../output.js';

const LEVELS: readonly Level[] = ['broken', 'warning'];

export function findAll(facts: ClusterFacts): Finding[] {
  const found = [...LOOKS.flatMap((look) => look(facts)), ...findOfMachines(facts.members)];
  return found.sort((a, b) => rank(a) - rank(b));
}

function rank({ level, check }: Finding): number {
  return LEVELS.indexOf(level) * CHECKS.length + CHECKS.indexOf(check);
}

/** Checks that compare members with each other, and so need at least two members. */
const COMPARED: readonly Check[] = ['clocks', 'versions'];

type Looked = Pick<ClusterFacts, 'members' | 'unhealthy'>;

/** For each check, whether the data that it needs was available for a given member. */
const WAS_EXAMINED: Readonly<Record<Check, (row: MemberFacts) => boolean>> = {
  quorum: () => true,
  members: () => true,
  services: () => true,
  // A failed probe of a member that is down is not a finding, but the check must not count as
  // passed.
  ports: ({ examination }) => examination?.peerProbes.every(({ error }) => error === '') === true,
  disk: ({ examination }) => examination !== undefined,
  files: ({ examination }) => examination !== undefined,
  memory: ({ examination }) => examination !== undefined,
  load: ({ examination }) => examination !== undefined,
  clocks: ({ clock }) => clock !== undefined,
  versions: (row) => !isAbsent(row),
  certificates: ({ view }) => view !== undefined,
  access: (row) => !isAbsent(row),
};

/**
 * Returns the checks that passed on all given members. A check that could not run counts as neither
 * passed nor failed.
 */
export function wellChecks(
  { members, unhealthy }: Looked,
  findings: readonly Finding[],
): readonly Check[] {
  const ill = new Set(findings.map(({ check }) => check));
  if (unhealthy === undefined) ill.add('services');
  return CHECKS.filter((check) => !ill.has(check) && members.every(WAS_EXAMINED[check]));
}

type Paint = (text: string, level: Level | 'ok') => string;

export function reportLines(facts: Looked, findings: readonly Finding[], paint: Paint): string[] {
  const { members } = facts;
  const lines = findings.flatMap(({ level, who, what, hint }) => [
    `${paint(level.padEnd(7), level)}  ${printable(who === '' ? what : `${who}: ${what}`)}`,
    `         hint: ${printable(hint)}`,
  ]);
  const isExamined = ({ examination }: MemberFacts) => examination !== undefined;
  const [examined, others] = [
    members.filter(isExamined),
    members.filter((row) => !isExamined(row)),
  ];
  const well = wellChecks(facts, findings);
  const partly = wellChecks({ ...facts, members: examined }, findings).filter(
    (check) => examined.length > (COMPARED.includes(check) ? 1 : 0) && !well.includes(check),
  );
  const ok = (checks: readonly Check[], of = '') =>
    checks.length === 0 ? [] : [`${paint('ok     ', 'ok')}  ${of}${checks.join(', ')}`];
  const part = others.length > 0 ? `${examined.length} of ` : '';
  const without = others.length > 0 ? `, without ${namesOf(others)}` : '';
  const all = count(members.length, 'member');
  return [
    ...lines,
    ...ok(well),
    ...ok(partly, `on ${namesOf(examined)}: `),
    `${part}${all} diagnosed${without}: ${count(findings.length, 'finding')}`,
  ];
}

const namesOf = (rows: readonly MemberFacts[]) => rows.map(({ member }) => member.name).join(', ');

/**
 * Maximum tolerated clock skew. Synchronized clocks differ by milliseconds. The measurement error
 * from the round trip is added to this limit.
 */
const CLOCK_MS_MAX = 500;

const LOOKS = [
  lookAtMembers,
  lookAtQuorum,
  lookAtServices,
  lookAtPorts,
  lookAtClocks,
  lookAtVersions,
  lookAtCertificates,
  lookAtAccess,
  lookAtTokens,
];

function lookAtMembers({ members, status }: ClusterFacts): Finding[] {
  return members.flatMap((row): Finding[] => {
    const trouble = troubleIn(row, status);
    // Without a quorum there is no leader to follow, so do not report reachable members for that.
    const isBlameless = row.view !== undefined && !status.hasQuorum;
    if (trouble === undefined || isBlameless) return [];
    const level = follows(row, status) ? 'warning' : 'broken';
    return [{ check: 'members', level, who: row.member.name, ...trouble }];
  });
}

function lookAtQuorum({ members, status }: ClusterFacts): Finding[] {
  const voters = members.filter(({ member }) => member.voter);
  const alive = voters.filter((row) => follows(row, status)).length;
  const spare = alive - quorumSize(voters.length);
  if (spare > 0) return [];
  const what = describeFailures(status, members);
  const hint =
    alive < voters.length
      ? 'restart the unavailable members listed in this report'
      : 'run at least three members: `rollcall serve --join` adds one';
  const level = status.hasQuorum ? 'warning' : 'broken';
  return [{ check: 'quorum', level, who: '', what, hint }];
}

function lookAtServices({ unhealthy }: ClusterFacts): Finding[] {
  return (unhealthy ?? []).map((summary) => ({
    check: 'services',
    // An empty service may have been scaled to zero on purpose.
    level: summary.health === 'down' && summary.reason !== 'empty' ? 'broken' : 'warning',
    who: summary.service,
    what: `${describeHealth(summary)} (${describeStates(summary)})`,
    hint: serviceRemedy(summary),
  }));
}

function serviceRemedy({ service, reason, suspect }: ServiceSummary): string {
  if (reason === 'calls_failing') return `\`rollcall calls ${service}\` shows which instances fail`;
  if (reason === 'not_ready' || reason === 'instances_down')
    return `\`rollcall instances ${service}\` shows the instances that are not UP`;
  return suspect === 0
    ? `\`rollcall why ${service}\` shows which instances left, and why`
    : `\`rollcall events\` shows what the suspects have in common; if they will not return, run \`rollcall deregister ${service} --suspects\``;
}

/**
 * Reports failed connectivity probes between members. Ignores probes of a member that is down,
 * which is reported separately.
 */
function lookAtPorts({ members }: ClusterFacts): Finding[] {
  const answering = new Set(
    members.filter((row) => !isAbsent(row)).map(({ member }) => member.name),
  );
  return members.flatMap(({ member, examination }) =>
    (examination?.peerProbes ?? [])
      .filter((way) => way.error !== '' && answering.has(way.member))
      .map((way): Finding => {
        const isPeer = way.port === 'peer';
        const what = `it cannot reach the ${way.port} port of ${way.member} at ${way.address}: ${way.error}`;
        const whose = isPeer
          ? 'every member must be able to reach it'
          : 'clients on that machine cannot reach it either';
        const hint = `allow traffic from ${member.name} to this port in firewalls, security groups and network policies: ${whose}`;
        return {
          check: 'ports',
          level: isPeer ? 'broken' : 'warning',
          who: member.name,
          what,
          hint,
        };
      }),
  );
}

/** Compares each member's clock with the median clock, on the assumption that most are correct. */
function lookAtClocks({ members }: ClusterFacts): Finding[] {
  const clocks = members.flatMap(({ member, clock }) => (clock ? [{ ...clock, member }] : []));
  const middle = clocks.toSorted((a, b) => a.aheadMs - b.aheadMs)[clocks.length >> 1];
  if (middle === undefined) return [];
  return clocks.flatMap(({ member, aheadMs, withinMs }): Finding[] => {
    const offMs = aheadMs - middle.aheadMs;
    if (Math.abs(offMs) <= CLOCK_MS_MAX + withinMs + middle.withinMs) return [];
    const what = `its clock is ${describeDuration(Math.abs(offMs))} ${offMs > 0 ? 'ahead of' : 'behind'} the others`;
    const hint =
      'synchronize it with chrony or systemd-timesyncd: certificates, tokens and event timestamps depend on it, elections and sessions do not';
    return [{ check: 'clocks', level: 'warning', who: member.name, what, hint }];
  });
}

function lookAtVersions({ members, status }: ClusterFacts): Finding[] {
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
  const newest = Math.min(...members.map(({ member }) => member.maxSupportedVersion));
  if (!isMixed && (status.autoUpgrade || newest <= status.clusterVersion)) return [];
  const list = [...builds].map(([version, names]) => `${names.join(', ')}: ${version}`).join('; ');
  const what = isMixed
    ? `the members run different builds: ${list}`
    : `new features are waiting for a cluster version upgrade: ${describeVersion(status, members)}`;
  const hint = isMixed
    ? 'upgrade the remaining members one at a time: see docs/operations/upgrading.md'
    : 'run `rollcall upgrade` once you no longer need to downgrade';
  return [{ check: 'versions', level: 'warning', who: '', what, hint }];
}

function lookAtAccess({ members, status }: ClusterFacts): Finding[] {
  return members.flatMap(({ member }): Finding[] => {
    const trouble = openPortTrouble(member, status);
    if (trouble === undefined) return [];
    return [{ check: 'access', level: 'warning', who: member.name, ...trouble }];
  });
}

function lookAtTokens({ status }: ClusterFacts): Finding[] {
  const warning = tokenWarning(status);
  return warning === undefined ? [] : [{ check: 'access', level: 'warning', who: '', ...warning }];
}

function lookAtCertificates({ members, now }: ClusterFacts): Finding[] {
  return members.flatMap(({ member, view, examination }): Finding[] => {
    const common = { check: 'certificates', who: member.name } as const;
    const trouble = view && certificateTrouble(view, now);
    const problem = examination?.certificateError ?? '';
    const hasEnded = view !== undefined && view.certificateExpiresAt < now;
    const found: Finding[] = [];
    if (trouble !== undefined)
      found.push({ ...common, level: hasEnded ? 'broken' : 'warning', ...trouble });
    if (problem !== '')
      found.push({
        ...common,
        level: 'warning',
        what: `its new certificate files could not be loaded: ${problem}`,
        hint: 'correct the files; until then the old certificate stays in use',
      });
    return found;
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
export type Level = 'broken' | 'warning';

export interface Finding {
  readonly check: Check;
  readonly level: Level;
  /** Name of the affected member or service, or empty for the cluster as a whole. */
  readonly who: string;
  readonly what: string;
  readonly hint: string;
}

export interface MemberFacts extends MemberView {
  /** Diagnostics of the member's machine, if they could be fetched. */
  readonly examination: MemberDiagnostics | undefined;
  /** The reason why the diagnostics are missing, or empty if they are present. */
  readonly unexamined: string;
}

export interface ClusterFacts {
  /** The status reported by one member, preferably one that has a leader. */
  readonly status: MemberStatusView;
  readonly members: readonly MemberFacts[];
  /** Services with fewer instances than expected, or undefined if no member could report them. */
  readonly unhealthy: readonly ServiceSummary[] | undefined;
  /** Current time in milliseconds since the Unix epoch. */
  readonly now: number;
}

/**
 * Usage of file descriptors or memory at which to report, leaving time to act before they run out.
 */
const FULL_PERCENT = 80;
/**
 * Median disk write latency that counts as slow, because every write waits for the disk. Server
 * disks take 1 ms or less.
 */
const WRITE_SLOW_MS = 10;
/** Disk write latency that counts as a stall: long enough for two elections to start. */
const WRITE_STALLED_MS = 450;
const DISK_LOW_PERCENT = 10;
/** Minimum recommended file descriptor limit. The common default of 1024 is too low. */
const FILES_MIN = 10_000;
/** Event loop lag that triggers a warning: two heartbeat intervals of 75 ms. */
const HELD_UP_MS = 150;
const SWAPPED_BYTES = 16 * 1024 * 1024;

type Plain = Omit<Finding, 'who'>;

const UNEXAMINED = {
  check: 'members',
  level: 'warning',
  hint: 'try again; if that fails, upgrade the member if it is older than this CLI, or use a role with the "operate" permission',
} as const;

function findOfMachines(members: readonly MemberFacts[]): Finding[] {
  const answering = members.filter((row) => !isAbsent(row));
  const reasons = new Set(answering.map(({ unexamined }) => unexamined));
  const [reason = ''] = reasons;
  const isRefused = reasons.size === 1 && reason !== '' && answering.length > 1;
  if (isRefused) return [{ ...UNEXAMINED, who: '', what: `no machine could be diagnosed: ${reason}` }];
  // Skip unreachable members, which the `members` check has already reported.
  return answering.flatMap(findOfMachine);
}

function findOfMachine({ member, examination, unexamined }: MemberFacts): Finding[] {
  const who = member.name;
  if (examination === undefined)
    return [{ ...UNEXAMINED, who, what: `its machine could not be diagnosed: ${unexamined}` }];
  const looks = [lookAtDisk, lookAtFiles, lookAtMemory, lookAtLoad];
  return looks.flatMap((look) => look(examination)).map((found) => ({ ...found, who }));
}

function lookAtDisk({ disk }: MemberDiagnostics): Plain[] {
  const { writesMs, error, freeBytes, totalBytes = 0 } = disk;
  const slow = speedProblem(writesMs, error);
  if (freeBytes === undefined) return slow;
  const isFull = freeBytes < DISK_FREE_BYTES_LOW;
  if (!isFull && freeBytes * 100 >= totalBytes * DISK_LOW_PERCENT) return slow;
  const what = `its disk has ${describeSize(freeBytes)} of ${describeSize(totalBytes)} free`;
  const hint = 'free up space or use a larger disk: a member stops when it cannot write its log';
  return [...slow, { check: 'disk', level: isFull ? 'broken' : 'warning', what, hint }];
}

function speedProblem(writesMs: readonly number[], problem: string): Plain[] {
  const hint =
    'check what else writes to this disk (`iostat -x 1`), and put the data directory on a dedicated local SSD';
  if (problem !== '') {
    const what = `a test write to its disk failed: ${problem}`;
    return [{ check: 'disk', level: 'broken', what, hint }];
  }
  const median = writesMs[writesMs.length >> 1] ?? 0;
  const longest = writesMs.at(-1) ?? 0;
  if (median < WRITE_SLOW_MS && longest < WRITE_STALLED_MS) return [];
  const what = `a small synced write takes ${Math.round(median)} ms (median), and up to ${Math.round(longest)} ms`;
  const level = longest < WRITE_STALLED_MS ? 'warning' : 'broken';
  return [{ check: 'disk', level, what, hint }];
}

function lookAtFiles({ files: { open = 0, max, connectionsMax } }: MemberDiagnostics): Plain[] {
  if (max === undefined) return [];
  const needed = CONNECTIONS_MAX + DESCRIPTORS_RESERVED;
  const raise = `raise the limit to ${needed}: \`LimitNOFILE=${needed}\` in its systemd unit, or \`ulimit -n ${needed}\``;
  if (open * 100 >= max * FULL_PERCENT) {
    const what = `it uses ${open} of its ${max} file descriptors`;
    return [{ check: 'files', level: 'broken', what, hint: raise }];
  }
  if (max >= FILES_MIN) return [];
  const what = `its open file limit is only ${max}, which allows ${connectionsMax} client connections`;
  return [{ check: 'files', level: 'warning', what, hint: raise }];
}

function lookAtMemory({ memory }: MemberDiagnostics): Plain[] {
  const { residentBytes, limitBytes, heapBytes, heapMaxBytes, swappedBytes = 0 } = memory;
  const found: Plain[] = [];
  const isFull = residentBytes * 100 >= limitBytes * FULL_PERCENT;
  const isHeapFull = heapBytes * 100 >= heapMaxBytes * FULL_PERCENT;
  if (isFull || isHeapFull) {
    const what = isFull
      ? `it uses ${describeSize(residentBytes)} of its ${describeSize(limitBytes)} memory limit`
      : `its heap uses ${describeSize(heapBytes)} of at most ${describeSize(heapMaxBytes)}`;
    const hint = isFull
      ? 'give its machine or container more memory; `rollcall tree du` shows what uses it'
      : 'raise the heap limit with `NODE_OPTIONS=--max-old-space-size=MEGABYTES`; `rollcall tree du` shows what uses it';
    found.push({ check: 'memory', level: 'warning', what, hint });
  }
  if (swappedBytes >= SWAPPED_BYTES) {
    const what = `${describeSize(swappedBytes)} of its memory is swapped out, which stalls every access to it`;
    const hint =
      'disable swap for it (`MemorySwapMax=0` in its systemd unit), and give it more memory';
    found.push({ check: 'memory', level: 'warning', what, hint });
  }
  return found;
}

function lookAtLoad({ load: { average, processors, eventLoopLagMs } }: MemberDiagnostics): Plain[] {
  const isBusy = average > 2 * processors;
  if (eventLoopLagMs < HELD_UP_MS && !isBusy) return [];
  const what = isBusy
    ? `its machine has ${count(processors, 'CPU')} and a load average of ${Math.round(average)}`
    : `its event loop was blocked for up to ${Math.round(eventLoopLagMs)} ms`;
  const hint = 'check what else runs on the machine (`top`), and give the member a dedicated CPU';
  return [{ check: 'load', level: 'warning', what, hint }];
}
