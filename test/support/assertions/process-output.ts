/** Extracts the parts of a process's output that tests can match without pinning its wording. */
import { redact } from './redact.js';

/**
 * Patterns for the `values` of `normalizeOutput`: member names, which depend on an election, and
 * measured durations.
 */
export const MEMBER_NAME = /\br\d\b/g;
export const DURATION = /\b(?:\d+(?:\.\d+)? ?(?:ms|s|m|h))+\b/g;
/** Matches the user, host and principal that the audit log records for a command. */
export const OPERATOR = /[\w.-]+@[\w.-]+(?: as [\w:.]*\w)?/g;

/** Like `redact`, and also replaces revisions, sessions, their labels, ports and short times. */
export function normalizeOutput(output = '', values: Parameters<typeof redact>[1] = {}): string {
  return redact(output, values)
    .replace(/\b(rev|revision) \d+/g, '$1 <revision>')
    .replace(/\bpid \d+ on [\w.-]+/g, 'pid <pid> on <host>')
    .replace(/\b0x[0-9a-f]+/g, '<session>')
    .replace(/127\.0\.0\.1:\d{4}\b/g, '127.0.0.1:<port>')
    .replace(/\b\d\d:\d\d\b/g, '<time>')
    .trimEnd();
}

/** Returns the integers in `text`, in order. Digits within a name such as `r1` are ignored. */
export function extractNumbers(text = ''): number[] {
  return (text.match(/\b\d+\b/g) ?? []).map(Number);
}

/** Returns the JSON records in a member's log that have this `event`. */
export function logRecords(log: string, event: string): Record<string, unknown>[] {
  // The first line may be truncated, and the last one incomplete.
  return log
    .split('\n')
    .filter((line) => line.startsWith('{"level"') && line.endsWith('}'))
    .map((line) => JSON.parse(line) as Record<string, unknown>)
    .filter((record) => record.event === event);
}

/** Returns the `event` of every record in a member's log. */
export function logEvents(log: string): string[] {
  return [...log.matchAll(/"event":"([^"]+)"/g)].map((match) => match[1]!);
}

/** Returns a member's output other than its JSON log, which is the error that it exited with. */
export function exitMessage(log: string): string {
  return log
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('{') && !line.startsWith('ready '))
    .join('\n');
}
