/** Checks command lines with the CLI's own parser, without contacting a cluster or writing files. */
import { type Argument, type Command, CommanderError, type Option } from 'commander';
import { commandDepsStorage, getCommandDeps } from '../../../src/cli/command-deps.js';
import {
  getCommandPath,
  hasHelpFlag,
  normalizeHelpCommand,
  validateHelpArgs,
} from '../../../src/cli/help.js';
import { createProgram } from '../../../src/cli/program.js';
import type { Client } from '../../../src/client/index.js';
import type { CommandLine } from './command-lines.js';

/**
 * These commands check their arguments further in their actions, for example for `--reason`, so
 * they run until they first use the client. The actions of all other commands do not run.
 */
const CHECKS_IN_ACTION =
  /^rollcall (drain|undrain|deregister|promote|split|sessions remove|services set|tree remove|tree quota set)$/;
const PLACEHOLDER = /\$|…|\b[A-Z][A-Z_]*\b/;
/** A placeholder stands for the first of these values that its argument accepts. */
const SAMPLES = ['web/a', 'web', '/a', '1', 'a=b', '127.0.0.1:1'];

/** Returns a command and all its descendants. */
export function listCommands(command: Command): Command[] {
  return [command, ...command.commands.flatMap(listCommands)];
}

/** Returns a function that resolves with the usage error of a command line, if it has one. */
export async function createChecker(): Promise<(line: CommandLine) => Promise<string | undefined>> {
  const program = await createProgram([]);
  // These listeners select contexts and credentials.
  for (const option of program.options)
    if (option.parseArg === undefined && option.long !== '--version')
      (program as unknown as NodeJS.EventEmitter).removeAllListeners(`option:${option.name()}`);
  for (const command of listCommands(program)) {
    command.configureOutput({ writeOut: () => {}, writeErr: () => {} });
    for (const input of [...command.options, ...command.registeredArguments])
      allowPlaceholders(input);
    const hasAction =
      command.commands.length === 0 || (command !== program && command.options.length > 0);
    if (hasAction && !CHECKS_IN_ACTION.test(getCommandPath(command))) command.action(() => {});
  }
  return async ({ words, isInline }) => {
    const args = normalizeHelpCommand(words);
    const { env } = process;
    // `mirror consul://` takes its address from this variable.
    process.env = { CONSUL_HTTP_ADDR: '127.0.0.1:8500' };
    try {
      if (hasHelpFlag(args) || args.includes('…') || (isInline && isOnlyName(program, args)))
        validateNames(program, args);
      else await runUntilClientIsUsed(program, args);
      return undefined;
    } catch (error) {
      const isValid = error instanceof CommanderError && error.exitCode === 0;
      return isValid ? undefined : (error as Error).message;
    } finally {
      process.env = env;
    }
  };
}

/** Checks only that the commands and options of an incomplete command line exist. */
function validateNames(program: Command, args: readonly string[]): void {
  validateHelpArgs(
    program,
    args.filter((word) => word !== '…'),
  );
}

/** Whether the words only name a command and its flags, as in "see `rollcall drain --host`". */
function isOnlyName(command: Command, [word, ...rest]: readonly string[]): boolean {
  if (word === undefined) return true;
  const next = word.startsWith('-')
    ? command
    : command.commands.find((child) => child.name() === word);
  return next !== undefined && isOnlyName(next, rest);
}

function allowPlaceholders(input: Option | Argument): void {
  const parse = input.parseArg?.bind(input);
  if (parse === undefined) return;
  input.argParser((text: string, previous: unknown) => {
    if (!PLACEHOLDER.test(text)) return parse(text, previous);
    for (const sample of [text, ...SAMPLES]) {
      try {
        return parse(sample, previous);
      } catch {
        // The next sample may have the right form.
      }
    }
    return text;
  });
}

/** Runs a command with a client whose requests never complete, and resolves at the first one. */
function runUntilClientIsUsed(program: Command, args: readonly string[]): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const pending: unknown = new Proxy(() => {}, { get: () => pending, apply: () => pending });
    const client = new Proxy({} as Client, {
      get: (_, name) => {
        if (name === 'then') return undefined;
        if (name === 'close') return async () => {};
        resolve(undefined);
        return pending;
      },
    });
    const deps = { ...getCommandDeps(), connect: async () => client };
    commandDepsStorage
      .run(deps, () => program.parseAsync(args, { from: 'user' }))
      .then(resolve, reject);
  });
}
