/**
 * Implements `rollcall status --watch`, a live view of the cluster that is redrawn periodically.
 * Without a terminal, it prints one snapshot as plain lines.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type * as api from '../../client/index.js';
import { describeEvent, getEventKind, type TimelineEvent } from '../../format/cluster-events.js';
import {
  type ClusterStatus,
  describeFailures,
  isAbsent,
  type MemberView,
} from '../../format/member-health.js';
import { describeTime } from '../../format/units.js';
import {
  callMember,
  readClusterStatus,
  readRecentEvents,
  readUnhealthy,
} from '../cluster-status.js';
import { onSignals, terminationSignals } from '../exec/signals.js';
import { type Column, pad, printable, printLine, renderTable } from '../output.js';
import { describeUnhealthy, getMemberColumns, USAGE_COLUMNS } from './member-columns.js';

/**
 * Maximum time between the two status samples from which request and CPU rates are computed, when
 * the output is not a terminal.
 */
const SAMPLE_INTERVAL_MS_MAX = 2_000;
const EVENTS_WINDOW_MS = 15 * 60_000;

/**
 * Redraws the cluster status until the user quits. Without a terminal, prints it once as plain
 * lines.
 */
export async function watchStatus(client: api.Client, intervalMs: number): Promise<void> {
  if (process.stdout.isTTY) return runLiveView(client, intervalMs);
  const firstSnapshot = await fetchStatus(client);
  await sleep(Math.min(intervalMs, SAMPLE_INTERVAL_MS_MAX));
  for (const line of renderStatus(await fetchStatus(client, firstSnapshot), firstSnapshot))
    printLine(line);
}

