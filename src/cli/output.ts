/**
 * All terminal output of the CLI. Results go to stdout. Diagnostics such as progress, hints and
 * registration status go to stderr, so that pipes carry only results.
 */

import { styleText } from 'node:util';
import type { InstanceState } from '../common/model/instance.js';
import { getCommandDeps } from './command-deps.js';
import { type DataFormat, isDataFormat, type Output } from './option-parsers.js';

type Style = 'red' | 'green' | 'yellow' | 'cyan' | 'dim' | 'bold';

/**
 * Returns whether to use colors on a stream. By default only terminals get them; NO_COLOR and
 * FORCE_COLOR override that, as is conventional.
 */
function supportsColor(stream: NodeJS.WriteStream): boolean {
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
  return supportsColor(stream) ? styleText(style, text, { validateStream: false }) : text;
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

/**
 * Colors a member's role: the leader is green, followers and learners are plain, and any other
 * state is red.
 */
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
  health: 'yellow',
  warning: 'yellow',
  error: 'red',
  leader: 'cyan',
  stale: 'red',
};

export function paintEvent(text: string, type: string): string {
  const style = EVENT_STYLES[type];
  return style === undefined ? text : paint(style, text);
}

/**
 * Prints a line to stdout. Invisible characters are escaped only on a terminal; a pipe gets the
 * exact text, because the next command may use the names in it.
 */
export function printLine(line: string): void {
  getCommandDeps().write('stdout', `${process.stdout.isTTY ? escapeHidden(line) : line}\n`);
}

/**
 * Prints a line that contains untrusted text. Control characters are always escaped, so that they
 * cannot affect the terminal.
 */
export function printText(text: string): void {
  printLine(printable(text));
}

/** Prints a single value as one line of JSON or one YAML document. */
export async function printObject(value: unknown, format: DataFormat): Promise<void> {
  if (format === 'json') printLine(formatJson(value));
  else getCommandDeps().write('stdout', await formatYaml(value));
}

/** Prints `value` if `output` is JSON or YAML, and otherwise its description in `lines`. */
export async function printResult(
  value: object,
  output: Output,
  lines: readonly string[],
): Promise<void> {
  if (isDataFormat(output)) return printObject(value, output);
  for (const line of lines) printText(line);
}

/**
 * Prints a list as a YAML sequence, or as a JSON array with one element per line, which suits both
 * `jq` and `grep`.
 */
export async function printList(rows: readonly unknown[], format: DataFormat): Promise<void> {
  if (format === 'yaml') return printObject(rows, format);
  const lines = rows.map((row) => `  ${formatJson(row)}`);
  printLine(lines.length === 0 ? '[]' : `[\n${lines.join(',\n')}\n]`);
}

export interface Listing<Row> {
  /** Converts a row to its JSON or YAML representation. */
  readonly row: (row: Row) => unknown;
  readonly columns: readonly Column<Row>[];
  /** Additional columns for `-o wide`. */
  readonly wide?: readonly Column<Row>[];
  /** Returns the row's name for `-o name`, if the command supports that format. */
  readonly name?: (row: Row) => string;
}

/** Prints rows in the output format that the user selected. */
export async function printRows<Row>(
  rows: readonly Row[],
  output: Output,
  { row, columns, wide = [], name }: Listing<Row>,
): Promise<void> {
  if (isDataFormat(output)) return printList(rows.map(row), output);
  const isWide = output === 'wide';
  if (output !== 'name') printTable(isWide ? [...columns, ...wide] : columns, rows, isWide);
  else for (const item of rows) printLine(name!(item));
}

/** Prints name/value pairs, one per line. */
export function printFields(fields: readonly (readonly [string, string])[]): void {
  for (const line of renderFields(fields)) printLine(line);
}

/** Prints one event of a stream, as a line of JSON or as a separate YAML document. */
export async function printEvent(event: unknown, format: DataFormat): Promise<void> {
  if (format === 'json') printLine(formatJson(event));
  else getCommandDeps().write('stdout', `---\n${await formatYaml(event)}`);
}

/** Writes raw bytes to stdout. Resolves when they have been flushed. */
export function writeBytes(data: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    process.stdout.write(data, (error) => (error ? reject(error) : resolve()));
  });
}

/**
 * Prints a table. Free-text columns are truncated to the terminal width, with a note on stderr,
 * unless `noTruncation` is set. Other columns are never truncated.
 */
