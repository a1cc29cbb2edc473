#!/usr/bin/env node
/**
 * Entry point of the CLI. Runs one command and converts any error into a message and an exit code.
 */
import { CommanderError } from 'commander';
import { rejectInvalidUtf8 } from './argument-encoding.js';
import { resolveEndpoints } from './command-helpers.js';
import { describeFailure, EXIT, Exit } from './errors.js';
import { exitWithSignal, keepIgnoringHangup } from './exec/signals.js';
import { ALL_FLAG, hasHelpFlag, normalizeHelpCommand, validateHelpArgs } from './help.js';
import { handleOutputErrors, printFailure } from './output.js';
import { createProgram } from './program.js';
import { replaceStandardStreams } from './standard-streams.js';
import { rejectConvertedPaths } from './windows.js';

replaceStandardStreams();
handleOutputErrors();
keepIgnoringHangup();
const args = normalizeHelpCommand(process.argv.slice(2));
const program = await createProgram(args);
try {
  rejectConvertedPaths(args);
  rejectInvalidUtf8(args);
  const isHelp = hasHelpFlag(args);
  if (isHelp) validateHelpArgs(program, args);
  await program.parseAsync(isHelp ? args.filter((arg) => arg !== ALL_FLAG) : args, {
    from: 'user',
  });
} catch (error) {
  process.exitCode = reportError(error);
  if (error instanceof Exit && error.signal !== undefined) exitWithSignal(error.signal, error.code);
}

function reportError(error: unknown): number {
  // Commander has already printed its own message.
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage;
  const failure = describeFailure(error, resolveEndpoints(program).join(', '));
  printFailure(failure.message, failure.hint);
  return failure.exitCode;
}
