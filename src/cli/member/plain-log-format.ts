/**
 * Formats JSON log records as plain lines for a terminal:
 * `12:04:09.113 warn  r1 message key=value`.
 */
import { printable, printableLines } from '../output.js';

/**
 * Formats one log line. Anything that is not a JSON log record, such as a stack trace or a Node.js
 * warning, is returned unchanged.
 */
export function formatPlainLogLine(line: string): string {
  const record = parseLogRecord(line);
  if (record === undefined) return line;
  const { time, level, member, msg, err, ...fields } = record;
  const timeOfDay = String(time).slice(11, 23);
  const fieldTexts = Object.entries(fields).map(
    ([key, value]) => ` ${key}=${JSON.stringify(value)}`,
  );
  const stack = (err as { stack?: string } | undefined)?.stack;
  const prefix = `${timeOfDay} ${String(level).padEnd(5)} ${member} ${msg}`;
  const escapedLine = printable(`${prefix}${fieldTexts.join('')}`);
  return stack === undefined ? escapedLine : `${escapedLine}\n${printableLines(stack)}`;
}

function parseLogRecord(line: string): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null && 'msg' in value ? { ...value } : undefined;
  } catch {
    return undefined;
  }
}