export function printTable<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  noTruncation = false,
): void {
  const hasText = columns.some(({ isText }) => isText);
  const width =
    process.stdout.isTTY && hasText && !noTruncation ? process.stdout.columns : undefined;
  const [header, ...lines] = renderTable(columns, rows, { width });
  printLine(paint('dim', header!));
  for (const line of lines) printLine(line);
  const isTruncated =
    width !== undefined && renderTable(columns, rows).slice(1).join() !== lines.join();
  if (isTruncated) note(`truncated to ${width} columns: use -o wide to see everything`);
}

/** Prints a diagnostic line to stderr, separate from the command's results. */
export function note(line: string): void {
  getCommandDeps().write('stderr', `${escapeHidden(line)}\n`);
}

export function printFailure(message: string, hint: string): void {
  if (message !== '') note(`${paint('red', 'error:', process.stderr)} ${printableError(message)}`);
  if (hint !== '') note(`  ${paint('dim', 'hint:', process.stderr)} ${printableError(hint)}`);
}

/**
 * Installs the error handlers for stdout and stderr. If the reader of stdout goes away
 * (`| head -1`), the process exits quietly like any Unix filter; any other write error is a
 * failure. Errors on stderr are ignored, because a wrapped command may still be running.
 */
export function handleOutputErrors(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') process.exit(0);
    printFailure(
      `cannot write the output: ${error.message}`,
      'check where standard output is redirected',
    );
    process.exit(1);
  });
  process.stderr.on('error', () => {});
}

export interface Column<Row> {
  readonly title: string;
  readonly value: (row: Row) => string;
  /**
   * Colors a cell. It is applied after padding, so that color codes do not affect column widths.
   */
  readonly paint?: (text: string, row: Row) => string;
  readonly align?: 'right';
  /**
   * Marks a free-text column. If a table has any, only those are truncated to fit, because
   * truncated names, addresses and numbers are useless.
   */
  readonly isText?: true;
}

const COLUMN_GAP = '  ';
/** Minimum width of a truncated column. Anything narrower would be unreadable. */
const COLUMN_WIDTH_MIN = 8;

/**
 * Renders a table in the style of kubectl. Control characters in untrusted values, such as tags and
 * addresses, are escaped.
 */
export function renderTable<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  { width: terminalWidth }: { readonly width?: number | undefined } = {},
): string[] {
  const cells = rows.map((row) => columns.map((column) => printable(column.value(row)) || '-'));
  const widths = columns.map((column, columnIndex) =>
    Math.max(displayWidth(column.title), ...cells.map((line) => displayWidth(line[columnIndex]!))),
  );
  shrinkColumns(widths, columns, terminalWidth);
  const header = columns.map((column, columnIndex) =>
    pad(column.title, widths[columnIndex]!, column.align),
  );
  const body = cells.map((line, rowIndex) =>
    columns.map((column, columnIndex) => {
      const text = pad(line[columnIndex]!, widths[columnIndex]!, column.align);
      return column.paint === undefined ? text : column.paint(text, rows[rowIndex]!);
    }),
  );
  return [header, ...body].map((line) => line.join(COLUMN_GAP).trimEnd());
}

/** Renders name/value pairs, one per line, with the values aligned. */
export function renderFields(fields: readonly (readonly [string, string])[]): string[] {
  const width = Math.max(0, ...fields.map(([name]) => displayWidth(name)));
  return fields.map(([name, value]) => `${pad(name, width)}${COLUMN_GAP}${printable(value)}`);
}

/**
 * Escapes control characters and bidirectional overrides, so that untrusted text such as a tag
 * cannot manipulate the terminal.
 */
export function printable(text: string): string {
  return text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (character) => {
    return `\\u${character.codePointAt(0)!.toString(16).padStart(4, '0')}`;
  });
}

/** Escapes control characters in multi-line text, keeping the line breaks. */
export function printableLines(text: string): string {
  return text.split('\n').map(printable).join('\n');
}

/**
 * Matches the password in a URL such as zk://USER:PASSWORD@HOST, whichever characters it contains.
 */
const URL_PASSWORD = /(\/\/[^\s:@/]*):\S*@/g;

/**
 * Escapes an error message and redacts passwords in URLs. Messages may quote user input, and they
 * often end up in logs.
 */
export function printableError(text: string): string {
  return printableLines(text.replace(URL_PASSWORD, '$1:•••@'));
}

