/**
 * Creates the logger of a member or an agent. It writes to stderr: JSON lines by default, and plain
 * text if stderr is a terminal.
 */
import { pino } from 'pino';
import { BufferingLogger } from '../../common/model/log-buffer.js';
import { escapeHidden } from '../output.js';
import type { MemberOptions } from './config/settings.js';
import { formatPlainLogLine } from './plain-log-format.js';

export function createLogger(
  { name, logLevel }: Pick<MemberOptions, 'name' | 'logLevel'>,
  role: 'member' | 'agent' = 'member',
): BufferingLogger {
  const pinoOptions = {
    level: logLevel,
    base: { [role]: name },
    timestamp: pino.stdTimeFunctions.isoTime,
    // Escape invisible characters, because log lines contain client-supplied names and are read in
    // terminals.
    hooks: { streamWrite: escapeHidden },
    formatters: { level: (label: string) => ({ level: label }) },
  };
  // Write synchronously, so that the last log lines of a crashing member are not lost.
  const stderr = pino.destination({ dest: 2, sync: true });
  const destination = process.stderr.isTTY
    ? { write: (line: string) => stderr.write(`${formatPlainLogLine(line)}\n`) }
    : stderr;
  return new BufferingLogger(pino(pinoOptions, destination), Date.now);
}
