/**
 * Assembles the `rollcall` command tree. Building it does not load the server, the SDK or gRPC, so
 * help appears instantly.
 */

import { resolve } from 'node:path';
import { type Help, Option } from 'commander';
import { DEFAULT_CA } from '../client/find-endpoints.js';
import { VERSION } from '../common/gen/version.js';
import { addContexts, useContext } from './cluster-contexts.js';
import { Command, type Flags } from './command-helpers.js';
import {
  ALL_FLAG,
  findCommandIndex,
  formatHelpCommand,
  getVisibleOptions,
  ShortHelp,
} from './help.js';
import { parseEndpoints } from './option-parsers.js';
import { printableError, printResult } from './output.js';
import { useSystemAgentSettings } from './system-agent.js';

type CommandRegistrar = (program: Command) => void;

/**
 * Lazy loaders for the commands, by help group. A process runs only one command, and loading all of
 * them would take longer than running it.
 */
const COMMAND_GROUPS: Readonly<
  Record<string, Readonly<Record<string, () => Promise<CommandRegistrar>>>>
> = {
  'Run:': {
    serve: async () => (await import('./commands/serve.js')).addServe,
    agent: async () => (await import('./commands/agent/command.js')).addAgent,
    config: async () => (await import('./commands/serve.js')).addConfig,
    cert: async () => (await import('./commands/cert/command.js')).addCert,
    dev: async () => (await import('./commands/dev.js')).addDev,
  },
  'Inspect:': {
    ui: async () => (await import('./commands/ui.js')).addUi,
    status: async () => (await import('./commands/status/command.js')).addStatus,
    members: async () => (await import('./commands/members.js')).addMembers,
    services: async () => (await import('./commands/services.js')).addServices,
    instances: async () => (await import('./commands/instances.js')).addInstances,
    hosts: async () => (await import('./commands/hosts.js')).addHosts,
    holders: async () => (await import('./commands/holders.js')).addHolders,
    regions: async () => (await import('./commands/regions.js')).addRegions,
    traffic: async () => (await import('./commands/traffic.js')).addTraffic,
    watch: async () => (await import('./commands/watch/command.js')).addWatch,
    why: async () => (await import('./commands/why.js')).addWhy,
    events: async () => (await import('./commands/events.js')).addEvents,
    doctor: async () => (await import('./commands/doctor/command.js')).addDoctor,
  },
  'Register and call:': {
    register: async () => (await import('./commands/register/command.js')).addRegister,
    wait: async () => (await import('./commands/wait.js')).addWait,
    url: async () => (await import('./commands/call.js')).addUrl,
    call: async () => (await import('./commands/call.js')).addCall,
    render: async () => (await import('./commands/render/command.js')).addRender,
    xds: async () => (await import('./commands/xds/command.js')).addXds,
    lock: async () => (await import('./commands/lock.js')).addLock,
  },
  'Operate:': {
    apply: async () => (await import('./commands/apply/command.js')).addApply,
    export: async () => (await import('./commands/apply/command.js')).addExport,
    split: async () => (await import('./commands/split.js')).addSplit,
    rollout: async () => (await import('./commands/rollout/command.js')).addRollout,
    drain: async () => (await import('./commands/drain.js')).addDrain,
    undrain: async () => (await import('./commands/drain.js')).addUndrain,
    promote: async () => (await import('./commands/promote.js')).addPromote,
    upgrade: async () => (await import('./commands/members.js')).addUpgrade,
    deregister: async () => (await import('./commands/deregister.js')).addDeregister,
  },
  'Advanced:': {
    sessions: async () => (await import('./commands/sessions.js')).addSessions,
    quota: async () => (await import('./commands/quota.js')).addStorageQuota,
    namespaces: async () => (await import('./commands/namespaces.js')).addNamespaces,
    access: async () => (await import('./commands/access/command.js')).addAccess,
    contexts: async () => addContexts,
    login: async () => (await import('./commands/login/command.js')).addLogin,
    logout: async () => (await import('./commands/login/command.js')).addLogout,
    tree: async () => (await import('./commands/tree/tree.js')).addTree,
    mirror: async () => (await import('./commands/mirror/command.js')).addMirror,
    backup: async () => (await import('./commands/backup/command.js')).addBackup,
    recover: async () => (await import('./commands/backup/command.js')).addRecover,
    bench: async () => (await import('./commands/bench/command.js')).addBench,
  },
  'Shell:': {
    completion: async () => (await import('./commands/completion.js')).addCompletion,
    version: async () => addVersion,
  },
};
const COMMAND_NAMES = new Set(Object.values(COMMAND_GROUPS).flatMap(Object.keys));
/**
 * Help flags. Before any command name they request the top-level help, which needs all commands
 * loaded.
 */
