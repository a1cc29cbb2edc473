/**
 * Creates a member's logger. It writes to stderr: JSON lines by default, and plain text if stderr
 * is a terminal.
 */
import { pino } from 'pino';
import { RecentLog } from '../../model/log-buffer.js';
import { escapeHidden } from '../output.js';
import type { MemberOptions } from './config/settings.js';
import { plainLogLine } from './plain-log.js';

export type MemberLogger = RecentLog;

export function createLogger({
  name,
  logLevel,
}: Pick<MemberOptions, 'name' | 'logLevel'>): MemberLogger {
  const settings = {
    level: logLevel,
    base: { member: name },
    timestamp: pino.stdTimeFunctions.isoTime,
    // Escape invisible characters, because log lines contain client-supplied names and are read in
    // terminals.
    hooks: { streamWrite: escapeHidden },
    formatters: { level: (label: string) => ({ level: label }) },
  };
  // Write synchronously, so that the last log lines of a crashing member are not lost.
  const file = pino.destination({ dest: 2, sync: true });
  const lines = process.stderr.isTTY
    ? { write: (line: string) => file.write(`${plainLogLine(line)}\n`) }
    : file;
  return new RecentLog(pino(settings, lines), Date.now);
}