async function runLiveView(client: api.Client, intervalMs: number): Promise<void> {
  const { stdout, stdin } = process;
  const screen = new Screen(stdout, stdin);
  const { quitSignal: signal } = screen;
  // Close the client on quit, so that pending calls to unresponsive members do not delay the exit.
  signal.addEventListener('abort', () => void client.close(), { once: true });
  try {
    for (let previousSnapshot: StatusSnapshot | undefined; !signal.aborted; ) {
      const snapshot = await fetchStatus(client, previousSnapshot).catch((error: Error) => error);
      if (signal.aborted) return;
      if (snapshot instanceof Error)
        screen.draw([snapshot.message, '', 'retrying; press q to quit']);
      else {
        screen.draw(renderStatus(snapshot, previousSnapshot, stdout.rows || undefined));
        previousSnapshot = snapshot;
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
export function renderStatus(
  snapshot: StatusSnapshot,
  previousSnapshot: StatusSnapshot | undefined,
  height?: number,
): string[] {
  const { members, unhealthy, callers, now } = snapshot;
  const table = renderTable(
    [...getMemberColumns(members), ...USAGE_COLUMNS, ...getLoadColumns(previousSnapshot)],
    members,
  );
  const eventLinesMax = height === undefined ? EVENTS_MAX : height - FRAME_LINES - members.length;
  const visibleEvents = eventLinesMax > 0 ? snapshot.events.slice(-eventLinesMax) : [];
  return [
    `${formatHeadline(snapshot)}   ${describeTime(now, now)}`,
    '',
    ...table,
    '',
    `services ${describeServices(unhealthy)}`,
    `callers  ${describeCallers(callers)}`,
    '',
    ...visibleEvents.map((event) => formatEventLine(event, now)),
  ];
}

const UNKNOWN_TEXT = 'unknown';

function describeCallers(callers: StatusSnapshot['callers']): string {
  if (callers === undefined) return UNKNOWN_TEXT;
  return `${callers.current} current, ${callers.behind} behind, ${callers.stale} stale`;
}

function describeServices(unhealthy: StatusSnapshot['unhealthy']): string {
  if (unhealthy === undefined) return UNKNOWN_TEXT;
  return unhealthy.length === 0 ? 'all healthy' : describeUnhealthy(unhealthy).join('; ');
}

function formatHeadline({ reference, members }: StatusSnapshot): string {
  const failures = describeFailures(reference, members);
  if (!reference.hasQuorum) return `no quorum; ${failures}`;
  return `leader ${reference.leader}, term ${reference.term}; ${failures}`;
}

function getLoadColumns(
  previousSnapshot: StatusSnapshot | undefined,
): readonly Column<MemberView>[] {
  /**
   * Returns a counter's rate per second since the previous snapshot, or undefined if the member
   * restarted and its counters were reset.
   */
  const rate = (
    { member, view }: MemberView,
    readCounter: (view: api.MemberStatusView) => number,
  ) => {
    const previousView = previousSnapshot?.members.find(
      (row) => row.member.name === member.name,
    )?.view;
    if (view === undefined || previousView === undefined || view.uptimeMs <= previousView.uptimeMs)
      return undefined;
    return (
      (1_000 * (readCounter(view) - readCounter(previousView))) /
      (view.uptimeMs - previousView.uptimeMs)
    );
  };
  const formatRounded = (value: number | undefined, unit = ''): string =>
    value === undefined ? '' : `${Math.round(value)}${unit}`;
  const cpu = (row: MemberView) => rate(row, ({ cpuMs }) => cpuMs / 10);
  return [
    {
      title: 'REQ/S',
      value: (row) => formatRounded(rate(row, (view) => view.requests)),
      align: 'right',
    },
    {
      title: 'SLOWEST',
      value: ({ view }) => formatRounded(view?.longestRequestMs, 'ms'),
      align: 'right',
    },
    { title: 'CPU', value: (row) => formatRounded(cpu(row), '%'), align: 'right' },
  ];
}

function formatEventLine(event: TimelineEvent, now: number): string {
  return printable(
    `${describeTime(event.time, now)}  ${pad(getEventKind(event), 10)}  ${describeEvent(event)}`,
  );
}

/**
 * Escape sequence that switches to the alternate screen, hides the cursor and disables line
 * wrapping.
 */
const ENTER_ALT_SCREEN = '\x1b[?1049h\x1b[?25l\x1b[?7l';
const LEAVE_ALT_SCREEN = '\x1b[?7h\x1b[?25h\x1b[?1049l';
const CURSOR_HOME = '\x1b[H';
const CLEAR_LINE = '\x1b[K';
const CLEAR_REST = '\x1b[J';
/**
 * Keys that quit the live view. Ctrl-C and Ctrl-D are included because a terminal in raw mode sends
 * no signals.
 */
const QUIT_KEYS = ['q', 'Q', '\x03', '\x04'];

export class Screen {
  readonly #out: NodeJS.WriteStream;
  readonly #input: NodeJS.ReadStream;
  readonly #restore = (): void => void this.#out.write(LEAVE_ALT_SCREEN);
  readonly #quitController = new AbortController();
  readonly #removeSignalHandlers: () => void;

  constructor(out: NodeJS.WriteStream, input: NodeJS.ReadStream) {
    this.#out = out;
    this.#input = input;
    out.write(ENTER_ALT_SCREEN);
    // Restore the terminal's cursor however the process exits. Signals need their own handlers,
    // because an unhandled signal terminates the process without an 'exit' event.
    process.once('exit', this.#restore);
    this.#removeSignalHandlers = onSignals(terminationSignals(), () =>
      this.#quitController.abort(),
    );
    if (!input.isTTY) return;
    input.setRawMode(true).resume();
    input.on('data', this.#onKeyPress);
  }

  /** Aborts when the user presses q, or when the process receives a termination signal. */
  get quitSignal(): AbortSignal {
    return this.#quitController.signal;
  }

  draw(lines: readonly string[]): void {
    // Some terminals report a height of 0, meaning unknown.
    const visibleLines = lines.slice(0, this.#out.rows || undefined);
    const text = visibleLines.map((line) => `${line}${CLEAR_LINE}`).join('\r\n');
    this.#out.write(`${CURSOR_HOME}${text}${CLEAR_REST}`);
  }

  close(): void {
    process.off('exit', this.#restore);
    this.#removeSignalHandlers();
    this.#restore();
    if (!this.#input.isTTY) return;
    this.#input.off('data', this.#onKeyPress).pause();
    this.#input.setRawMode(false);
  }

  readonly #onKeyPress = (key: Buffer): void => {
    const keys = key.toString('latin1');
    if (QUIT_KEYS.some((quitKey) => keys.includes(quitKey))) this.#quitController.abort();
  };
}

/**
 * How long the list of unhealthy services is reused. Members scan every instance to compute it,
 * which is too expensive on each refresh for a large catalog.
 */
const UNHEALTHY_CACHE_MS = 10_000;

type CallerCounts = Readonly<Record<api.CallerState, number>>;

export interface StatusSnapshot extends ClusterStatus {
  /** The unhealthy services, or undefined if they could not be fetched. */
  readonly unhealthy: readonly api.ServiceSummary[] | undefined;
  /** When the list of unhealthy services was fetched, in Unix milliseconds. */
  readonly unhealthyAt: number;
  /**
   * Number of callers by state, or undefined if any reachable member failed to report its counts.
   */
  readonly callers: CallerCounts | undefined;
  readonly events: readonly TimelineEvent[];
  readonly now: number;
}

/**
 * Fetches the data for one refresh of the status screen. `previous` is the last snapshot, if there
 * is one.
 */
async function fetchStatus(
  client: api.Client,
  previousSnapshot?: StatusSnapshot,
): Promise<StatusSnapshot> {
  const { reference, members } = await readClusterStatus(client);
  const reachableMembers = members.filter((row) => !isAbsent(row));
  const { hasQuorum } = reference;
  const now = Date.now();
  const isFresh =
    previousSnapshot?.unhealthy !== undefined &&
    now - previousSnapshot.unhealthyAt < UNHEALTHY_CACHE_MS;
  const [unhealthy, events, callers] = await Promise.all([
    isFresh && hasQuorum ? previousSnapshot.unhealthy : readUnhealthy(client, hasQuorum),
    readRecentEvents(client, now - EVENTS_WINDOW_MS).then(
      (recent) => recent.events,
      () => [],
    ),
    Promise.all(reachableMembers.map(({ member }) => fetchCallerCounts(client, member))),
  ]);
  return {
    reference,
    members,
    unhealthy,
    unhealthyAt: isFresh ? previousSnapshot.unhealthyAt : now,
    callers: sumCallerCounts(callers),
    events,
    now,
  };
}

async function fetchCallerCounts(
  client: api.Client,
  member: api.MemberSummary,
): Promise<CallerCounts | undefined> {
  const request = (callOptions: api.MemberCallOptions) =>
    client.admin.diagnosis.callers({ ...callOptions, limit: 1 });
  return callMember(member, request).then(
    ({ counts }) => counts,
    () => undefined,
  );
}

function sumCallerCounts(
  countsByMember: readonly (CallerCounts | undefined)[],
): CallerCounts | undefined {
  const reportedCounts = countsByMember.filter((counts) => counts !== undefined);
  if (reportedCounts.length === 0 || reportedCounts.length < countsByMember.length)
    return undefined;
  const sum = (state: api.CallerState) =>
    reportedCounts.reduce((total, memberCounts) => total + memberCounts[state], 0);
  return { current: sum('current'), behind: sum('behind'), stale: sum('stale') };
}
