/** `rollcall agent`: runs the agent of this host. Its code is loaded only when it starts. */

import { existsSync } from 'node:fs';
import { homedir, hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { InvalidArgumentError, Option } from 'commander';
import { findEndpoints } from '../../../client/find-endpoints.js';
import { count, describeDuration } from '../../../common/format/units.js';
import { validateHostName } from '../../../common/model/hosts.js';
import { SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN } from '../../../common/model/limits.js';
import { type Command, type Flags, getExplicitEndpoints } from '../../command-helpers.js';
import { Failure, UsageError } from '../../errors.js';
import { parseHost, parseName, parsePort } from '../../option-parsers.js';
import { note, printLine, printResult } from '../../output.js';
import { SYSTEM_AGENT_DATA_DIR } from '../../system-agent.js';
import { addVariables, checkVariables } from './environment.js';
import { addListenFlags, type ListenFlags, toNetworkOptions } from './listen-flags.js';

const SESSION_TIMEOUT_MS_DEFAULT = 30_000;
const DATA_DIR_HELP =
  "the agent's data directory; it must survive restarts (default: ~/.local/state/rollcall/agent)";

const PORTS = [
  ['proxy', 8658, 'the HTTP proxy'],
  ['consul', 8500, 'the Consul HTTP API'],
  ['dns', 8600, 'DNS queries'],
  ['xds', 18000, 'gRPC clients that use xDS'],
  ['http', 8657, 'the REST API, metrics and /readyz'],
] as const;

const AGENT_HELP = `
Without --listen, all ports are on 127.0.0.1. The agent starts and serves its cached catalog while the cluster is down.

SIGHUP reloads the service files. SIGTERM stops the agent after the requests in flight, but its instances stay
registered for --session-timeout, so that a restart removes none. Run \`rollcall agent leave\` before the host shuts down.`;

type PortFlag = number | 'auto' | 'off';
type AgentFlags = Record<`${(typeof PORTS)[number][0]}Port`, PortFlag> &
  ListenFlags & {
    readonly services?: string;
    readonly containers?: string;
    readonly containersTokenFile?: string;
    readonly containersNetwork?: string;
    readonly name?: string;
    readonly address?: string;
    readonly zone?: string;
    readonly sessionTimeout: number;
    readonly allowLocalRegistration?: true;
    readonly consulTokenFile?: string;
    readonly allowedHosts?: readonly string[];
    readonly stickyHeader: string;
    readonly logLevel: 'debug' | 'info' | 'warn' | 'error';
  };

export function addAgent(program: Command): void {
  const command: Command = program
    .child('agent', 'register, check, discover and call services for the programs on this host')
    .option('--services <dir>', 'directory of service files: *.yaml, and *.json as for Consul')
    .option(
      '--containers <socket>',
      'register the labeled containers of Docker or Podman',
      parseSocket,
    )
    .option('--containers-token-file <file>', 'token with which containers are registered')
    .option(
      '--containers-network <name>',
      'network on which callers reach unpublished container ports',
    )
    .option('--data-dir <dir>', DATA_DIR_HELP)
    .option(
      '--name <name>',
      'unique name of this host (default: ROLLCALL_HOST, else its host name)',
      parseName,
    )
    .option('--address <host>', 'address of this host for callers (default: detected)', parseHost)
    .option('--zone <zone>', 'zone of this host, for its instances and its proxy')
    .duration(
      '--session-timeout <duration>',
      'how long instances stay registered without the agent',
      SESSION_TIMEOUT_MS_DEFAULT,
    )
    .option(
      '--allow-local-registration',
      "let local clients without a token register with the agent's token",
    )
    .option('--consul-token-file <file>', "default token for Consul's KV, sessions, catalog writes")
    .option('--allowed-hosts <name,…>', 'other host names of the APIs and fixed ports', parseHosts)
    .option(
      '--sticky-header <name>',
      'request header that keeps a user on one side of a traffic split',
      parseHeaderName,
      'rollcall-key',
    );
  for (const [name, port, purpose] of PORTS)
    command.option(
      `--${name}-port <port>`,
      `port for ${purpose}; or auto, off`,
      parsePortFlag,
      port,
    );
  addListenFlags(command);
  const levels = ['debug', 'info', 'warn', 'error'];
  command
    .addOption(new Option('--log-level <level>', 'log level').choices(levels).default('info'))
    .action((flags: AgentFlags) => start(command, flags))
    .examples([
      ['--services /etc/rollcall-agent/services', 'register the services of this host'],
      ['--consul-port off --dns-port off', 'run without the Consul API and DNS'],
    ])
    .addHelpText('after', AGENT_HELP);
  addVariables(command);
  addControl(command, 'reload', 'apply the service files, or change nothing if one is invalid');
  addControl(command, 'leave', 'drain and deregister all instances of the running agent');
  addCheck(command);
}

function addCheck(parent: Command): void {
  parent
    .child('check', 'check service files without a running agent')
    .argument('<dir>', 'directory of service files')
    .output()
    .action(async (dir: string, { output }: Flags) => {
      const { loadConfig } = await import('../../../agent/config/load-config.js');
      const flags = parent.opts<AgentFlags>();
      const settings = { host: resolveHostName(flags), address: flags.address };
      const { services, errors } = await loadConfig(resolve(dir), settings);
      const lines = errors.map(({ file, message }) => `${file}: ${message}`);
      if (errors.length === 0) lines.push(`valid: ${count(services.length, 'service')}`);
      await printResult({ services: services.length, errors }, output, lines);
      if (errors.length > 0)
        throw new Failure(
          `the agent would skip ${count(errors.length, 'file')}`,
          'correct the errors above',
        );
    })
    .examples([['/etc/rollcall-agent/services', 'before the agent is started']]);
}

function addControl(parent: Command, action: 'reload' | 'leave', description: string): void {
  const command: Command = parent
    .child(action, description)
    .option(
      '--data-dir <dir>',
      "the agent's data directory (default: that of your own agent, else of the systemd unit)",
    )
    .action(async () => {
      const { sendControl } = await import('./control-socket.js');
      await sendControl(findRunningDataDir(command), action);
      printLine(action === 'reload' ? 'reloaded' : 'left');
    })
    .examples([['', 'for the agent of this host']]);
}

async function start(command: Command, flags: AgentFlags): Promise<void> {
  checkVariables(command);
  const { sessionTimeout, zone } = flags;
  if (sessionTimeout < SESSION_TIMEOUT_MS_MIN || sessionTimeout > SESSION_TIMEOUT_MS_MAX)
    throw new UsageError(
      `--session-timeout ${describeDuration(sessionTimeout)} is out of range`,
      `use ${describeDuration(SESSION_TIMEOUT_MS_MIN)} to ${describeDuration(SESSION_TIMEOUT_MS_MAX)}`,
    );
  const settings = {
    host: resolveHostName(flags),
    address: flags.address,
    servicesDir: flags.services && resolve(flags.services),
    containers: toContainerSettings(flags),
    dataDir: getDataDir(command),
    sessionTimeoutMs: sessionTimeout,
    allowsLocalRegistration: flags.allowLocalRegistration === true,
    consulTokenFile: flags.consulTokenFile && resolve(flags.consulTokenFile),
    allowedHosts: flags.allowedHosts,
    stickyHeader: flags.stickyHeader,
  };
  const ports = PORTS.flatMap(([name]) => {
    const port = flags[`${name}Port`];
    return port === 'off' ? [] : [[name, port === 'auto' ? 0 : port] as const];
  });
  const { runAgent } = await import('./run-agent.js');
  await runAgent(
    {
      settings,
      network: toNetworkOptions(flags),
      metricsListen: flags.metricsListen,
      endpoints: getExplicitEndpoints(command) ?? findEndpoints(note),
      clientOptions: zone === undefined ? {} : { locality: { zone } },
      ports: Object.fromEntries(ports),
    },
    flags.logLevel,
  );
}

function toContainerSettings({ containers, containersTokenFile, containersNetwork }: AgentFlags) {
  if (containersNetwork && !containers)
    throw new UsageError(
      '--containers-network requires --containers',
      'for example: --containers /run/docker.sock',
    );
  if (containers && containersTokenFile)
    return {
      socketPath: containers,
      tokenFile: resolve(containersTokenFile),
      network: containersNetwork,
    };
  if (!containers && !containersTokenFile) return undefined;
  throw new UsageError(
    '--containers and --containers-token-file require each other',
    'for example: --containers /run/docker.sock --containers-token-file containers.token',
  );
}

/** An engine on another host is refused, because its ports are not at this host's address. */
function parseSocket(text: string): string {
  const path = text.replace(/^unix:\/\//, '');
  if (path !== '' && !path.includes('://')) return resolve(path);
  throw new InvalidArgumentError('Expected the path of a Unix socket, such as /run/docker.sock.');
}

function resolveHostName(flags: AgentFlags): string {
  const host = flags.name ?? (process.env.ROLLCALL_HOST || hostname());
  const hostError = validateHostName(host);
  if (hostError !== undefined) throw new UsageError(hostError, 'set another name with --name');
  return host;
}

function getDataDir(command: Command): string {
  const { dataDir } = command.optsWithGlobals<{ readonly dataDir?: string }>();
  const stateHome = process.env.XDG_STATE_HOME || join(homedir(), '.local', 'state');
  return resolve(dataDir ?? join(stateHome, 'rollcall', 'agent'));
}

/** The user's own agent takes precedence. It removes its control socket when it stops. */
function findRunningDataDir(command: Command): string {
  const dataDir = getDataDir(command);
  const isExplicit = command.optsWithGlobals().dataDir !== undefined;
  if (isExplicit || existsSync(join(dataDir, 'control.sock'))) return dataDir;
  return existsSync(SYSTEM_AGENT_DATA_DIR) ? SYSTEM_AGENT_DATA_DIR : dataDir;
}

function parsePortFlag(text: string): PortFlag {
  return text === 'off' ? text : parsePort(text, process.env);
}

function parseHosts(text: string): string[] {
  return text.split(',').map((name) => parseHost(name.trim()));
}

function parseHeaderName(text: string): string {
  if (/^[\w-]+$/.test(text)) return text.toLowerCase();
  throw new InvalidArgumentError('Expected a header name, such as x-user-id.');
}
