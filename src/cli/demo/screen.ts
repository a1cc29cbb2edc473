/**
 * The demo's display. On a terminal it redraws a table in place; otherwise it prints one plain line
 * per event. It only formats state and knows nothing about clusters or servers.
 */
import type { InstanceState } from '../../model/instance.js';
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

export interface Picture {
  readonly members: readonly MemberRow[];
  readonly servers: readonly ServerRow[];
}

type Pair = readonly [MemberRow | undefined, ServerRow | undefined];

const GONE = 'gone';
const text = (value: string | number | undefined) => (value === undefined ? ' ' : String(value));

const COLUMNS: readonly Column<Pair>[] = [
  { title: 'MEMBER', value: ([m]) => text(m?.name) },
  {
    title: 'ROLE    ',
    value: ([m]) => text(m?.role),
    paint: (shown, [m]) => paintRole(shown, m?.role ?? ''),
  },
  { title: 'TERM', value: ([m]) => text(m?.term), align: 'right' },
  { title: 'APPLIED', value: ([m]) => text(m?.applied), align: 'right' },
  { title: 'PID    ', value: ([m]) => text(m?.pid) },
  { title: 'INSTANCE ', value: ([, s]) => text(s?.name) },
  {
    title: 'STATE   ',
    value: ([, s]) => (s === undefined ? ' ' : (s.state ?? GONE)),
    paint: (shown, [, s]) => (s?.state ? paintState(shown, s.state) : paint('dim', shown)),
  },
  { title: 'REQ/S', value: ([, s]) => text(s?.perSecond), align: 'right' },
  { title: '    OK', value: ([, s]) => text(s?.ok), align: 'right' },
  { title: 'FAILED', value: ([, s]) => text(s?.failed), align: 'right' },
];

const KEYS = 'Keys: k kill the leader   s stop a server   q quit';
/**
 * Commands to try in another terminal. Each uses `--no`, because outside this directory npx would
 * otherwise download and run whatever npm package has that name.
 */
export const PROPOSALS: readonly string[] = [
  'npx --no rollcall status',
  'npx --no rollcall watch hello',
  'npx --no rollcall register hello --port 8000 -- python3 -m http.server 8000',
];
const HINTS = ['Try in another terminal, in the same directory:', ...PROPOSALS.map((line) => `  ${line}`)];
const EVENTS_MAX = 8;
/** Number of screen lines that are neither table rows nor events. */
const FRAME_LINES = 12;

export function pictureLines(picture: Picture, width?: number): string[] {
  const rows = Math.max(picture.members.length, picture.servers.length);
  const pairs = Array.from({ length: rows }, (_, i): Pair => {
    return [picture.members[i], picture.servers[i]];
  });
  return renderTable(COLUMNS, pairs, { width });
}

export interface Screen {
  /** Prints a permanent line above the live area. */
  say(line: string): void;
  event(line: string): void;
  draw(picture: Picture): void;
  /** Ends the display, optionally printing a final line below it. */
  close(line?: string): void;
}

export function createScreen(out: NodeJS.WriteStream): Screen {
  return out.isTTY ? new LiveScreen(out) : plainScreen(out);
}

function plainScreen(out: NodeJS.WriteStream): Screen {
  const line = (what: string) => void out.write(`${what}\n`);
  return { say: line, event: line, draw: () => {}, close: (last) => last && line(last) };
}

class LiveScreen implements Screen {
  readonly #out: NodeJS.WriteStream;
  readonly #events: string[] = [];
  /** Number of lines currently drawn, which the next redraw overwrites. */
  #drawn = 0;
  #picture: Picture | undefined;

  constructor(out: NodeJS.WriteStream) {
    this.#out = out;
    out.write('\x1b[?25l');
  }

  say(line: string): void {
    this.#clear();
    this.#out.write(`${line}\n`);
    if (this.#picture) this.draw(this.#picture);
  }

  event(line: string): void {
    this.#events.push(line);
    if (this.#events.length > EVENTS_MAX) this.#events.shift();
    if (this.#picture) this.draw(this.#picture);
  }

  draw(picture: Picture): void {
    this.#picture = picture;
    const [header, ...rows] = pictureLines(picture, this.#out.columns);
    const room = this.#out.rows - FRAME_LINES - rows.length;
    const events = room > 0 ? this.#events.slice(-room) : [];
    const keys = paint('bold', KEYS, this.#out);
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
    this.#drawn = lines.length;
  }

  /** Leaves the last frame on the screen and shows the cursor again. */
  close(line?: string): void {
    this.#picture = undefined;
    this.#drawn = 0;
    this.#out.write(`${line === undefined ? '' : `\n${line}\n`}\x1b[?25h`);
  }

  #clear(): void {
    if (this.#drawn > 0) this.#out.write(`\x1b[${this.#drawn}A\r\x1b[J`);
    this.#drawn = 0;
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
