/**
 * Shared infrastructure for CLI commands: creating a client for the configured endpoints and always
 * closing it, common options, and examples in the help. The SDK is loaded only when a command runs,
 * so that help is instant.
 */

import { hostname } from 'node:os';
import { type CommandOptions, Option, Command as PlainCommand } from 'commander';
import { findEndpoints, findTls } from '../client/find-endpoints.js';
import type { Client, ClientLogger } from '../client/index.js';
import { describeDuration } from '../common/format/units.js';
import { isRollcallError, type RollcallError } from '../common/model/errors.js';
import { DEFAULT_NAMESPACE, findTokenNamespace } from '../common/model/namespace.js';
import { getCommandDeps, SILENT_LOGGER } from './command-deps.js';
import { Exit, resolveError } from './errors.js';
import { getCommandPath, LIST, resolveSubcommand } from './help.js';
import { checkNamespaceExists } from './hints/not-found.js';
import { type Output, parsePositiveDuration, parseVersion } from './option-parsers.js';
import { PROCEDURE_TIMEOUT_TEXT } from './outages.js';
import { note } from './output.js';

/** The global `--endpoints` option, and `--timeout`, which most commands have. */
interface GlobalOptions {
  /** Commander yields '' if the environment variable is set but empty. */
  readonly endpoints?: readonly string[] | '';
  readonly timeout?: number;
}

/**
 * Values of the options that several commands share. Each option means the same in every command.
 */
export interface Flags {
  readonly output: Output;
  readonly limit: number;
  /** How far to look back, in milliseconds. */
  readonly since: number;
  readonly reason?: string;
  readonly dryRun?: true;
  readonly recursive?: true;
  readonly ifVersion?: number;
}

export function resolveEndpoints(command: Command): readonly string[] {
  return getExplicitEndpoints(command) ?? findEndpoints().trim().split(',');
}

/**
 * Returns the endpoints from the flag or the environment, if any. An empty variable counts as
 * unset, because container manifests often pass one through.
 */
export function getExplicitEndpoints(command: Command): readonly string[] | undefined {
  return command.optsWithGlobals<GlobalOptions>().endpoints || undefined;
}

export async function openClient(
  command: Command,
  namespace?: string,
  endpoints = getExplicitEndpoints(command) ?? findEndpoints(note),
): Promise<Client> {
  const { timeout } = command.optsWithGlobals<GlobalOptions>();
  return getCommandDeps().connect(endpoints, {
    namespace,
    failFast: true,
    inspectOnly: true,
    timeoutMs: timeout,
    label: buildSessionLabel(command),
    logger: createRefusalLogger(),
  });
}

/**
 * Returns a logger that notes once that the cluster refuses the credentials of a command that waits
 * or watches. The SDK keeps retrying, so no call fails with that error.
 */
function createRefusalLogger(): ClientLogger {
  let hasNoted = false;
  const warn = ({ error, event }: { readonly error?: unknown; readonly event?: string }): void => {
    // A connection that is lost when its token expires is opened again with the next token.
    if (hasNoted || event !== undefined || !isRollcallError(error, 'UNAUTHENTICATED')) return;
    hasNoted = true;
    note(`rollcall: the cluster refuses this command's credentials; retrying: ${error.message}`);
  };
  return { ...SILENT_LOGGER, warn };
}

/**
 * Returns the session label that identifies this command to operators, such as "rollcall tree
 * create pid 4711 on host1".
 */
function buildSessionLabel(command: Command): string {
  return `${getCommandPath(command)} pid ${process.pid} on ${hostname()}`;
}

export async function withClient<T>(
  command: Command,
  action: (client: Client) => Promise<T>,
): Promise<T> {
  const client = await openClient(command);
  try {
    return await action(client);
  } catch (error) {
    throw await diagnose(command, client, error);
  } finally {
    await client.close();
  }
}

/** Error codes that can result from connecting to an address that is not a member. */
const CONNECTION_ERROR_CODES: ReadonlySet<string> = new Set([
  'UNAVAILABLE',
  'TIMEOUT',
  'PROTOCOL',
  'UNIMPLEMENTED',
]);

/**
 * Replaces an unspecific error, such as a timeout, with its likely cause: another service listens
 * at the address, the namespace does not exist, or there is no quorum.
 */
export async function diagnose(command: Command, client: Client, error: unknown): Promise<unknown> {
  if (!isRollcallError(error) || error.reason === 'ISSUER_KEYS_UNAVAILABLE') return error;
  // With TLS, do not probe the endpoints, because the probes use plain connections. The client's
  // own error already describes any TLS failure, or a member's rejection of the connection.
  const isDescribed = findTls() !== undefined || isRollcallError(error.cause, 'OVERLOADED');
  if (error.code === 'UNAVAILABLE' && isDescribed) {
    const refinedError = await refineWithMemberStatus(client, error);
    const { hint, exitCode } = resolveError(error);
    return refinedError === error ? new Exit(exitCode, error.message, hint) : refinedError;
  }
  if (CONNECTION_ERROR_CODES.has(error.code) && client.state !== 'READY') {
    const connectionError = await getCommandDeps().diagnoseEndpoints(resolveEndpoints(command));
    if (connectionError !== undefined) return connectionError;
  }
  const namespace = process.env.ROLLCALL_NAMESPACE;
  if (error.code === 'DENIED' && namespace) {
    return (await checkNamespaceExists(resolveEndpoints(command), namespace)) ?? error;
  }
  if (!['TIMEOUT', 'UNAVAILABLE', 'NO_QUORUM'].includes(error.code)) return error;
  return refineWithMemberStatus(client, error);
}

