/**
 * `rollcall status`: reports whether the cluster has a quorum and whether every member is healthy.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, MemberStatusView } from '../../../client/index.js';
import {
  type ClusterStatus,
  describeFailures,
  describeFollowing,
  describeIssue,
  describeVersion,
  findCertificateIssue,
  findMaintenanceBlocker,
  findOpenPeerPortIssue,
  findQuorumDamage,
  getApplyLag,
  isAbsent,
  isDiskHealthy,
  isFollowingLeader,
  isWithoutQuorum,
  type MemberView,
  PEER_AUTH_HINT,
} from '../../../common/format/member-health.js';
import {
  describeLinkState,
  describeServiceNames,
  findLinkIssues,
  listFailedOver,
} from '../../../common/format/regions.js';
import { findStorageIssues } from '../../../common/format/storage-quota.js';
import { tokenWarning } from '../../../common/format/token-expiry-warning.js';
import { describeDuration } from '../../../common/format/units.js';
import { isRollcallError } from '../../../common/model/errors.js';
import { DEFAULT_REGION, type Regions } from '../../../common/model/regions.js';
import {
  queryMembers,
  readClusterStatus,
  readServicesStatus,
  type ServicesStatus,
} from '../../cluster-status.js';
import { wallMs } from '../../command-deps.js';
import type { Command } from '../../command-helpers.js';
import { EXIT, Exit, Failure } from '../../errors.js';
import { describeUnservedGroups } from '../../explain-queue.js';
import { toMemberJson, toRegionsJson, toServiceSummaryJson } from '../../json-output.js';
import { isDataFormat, type Output } from '../../option-parsers.js';
import {
  note,
  paint,
  printable,
  printFields,
  printLine,
  printObject,
  printTable,
} from '../../output.js';
import {
  describeClaims,
  describeCutOffReaders,
  describeRegisteredIntoDrain,
  describeRollouts,
  describeUnhealthy,
  describeVersions,
  getMemberColumns,
  REACHABLE_COLUMN,
  USAGE_COLUMNS,
} from './member-columns.js';
import { describeScope, readScope, type StatusScope } from './scope.js';

type ScopedStatus = ServicesStatus & { readonly scope?: StatusScope | undefined };

interface StatusFlags {
  readonly output: Output;
  readonly wait?: true;
  readonly timeout?: number;
}

export function addStatus(program: Command): void {
  program
    .child('status', 'show whether the cluster has a quorum and every member is healthy')
    .output('wide')
    .option('--wait', 'first wait until all members have caught up and one can safely be stopped')
    .timeout('5s; with --wait: never')
    .clientAction(runStatus)
    .examples([
      ['', 'quorum, failure tolerance and the health of each member'],
      ['-o wide', 'also show node, session and watch counts'],
      ['>/dev/null || alert', 'exit code 3: no quorum; 1: a member does not follow the leader'],
      ['--wait && ssh r2 …', 'in a rolling upgrade, wait for r1 before r2'],
      ['-o json', 'one JSON object'],
    ]);
}

export async function runStatus(client: Client, flags: StatusFlags): Promise<void> {
  const { output, wait, timeout } = flags;
  const clusterStatus = wait
    ? await waitUntilSafeToRestart(client, timeout)
    : await readClusterStatus(client);
  const { reference, members } = clusterStatus;
  const [servicesStatus, scope] = await Promise.all([
    readServicesStatus(client, reference.hasQuorum),
    reference.hasQuorum ? readScope(client).catch(() => undefined) : undefined,
  ]);
  const services = { ...servicesStatus, scope };
  if (isDataFormat(output)) await printObject(toStatusJson(clusterStatus, services), output);
  else printStatus(clusterStatus, services, output === 'wide');
  for (const row of members) {
    const { name, disk } = row.view ?? row.member;
    const consequence =
      'so it cannot become leader and falls behind: check the disk of that machine';
    if (!isDiskHealthy(row)) note(`${name}: its disk is ${disk}, ${consequence}`);
  }
  for (const { view } of members) {
    const certificateIssue = view && findCertificateIssue(view, wallMs());
    if (certificateIssue)
      note(`${view.name}: ${certificateIssue.message}: ${certificateIssue.hint}`);
  }
  for (const { message, hint } of findStorageIssues(reference.storage)) note(`${message}: ${hint}`);
  const tokenIssue = tokenWarning(reference);
  if (tokenIssue !== undefined) note(printable(`${tokenIssue.message}: ${tokenIssue.hint}`));
  const unauthenticatedMembers = members.filter(
    ({ member }) => findOpenPeerPortIssue(member, reference) !== undefined,
  );
  if (unauthenticatedMembers.length > 0) note(describeOpenPeerPorts(unauthenticatedMembers));
  if (!reference.hasQuorum) throw createNoQuorumError(clusterStatus);
  if (members.some(({ view }) => view?.corrupt === true))
    throw new Failure(
      "corrupt: the members' states have diverged and no majority agrees, so no requests are served",
      'search the logs of all members for CORRUPT, and restore a backup',
    );
  const memberIssues = members.flatMap((row) => describeIssue(row, reference) ?? []);
  if (memberIssues.length > 0) throw new Failure(memberIssues.join('\n'));
}

/** Returns the JSON output of `status`. */
export function toStatusJson(
  { reference, members: memberViews }: ClusterStatus,
  {
    scope,
    unhealthy,
    rollouts,
    versions,
    regions,
    registeredIntoDrain,
    superseded,
    pinned,
    cutOffReaders,
    unservedGroups,
  }: ScopedStatus,
): object {
  const { endpoint, leader, ...otherFields } = reference;
  const members = memberViews.map((row) => ({
    ...toMemberJson(row.member),
    follows: isFollowingLeader(row, reference),
    behind: getApplyLag(row, memberViews) ?? null,
    reachability: row.reachability,
  }));
  const rows = unhealthy?.map(toServiceSummaryJson) ?? null;
  return {
    ...otherFields,
    leader: leader ?? null,
    endpoint,
    members,
    scope: scope ?? null,
    unhealthy: rows,
    registeredIntoDrain: registeredIntoDrain ?? null,
    superseded: superseded ?? null,
    pinned: pinned ?? null,
    rollouts: rollouts ?? null,
    versions: versions ?? null,
    cutOffReaders: cutOffReaders ?? null,
    unservedGroups: unservedGroups ?? null,
    regions: regions ? toRegionsJson(regions) : null,
  };
}

