/**
 * `rollcall calls [SERVICE]`: shows call statistics as reported by callers, for all services or for
 * each instance of one service.
 */

import { totalsOf } from '../../catalog/rollout-baseline.js';
import type {
  CallStats,
  Calls,
  InstanceCalls,
  ServiceCalls,
  SplitCalls,
} from '../../client/index.js';
import { count, describeLatency } from '../../format/units.js';
import { noteSilent } from '../cluster-status.js';
import type { Command, Flags } from '../context.js';
import { hintService } from '../hints/not-found.js';
import { type Column, note, paint, printRows } from '../output.js';
import { isDataFormat, parseName } from '../parse.js';

const SINCE_MS = 15 * 60_000;
const MINUTE_MS = 60_000;

const FIGURES: readonly Column<CallStats>[] = [
  { title: 'REQUESTS', value: ({ requests }) => String(requests), align: 'right' },
  {
    title: 'FAILED',
    value: describeFailures,
    align: 'right',
    paint: (text, { failures }) => (failures > 0 ? paint('red', text) : text),
  },
  { title: 'MEDIAN', value: ({ medianMs }) => describeLatency(medianMs), align: 'right' },
  { title: 'P99', value: ({ p99Ms }) => describeLatency(p99Ms), align: 'right' },
  { title: 'SLOWEST', value: ({ maxMs }) => describeLatency(maxMs), align: 'right' },
];

const SERVICES: readonly Column<ServiceCalls>[] = [
  { title: 'SERVICE', value: ({ service }) => service },
  ...FIGURES,
  { title: 'CALLERS', value: ({ callers }) => String(callers), align: 'right' },
];

const INSTANCES: readonly Column<InstanceCalls>[] = [
  { title: 'INSTANCE', value: ({ id }) => id || '(others)' },
  ...FIGURES,
];

export function addCalls(program: Command): void {
  program
    .child(
      'calls',
      'show call statistics reported by callers: requests, failures and latency',
    )
    .argument('[service]', 'show each instance of this service', parseName)
    .duration(
      '--since <duration>',
      'how far to look back: up to 1h, for single instances up to 15m',
      SINCE_MS,
    )
    .output('wide')
    .quickAction(async (client, service: string | undefined, { output, since }: Flags) => {
      const minutes = Math.max(1, Math.ceil(since / MINUTE_MS));
      const calls = await client.calls(service, { minutes });
      noteSilent(calls);
      const row = (each: object): object => each;
      if (service === undefined)
        return printRows(calls.services, output, { row, columns: SERVICES });
      noteDeniedReports(service, calls);
      if (calls.services.length === 0) await hintService(client, service);
      await printRows(calls.instances, output, { row, columns: INSTANCES });
      if (isDataFormat(output)) return;
      for (const sum of calls.services) note(describeSum(sum));
      if (calls.split !== '') note(describeSplit(calls.reports));
    })
    .examples([
      ['', 'all services, busiest first'],
      ['web', 'find failing or slow instances'],
      ['--since 5m -o json', 'one JSON array'],
    ]);
}

export function noteDeniedReports(service: string, { deniedReports }: Calls): void {
  if (deniedReports === 0) return;
  const ignored = `ignored ${count(deniedReports, 'call report')} since the split was last changed`;
  note(
    `${ignored}: the callers lack the permission "report ${service}". Grant it to trusted callers; the members log their identities (access.denied)`,
  );
}

/**
 * Summarizes the calls to each version since the traffic split last changed. Earlier calls say
 * nothing about the current split.
 */
function describeSplit(reports: readonly SplitCalls[]): string {
  const all = totalsOf(reports);
  const [fresh, old] = (['new', 'old'] as const).map((side) => {
    return `${side} version ${count(all[side].requests, 'request')}, ${all[side].failures} failed`;
  });
  return `since the split was last changed: ${fresh}; ${old}`;
}

function describeSum(sum: ServiceCalls): string {
  const { service, requests, failures, callers } = sum;
  const [median, p99] = [describeLatency(sum.medianMs), describeLatency(sum.p99Ms)];
  const numbers = `${count(requests, 'request')} from ${count(callers, 'caller')}, ${failures} failed`;
  return `${service}: ${numbers}; median ${median}, p99 ${p99}, slowest ${describeLatency(sum.maxMs)}`;
}

function describeFailures({ requests, failures }: CallStats): string {
  if (failures === 0) return '0';
  // `toPrecision` alone prints 100 as 1.0e+2.
  const percent = Number(((100 * failures) / requests).toPrecision(2));
  return `${failures} (${percent}%)`;
}
