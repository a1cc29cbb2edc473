/**
 * Help handling: validates a command line that asks for help, and shortens the default help.
 * Without validation, a misspelled command with `--help` would show the general help with exit
 * code 0 and appear to exist.
 */

import { type Command, Help, type Option } from 'commander';
import { count } from '../common/format/units.js';
import { findSimilarNames, formatDidYouMean } from '../common/lib/did-you-mean.js';
import { UsageError } from './errors.js';

const HELP_FLAGS: ReadonlySet<string> = new Set(['--help', '-h']);
/** The flag that makes the help show every command and option. */
export const ALL_FLAG = '--all';

/** Rewrites `help tree list` to `tree list --help`. */
export function normalizeHelpCommand(args: readonly string[]): string[] {
  return args[0] === 'help' ? [...args.slice(1), '--help'] : [...args];
}

export function hasHelpFlag(args: readonly string[]): boolean {
  const doubleDashIndex = args.indexOf('--');
  return args
    .slice(0, doubleDashIndex < 0 ? undefined : doubleDashIndex)
    .some((word) => HELP_FLAGS.has(word));
}

/**
 * Throws for an unknown command, an unknown option or an extra argument, which commander's help
 * would silently ignore.
 */
export function validateHelpArgs(program: Command, args: readonly string[]): void {
  let command = program;
  let argumentCount = 0;
  for (let i = 0; i < args.length && args[i] !== '--'; i++) {
    const word = args[i]!;
    if (HELP_FLAGS.has(word) || word === ALL_FLAG) continue;
    if (word.startsWith('-') && word !== '-') {
      const takesNextArgument = word.startsWith('--') ? !word.includes('=') : word.length === 2;
      if (resolveOption(command, word).required && takesNextArgument) i++;
    } else if (isSubcommandName(command, word)) command = resolveSubcommand(command, word);
    else if (++argumentCount > maxArguments(command)) {
      throw new UsageError(
        `too many arguments for '${command.name()}': ${word}`,
        'remove the extra argument',
      );
    }
  }
}

/** If a command has both arguments and subcommands, any other word is an argument. */
function isSubcommandName(command: Command, word: string): boolean {
  if (command.registeredArguments.length === 0) return command.commands.length > 0;
  return command.commands.some((subcommand) => subcommand.name() === word);
}

/**
 * Name of a group's default subcommand, which runs if no other is given, as in `rollcall members`.
 */
export const LIST = 'list';

const findListSubcommand = (command: Command): Command | undefined =>
  command.commands.find((subcommand) => subcommand.name() === LIST);

/**
 * Returns the options that a command accepts. A group also accepts those of its `list` subcommand.
 */
export function getOptions(command: Command): readonly Option[] {
  return [...command.options, ...(findListSubcommand(command)?.options ?? [])];
}

/** Like `getOptions`, but returns only the options that appear in the help. */
export function getVisibleOptions(command: Command): Option[] {
  const ownOptions = new Help().visibleOptions(command);
  const list = findListSubcommand(command);
  if (list === undefined) return ownOptions;
  const listOptions = new Help().visibleOptions(list).filter(({ long }) => long !== '--help');
  return [...listOptions, ...ownOptions];
}

/**
 * Returns the command line that prints a command's help. The top-level one does not use `--help`,
 * because `npx --no rollcall` takes any flag before the command name as its own.
 */
export function formatHelpCommand(command: Command): string {
  return `${getCommandPath(command)} ${command.parent === null ? 'help' : '--help'}`;
}

export function resolveSubcommand(parent: Command, name: string): Command {
  const matchedCommand = parent.commands.find((subcommand) => subcommand.name() === name);
  if (matchedCommand !== undefined) return matchedCommand;
  const names = parent
    .createHelp()
    .visibleCommands(parent)
    .map((subcommand) => subcommand.name());
  const suggestion = formatDidYouMean(findSimilarNames(name, names));
  throw new UsageError(
    `unknown command '${name}'${suggestion}`,
    `run \`${formatHelpCommand(parent)} ${ALL_FLAG}\``,
  );
}

