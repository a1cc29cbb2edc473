/**
 * Implements `rollcall status --watch`, a live view of the cluster that is redrawn periodically.
 * Without a terminal, it prints one snapshot as plain lines.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type * as api from '../../client/index.js';
import { describeEvent, kindOf, type PastEvent } from '../../format/cluster-events.js';
import {
  describeFailures,
  isAbsent,
  type MemberView,
  type Picture,
} from '../../format/member-health.js';
import { describeTime } from '../../format/units.js';
import { askMember, readPast, readPicture, readUnhealthy } from '../cluster-status.js';
import { endingSignals, onSignals } from '../exec/signals.js';
import { type Column, pad, printable, printLine, renderTable } from '../output.js';
import { columnsOf, describeUnhealthy, USE_COLUMNS } from './columns.js';

/** Maximum time between the two samples that rates are computed from when there is no terminal. */
const INTERVAL_MS = 2_000;
const EVENTS_SINCE_MS = 15 * 60_000;

/**
 * Redraws the cluster status until the user quits. Without a terminal, prints it once as plain
 * lines.
 */
export async function watchStatus(client: api.Client, intervalMs: number): Promise<void> {
  if (process.stdout.isTTY) return follow(client, intervalMs);
  const first = await look(client);
  await sleep(Math.min(intervalMs, INTERVAL_MS));
  for (const line of pictureOf(await look(client, first), first)) printLine(line);
}

async function follow(client: api.Client, intervalMs: number): Promise<void> {
  const { stdout, stdin } = process;
  const screen = new Screen(stdout, stdin);
  const { ended: signal } = screen;
  // Close the client on quit, so that pending calls to unresponsive members do not delay the exit.
  signal.addEventListener('abort', () => void client.close(), { once: true });
  try {
    for (let before: TopFacts | undefined; !signal.aborted; ) {
      const facts = await look(client, before).catch((error: Error) => error);
      if (signal.aborted) return;
      if (facts instanceof Error) screen.draw([facts.message, '', 'retrying; press q to quit']);
      else {
        screen.draw(pictureOf(facts, before, stdout.rows || undefined));
        before = facts;
      }
      await sleep(intervalMs, undefined, { signal }).catch(() => {});
    }
  } finally {
    screen.close();
  }
}

/** Maximum number of events to display when there is no terminal height to limit them. */
const EVENTS_MAX = 20;
/**
 * Number of screen lines used by the headline, the table header, the summary lines and blank lines.
 */
const FRAME_LINES = 7;

/**
 * Renders the status screen as lines. Rates are computed against `previous`, and are blank if it is
 * undefined. `height` is the terminal height in lines.
 */
export function pictureOf(
  facts: TopFacts,
  before: TopFacts | undefined,
  height?: number,
): string[] {
  const { members, unhealthy, callers, now } = facts;
  const table = renderTable(
    [...columnsOf(members), ...USE_COLUMNS, ...workColumns(before)],
    members,
  );
  const left = height === undefined ? EVENTS_MAX : height - FRAME_LINES - members.length;
  const shown = left > 0 ? facts.events.slice(-left) : [];
  return [
    `${headline(facts)}   ${describeTime(now, now)}`,
    '',
    ...table,
    '',
    `services ${describeAll(unhealthy)}`,
    `callers  ${describeCallers(callers)}`,
    '',
    ...shown.map((event) => eventLine(event, now)),
  ];
}

const UNKNOWN = 'unknown';

function describeCallers(callers: TopFacts['callers']): string {
  if (callers === undefined) return UNKNOWN;
  return `${callers.current} current, ${callers.behind} behind, ${callers.stale} stale`;
}

function describeAll(unhealthy: TopFacts['unhealthy']): string {
  if (unhealthy === undefined) return UNKNOWN;
  return unhealthy.length === 0 ? 'all healthy' : describeUnhealthy(unhealthy).join('; ');
}

function headline({ standing, members }: TopFacts): string {
  const failures = describeFailures(standing, members);
  if (!standing.hasQuorum) return `no quorum; ${failures}`;
  return `leader ${standing.leader}, term ${standing.term}; ${failures}`;
}

function workColumns(before: TopFacts | undefined): readonly Column<MemberView>[] {
  /**
   * Returns a counter's rate per second since the previous snapshot, or undefined if the member
   * restarted and its counters were reset.
   */
  const rate = ({ member, view }: MemberView, read: (view: api.MemberStatusView) => number) => {
    const then = before?.members.find((row) => row.member.name === member.name)?.view;
    if (view === undefined || then === undefined || view.uptimeMs <= then.uptimeMs)
      return undefined;
    return (1_000 * (read(view) - read(then))) / (view.uptimeMs - then.uptimeMs);
  };
  const whole = (value: number | undefined, unit = ''): string =>
    value === undefined ? '' : `${Math.round(value)}${unit}`;
  const cpu = (row: MemberView) => rate(row, ({ cpuMs }) => cpuMs / 10);
  return [
    { title: 'REQ/S', value: (row) => whole(rate(row, (view) => view.requests)), align: 'right' },
    { title: 'SLOWEST', value: ({ view }) => whole(view?.longestRequestMs, 'ms'), align: 'right' },
    { title: 'CPU', value: (row) => whole(cpu(row), '%'), align: 'right' },
  ];
}

