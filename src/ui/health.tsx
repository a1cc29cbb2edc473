/**
 * Displays health as an icon and a short text. An aggregate is never shown as healthier than its
 * parts.
 */

import { describeStates } from '../format/expected-instances.js';
import { describeLatency } from '../format/units.js';
import { isHealthy } from '../model/instance.js';
import type { Calls, Counts, InstanceRow, ServiceRow } from '../model/ui-views.js';
import { counted, rate, share, whole } from './numbers.js';
import { Sign, type SignName } from './status-icons.js';

const LEVELS = { healthy: 'well', degraded: 'risk', down: 'broken' } as const;

/**
 * Returns the icon name and CSS class for a service's health. An idle service gets no check mark.
 */
export function levelOf({ health, reason }: ServiceRow): SignName {
  return reason === 'idle' ? 'note' : LEVELS[health];
}

export function isHealthyRow({ state, isSuspect }: InstanceRow): boolean {
  return isHealthy(isSuspect ? { state, suspect: true } : { state });
}

/** Formats a service's health, such as "9 of 12 UP: fewer instances are UP than expected". */
export function healthText(row: ServiceRow): string {
  return row.reasonText === '' ? describeStates(row) : `${describeStates(row)}: ${row.reasonText}`;
}

/** The share of failed requests from which the error rate is highlighted. */
export const NOTABLE_SHARE = 0.01;

const STATES: readonly (readonly [keyof Counts, string, SignName])[] = [
  ['up', 'UP', 'up'],
  ['starting', 'STARTING', 'starting'],
  ['draining', 'DRAINING', 'draining'],
  ['down', 'DOWN', 'down'],
  ['suspect', 'SUSPECT', 'suspect'],
  ['missing', 'missing', 'gone'],
];

/** Returns the UP count and all non-zero counts. A row of zeros would hide the one that matters. */
export function countsOf(
  counts: Counts,
): readonly (readonly [keyof Counts, number, string, SignName])[] {
  return STATES.map(([key, word, sign]) => [key, counts[key], word, sign] as const).filter(
    ([key, count]) => count > 0 || key === 'up',
  );
}

interface Telling {
  readonly calls: Calls | undefined;
  /** The members that did not return their call statistics. */
  readonly silent: readonly string[];
}

export function CallNumbers({ calls, silent }: Telling) {
  const missing = silent.length > 0 && (
    <p class="refused">
      <Sign name="risk" />
      {silent.join(' and ')} {silent.length === 1 ? 'is' : 'are'} not responding. Calls reported to{' '}
      {silent.length === 1 ? 'it' : 'them'} are not included.
    </p>
  );
  if (calls === undefined) {
    if (missing) return missing;
    return (
      <p class="faint">
        No caller reports call statistics. Callers that use the SDK's <code>run</code> report them
        automatically.
      </p>
    );
  }
  const { perSecond, failures, failedShare, medianMs, p99Ms, maxMs, callers } = calls;
  const isFailing = failedShare >= NOTABLE_SHARE;
  return (
    <>
      <dl class="numbers">
        <Figure name="req/s" value={rate(perSecond)} />
        <Figure name={`failed (${share(failedShare)})`} value={whole(failures)} isBad={isFailing} />
        <Figure name="median" value={describeLatency(medianMs)} />
        <Figure name="p99" value={describeLatency(p99Ms)} />
        <Figure name="max" value={describeLatency(maxMs)} />
      </dl>
      <p class="faint">
        Last minute, reported by {counted(callers, 'caller')}
      </p>
      {missing}
    </>
  );
}

interface Measure {
  readonly name: string;
  readonly value: string;
  readonly isBad?: boolean;
}

export function Figure({ name, value, isBad = false }: Measure) {
  return (
    <div class={isBad ? 'bad' : ''}>
      <dt>{name}</dt>
      <dd>{value}</dd>
    </div>
  );
}
