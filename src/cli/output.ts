/**
 * The only place that writes to the terminal. Results go to stdout, everything about the run itself
 * (progress, remedies, what a registrar does) to stderr, so that pipes carry results alone.
 */
import { styleText } from 'node:util';
import type { InstanceState } from '../model/instance.js';
import { type DataFormat, isDataFormat, type Output } from './parse.js';

type Style = 'red' | 'green' | 'yellow' | 'cyan' | 'dim' | 'bold';

/** Whether colours help: a terminal that wants them. FORCE_COLOR and NO_COLOR win, as everywhere. */
function wantsColour(stream: NodeJS.WriteStream): boolean {
  const { NO_COLOR, FORCE_COLOR, TERM } = process.env;
  if (NO_COLOR !== undefined && NO_COLOR !== '') return false;
  if (FORCE_COLOR !== undefined) return FORCE_COLOR !== '0' && FORCE_COLOR !== 'false';
  return stream.isTTY === true && TERM !== 'dumb';
}

export function paint(
  style: Style,
  text: string,
  stream: NodeJS.WriteStream = process.stdout,
): string {
  return wantsColour(stream) ? styleText(style, text, { validateStream: false }) : text;
}

const STATE_STYLES: Readonly<Record<InstanceState | 'SUSPECT', Style>> = {
  STARTING: 'cyan',
  UP: 'green',
  DRAINING: 'yellow',
  DOWN: 'red',
  SUSPECT: 'yellow',
};

export function paintState(text: string, state: InstanceState | 'SUSPECT'): string {
  return paint(STATE_STYLES[state], text);
}

/** leader, follower…; whatever does not take part is red. */
export function paintRole(text: string, role: string): string {
  if (role === 'leader') return paint('green', text);
  return role === 'follower' || role === 'learner' ? text : paint('red', text);
}

const EVENT_STYLES: Readonly<Record<string, Style>> = {
  join: 'green',
  change: 'yellow',
  leave: 'red',
  joined: 'green',
  lost: 'red',
  warning: 'yellow',
  error: 'red',
  leader: 'cyan',
  stale: 'red',
};

export function paintEvent(text: string, type: string): string {
  const style = EVENT_STYLES[type];
  return style === undefined ? text : paint(style, text);
}

/** A pipe gets it as it is: names may be for the next command. */
export function printLine(line: string): void {
  process.stdout.write(`${process.stdout.isTTY ? escapeHidden(line) : line}\n`);
}

/** What others wrote is in it, and must not drive whatever shows it. */
export function printText(text: string): void {
  printLine(printable(text));
}

/** One thing: a line of JSON, or one YAML document. */
export async function printObject(value: unknown, format: DataFormat): Promise<void> {
  if (format === 'json') printLine(jsonText(value));
  else process.stdout.write(await yamlText(value));
}

/** A list as one JSON array, an element a line (`jq` and `grep` both like it), or as one YAML sequence. */
export async function printList(rows: readonly unknown[], format: DataFormat): Promise<void> {
  if (format === 'yaml') return printObject(rows, format);
  const lines = rows.map((row) => `  ${jsonText(row)}`);
  printLine(lines.length === 0 ? '[]' : `[\n${lines.join(',\n')}\n]`);
}

export interface Listing<Row> {
  /** As programs read it. */
  readonly row: (row: Row) => unknown;
  readonly columns: readonly Column<Row>[];
  /** Further ones of `-o wide`. */
  readonly wide?: readonly Column<Row>[];
  /** What `-o name` prints of it, where there is that. */
  readonly name?: (row: Row) => string;
}

/** In whichever format was asked for. */
export async function printRows<Row>(
  rows: readonly Row[],
  output: Output,
  { row, columns, wide = [], name }: Listing<Row>,
): Promise<void> {
  if (isDataFormat(output)) return printList(rows.map(row), output);
  const isWide = output === 'wide';
  if (output !== 'name') printTable(isWide ? [...columns, ...wide] : columns, rows, isWide);
  else for (const each of rows) printLine(name!(each));
}