const HELP_FLAGS = ['--help', '-h'];
/** As the first argument, these print the version and need no command. */
const VERSION_FLAGS = ['--version', '-V'];
/**
 * Commands that do not connect to a cluster as a client. Their TLS flags configure the member
 * itself.
 */
const SERVER_COMMANDS = new Set(['serve', 'config']);
/** Width of the help text when the terminal does not report its width. */
const HELP_WIDTH = 80;
const HELP_OPTIONS = { showGlobalOptions: true, sortOptions: false };

/**
 * Builds the CLI program. Loads only the command that `args` names, or all commands if it names
 * none. `args` excludes the program name.
 */
export async function createProgram(
  args: readonly string[] = process.argv.slice(2),
): Promise<Command> {
  const commandIndex = indexOfCommand(args);
  const program = new Command('rollcall')
    .description(
      'Service discovery: register servers, find them, and watch them join and leave in real time',
    )
    .addOption(endpointsOption())
    .configureHelp({
      ...HELP_OPTIONS,
      visibleOptions: getVisibleOptions,
      ...(args.includes(ALL_FLAG) ? {} : { formatHelp: formatShortHelp }),
    })
    .configureOutput({ outputError: (text, write) => write(printableError(text)) })
    .exitOverride();
  if (!SERVER_COMMANDS.has(args[commandIndex] ?? '')) addCredentialOptions(program);
  const needsAllCommands = commandIndex < 0 && !VERSION_FLAGS.includes(args[0] ?? '');
  for (const [title, commands] of Object.entries(COMMAND_GROUPS)) {
    const namesToLoad = Object.keys(commands).filter(
      (name) => needsAllCommands || name === args[commandIndex],
    );
    const registrars = await Promise.all(namesToLoad.map((name) => commands[name]!()));
    program.commandsGroup(title);
    for (const register of registrars) register(program);
  }
  // The global `--version` applies only before the command name. After it, it is probably a mistake
  // for `--if-version`, and must not succeed without running the command.
  if (commandIndex < 0 || args.lastIndexOf('--version') <= commandIndex) program.version(VERSION);
  addHelpHint(program);
  program.examples([
    ['dev', 'start a local cluster for experiments'],
    ['register web -- node server.js', 'run a server and register it while it runs'],
    ['watch web', 'stream every join, change and leave'],
    ['instances web', 'list the registered instances'],
  ]);
  return program;
}

function addVersion(program: Command): void {
  program
    .child('version', 'print the version of this program')
    .output()
    .action(({ output }: Flags) => printResult({ version: VERSION }, output, [VERSION]))
    .examples([['', 'for the versions of the members, see `rollcall status`']]);
}

/** Makes a usage error in this command or any subcommand point to that command's `--help`. */
function addHelpHint(command: Command): void {
  command.showHelpAfterError(`  hint: run \`${formatHelpCommand(command)}\``);
  for (const subcommand of command.commands) addHelpHint(subcommand);
}

/**
 * Formats the short help that `--help` prints by default. Other consumers of the help, such as
 * shell completion and the docs generator, get the full version.
 */
function formatShortHelp(command: Command, { helpWidth = HELP_WIDTH }: Help): string {
  const shortHelp = Object.assign(new ShortHelp(), { ...HELP_OPTIONS, helpWidth });
  return shortHelp.formatHelp(command, shortHelp);
}

