/**
 * Displays the health of services and instances as an icon and a short text. A service is never
 * shown as healthier than its instances.
 */

import { describeStates } from '../../common/format/instance-counts.js';
import { describeLatency } from '../../common/format/units.js';
import { CALL_REPORT_MS } from '../../common/model/limits.js';
import type {
  CallStatsSummary,
  InstanceStateCounts,
  ServiceRow,
  ViewMetadata,
} from '../../common/model/ui-views.js';
import { formatCount, formatInteger, formatPercent, formatRate } from '../format/number-format.js';
import { Icon, type IconName } from './status-icons.js';

const LEVELS = { healthy: 'healthy', degraded: 'risk', down: 'broken' } as const;

/**
 * Returns the icon name and CSS class for a service's health. An idle service gets no check mark.
 */
export function getHealthLevel({ health, reason }: ServiceRow): IconName {
  return reason === 'idle' ? 'note' : LEVELS[health];
}

/** Formats a service's health, such as "9 of 12 UP: fewer instances are UP than expected". */
export function formatHealth(row: ServiceRow): string {
  return row.reasonText === '' ? describeStates(row) : `${describeStates(row)}: ${row.reasonText}`;
}

/** Describes an empty list of services, which may be empty only for this user. */
export function describeNoServices({ hidesServices }: ViewMetadata): string {
  return `No services${hidesServices ? ' that you may read' : ''} are registered.`;
}

/** The error rate (fraction of failed requests) at or above which the UI highlights it. */
export const ERROR_RATE_THRESHOLD = 0.01;

export const STATES: readonly (readonly [keyof InstanceStateCounts, string, IconName])[] = [
  ['up', 'UP', 'up'],
  ['starting', 'STARTING', 'starting'],
  ['draining', 'DRAINING', 'draining'],
  ['down', 'DOWN', 'down'],
  ['suspect', 'SUSPECT', 'suspect'],
  ['missing', 'missing', 'gone'],
];

/**
 * Returns the per-state instance counts to display: the UP count, and any other count that is not
 * zero.
 */
export function getVisibleCounts(
  counts: InstanceStateCounts,
): readonly (readonly [keyof InstanceStateCounts, number, string, IconName])[] {
  return STATES.map(([key, label, icon]) => [key, counts[key], label, icon] as const).filter(
    ([key, count]) => count > 0 || key === 'up',
  );
}

interface CallStatsProps {
  readonly calls: CallStatsSummary | undefined;
  /** The members that did not return their call statistics. */
  readonly unreachableMembers: readonly string[];
}

export function CallStatsPanel({ calls, unreachableMembers }: CallStatsProps) {
  const missingNotice = unreachableMembers.length > 0 && (
    <p class="error">
      <Icon name="risk" />
      {unreachableMembers.join(' and ')} {unreachableMembers.length === 1 ? 'is' : 'are'} not
      responding. Calls reported to {unreachableMembers.length === 1 ? 'it' : 'them'} are not
      included.
    </p>
  );
  if (calls === undefined) {
    if (missingNotice) return missingNotice;
    return (
      <p class="faint">
        No calls were reported in the last minute. Callers that use the SDK's <code>run</code>{' '}
        report theirs every {CALL_REPORT_MS / 1_000} s.
      </p>
    );
  }
  const { perSecond, failures, failedShare, medianMs, p99Ms, maxMs, callers } = calls;
  const isFailing = failedShare >= ERROR_RATE_THRESHOLD;
  return (
    <>
      <dl class="numbers">
        <Stat name="req/s" value={formatRate(perSecond)} />
        <Stat
          name={`failed (${formatPercent(failedShare)})`}
          value={formatInteger(failures)}
          isBad={isFailing}
        />
        <Stat name="median" value={describeLatency(medianMs)} />
        <Stat name="p99" value={describeLatency(p99Ms)} />
        <Stat name="max" value={describeLatency(maxMs)} />
      </dl>
      <p class="faint">Last one to two minutes, reported by {formatCount(callers, 'caller')}</p>
      {missingNotice}
    </>
  );
}

interface StatProps {
  readonly name: string;
  readonly value: string;
  readonly isBad?: boolean;
}

export function Stat({ name, value, isBad = false }: StatProps) {
  return (
    <div class={isBad ? 'bad' : ''}>
      <dt>{name}</dt>
      <dd>{value}</dd>
    </div>
  );
}
