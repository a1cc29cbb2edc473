/**
 * The demo's display. On a terminal it redraws a table in place; otherwise it prints one plain line
 * per event. It only formats state and knows nothing about clusters or servers.
 */

import { stripVTControlCharacters } from 'node:util';
import type { InstanceState } from '../../common/model/instance.js';
import { type Column, paint, paintRole, paintState, renderTable } from '../output.js';

export interface MemberRow {
  readonly name: string;
  readonly role: string;
  readonly term: number;
  readonly applied: number;
  readonly pid: number | undefined;
}

export interface ServerRow {
  readonly name: string;
  /** The instance's state, or undefined if it is not registered. */
  readonly state: InstanceState | undefined;
  readonly perSecond: number;
  readonly ok: number;
  readonly failed: number;
}

export interface ScreenState {
  readonly members: readonly MemberRow[];
  readonly servers: readonly ServerRow[];
}

type RowPair = readonly [MemberRow | undefined, ServerRow | undefined];

const GONE = 'gone';
const toCell = (value: string | number | undefined) => (value === undefined ? ' ' : String(value));

const COLUMNS: readonly Column<RowPair>[] = [
  { title: 'MEMBER', value: ([member]) => toCell(member?.name) },
  {
    title: 'ROLE    ',
    value: ([member]) => toCell(member?.role),
    paint: (cell, [member]) => paintRole(cell, member?.role ?? ''),
  },
  { title: 'TERM', value: ([member]) => toCell(member?.term), align: 'right' },
  { title: 'APPLIED', value: ([member]) => toCell(member?.applied), align: 'right' },
  { title: 'PID    ', value: ([member]) => toCell(member?.pid) },
  { title: 'INSTANCE ', value: ([, server]) => toCell(server?.name) },
  {
    title: 'STATE   ',
    value: ([, server]) => (server === undefined ? ' ' : (server.state ?? GONE)),
    paint: (cell, [, server]) =>
      server?.state ? paintState(cell, server.state) : paint('dim', cell),
  },
  { title: 'REQ/S', value: ([, server]) => toCell(server?.perSecond), align: 'right' },
  { title: '    OK', value: ([, server]) => toCell(server?.ok), align: 'right' },
  { title: 'FAILED', value: ([, server]) => toCell(server?.failed), align: 'right' },
];

const KEYS_HELP = 'Keys: k kill the leader   s stop a server   q quit';
/**
 * Commands to try in another terminal. Each uses `--no`, because outside this directory npx would
 * otherwise download and run whatever npm package has that name.
 */
export const SUGGESTED_COMMANDS: readonly string[] = [
  'npx --no rollcall status',
  'npx --no rollcall watch hello',
  'npx --no rollcall register hello --port 8000 -- python3 -m http.server 8000 --bind 127.0.0.1',
];
const HINTS = [
  'Try in another terminal, in the same directory:',
  ...SUGGESTED_COMMANDS.map((line) => `  ${line}`),
];
const EVENTS_MAX = 8;
/** Number of screen lines that are not table rows, events or hints. */
const FRAME_LINES = 8;

export function renderStateTable(state: ScreenState, width?: number): string[] {
  const rows = Math.max(state.members.length, state.servers.length);
  const pairs = Array.from({ length: rows }, (_, i): RowPair => {
    return [state.members[i], state.servers[i]];
  });
  return renderTable(COLUMNS, pairs, { width });
}

export interface Screen {
  /** Prints a permanent line above the live area. */
  print(line: string): void;
  event(line: string): void;
  draw(state: ScreenState): void;
  /** Ends the display, optionally printing a final line below it. */
  close(line?: string): void;
}

export function createScreen(out: NodeJS.WriteStream): Screen {
  return out.isTTY ? new LiveScreen(out) : createPlainScreen(out);
}

function createPlainScreen(out: NodeJS.WriteStream): Screen {
  const writeLine = (message: string) => void out.write(`${message}\n`);
  return {
    print: writeLine,
    event: writeLine,
    draw: () => {},
    close: (finalLine) => finalLine && writeLine(finalLine),
  };
}

class LiveScreen implements Screen {
  readonly #out: NodeJS.WriteStream;
  readonly #events: string[] = [];
  /** Number of lines currently drawn, which the next redraw overwrites. */
  #drawnLines = 0;
  #state: ScreenState | undefined;

  constructor(out: NodeJS.WriteStream) {
    this.#out = out;
    out.write('\x1b[?25l');
  }

  print(line: string): void {
    this.#clear();
    this.#out.write(`${line}\n`);
    if (this.#state) this.draw(this.#state);
  }

  event(line: string): void {
    this.#events.push(line);
    if (this.#events.length > EVENTS_MAX) this.#events.shift();
    if (this.#state) this.draw(this.#state);
  }

  draw(state: ScreenState): void {
    this.#state = state;
    const [header, ...rows] = renderStateTable(state, this.#out.columns);
    const keys = paint('bold', KEYS_HELP, this.#out);
    const frameLines = FRAME_LINES + this.#countLines(HINTS);
    const freeLines = this.#out.rows - frameLines - rows.length;
    const events = freeLines > 0 ? this.#events.slice(-freeLines) : [];
    const lines = [
      '',
      paint('dim', header!, this.#out),
      ...rows,
      '',
      ...events,
      '',
      keys,
      ...HINTS,
    ];
    this.#clear();
    this.#out.write(lines.map((line) => `${line}\n`).join(''));
    this.#drawnLines = this.#countLines(lines);
  }

  /** Returns how many lines of the terminal these take, because long ones wrap. */
  #countLines(lines: readonly string[]): number {
    const width = this.#out.columns || Number.POSITIVE_INFINITY;
    const count = (line: string): number =>
      Math.ceil(stripVTControlCharacters(line).length / width);
    return lines.reduce((sum, line) => sum + Math.max(1, count(line)), 0);
  }

  /** Leaves the last frame on the screen and shows the cursor again. */
  close(line?: string): void {
    this.#state = undefined;
    this.#drawnLines = 0;
    this.#out.write(`${line === undefined ? '' : `\n${line}\n`}\x1b[?25h`);
  }

  #clear(): void {
    if (this.#drawnLines > 0) this.#out.write(`\x1b[${this.#drawnLines}A\r\x1b[J`);
    this.#drawnLines = 0;
  }
}

/** Control characters that quit the demo. In raw mode they arrive as keys instead of signals. */

const CTRL_C = '\x03';
const CTRL_D = '\x04';

/** Calls `onKey` for each key: as it is pressed on a terminal, or as it arrives from a pipe. */
export function readKeys(input: NodeJS.ReadStream, onKey: (key: string) => void) {
  const listener = (data: Buffer) => {
    for (const key of data.toString('utf8')) onKey(key === CTRL_C || key === CTRL_D ? 'q' : key);
  };
  if (input.isTTY) input.setRawMode(true);
  input.on('data', listener);
  // If stdin is missing or closed, the demo continues without keyboard input.
  input.on('error', () => {});
  return {
    close: () => {
      input.off('data', listener);
      if (input.isTTY) input.setRawMode(false);
      input.pause();
    },
  };
}