/** Names and values, one a line. */
export function printFields(fields: readonly (readonly [string, string])[]): void {
  for (const line of renderFields(fields)) printLine(line);
}

/** One of a stream: a line of JSON, or a YAML document of its own. */
export async function printEvent(event: unknown, format: DataFormat): Promise<void> {
  if (format === 'json') printLine(jsonText(event));
  else process.stdout.write(`---\n${await yamlText(event)}`);
}

/** Data as it is, byte for byte. Resolves when the reader has taken it. */
export function writeBytes(data: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    process.stdout.write(data, (error) => (error ? reject(error) : resolve()));
  });
}

/** Free text is cut to the terminal, and that is said; nothing else is. `whole`: not even that. */
export function printTable<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  whole = false,
): void {
  const hasText = columns.some(({ isText }) => isText);
  const width = process.stdout.isTTY && hasText && !whole ? process.stdout.columns : undefined;
  const [header, ...lines] = renderTable(columns, rows, { width });
  printLine(paint('dim', header!));
  for (const line of lines) printLine(line);
  const isCut = width !== undefined && renderTable(columns, rows).slice(1).join() !== lines.join();
  if (isCut) note(`cut to ${width} columns: use -o wide to see everything`);
}

/** About the run, not its result. */
export function note(line: string): void {
  process.stderr.write(`${escapeHidden(line)}\n`);
}

export function printFailure(message: string, hint: string): void {
  if (message !== '') note(`${paint('red', 'error:', process.stderr)} ${printableError(message)}`);
  if (hint !== '') note(`  ${paint('dim', 'hint:', process.stderr)} ${printableError(hint)}`);
}

/**
 * A reader that went away (`| head -1`) ends us quietly, as it ends any filter; a result that cannot be
 * written is a failure. Nobody listening to what is said of the run changes nothing: COMMAND may run still.
 */
export function endWithoutReader(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') process.exit(0);
    printFailure(
      `the result cannot be written: ${error.message}`,
      'check where standard output goes',
    );
    process.exit(1);
  });
  process.stderr.on('error', () => {});
}

export interface Column<Row> {
  readonly title: string;
  readonly value: (row: Row) => string;
  /** Applied after padding, so that colours never disturb the columns. */
  readonly paint?: (text: string, row: Row) => string;
  readonly align?: 'right';
  /** Free text: where there is any, it alone is cut to fit. Names, addresses and numbers are of use only whole. */
  readonly isText?: true;
}

const GAP = '  ';
/** A column is cut no narrower than this: less tells nobody anything. */
const COLUMN_WIDTH_MIN = 8;

/** As kubectl prints them. What others wrote (tags, addresses) never reaches the terminal as control characters. */
export function renderTable<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  { width: terminal }: { readonly width?: number | undefined } = {},
): string[] {
  const cells = rows.map((row) => columns.map((column) => printable(column.value(row)) || '-'));
  const widths = columns.map((column, at) =>
    Math.max(displayWidth(column.title), ...cells.map((line) => displayWidth(line[at]!))),
  );
  shrink(widths, columns, terminal);
  const header = columns.map((column, at) => pad(column.title, widths[at]!, column.align));
  const body = cells.map((line, r) =>
    columns.map((column, at) => {
      const text = pad(line[at]!, widths[at]!, column.align);
      return column.paint === undefined ? text : column.paint(text, rows[r]!);
    }),
  );
  return [header, ...body].map((line) => line.join(GAP).trimEnd());
}

/** Name and value, one a line, values aligned. */
export function renderFields(fields: readonly (readonly [string, string])[]): string[] {
  const width = Math.max(0, ...fields.map(([name]) => displayWidth(name)));
  return fields.map(([name, value]) => `${pad(name, width)}${GAP}${printable(value)}`);
}

/** Control characters and direction overrides made visible: a tag must not drive the terminal. */
export function printable(text: string): string {
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (c) => {
    return `\\u${c.codePointAt(0)!.toString(16).padStart(4, '0')}`;
  });
}