function printStatus(
  { reference, members }: ClusterStatus,
  {
    scope,
    servicesError,
    unhealthy = [],
    rollouts = [],
    versions,
    regions,
    registeredIntoDrain = [],
    superseded,
    pinned,
    cutOffReaders = [],
    unservedGroups = [],
  }: ScopedStatus,
  isWide: boolean,
): void {
  printLine(`quorum      ${describeQuorum({ reference, members })}`);
  printLine(`failures    ${describeFailures(reference, members)}`);
  // Otherwise the absence of the next lines would say that all services are healthy.
  const scopeText = scope && describeScope(scope);
  if (scopeText) printLine(`scope       ${printable(scopeText)}`);
  if (servicesError !== undefined) printLine(`unhealthy   unknown: ${printable(servicesError)}`);
  for (const [i, line] of describeUnhealthy(unhealthy).entries())
    printLine(`${i === 0 ? 'unhealthy' : '         '}   ${paint('red', line)}`);
  for (const [i, line] of describeUnservedGroups(unservedGroups).entries())
    printLine(`${i === 0 ? 'groups' : '      '}      ${paint('red', printable(line))}`);
  for (const [i, line] of describeClaims({ superseded, pinned }).entries())
    printLine(`${i === 0 ? 'primaries' : '         '}   ${paint('yellow', line)}`);
  for (const [i, line] of describeRegisteredIntoDrain(registeredIntoDrain).entries())
    printLine(`${i === 0 ? 'drained' : '       '}     ${paint('yellow', line)}`);
  for (const [i, line] of describeRollouts(rollouts).entries()) {
    const text = rollouts[i]?.phase === 'held' ? paint('yellow', line) : line;
    printLine(`${i === 0 ? 'rollouts' : '        '}    ${text}`);
  }
  for (const [i, line] of describeVersions({ versions, regions }).entries())
    printLine(`${i === 0 ? 'deploys' : '       '}     ${paint('yellow', line)}`);
  for (const [i, line] of describeCutOffReaders(cutOffReaders).entries())
    printLine(`${i === 0 ? 'pollers' : '       '}     ${paint('yellow', line)}`);
  if (regions !== undefined) printRegions(regions);
  printLine(`version     ${describeVersion(reference, members)}`);
  if (isWide) printFields(formatDetails(reference));
  printLine('');
  const columns = [
    ...getMemberColumns(members),
    REACHABLE_COLUMN,
    ...(isWide ? USAGE_COLUMNS : []),
  ];
  printTable(columns, members, isWide);
}

