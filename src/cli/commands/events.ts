/**
 * `rollcall events`: shows recent cluster events on one timeline (leader changes, bulk joins and
 * departures, operator actions), the audit log and slow requests.
 */

import type {
  AuditView,
  Client,
  LargeNode,
  MemberSlowRequests,
  SlowRequest,
} from '../../client/index.js';
import {
  describeAuditSubject,
  describeEvent,
  getEventKind,
  type TimelineEvent,
} from '../../common/format/cluster-events.js';
import { describeSize, describeTime } from '../../common/format/units.js';
import { callEachMember, readRecentEvents, warnIfIncomplete } from '../cluster-status.js';
import { wallMs } from '../command-deps.js';
import type { Command, Flags } from '../command-helpers.js';
import { toEventJson, toIsoTime, withIsoTime } from '../json-output.js';
import { isDataFormat, parseCount, parsePositiveInteger } from '../option-parsers.js';
import {
  type Column,
  paintEvent,
  printLine,
  printObject,
  printRows,
  printTable,
} from '../output.js';
import { takeFirst } from '../paginated-listing.js';

const DEFAULT_SINCE_MS = 15 * 60_000;

function eventColumns(now: number): readonly Column<TimelineEvent>[] {
  return [
    { title: 'TIME', value: ({ time }) => describeTime(time, now) },
    {
      title: 'EVENT',
      value: getEventKind,
      paint: (text, event) => paintEvent(text, getEventKind(event)),
    },
    { title: 'DETAILS', value: describeEvent, isText: true },
  ];
}

export function addEvents(program: Command): void {
  const group = program
    .child('events', 'show recent events: leader changes, joins, departures, operator actions')
    .examples([
      ['', 'the last 15 minutes, oldest first'],
      ['audit', 'the audit log of operator actions and value changes'],
      ['slow', 'the slowest requests'],
    ]);
  group
    .list('show recent events, oldest first')
    .duration('--since <duration>', 'how far to look back', DEFAULT_SINCE_MS)
    .output('wide')
    .quickAction(async (client, { output, since }: Flags) => {
      const recentEvents = await readRecentEvents(client, wallMs() - since);
      await printRows(recentEvents.events, output, {
        row: toEventJson,
        columns: eventColumns(wallMs()),
      });
      warnIfIncomplete(recentEvents);
    })
    .examples([
      ['', 'the same as `rollcall events`'],
      ['rollcall events --since 2h -o wide', 'do not truncate long lines'],
      ['rollcall events -o json', 'one JSON array, with all common attributes of lost instances'],
    ]);
  group
    .child('audit', 'show the audit log of operator actions and value changes, newest first')
    .option('--limit <n>', 'maximum number of entries', parseCount, AUDIT_LIMIT_DEFAULT)
    .output('wide')
    .quickAction(async (client, { output, limit }: Flags) => {
      const entries = await takeFirst(client.admin.audit({ values: true }), limit);
      const hasChanges = entries.some(({ changes }) => changes);
      const columns = [...auditColumns(wallMs()), ...(hasChanges ? [CHANGES_COLUMN] : [])];
      await printRows(entries, output, { row: withIsoTime, columns });
    })
    .examples([
      [
        '',
        `the last ${AUDIT_LIMIT_DEFAULT} entries: who drained, deregistered, revoked or set what`,
      ],
      ['rollcall tree history /config/limits', 'show the previous values of a changed node'],
      ['-o wide', 'do not truncate long lines'],
      ['--limit 1000 -o json', 'one JSON array'],
    ]);
  group
    .child('slow', 'show the slowest requests and the largest nodes')
    .duration('--since <duration>', 'how far to look back, at most 1h', DEFAULT_SINCE_MS)
    .option(
      '--limit <n>',
      'maximum number of requests and of nodes',
      parsePositiveInteger,
      SLOW_LIMIT_DEFAULT,
    )
    .output()
    .quickAction(runSlow)
    .examples([
      ['', 'the slowest requests of the last 15 minutes, and their clients'],
      ['--since 1h --limit 50 -o json', 'one JSON object'],
    ]);
}

const AUDIT_LIMIT_DEFAULT = 50;

const CHANGES_COLUMN: Column<AuditView> = {
  title: 'CHANGES',
  value: (row) => row.changes ?? '',
  isText: true,
};

function auditColumns(now: number): readonly Column<AuditView>[] {
  return [
    { title: 'TIME', value: (row) => describeTime(row.time, now) },
    { title: 'REVISION', value: (row) => String(row.revision), align: 'right' },
    { title: 'ACTION', value: (row) => row.action },
    { title: 'SUBJECT', value: describeAuditSubject },
    { title: 'ACTOR', value: (row) => row.actor },
    { title: 'REASON', value: (row) => row.reason, isText: true },
  ];
}

const SLOW_LIMIT_DEFAULT = 10;

interface SlowRequestRow extends SlowRequest {
  readonly member: string;
}

function requestColumns(now: number): readonly Column<SlowRequestRow>[] {
  return [
    { title: 'DURATION', value: ({ ms }) => `${Math.round(ms)} ms`, align: 'right' },
    { title: 'REQUEST', value: (row) => row.method },
    { title: 'SUBJECT', value: (row) => row.subject },
    { title: 'CODE', value: (row) => row.code },
    { title: 'MEMBER', value: (row) => row.member },
    { title: 'FROM', value: (row) => row.from },
    { title: 'TIME', value: ({ time }) => describeTime(time, now) },
  ];
}

const NODE_COLUMNS: readonly Column<LargeNode>[] = [
  { title: 'BYTES', value: ({ bytes }) => describeSize(bytes), align: 'right' },
  { title: 'CHILDREN', value: ({ children }) => String(children), align: 'right' },
  { title: 'NODE', value: ({ path }) => path },
];

async function runSlow(client: Client, { output, since, limit }: Flags): Promise<void> {
  const sinceMs = wallMs() - since;
  const { diagnosis } = client.admin;
  const [results, nodes] = await Promise.all([
    callEachMember(client, (options) => diagnosis.slowRequests({ ...options, since: sinceMs })),
    diagnosis.largestNodes({ count: limit }),
  ]);
  warnIfIncomplete(results);
  const requests = mergeSlowestFirst(results.responses).slice(0, limit);
  if (isDataFormat(output))
    return printObject({ requests: requests.map(toJsonRow), ...nodes }, output);
  if (requests.length === 0) printLine('no slow requests were recorded');
  else printTable(requestColumns(wallMs()), requests);
  printLine('');
  printTable(NODE_COLUMNS, mergeLargeNodes(nodes.byBytes, nodes.byChildren));
}

function mergeSlowestFirst(members: readonly MemberSlowRequests[]): SlowRequestRow[] {
  const rows = members.flatMap(({ member, requests }) =>
    requests.map((request) => ({ ...request, member })),
  );
  return rows.sort((a, b) => b.ms - a.ms);
}

/** Merges the largest nodes by data size and by child count into one list without duplicates. */
function mergeLargeNodes(
  byBytes: readonly LargeNode[],
  byChildren: readonly LargeNode[],
): LargeNode[] {
  const seenPaths = new Set(byBytes.map(({ path }) => path));
  return [...byBytes, ...byChildren.filter(({ path }) => !seenPaths.has(path))];
}

function toJsonRow({ time, member, method, subject, ms, code, from }: SlowRequestRow): object {
  return { time: toIsoTime(time), member, method, subject, ms, code, from };
}