/** The same for text of several lines. */
export function printableLines(text: string): string {
  return text.split('\n').map(printable).join('\n');
}

/** As in zk://USER:PASSWORD@HOST, whatever the password is made of. */
const PASSWORD = /(\/\/[^\s:@/]*):\S*@/g;

/** Of what somebody typed, which may hold a password: errors go into the logs of others. */
export function printableError(text: string): string {
  return printableLines(text.replace(PASSWORD, '$1:•••@'));
}

/** Fits `text` into exactly `width` columns. */
export function pad(text: string, width: number, align?: 'right'): string {
  const fitted = cut(text, width);
  const fill = ' '.repeat(width - displayWidth(fitted));
  return align === 'right' ? fill + fitted : fitted + fill;
}

const ZERO_WIDTH = /^\p{Mark}$/u;
const WIDE =
  /^[\p{Emoji_Presentation}\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6]$/u;

export function displayWidth(text: string): number {
  let width = 0;
  for (const character of text) width += characterWidth(character);
  return width;
}

function characterWidth(character: string): number {
  if (character <= '~') return 1;
  if (ZERO_WIDTH.test(character)) return 0;
  return WIDE.test(character) ? 2 : 1;
}

function cut(text: string, width: number): string {
  if (displayWidth(text) <= width) return text;
  let kept = '';
  let used = 0;
  for (const character of text) {
    used += characterWidth(character);
    if (used > width - 1) break;
    kept += character;
  }
  return `${kept}…`;
}

/** Takes from the widest column until the line fits or nothing more can go. Where the output is no terminal nothing is cut. */
function shrink(
  widths: number[],
  columns: readonly { readonly isText?: true }[],
  terminal: number | undefined,
): void {
  if (terminal === undefined) return;
  const hasText = columns.some(({ isText }) => isText);
  const mayCut = widths.map((_, at) => !hasText || columns[at]!.isText === true);
  let over = widths.reduce((sum, width) => sum + width + GAP.length, -GAP.length) - terminal;
  while (over > 0) {
    const widest = Math.max(...widths.filter((_, at) => mayCut[at]));
    if (widest <= COLUMN_WIDTH_MIN) return;
    widths[widths.findIndex((width, at) => mayCut[at] && width === widest)] = widest - 1;
    over--;
  }
}

/**
 * What programs read has them escaped, since a terminal may show it too: whoever parses it gets them as they were
 * written. Beside those below U+0020, which JSON and YAML escape by themselves.
 */
const HIDDEN = /[\u007f-\u009f\p{Cf}\p{Zl}\p{Zp}]/u;
const ALL_HIDDEN = new RegExp(HIDDEN, 'gu');

/** `indent`: for people, as of JSON.stringify. */
export function jsonText(value: unknown, indent?: number): string {
  return escapeHidden(JSON.stringify(value, undefined, indent));
}

/** Of a text that stands in JSON, or in nothing: there are no letters for more than sixteen bits. */
export function escapeHidden(text: string): string {
  return text.replace(ALL_HIDDEN, (character) =>
    Array.from({ length: character.length }, (_, i) =>
      escapeOf('u', character.charCodeAt(i), 4),
    ).join(''),
  );
}

/** Only who asks for YAML pays for it. Lines are never folded: `grep` sees whole values. */
async function yamlText(value: unknown): Promise<string> {
  const { Document, Scalar, visit } = await import('yaml');
  const document = new Document(value, { aliasDuplicateObjects: false });
  visit(document, {
    Scalar: (_, node) => {
      // Between other quotes an escape would stand for itself.
      if (typeof node.value === 'string' && HIDDEN.test(node.value))
        node.type = Scalar.QUOTE_DOUBLE;
    },
  });
  return document.toString({ lineWidth: 0 }).replace(ALL_HIDDEN, (character) => {
    return escapeOf('U', character.codePointAt(0)!, 8);
  });
}

function escapeOf(letter: 'u' | 'U', code: number, digits: number): string {
  return `\\${letter}${code.toString(16).padStart(digits, '0')}`;
}
