/**
 * Formats JSON log records as plain lines for a terminal:
 * `12:04:09.113 warn  r1 message key=value`.
 */
import { printable, printableLines } from '../output.js';

/**
 * Formats one log line. Anything that is not a JSON log record, such as a stack trace or a Node.js
 * warning, is returned unchanged.
 */
export function plainLogLine(line: string): string {
  const record = parse(line);
  if (record === undefined) return line;
  const { time, level, member, msg, err, ...fields } = record;
  const clock = String(time).slice(11, 23);
  const rest = Object.entries(fields).map(([key, value]) => ` ${key}=${JSON.stringify(value)}`);
  const stack = (err as { stack?: string } | undefined)?.stack;
  const lead = `${clock} ${String(level).padEnd(5)} ${member} ${msg}`;
  const shown = printable(`${lead}${rest.join('')}`);
  return stack === undefined ? shown : `${shown}\n${printableLines(stack)}`;
}

function parse(line: string): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null && 'msg' in value ? { ...value } : undefined;
  } catch {
    return undefined;
  }
}