/** Pads or truncates `text` to exactly `width` terminal columns. */
export function pad(text: string, width: number, align?: 'right'): string {
  const truncatedText = truncate(text, width);
  const fill = ' '.repeat(width - displayWidth(truncatedText));
  return align === 'right' ? fill + truncatedText : truncatedText + fill;
}

const ZERO_WIDTH = /^\p{Mark}$/u;
const WIDE_CHARACTER =
  /^[\p{Emoji_Presentation}\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6]$/u;

export function displayWidth(text: string): number {
  let width = 0;
  for (const character of text) width += characterWidth(character);
  return width;
}

function characterWidth(character: string): number {
  if (character <= '~') return 1;
  if (ZERO_WIDTH.test(character)) return 0;
  return WIDE_CHARACTER.test(character) ? 2 : 1;
}

function truncate(text: string, width: number): string {
  if (displayWidth(text) <= width) return text;
  let prefix = '';
  let usedWidth = 0;
  for (const character of text) {
    usedWidth += characterWidth(character);
    if (usedWidth > width - 1) break;
    prefix += character;
  }
  return `${prefix}…`;
}

/**
 * Narrows the widest column repeatedly until the table fits the terminal or no column can shrink
 * further. Does nothing if the output is not a terminal.
 */
function shrinkColumns(
  widths: number[],
  columns: readonly { readonly isText?: true }[],
  terminalWidth: number | undefined,
): void {
  if (terminalWidth === undefined) return;
  const hasText = columns.some(({ isText }) => isText);
  const canTruncate = widths.map(
    (_, columnIndex) => !hasText || columns[columnIndex]!.isText === true,
  );
  let excessWidth =
    widths.reduce((sum, width) => sum + width + COLUMN_GAP.length, -COLUMN_GAP.length) -
    terminalWidth;
  while (excessWidth > 0) {
    const maxColumnWidth = Math.max(...widths.filter((_, columnIndex) => canTruncate[columnIndex]));
    if (maxColumnWidth <= COLUMN_WIDTH_MIN) return;
    widths[
      widths.findIndex((width, columnIndex) => canTruncate[columnIndex] && width === maxColumnWidth)
    ] = maxColumnWidth - 1;
    excessWidth--;
  }
}

/**
 * Invisible characters to escape in JSON and YAML output, because it may be displayed on a
 * terminal. Parsers still decode the original text. Characters below U+0020 are not listed, because
 * both formats already escape them.
 */
const INVISIBLE_CHARACTER = /[\u007f-\u009f\p{Cf}\p{Zl}\p{Zp}]/u;
const ALL_INVISIBLE_CHARACTERS = new RegExp(INVISIBLE_CHARACTER, 'gu');

/**
 * Serializes a value as JSON with invisible characters escaped. `indent` works as in
 * `JSON.stringify`.
 */
export function formatJson(value: unknown, indent?: number): string {
  return escapeHidden(JSON.stringify(value, undefined, indent));
}

/**
 * Replaces invisible characters in JSON or plain text with `\uXXXX` escapes. A character above
 * U+FFFF becomes a surrogate pair, because JSON has no longer escape.
 */
export function escapeHidden(text: string): string {
  return text.replace(ALL_INVISIBLE_CHARACTERS, (character) =>
    Array.from({ length: character.length }, (_, i) =>
      formatEscape('u', character.charCodeAt(i), 4),
    ).join(''),
  );
}

/**
 * Serializes a value as YAML, loading the YAML library on demand. Long lines are never folded, so
 * that `grep` sees complete values.
 */
async function formatYaml(value: unknown): Promise<string> {
  const { Document, Scalar, visit } = await import('yaml');
  const document = new Document(value, { aliasDuplicateObjects: false });
  visit(document, {
    Scalar: (_, node) => {
      // Force double quotes, because YAML interprets escape sequences only in double-quoted
      // strings.
      if (typeof node.value === 'string' && INVISIBLE_CHARACTER.test(node.value))
        node.type = Scalar.QUOTE_DOUBLE;
    },
  });
  return document.toString({ lineWidth: 0 }).replace(ALL_INVISIBLE_CHARACTERS, (character) => {
    return formatEscape('U', character.codePointAt(0)!, 8);
  });
}

function formatEscape(letter: 'u' | 'U', code: number, digits: number): string {
  return `\\${letter}${code.toString(16).padStart(digits, '0')}`;
}
