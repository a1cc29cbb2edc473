#!/usr/bin/env node
/**
 * Entry point of the CLI. Runs one command and converts any error into a message and an exit code.
 */
import { CommanderError } from 'commander';
import { askedEndpoints } from './context.js';
import { describeFailure, EXIT, Exit } from './errors.js';
import { endBy, keepIgnoringHangup } from './exec/signals.js';
import { ALL, asksForHelp, byPresentNames, checkHelpLine, plainHelp } from './help-line.js';
import { endWithoutReader, printFailure } from './output.js';
import { createProgram } from './program.js';

endWithoutReader();
keepIgnoringHangup();
const line = byPresentNames(plainHelp(process.argv.slice(2)));
const program = await createProgram(line);
try {
  const isHelp = asksForHelp(line);
  if (isHelp) checkHelpLine(program, line);
  await program.parseAsync(isHelp ? line.filter((word) => word !== ALL) : line, { from: 'user' });
} catch (error) {
  process.exitCode = report(error);
  if (error instanceof Exit && error.signal !== undefined) endBy(error.signal, error.code);
}

function report(error: unknown): number {
  // Commander has already printed its own message.
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
  const failure = describeFailure(error, askedEndpoints(program).join(', '));
  printFailure(failure.message, failure.hint);
  return failure.exitCode;
}