/** Returns the namespace of a command whose credentials have these identities. */
export function resolveNamespace(identities: readonly string[]): string {
  return process.env.ROLLCALL_NAMESPACE || findTokenNamespace(identities) || DEFAULT_NAMESPACE;
}

async function refineWithMemberStatus(
  client: Client,
  error: RollcallError,
): Promise<RollcallError> {
  const clusterStatus = await import('./cluster-status.js');
  return clusterStatus.refineQuorumError(client, error);
}

/**
 * Matches an example that is a complete command line, so that the command name is not prepended.
 */
const FULL_COMMAND_LINE = /(^|[\s(])rollcall |ROLLCALL_/;

/**
 * Extends commander's Command with helpers for the shared options, so that each means the same in
 * every command.
 */
export class Command extends PlainCommand {
  declare readonly commands: readonly Command[];
  declare parent: Command | null;

  override createCommand(name?: string): Command {
    return new Command(name);
  }

  child(name: string, description: string, options?: CommandOptions): Command {
    return this.command(name, options).description(description);
  }

  /**
   * Adds the default subcommand `list`, which runs when none is given, as in `rollcall members`.
   */
  list(description: string): Command {
    // Reject unknown subcommands here, because commander would pass them to `list` as arguments.
    this.hook('preSubcommand', ({ args: [word = '-'] }) => {
      if (!word.startsWith('-')) resolveSubcommand(this, word);
    });
    return this.child(LIST, description, { isDefault: true });
  }

  /** Adds `-o, --output` with the formats table, json and yaml, plus any `extraFormats`. */
  output(...extraFormats: readonly ('wide' | 'name')[]): this {
    const formats: Output[] = ['table', ...extraFormats, 'json', 'yaml'];
    const option = new Option('-o, --output <format>', 'output format');
    return this.addOption(option.choices(formats).default('table'));
  }

  /** Adds `--dry-run`. */
  dryRun(): this {
    return this.option('--dry-run', 'show what would happen and what is affected; change nothing');
  }

  /**
   * Adds a duration option whose default appears in the help in human-readable form, such as "30s".
   */
  duration(flags: string, description: string, defaultMs: number): this {
    const option = new Option(flags, description).argParser(parsePositiveDuration);
    return this.addOption(option.default(defaultMs, describeDuration(defaultMs)));
  }

  /** Adds `--timeout`, which applies to each request. */
  timeout(defaultText = '5s'): this {
    const description = `timeout of each request (default: ${defaultText})`;
    return this.option('--timeout <duration>', description, parsePositiveDuration);
  }

  /**
   * Sets the action. `run` receives a connected client, which is always closed afterwards, followed
   * by the arguments and options.
   */
  clientAction<Args extends readonly unknown[]>(
    run: (client: Client, ...args: Args) => Promise<void>,
  ): this {
    return this.action((...args) =>
      withClient(this, (client) => run(client, ...(args as unknown as Args))),
    );
  }

  /**
   * Like `clientAction`, but also adds `--timeout`. For commands that only make a few short
   * requests.
   */
  quickAction<Args extends readonly unknown[]>(
    run: (client: Client, ...args: Args) => Promise<void>,
  ): this {
    return this.timeout().clientAction(run);
  }

  /** Like `quickAction`, for a procedure that calls `waitThroughOutages`. */
  procedureAction<Args extends readonly unknown[]>(
    run: (client: Client, ...args: Args) => Promise<void>,
  ): this {
    return this.timeout(PROCEDURE_TIMEOUT_TEXT).clientAction(run);
  }

  /**
   * Like `quickAction`, for a command that only reads. Without a quorum, it shows a member's last
   * state before it fails.
   */
  inspectAction<Args extends readonly unknown[]>(
    run: (client: Client, ...args: Args) => Promise<void>,
  ): this {
    return this.timeout().action(async (...args) => {
      const action = (client: Client) => run(client, ...(args as unknown as Args));
      try {
        await withClient(this, action);
      } catch (error) {
        if (!isRollcallError(error, 'NO_QUORUM')) throw error;
        const { showStaleState } = await import('./stale-state.js');
        const connect = (endpoint: string) => openClient(this, undefined, endpoint);
        await showStaleState(resolveEndpoints(this), connect, action);
        throw error;
      }
    });
  }

  /** Adds `--if-version` for compare-and-set. */
  ifVersion(description: string): this {
    return this.option('--if-version <n>', description, parseVersion);
  }

  /**
   * Adds examples to the help. Each is a pair of arguments (or a complete command line) and a
   * comment.
   */
  examples(examples: readonly (readonly [string, string])[]): this {
    const name = getCommandPath(this);
    const commandLines = examples.map(([line]) =>
      FULL_COMMAND_LINE.test(line) ? line : `${name} ${line}`.trim(),
    );
    const width = Math.max(...commandLines.map((line) => line.length));
    const lines = commandLines.map((line, i) => `  $ ${line.padEnd(width)}  # ${examples[i]![1]}`);
    return this.addHelpText('after', `\nExamples:\n${lines.join('\n')}`);
  }
}