function eventLine(event: PastEvent, now: number): string {
  return printable(
    `${describeTime(event.time, now)}  ${pad(kindOf(event), 10)}  ${describeEvent(event)}`,
  );
}

/**
 * Escape sequence that switches to the alternate screen, hides the cursor and disables line
 * wrapping.
 */
const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l';
const LEAVE = '\x1b[?7h\x1b[?25h\x1b[?1049l';
const HOME = '\x1b[H';
const CLEAR_LINE = '\x1b[K';
const CLEAR_REST = '\x1b[J';
/**
 * Keys that quit the live view. Ctrl-C and Ctrl-D are included because a terminal in raw mode sends
 * no signals.
 */
const ENDS = ['q', 'Q', '\x03', '\x04'];

export class Screen {
  readonly #out: NodeJS.WriteStream;
  readonly #keys: NodeJS.ReadStream;
  readonly #restore = (): void => void this.#out.write(LEAVE);
  readonly #ended = new AbortController();
  readonly #ignoreSignals: () => void;

  constructor(out: NodeJS.WriteStream, keys: NodeJS.ReadStream) {
    this.#out = out;
    this.#keys = keys;
    out.write(ENTER);
    // Restore the terminal's cursor however the process exits. Signals need their own handlers,
    // because an unhandled signal terminates the process without an 'exit' event.
    process.once('exit', this.#restore);
    this.#ignoreSignals = onSignals(endingSignals(), () => this.#ended.abort());
    if (!keys.isTTY) return;
    keys.setRawMode(true).resume();
    keys.on('data', this.#press);
  }

  /** Aborts when the user presses q, or when the process receives a termination signal. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  draw(lines: readonly string[]): void {
    // Some terminals report a height of 0, meaning unknown.
    const shown = lines.slice(0, this.#out.rows || undefined);
    const text = shown.map((line) => `${line}${CLEAR_LINE}`).join('\r\n');
    this.#out.write(`${HOME}${text}${CLEAR_REST}`);
  }

  close(): void {
    process.off('exit', this.#restore);
    this.#ignoreSignals();
    this.#restore();
    if (!this.#keys.isTTY) return;
    this.#keys.off('data', this.#press).pause();
    this.#keys.setRawMode(false);
  }

  readonly #press = (key: Buffer): void => {
    const keys = key.toString('latin1');
    if (ENDS.some((end) => keys.includes(end))) this.#ended.abort();
  };
}

/**
 * How long the list of unhealthy services is reused. Members scan every instance to compute it,
 * which is too expensive on each refresh for a large catalog.
 */
const UNHEALTHY_AGE_MS = 10_000;

type Counts = Readonly<Record<api.CallerState, number>>;

export interface TopFacts extends Picture {
  /** The unhealthy services, or undefined if they could not be fetched. */
  readonly unhealthy: readonly api.ServiceSummary[] | undefined;
  /**
   * Time at which `unhealthy` was fetched. This and `now` are in milliseconds since the Unix epoch.
   */
  readonly unhealthyAt: number;
  /**
   * Number of callers by state, or undefined if any reachable member failed to report its counts.
   */
  readonly callers: Counts | undefined;
  readonly events: readonly PastEvent[];
  readonly now: number;
}

/**
 * Fetches the data for one refresh of the status screen. `previous` is the last snapshot, if there
 * is one.
 */
async function look(client: api.Client, before?: TopFacts): Promise<TopFacts> {
  const { standing, members } = await readPicture(client);
  const alive = members.filter((row) => !isAbsent(row));
  const { hasQuorum } = standing;
  const now = Date.now();
  const isFresh = before?.unhealthy !== undefined && now - before.unhealthyAt < UNHEALTHY_AGE_MS;
  const [unhealthy, events, callers] = await Promise.all([
    isFresh && hasQuorum ? before.unhealthy : readUnhealthy(client, hasQuorum),
    readPast(client, now - EVENTS_SINCE_MS).then(
      (past) => past.events,
      () => [],
    ),
    Promise.all(alive.map(({ member }) => countsAt(client, member))),
  ]);
  return {
    standing,
    members,
    unhealthy,
    unhealthyAt: isFresh ? before.unhealthyAt : now,
    callers: sumOf(callers),
    events,
    now,
  };
}

async function countsAt(
  client: api.Client,
  member: api.MemberSummary,
): Promise<Counts | undefined> {
  const ask = (to: api.MemberCallOptions) => client.admin.diagnosis.callers({ ...to, limit: 1 });
  return askMember(member, ask).then(
    ({ counts }) => counts,
    () => undefined,
  );
}

function sumOf(all: readonly (Counts | undefined)[]): Counts | undefined {
  const told = all.filter((counts) => counts !== undefined);
  if (told.length === 0 || told.length < all.length) return undefined;
  const sum = (state: api.CallerState) => told.reduce((total, one) => total + one[state], 0);
  return { current: sum('current'), behind: sum('behind'), stale: sum('stale') };
}