/**
 * Returns the index of the command name in the arguments. Returns -1 if there is no known command
 * or a help flag precedes it; all commands are loaded in that case.
 */
function indexOfCommand(args: readonly string[]): number {
  const index = findCommandIndex(args);
  const isKnownCommand =
    COMMAND_NAMES.has(args[index] ?? '') &&
    !args.slice(0, index).some((arg) => HELP_FLAGS.includes(arg));
  return isKnownCommand ? index : -1;
}

/**
 * Adds the TLS, token, namespace and context options. Their values are stored in environment
 * variables, so that every client in this process and its child processes picks them up.
 */
function addCredentialOptions(program: Command): void {
  const variablesFromFlags = new Set<string>();
  const setVariable = (variable: string, value: string): void => {
    process.env[variable] = value;
    variablesFromFlags.add(variable);
  };
  const setPathVariable = (variable: string) => (path: string) =>
    setVariable(variable, resolve(path));
  program
    .option('--tls', 'use TLS; without --ca, trust the default CAs of Node.js')
    .option('--ca <file>', 'use TLS, and trust the CAs in this file (ROLLCALL_CA)')
    .option('--cert <file>', 'client certificate (ROLLCALL_CERT)')
    .option('--key <file>', 'private key of the client certificate (ROLLCALL_KEY)')
    .option('--token-file <file>', 'file that contains the client token (ROLLCALL_TOKEN_FILE)')
    .option(
      '--insecure',
      'allow sending the token to other machines in plaintext, without TLS (ROLLCALL_INSECURE=true)',
    )
    .option('--namespace <name>', 'namespace to use; each has its own services and nodes')
    .option(
      '--context <name>',
      'cluster to use, as named in `rollcall contexts` (ROLLCALL_CONTEXT)',
    )
    .on('option:tls', () => setVariable('ROLLCALL_CA', process.env.ROLLCALL_CA || DEFAULT_CA))
    .on('option:ca', setPathVariable('ROLLCALL_CA'))
    .on('option:cert', setPathVariable('ROLLCALL_CERT'))
    .on('option:key', setPathVariable('ROLLCALL_KEY'))
    .on('option:token-file', (path: string) => {
      setVariable('ROLLCALL_TOKEN_FILE', resolve(path));
      // Clear ROLLCALL_TOKEN, which would otherwise take precedence over the token file.
      setVariable('ROLLCALL_TOKEN', '');
    })
    .on('option:insecure', () => setVariable('ROLLCALL_INSECURE', 'true'))
    .on('option:namespace', (name: string) => setVariable('ROLLCALL_NAMESPACE', name))
    .on('option:context', (name: string) => setVariable('ROLLCALL_CONTEXT', name))
    .hook('preAction', async (_, command) => {
      const { ROLLCALL_CONTEXT: name } = process.env;
      // Precedence: a flag overrides the context. A context selected by `--context` overrides
      // environment variables, but one selected by ROLLCALL_CONTEXT does not.
      const overridesContext = (variable: string): boolean =>
        variablesFromFlags.has('ROLLCALL_CONTEXT')
          ? variablesFromFlags.has(variable)
          : Boolean(process.env[variable]);
      if (!name || command.parent?.name() === 'contexts')
        return useSystemAgentSettings(command as Command);
      const hasOwnToken = ['ROLLCALL_TOKEN', 'ROLLCALL_TOKEN_FILE'].some(overridesContext);
      useContext(name, overridesContext);
      if (hasOwnToken || ['login', 'logout'].includes(command.name())) return;
      await (await import('./commands/login/token-store.js')).useSignIn(name);
    });
}

function endpointsOption(): Option {
  return new Option('--endpoints <host:port,…>', 'members to connect to (default: a local cluster)')
    .env('ROLLCALL_ENDPOINTS')
    .argParser((text: string) => (text === '' ? undefined : parseEndpoints(text)));
}
