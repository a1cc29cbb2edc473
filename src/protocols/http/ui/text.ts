/** Views as text, for whoever has a terminal and no command line of ours: the words of the page, and the next request to type. */

import { describeHealth } from '../../../format/service-health.js';
import { count, describeSize } from '../../../format/units.js';
import { quoted } from '../../../lib/shell-quote.js';
import type {
  Calls,
  EventsView,
  Frame,
  Happening,
  InstanceRow,
  NowView,
  ServiceView,
  ValuesView,
  ValueVersion,
} from '../../../model/ui-views.js';

/** Lines that belong together; an empty block is left out. */
type Block = readonly string[];
/** `at`: where the member was asked, for requests that are to be typed. */
export type Writer<View> = (view: View, at: string) => readonly Block[];

/** What a terminal would take for an order. */
const ORDERS = /[^\P{Cc}\n\t]/gu;

export function textOf(writer: Writer<never>, view: { readonly frame: Frame }, at: string): string {
  const { cluster, namespace, member, time, leaderlessSince } = view.frame;
  const truth =
    leaderlessSince === 0
      ? exact(time)
      : `no leader since ${exact(leaderlessSince)}, so this may be old, and nothing can be changed`;
  const head = [`${cluster}, namespace ${namespace}, as ${member} knows it: ${truth}`];
  const blocks = [head, ...writer(view as never, at)].filter((block) => block.length > 0);
  const text = blocks.map((block) => block.join('\n')).join('\n\n');
  return `${text.replace(ORDERS, '\u{fffd}')}\n`;
}

/** Nobody knows in which zone a terminal stands: "2026-12-24 10:03:36 UTC" */
function exact(time: number): string {
  return `${new Date(time).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
}

function aligned(rows: readonly (readonly string[])[]): Block {
  const widthOf = (i: number) => Math.max(...rows.map((row) => row[i]!.length));
  const widths = (rows[0] ?? []).map((_, i) => widthOf(i));
  return rows.map((row) =>
    row
      .map((cell, i) => cell.padEnd(widths[i]!))
      .join('  ')
      .trimEnd(),
  );
}

export const nowText: Writer<NowView> = (view, at) => {
  const { frame, services, problems, counts, calls, callsSilent, survival, happenings } = view;
  const well = services === 0 ? 'Nobody has called in yet.' : 'All services have what they need.';
  const states = Object.entries(counts).filter(([name, number]) => number > 0 || name === 'up');
  const silent = callsSilent.length === 0 ? '' : `; ${callsSilent.join(', ')} did not answer`;
  return [
    problems.length === 0
      ? [well]
      : aligned(problems.map(({ word, text, since }) => [word, text, `since ${exact(since)}`])),
    survival === '' ? [] : [`Members: ${survival}`],
    [
      `Instances: ${states.map(([name, number]) => `${number} ${wordOf(name)}`).join(', ')}`,
      `Calls, last minute: ${calls === undefined ? 'no caller tells' : callsText(calls)}${silent}`,
    ],
    happenings.length === 0 ? [] : ['In the last 15 minutes:', ...happened(happenings)],
    [
      ...(services === 0 ? [`curl -X PUT '${at}${FIRST}  registers a server`] : []),
      `curl ${at}/now/services/NAME         who serves it, who left and why, who calls it`,
      `curl '${at}/now/events?kind=people'  who did what, and why`,
      ...(frame.isOpen ? [OPEN] : []),
    ],
  ];
};

const FIRST = `/api/v1/services/hello/instances/a?ttl=1m' -d '{"port": 8080}'`;

const OPEN =
  'Anybody who reaches this cluster may change it. Who is only to look gets a token by ' +
  '`rollcall access token create NAME --role caller`, once `rollcall access mode enforce` holds.';

const wordOf = (state: string): string => (state === 'missing' ? state : state.toUpperCase());

