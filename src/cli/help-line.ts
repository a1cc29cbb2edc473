/**
 * Help handling: validates a command line that asks for help, shortens the default help, and
 * expands legacy command names. Without validation, a misspelled command with `--help` would show
 * the general help with exit code 0 and appear to exist.
 */
import { type Command, Help, type Option } from 'commander';
import { describeNear, nearNames } from '../lib/did-you-mean.js';
import { UsageError } from './errors.js';

const HELP: ReadonlySet<string> = new Set(['--help', '-h']);
/** The flag that makes the help show every command and option. */
export const ALL = '--all';

/** Rewrites `help tree ls` to `tree ls --help`. */
export function plainHelp(line: readonly string[]): string[] {
  return line[0] === 'help' ? [...line.slice(1), '--help'] : [...line];
}

export function asksForHelp(line: readonly string[]): boolean {
  const end = line.indexOf('--');
  return line.slice(0, end < 0 ? undefined : end).some((word) => HELP.has(word));
}

/**
 * Throws for an unknown command, an unknown option or an extra argument, which commander's help
 * would silently ignore.
 */
export function checkHelpLine(program: Command, line: readonly string[]): void {
  let command = program;
  let words = 0;
  for (let i = 0; i < line.length && line[i] !== '--'; i++) {
    const word = line[i]!;
    if (HELP.has(word) || word === ALL) continue;
    if (word.startsWith('-') && word !== '-') {
      const isWhole = word.startsWith('--') ? !word.includes('=') : word.length === 2;
      if (optionOf(command, word).required && isWhole) i++;
    } else if (command.commands.length > 0) command = childOf(command, word);
    else if (++words > wordsMax(command)) {
      throw new UsageError(`too many arguments for '${command.name()}': ${word}`, 'remove the extra argument');
    }
  }
}

/**
 * Name of a group's default subcommand, which runs if no other is given, as in `rollcall members`.
 */
export const LIST = 'list';

const listOf = (command: Command): Command | undefined =>
  command.commands.find((each) => each.name() === LIST);

/**
 * Returns the options that a command accepts. A group also accepts those of its `list` subcommand.
 */
export function optionsOf(command: Command): readonly Option[] {
  return [...command.options, ...(listOf(command)?.options ?? [])];
}

/** Like `getOptions`, but returns only the options that appear in the help. */
export function optionsShown(command: Command): Option[] {
  const own = new Help().visibleOptions(command);
  const list = listOf(command);
  if (list === undefined) return own;
  const further = new Help().visibleOptions(list).filter(({ long }) => long !== '--help');
  return [...further, ...own];
}

export function childOf(parent: Command, name: string): Command {
  const found = parent.commands.find((each) => each.name() === name);
  if (found !== undefined) return found;
  const names = parent
    .createHelp()
    .visibleCommands(parent)
    .map((each) => each.name());
  const near = describeNear(nearNames(name, names));
  const place = parent.parent === null ? 'rollcall' : `rollcall ${parent.name()}`;
  throw new UsageError(`unknown command '${name}'${near}`, `run \`${place} --help --all\``);
}

/**
 * Finds an option of the command or of its ancestors. Throws a usage error with suggestions if
 * there is none.
 */
function optionOf(command: Command, word: string): Option {
  const flag = word.startsWith('--') ? word.split('=', 1)[0]! : word.slice(0, 2);
  const all: Option[] = [];
  for (let at: Command | null = command; at !== null; at = at.parent) all.push(...optionsOf(at));
  const found = all.find(({ long, short }) => long === flag || short === flag);
  if (found !== undefined) return found;
  const names = all.filter(({ hidden }) => !hidden).flatMap(({ long }) => long ?? []);
  const near = describeNear(nearNames(flag, names));
  throw new UsageError(`unknown option '${flag}'${near}`, `run \`${nameOf(command)} --help\``);
}

function wordsMax(command: Command): number {
  const isOpen = command.registeredArguments.some(({ variadic }) => variadic);
  return isOpen ? Number.POSITIVE_INFINITY : command.registeredArguments.length;
}

const COMMANDS: ReadonlySet<string> = new Set([
  'dev',
  'serve',
  'ui',
  'status',
  'services',
  'instances',
  'watch',
  'why',
  'events',
  'doctor',
  'register',
  'call',
  'lock',
  'split',
  'rollout',
  'drain',
  'undrain',
]);
const OPTIONS_MAX = 6;

/**
 * The default help, which shows only the most common commands and options. `--help --all` shows the
 * rest.
 */
export class ShortHelp extends Help {
  override visibleCommands(command: Command): Command[] {
    const all = super.visibleCommands(command);
    return command.parent === null ? all.filter((each) => COMMANDS.has(each.name())) : all;
  }

  /** Returns the first few options; each command declares its most used ones first. */
  override visibleOptions(command: Command): Option[] {
    const all = optionsShown(command);
    const own = all.filter(({ long }) => long !== '--help').slice(0, OPTIONS_MAX);
    return [...own, ...all.filter(({ long }) => long === '--help')];
  }

  override formatHelp(command: Command, helper: Help): string {
    const whole = new Help();
    const every = whole.visibleCommands(command).filter((each) => each.name() !== 'help');
    const commands =
      command.parent === null ? every.length - this.visibleCommands(command).length : 0;
    const options = optionsShown(command).length - this.visibleOptions(command).length;
    const more = [
      ...(commands > 0 ? [`${commands} more commands`] : []),
      ...(options > 0 ? [`${options} more options`] : []),
    ].join(' and ');
    const text = super.formatHelp(command, helper);
    return more === '' ? text : `${text}\n${more}: ${nameOf(command)} --help --all\n`;
  }
}

/** Returns the full command name as the user types it, such as "rollcall tree ls". */
export function nameOf(command: Command): string {
  return command.parent === null ? command.name() : `${nameOf(command.parent)} ${command.name()}`;
}

/**
 * Old command names and their replacements. They still work, unlisted, because scripts and runbooks
 * use them.
 */
const FORMER: Readonly<Record<string, readonly string[]>> = {
  audit: ['events', 'audit'],
  callers: ['services', 'callers'],
  demo: ['dev', '--demo'],
  export: ['tree', 'export'],
  import: ['tree', 'import'],
  member: ['members'],
  service: ['services'],
  session: ['sessions'],
  slow: ['events', 'slow'],
};
/** The global options that take a value and may precede the command name. */
const WITH_VALUE = new Set([
  '--endpoints',
  '--context',
  '--ca',
  '--cert',
  '--key',
  '--token-file',
  '--namespace',
]);

/**
 * Replaces a legacy command name in `args` (which excludes the program name). Call it before
 * parsing, so that options and help are those of the current command.
 */
export function byPresentNames(line: readonly string[]): string[] {
  const at = firstWord(line);
  const name = line[at] ?? '';
  const present = Object.hasOwn(FORMER, name) ? FORMER[name]! : [name];
  return at < 0 ? [...line] : [...line.slice(0, at), ...present, ...line.slice(at + 1)];
}

/** Returns the index of the command name in `args`, or -1 if there is none. */
export function firstWord(line: readonly string[]): number {
  for (let i = 0; i < line.length; i++) {
    if (WITH_VALUE.has(line[i]!)) i++;
    else if (!line[i]!.startsWith('-')) return i;
  }
  return -1;
}
