/** Table columns and formatting for members, shared by `status` and `members`. */

import type { ServiceSummary } from '../../../client/index.js';
import { describeRolloutSummary } from '../../../common/format/instance-counts.js';
import {
  describeLag,
  describeRole,
  isAbsent,
  isDiskHealthy,
  type MemberView,
} from '../../../common/format/member-health.js';
import {
  describeClaimHint,
  describePinnedPrimary,
  describePrimaryStatus,
} from '../../../common/format/primary-status.js';
import { listFailedOver } from '../../../common/format/regions.js';
import { describeServiceHealth } from '../../../common/format/service-health.js';
import { count, describeDuration, describeSize } from '../../../common/format/units.js';
import {
  describeLocalRouting,
  describeVersionSummary,
} from '../../../common/format/version-policy.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import type { ServiceRollout } from '../../../common/model/rollout.js';
import type { DrainedRegistration, ServiceReader, ServicesStatus } from '../../cluster-status.js';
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

/** The same for the other sections. The JSON output has all rows. */
const ROWS_SHOWN_MAX = 10;

function limitLines(lines: readonly string[], noun: string, max = ROWS_SHOWN_MAX): string[] {
  const shown = lines.slice(0, max).map((line) => printable(line));
  return lines.length > max
    ? [...shown, `and ${count(lines.length - max, `more ${noun}`)}`]
    : shown;
}

/** Returns one line for each unhealthy service. */
export function describeUnhealthy(unhealthy: readonly ServiceSummary[]): string[] {
  const lines = unhealthy.map((summary) => describeServiceHealth(summary.service, summary));
  return limitLines(lines, 'service', UNHEALTHY_SHOWN_MAX);
}

/** Returns one line for each superseded claimant and each pinned primary, with their hints. */
export function describeClaims({ superseded = [], pinned = [] }: ServicesStatus): string[] {
  const lines = superseded.map(
    (it) =>
      `${it.service}/${it.id} ${describePrimaryStatus('superseded')}: ${describeClaimHint(it, 'superseded')}`,
  );
  return limitLines([...lines, ...pinned.map(describePinnedPrimary)], 'instance');
}

/** Returns one line for each instance that registered into a drain, with the command that ends it. */
export function describeRegisteredIntoDrain(instances: readonly DrainedRegistration[]): string[] {
  const lines = instances.map(({ service, id, host }) => {
    const target = host === null ? `${service}/${id}` : ['--host', host];
    return `${service}/${id} registered into a drain; end that with ${inlineCommand`rollcall undrain ${target}`}`;
  });
  return limitLines(lines, 'instance');
}

/** Returns one line for each rollout in progress. */
export function describeRollouts(rollouts: readonly ServiceRollout[]): string[] {
  const lines = rollouts.map((it) => `${it.service}: ${describeRolloutSummary(it)}`);
  return limitLines(lines, 'rollout');
}

/** Returns one line for each service whose versions need attention. */
export function describeVersions({ versions = [], regions }: ServicesStatus): string[] {
  const failedOver = new Set(regions?.links.flatMap(listFailedOver).map((it) => it.service));
  const lines = versions.map(
    ({ service, ...summary }) =>
      `${service}: ${describeLocalRouting(describeVersionSummary(service, summary), failedOver.has(service))}`,
  );
  return limitLines(lines, 'service');
}

/** Returns one line for each reader that drains do not wait for, which may read many services. */
export function describeCutOffReaders(readers: readonly ServiceReader[]): string[] {
  const groups = Map.groupBy(readers, (it) => `${it.lagMs}/${it.drainWaitMs}/${it.reader}`);
  const lines = [...groups.values()].map((group) => {
    const { service, reader, lagMs, drainWaitMs } = group[0]!;
    const others = group.length > 1 ? ` and ${count(group.length - 1, 'more service')}` : '';
    const lag = `${Math.ceil(lagMs / 1_000)}s`;
    const command = inlineCommand`rollcall services set ${service} --min-drain-wait ${lag}`;
    return `${service}${others}: ${reader || 'a client'} sees a drain after ${lag}, but servers wait ${describeDuration(drainWaitMs)}; if it keeps the list, run ${command}`;
  });
  return limitLines(lines, 'poller');
}