const latency = (ms: number): string => `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;

function callsText({ perSecond, failures, medianMs, p99Ms, maxMs, callers }: Calls): string {
  const [median, p99, slowest] = [medianMs, p99Ms, maxMs].map(latency);
  return (
    `${perSecond.toFixed(1)} a second, ${failures} failed, median ${median}, 99 % within ${p99}, ` +
    `slowest ${slowest}, as ${count(callers, 'caller')} told`
  );
}

function happened(happenings: readonly Happening[]): Block {
  return aligned(
    happenings.map(({ time, kind, text, who, why }) => {
      const by = `${who && ` by ${who}`}${why && `: "${why}"`}`;
      return [exact(time), kind, text + by];
    }),
  );
}

export const eventsText: Writer<EventsView> = ({ happenings, unseen }) => [
  happenings.length === 0 ? ['Nothing has happened.'] : happened(happenings),
  unseen === '' ? [] : [unseen],
];

export const serviceText: Writer<ServiceView> = (view, at) => {
  const { service, instances, matching, gone, callers } = view;
  const { name, up, expected, since, calls } = service;
  const override = quoted(
    `${at}/api/v1/services/${encodeURIComponent(name)}/instances/ID/override`,
  );
  const more = matching - instances.length;
  return [
    [
      `${name}: ${up}${expected > 0 ? ` of ${expected}` : ''} UP since ${exact(since)}`,
      ...(service.reason === 'ok' ? [] : [`Health: ${describeHealth(service)}`]),
      ...(calls === undefined ? [] : [`Calls, last minute: ${callsText(calls)}`]),
    ],
    [...aligned(instances.map(instanceCells)), ...(more > 0 ? [`and ${more} more`] : [])],
    gone.map(({ id, time, text, isBack }) => {
      return `Left ${exact(time)}: ${id}${isBack ? ', and is back' : ''}. ${text}`;
    }),
    [`Callers: ${callers.map((one) => one.name || one.address).join(', ') || 'nobody'}`],
    [
      'To drain an instance, and to take that back:',
      `curl -X PUT ${override} -d '{"action": "drain", "for": "1h", "reason": "WHY"}'`,
      `curl -X DELETE ${override}`,
    ],
  ];
};

function instanceCells(row: InstanceRow): readonly string[] {
  const { id, state, isSuspect, address, port, zone, version, override } = row;
  return [
    isSuspect ? 'SUSPECT' : state,
    id,
    `${address}:${port}`,
    zone && `zone ${zone}`,
    version && `version ${version}`,
    override === undefined ? '' : `${override.action} by ${override.who}: "${override.why}"`,
  ];
}

export const valueText: Writer<ValuesView> = (view, at) => {
  const { path, value, history, children, hasMore } = view;
  const place = path === '/' ? '' : path.split('/').map(encodeURIComponent).join('/');
  const here = `${at}/now/values${place}`;
  const last = encodeURIComponent(children.at(-1)?.path ?? '');
  const past = history.filter(({ revision }) => revision !== value?.revision);
  return [
    value === undefined || path === '/' ? [] : aboutValue(path, value),
    past.length === 0
      ? []
      : ['Before:', ...aligned(past.map((one) => pastCells(one, `${at}/api/v1/nodes${place}`)))],
    children.length === 0
      ? []
      : ['Below it:', ...children.map((child) => `${child.path}  ${describeSize(child.bytes)}`)],
    hasMore ? [`More are there: curl ${quoted(`${here}?after=${last}`)}`] : [],
    [
      `curl ${quoted(`${here}?find=TEXT`)}  finds it in names${path === '/' ? '' : ' and contents'}`,
      `rollcall tree export ${quoted(path)} | rollcall --context OTHER tree import -  copies all to another cluster`,
    ],
  ];
};

function aboutValue(path: string, value: NonNullable<ValuesView['value']>): Block {
  const { version, who, why, time, bytes, mayRead, text } = value;
  const by = `${who && `, by ${who}`}${why && `: "${why}"`}`;
  const without = mayRead ? 'It is no text, or long: ask for it alone.' : 'You may not read it.';
  return [
    `${path}: version ${version} of ${exact(time)}${by}, ${describeSize(bytes)}`,
    ...(bytes === 0 ? [] : ['', text ?? without]),
  ];
}

/** With the request that gives it, to be written again. */
function pastCells(past: ValueVersion, place: string): readonly string[] {
  const { version, time, who, why, revision } = past;
  const shown = `curl ${quoted(`${place}?at=${revision}`)}`;
  return [`version ${version}`, exact(time), who, why && `"${why}"`, shown];
}