function printRegions({ local, links, time }: Regions): void {
  if (local !== DEFAULT_REGION || links.length > 0) printLine(`region      ${local}`);
  for (const [i, link] of links.entries()) {
    const failedOver = describeServiceNames(listFailedOver(link));
    const line = printable(
      `${link.region} is ${describeLinkState(link, time)}${failedOver && `; it receives the calls to ${failedOver}`}`,
    );
    const hasIssues = findLinkIssues(link, time).length > 0;
    printLine(
      `${i === 0 ? 'links' : '     '}       ${hasIssues ? paint('yellow', `${line}; see \`rollcall regions\``) : line}`,
    );
  }
}

function describeQuorum({ reference, members }: ClusterStatus): string {
  if (reference.hasQuorum)
    return `${paint('green', 'yes')}, ${describeFollowing(reference, members)}`;
  const reachableCount = members.filter((row) => !isAbsent(row)).length;
  const memberSuffix = isWithoutQuorum(reference, members) ? '' : ` at ${reference.name}`;
  const verb = reachableCount === 1 ? 'responds' : 'respond';
  return `${paint('red', 'NO')}${memberSuffix}, ${reachableCount} of ${members.length} members ${verb}`;
}

const formatDetails = (status: MemberStatusView): readonly (readonly [string, string])[] => [
  ['cluster', `${status.clusterId}, generation ${status.generation}`],
  ['term', String(status.term)],
  ['revision', String(status.appliedIndex)],
  ['services', String(status.services)],
  ['nodes', String(status.nodes)],
  ['sessions', String(status.sessions)],
  ['watches', `${status.watches}, on ${status.name}`],
  ['history', `from revision ${status.compactRevision}, on ${status.name}`],
  ['checkpoint', `at revision ${status.checkpointIndex}, on ${status.name}`],
];

/**
 * Creates the error for a missing quorum. The reporting member may itself be partitioned while the
 * others have a quorum, and the message reflects that.
 */
export function createNoQuorumError({ reference, members }: ClusterStatus): Exit {
  const damage = findQuorumDamage(reference, members);
  if (damage !== undefined)
    return new Exit(EXIT.noQuorum, `no quorum: ${damage.message}`, damage.hint);
  const { name } = reference;
  const message = isWithoutQuorum(reference, members)
    ? 'no quorum: writes and consistent reads are unavailable'
    : `${name} has no quorum, so writes and consistent reads are unavailable through it`;
  const unreachableMembers = members.filter(isAbsent);
  if (unreachableMembers.length === 0) {
    const hint =
      'all members respond: if they do not elect a leader within a few seconds, check the network between them, then their logs';
    return new Exit(EXIT.noQuorum, message, hint);
  }
  const names = unreachableMembers.map(({ member }) => member.name).join(', ');
  const hint =
    `check that these members are running, and start any that are not: ${names} (unreachable from ${name}); ` +
    'only if most members have lost their disks, see `rollcall recover --help`';
  return new Exit(EXIT.noQuorum, message, hint);
}

function describeOpenPeerPorts(unauthenticatedMembers: readonly MemberView[]): string {
  const names = unauthenticatedMembers.map(({ member }) => member.name).join(', ');
  return `access rules are enforced, but any peer that joins as a member gets full access, and unauthenticated peers can join through ${names}: ${PEER_AUTH_HINT}`;
}

const POLL_MS = 250;
/** Timeout of each status request, so that a hung member does not block querying the next one. */
const STATUS_TIMEOUT_MS = 2_000;

/**
 * Waits until the cluster can tolerate the loss of any one member, so that the next member can be
 * restarted. By default it waits indefinitely, because continuing too early would cost the quorum.
 * `onBlocked` is called whenever the reason for waiting changes.
 */
export async function waitUntilSafeToRestart(
  client: Client,
  timeoutMs = Number.POSITIVE_INFINITY,
  onBlocked: (blocker: string) => void = note,
): Promise<ClusterStatus> {
  const deadlineMs = performance.now() + timeoutMs;
  let previousStatus = await tryReadStatus(client);
  for (let lastBlocker = ''; ;) {
    await sleep(POLL_MS);
    const clusterStatus = await tryReadStatus(client);
    const committedRevision = previousStatus?.reference.commitIndex ?? 0;
    const blocker =
      clusterStatus === undefined
        ? 'no member responds'
        : findMaintenanceBlocker(clusterStatus, committedRevision);
    if (blocker === undefined) return clusterStatus!;
    if (performance.now() > deadlineMs)
      throw new Exit(EXIT.timeout, `timed out after ${describeDuration(timeoutMs)}: ${blocker}`);
    if (blocker !== lastBlocker) onBlocked(blocker);
    lastBlocker = blocker;
    previousStatus = clusterStatus;
  }
}

/** Reads the cluster status, or returns undefined if no member responds. */
async function tryReadStatus(client: Client): Promise<ClusterStatus | undefined> {
  try {
    return await queryMembers(client, { timeoutMs: STATUS_TIMEOUT_MS });
  } catch (error) {
    if (isRollcallError(error)) return undefined;
    throw error;
  }
}
