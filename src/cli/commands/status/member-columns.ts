/** Table columns and formatting for members, shared by `status` and `members`. */

import type { ServiceSummary } from '../../../client/index.js';
import { describeRolloutSummary } from '../../../format/instance-counts.js';
import {
  describeLag,
  describeRole,
  isAbsent,
  isDiskHealthy,
  type MemberView,
} from '../../../format/member-health.js';
import { describeServiceHealth } from '../../../format/service-health.js';
import { count, describeDuration, describeSize } from '../../../format/units.js';
import { describeVersionSummary } from '../../../format/version-policy.js';
import type { ServiceRollout } from '../../../model/rollout.js';
import type { DrainedRegistration, ServicesStatus } from '../../cluster-status.js';
import { type Column, paint, paintRole, printable } from '../../output.js';

/**
 * Returns the basic member columns, which fit an 80-column terminal with any IPv4 address.
 * `members` are all rows of the table.
 */
export const getMemberColumns = (members: readonly MemberView[]): readonly Column<MemberView>[] => [
  { title: 'NAME', value: ({ member }) => member.name },
  { title: 'ADDRESS', value: ({ member }) => member.address },
  { title: 'ROLE', value: describeRole, paint: colorizeRole },
  { title: 'BEHIND', value: (row) => describeLag(row, members), align: 'right' },
  {
    title: 'DISK',
    value: (row) => (isAbsent(row) ? '' : describeDisk(row.view ?? row.member)),
    paint: (text, row) => (isDiskHealthy(row) ? text : paint('red', text)),
  },
];

/** The table column that shows whether the CLI's machine can reach each member directly. */
export const REACHABLE_COLUMN: Column<MemberView> = {
  title: 'REACHABLE',
  value: ({ reachability }) => reachability,
};

export const USAGE_COLUMNS: readonly Column<MemberView>[] = [
  {
    title: 'UPTIME',
    value: ({ view }) => (view === undefined ? '' : describeDuration(view.uptimeMs)),
    align: 'right',
  },
  {
    title: 'CLIENTS',
    value: ({ view }) => (view === undefined ? '' : `${view.connections}`),
    align: 'right',
  },
];

export function describeDisk({
  disk,
  diskFreeBytes = 0,
}: {
  readonly disk: string;
  readonly diskFreeBytes?: number;
}): string {
  if (diskFreeBytes === 0) return disk;
  const freeSpaceText = `${describeSize(diskFreeBytes)} free`;
  return disk === 'ok' || disk === '' ? freeSpaceText : `${disk}, ${freeSpaceText}`;
}

function colorizeRole(text: string, row: MemberView): string {
  const hasLeader = row.view?.leader !== undefined;
  return paintRole(text, hasLeader ? row.member.role : describeRole(row));
}

/**
 * Maximum number of unhealthy services to display, worst first. `rollcall services` lists all of
 * them.
 */
const UNHEALTHY_SHOWN_MAX = 5;

/** Returns one line for each unhealthy service. */
export function describeUnhealthy(unhealthy: readonly ServiceSummary[]): string[] {
  const lines = unhealthy
    .slice(0, UNHEALTHY_SHOWN_MAX)
    .map((summary) => describeServiceHealth(summary.service, summary));
  const omittedCount = unhealthy.length - lines.length;
  return [...lines, ...(omittedCount > 0 ? [`and ${count(omittedCount, 'more service')}`] : [])];
}

/** Maximum number of drained instances to display. The JSON output has all of them. */
const DRAINED_SHOWN_MAX = 10;

/** Returns one line for each instance that registered into a drain, with the command that ends it. */
export function describeRegisteredIntoDrain(instances: readonly DrainedRegistration[]): string[] {
  const lines = instances.slice(0, DRAINED_SHOWN_MAX).map(({ service, id, host }) => {
    const target = host === null ? `${service}/${id}` : `--host ${host}`;
    const undo = `rollcall undrain ${target}`;
    return printable(`${service}/${id} registered into a drain; end that with \`${undo}\``);
  });
  const omittedCount = instances.length - lines.length;
  return [...lines, ...(omittedCount > 0 ? [`and ${count(omittedCount, 'more instance')}`] : [])];
}

/** Maximum number of rollouts to display. The JSON output has all of them. */
const ROLLOUTS_SHOWN_MAX = 10;

/** Returns one line for each rollout in progress. */
export function describeRollouts(rollouts: readonly ServiceRollout[]): string[] {
  const lines = rollouts
    .slice(0, ROLLOUTS_SHOWN_MAX)
    .map((rollout) => printable(`${rollout.service}: ${describeRolloutSummary(rollout)}`));
  const omittedCount = rollouts.length - lines.length;
  return [...lines, ...(omittedCount > 0 ? [`and ${count(omittedCount, 'more rollout')}`] : [])];
}

/** Returns one line for each service that has idle instances or an unapproved version. */
export function describeIdleVersions(services: ServicesStatus['idleVersions'] = []): string[] {
  const lines = services
    .slice(0, ROLLOUTS_SHOWN_MAX)
    .map((it) => printable(`${it.service}: ${describeVersionSummary(it.service, it)}`));
  const omittedCount = services.length - lines.length;
  return [...lines, ...(omittedCount > 0 ? [`and ${count(omittedCount, 'more service')}`] : [])];
}
