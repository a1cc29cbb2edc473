/**
 * Creates the logger of a member or an agent. It writes to stderr: JSON lines by default, and plain
 * text if stderr is a terminal.
 */
import { fstatSync } from 'node:fs';
import { pino } from 'pino';
import { BufferingLogger } from '../../common/model/log-buffer.js';
import { escapeHidden } from '../output.js';
import { OutputQueue } from '../output-queue.js';
import { redirectStandardStream } from '../standard-streams.js';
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
  const stderr = queueStandardStreams();
  const destination = process.stderr.isTTY
    ? { write: (line: string) => stderr.write(`${formatPlainLogLine(line)}\n`) }
    : { write: (line: string) => stderr.write(line) };
  const logger = new BufferingLogger(pino(pinoOptions, destination), Date.now);
  stderr.onDropped = (lines) =>
    logger.warn(
      { event: 'log.dropped', lines },
      'log lines were dropped, because standard error was not read fast enough: check its reader',
    );
  return logger;
}

/** Keeps a stalled reader from stopping the process, and returns the queue of standard error. */
function queueStandardStreams(): OutputQueue {
  const stderr = new OutputQueue(2);
  redirectStandardStream(2, stderr);
  // The ready line often goes to the same pipe, which may already be full at a restart.
  const stdout = fstatSync(1);
  if (stdout.isFIFO() || stdout.isSocket()) redirectStandardStream(1, new OutputQueue(1));
  return stderr;
}
