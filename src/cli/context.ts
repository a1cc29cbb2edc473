/**
 * What every command needs: a client for the endpoints that were asked for, closed whatever happens,
 * and help that teaches by example. The SDK is loaded only when a command runs, so that help is instant.
 */
import { hostname } from 'node:os';
import { type CommandOptions, Option, Command as PlainCommand } from 'commander';
import { findEndpoints, findTls } from '../client/find-endpoints.js';
import type { Client } from '../client/index.js';
import { describeDuration } from '../format/units.js';
import { isRollcallError, type RollcallError } from '../model/errors.js';
import { adviceOn, Exit } from './errors.js';
import { childOf, LIST, nameOf } from './help-line.js';
import { noSuchNamespace } from './hints/not-found.js';
import { note } from './output.js';
import { type Output, parseSpanOption, parseVersion } from './parse.js';

/** The global options, and the one that most commands have. */
interface Globals {
  /** Commander makes '' of an empty variable. */
  readonly endpoints?: readonly string[] | '';
  readonly timeout?: number;
}

/** What the options hold that several commands have: each means the same in all of them. */
export interface Flags {
  readonly output: Output;
  readonly limit: number;
  /** How far to look back, milliseconds. */
  readonly since: number;
  readonly reason?: string;
  readonly dryRun?: true;
  readonly recursive?: true;
  /** Of `--if-version`. */
  readonly version?: number;
}

export function askedEndpoints(command: Command): readonly string[] {
  return endpointsOf(command) ?? findEndpoints().trim().split(',');
}

/** An empty variable is as good as none: container files often pass it on so. */
export function endpointsOf(command: Command): readonly string[] | undefined {
  return command.optsWithGlobals<Globals>().endpoints || undefined;
}

export async function openClient(command: Command): Promise<Client> {
  const { connect } = await import('../client/index.js');
  const { timeout } = command.optsWithGlobals<Globals>();
  return connect(endpointsOf(command) ?? findEndpoints(note), {
    failFast: true,
    timeoutMs: timeout,
    label: labelOf(command),
  });
}

/** How its sessions name this command to operators: "rollcall tree create pid 4711 on host1". */
function labelOf(command: Command): string {
  const names = [command.name()];
  for (let at = command.parent; at !== null; at = at.parent) names.unshift(at.name());
  return `${names.join(' ')} pid ${process.pid} on ${hostname()}`;
}

export async function withClient<T>(
  command: Command,
  use: (client: Client) => Promise<T>,
): Promise<T> {
  const client = await openClient(command);
  try {
    return await use(client);
  } catch (error) {
    throw await diagnose(command, client, error);
  } finally {
    await client.close();
  }
}

/** What may come of an address that is not a member's. */
const UNANSWERED: ReadonlySet<string> = new Set([
  'UNAVAILABLE',
  'TIMEOUT',
  'PROTOCOL',
  'UNIMPLEMENTED',
]);

/** A deadline that passed says little: who listens there instead, or the want of a quorum, is worth saying. */
export async function diagnose(command: Command, client: Client, error: unknown): Promise<unknown> {
  if (!isRollcallError(error)) return error;
  // Probes would speak without TLS; the client has tried it, and knows what is wrong.
  if (error.code === 'UNAVAILABLE' && findTls() !== undefined) {
    const found = await byAllMembers(client, error);
    const { hint, exitCode } = adviceOn(error);
    return found === error ? new Exit(exitCode, error.message, hint) : found;
  }
  if (UNANSWERED.has(error.code) && client.state !== 'READY') {
    const { nobodyAnswers } = await import('./hints/connection-failure.js');
    const nobody = await nobodyAnswers(askedEndpoints(command));
    if (nobody !== undefined) return nobody;
  }
  const namespace = process.env.ROLLCALL_NAMESPACE;
  if (error.code === 'DENIED' && namespace) {
    return (await noSuchNamespace(askedEndpoints(command), namespace)) ?? error;
  }
  if (!['TIMEOUT', 'UNAVAILABLE', 'NO_QUORUM'].includes(error.code)) return error;
  return byAllMembers(client, error);
}

async function byAllMembers(client: Client, error: RollcallError): Promise<RollcallError> {
  const quorum = await import('./cluster-status.js');
  return quorum.byAllMembers(client, error);
}

/** Such a line is typed as it stands. */
const WHOLE_LINE = /(^|[\s(])rollcall |ROLLCALL_/;

/** A command, with the options that several have: each means the same in all of them. */
export class Command extends PlainCommand {
  declare readonly commands: readonly Command[];
  declare parent: Command | null;

  override createCommand(name?: string): Command {
    return new Command(name);
  }

  child(name: string, about: string, options?: CommandOptions): Command {
    return this.command(name, options).description(about);
  }

  /** The child that runs when no other is named: `rollcall members`. */
  list(about: string): Command {
    // Commander takes the name of a command that there is not for an argument of the list.
    this.hook('preSubcommand', ({ args: [word = '-'] }) => {
      if (!word.startsWith('-')) childOf(this, word);
    });
    return this.child(LIST, about, { isDefault: true });
  }

  /** A table, what programs read, and what a command has besides. */
  output(...further: readonly ('wide' | 'name')[]): this {
    const formats: Output[] = ['table', ...further, 'json', 'yaml'];
    const option = new Option('-o, --output <format>', 'output format');
    return this.addOption(option.choices(formats).default('table'));
  }

  dryRun(): this {
    return this.option('--dry-run', 'show what would happen and who is affected; change nothing');
  }

  /** With a default that reads as people type it. */
  duration(flags: string, about: string, defaultMs: number): this {
    const option = new Option(flags, about).argParser(parseSpanOption);
    return this.addOption(option.default(defaultMs, describeDuration(defaultMs)));
  }

  /** Of each call. */
  timeout(byDefault = '5s'): this {
    const about = `give up after this long (default: ${byDefault})`;
    return this.option('--timeout <duration>', about, parseSpanOption);
  }

  /** `run` has a client, which is closed whatever happens, and the arguments and options. */
  clientAction<Args extends readonly unknown[]>(
    run: (client: Client, ...args: Args) => Promise<void>,
  ): this {
    return this.action((...args) =>
      withClient(this, (client) => run(client, ...(args as unknown as Args))),
    );
  }

  /** The same for commands whose whole work is a few calls: each of them ends in time. */
  quickAction<Args extends readonly unknown[]>(
    run: (client: Client, ...args: Args) => Promise<void>,
  ): this {
    return this.timeout().clientAction(run);
  }

  /** An option that has a better name by now: `old` goes on, hidden, for one release. Both set the value of the old name. */
  renamed(option: Option, old: string): this {
    const { parseArg, argChoices } = option;
    const former = Object.assign(new Option(old), { parseArg, argChoices, hidden: true });
    option.attributeName = () => former.attributeName();
    return this.addOption(option).addOption(former);
  }

  /** To compare and set. Its value is `version`. */
  ifVersion(about: string): this {
    const option = new Option('--if-version <n>', about).argParser(parseVersion);
    return this.renamed(option, '--version <n>');
  }

  /** What to type after the name of the command, or a whole line; and what comes of it. */
  examples(examples: readonly (readonly [string, string])[]): this {
    const name = nameOf(this);
    const typed = examples.map(([line]) =>
      WHOLE_LINE.test(line) ? line : `${name} ${line}`.trim(),
    );
    const width = Math.max(...typed.map((line) => line.length));
    const lines = typed.map((line, i) => `  $ ${line.padEnd(width)}  # ${examples[i]![1]}`);
    return this.addHelpText('after', `\nExamples:\n${lines.join('\n')}`);
  }
}