/** Returns the options of a command, followed by those of its ancestors. */
export function getAllOptions(command: Command | null): Option[] {
  return command === null ? [] : [...getOptions(command), ...getAllOptions(command.parent)];
}

/**
 * Finds an option of the command or of its ancestors. Throws a usage error with suggestions if
 * there is none.
 */
function resolveOption(command: Command, word: string): Option {
  const flag = word.startsWith('--') ? word.split('=', 1)[0]! : word.slice(0, 2);
  const allOptions = getAllOptions(command);
  const matchedOption = allOptions.find(({ long, short }) => long === flag || short === flag);
  if (matchedOption !== undefined) return matchedOption;
  const names = allOptions.filter(({ hidden }) => !hidden).flatMap(({ long }) => long ?? []);
  const suggestion = formatDidYouMean(findSimilarNames(flag, names));
  throw new UsageError(
    `unknown option '${flag}'${suggestion}`,
    `run \`${formatHelpCommand(command)}\``,
  );
}

function maxArguments(command: Command): number {
  const isVariadic = command.registeredArguments.some(({ variadic }) => variadic);
  return isVariadic ? Number.POSITIVE_INFINITY : command.registeredArguments.length;
}

const COMMON_COMMANDS: ReadonlySet<string> = new Set([
  'dev',
  'serve',
  'agent',
  'ui',
  'status',
  'members',
  'services',
  'instances',
  'hosts',
  'holders',
  'watch',
  'why',
  'events',
  'doctor',
  'register',
  'wait',
  'call',
  'lock',
  'split',
  'rollout',
  'drain',
  'undrain',
  'tree',
]);
const OPTIONS_MAX = 6;

/**
 * The default help, which shows only the most common commands and options. `--help --all` shows the
 * rest.
 */
export class ShortHelp extends Help {
  override visibleCommands(command: Command): Command[] {
    const allCommands = super.visibleCommands(command);
    return command.parent === null
      ? allCommands.filter((subcommand) => COMMON_COMMANDS.has(subcommand.name()))
      : allCommands;
  }

  /** Returns the first few options; each command declares its most used ones first. */
  override visibleOptions(command: Command): Option[] {
    const allOptions = getVisibleOptions(command);
    const topOptions = allOptions.filter(({ long }) => long !== '--help').slice(0, OPTIONS_MAX);
    return [...topOptions, ...allOptions.filter(({ long }) => long === '--help')];
  }

  override formatHelp(command: Command, helper: Help): string {
    const fullHelp = new Help();
    const allCommands = fullHelp
      .visibleCommands(command)
      .filter((subcommand) => subcommand.name() !== 'help');
    const hiddenCommandCount =
      command.parent === null ? allCommands.length - this.visibleCommands(command).length : 0;
    const hiddenOptionCount =
      getVisibleOptions(command).length - this.visibleOptions(command).length;
    const hiddenSummary = [
      ...(hiddenCommandCount > 0 ? [count(hiddenCommandCount, 'more command')] : []),
      ...(hiddenOptionCount > 0 ? [count(hiddenOptionCount, 'more option')] : []),
    ].join(' and ');
    const text = super.formatHelp(command, helper);
    return hiddenSummary === ''
      ? text
      : `${text}\n${hiddenSummary}: ${formatHelpCommand(command)} ${ALL_FLAG}\n`;
  }
}

/** Returns the full command name as the user types it, such as "rollcall tree list". */
export function getCommandPath(command: Command): string {
  return command.parent === null
    ? command.name()
    : `${getCommandPath(command.parent)} ${command.name()}`;
}

/** The global options that take a value and may precede the command name. */
const GLOBAL_OPTIONS_WITH_VALUE = new Set([
  '--endpoints',
  '--context',
  '--ca',
  '--cert',
  '--key',
  '--token-file',
  '--namespace',
]);

/** Returns the index of the command name in `args`, or -1 if there is none. */
export function findCommandIndex(args: readonly string[]): number {
  for (let i = 0; i < args.length; i++) {
    if (GLOBAL_OPTIONS_WITH_VALUE.has(args[i]!)) i++;
    else if (!args[i]!.startsWith('-')) return i;
  }
  return -1;
}
