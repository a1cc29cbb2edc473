/** The log of a member: to stderr, as JSON for machines, as plain lines for a person at a terminal. */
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
    // What clients call themselves stands in it, and people read it in terminals.
    hooks: { streamWrite: escapeHidden },
    formatters: { level: (label: string) => ({ level: label }) },
  };
  // Synchronous: the last words of a failing member are the ones that matter.
  const file = pino.destination({ dest: 2, sync: true });
  const lines = process.stderr.isTTY
    ? { write: (line: string) => file.write(`${plainLogLine(line)}\n`) }
    : file;
  return new RecentLog(pino(settings, lines), Date.now);
}
