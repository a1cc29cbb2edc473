/**
 * Validates the arguments of `rollcall register` before the cluster is contacted: checks which
 * options can be combined, chooses the port, and builds the arguments for the SDK.
 */

import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Option } from 'commander';
import type * as api from '../../../client/index.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { mapRegistrationFields, type RegistrationFields } from '../../../common/model/instance.js';
import { UsageError } from '../../errors.js';
import { probeConnection } from '../../hints/connection-failure.js';
import {
  parseBasePath,
  parseCount,
  parseHost,
  parseNamedPort,
  parseProtocol,
  parseState,
  parseTag,
} from '../../option-parsers.js';
import type { CheckFlags } from './checks.js';
import { listUdpAddresses, receivesDatagrams } from './udp-ports.js';

export interface RegisterFlags extends CheckFlags {
  readonly port?: number | 'auto';
  readonly id?: string;
  readonly advertise?: string;
  readonly state?: api.InstanceState;
  readonly static?: true;
  readonly sessionTimeout?: number;
  readonly grace?: number;
  readonly takeover?: true;
  readonly defaultProbe?: boolean;
}

/**
 * One command-line option for each self-reported instance field, in the order shown in the help.
 */
export const FIELD_OPTIONS: { readonly [Field in keyof RegistrationFields]: Option } = {
  tags: createOption(
    '--tag <key=value>',
    'a label that callers can filter by, repeatable',
    parseTag,
  ),
  address: createOption(
    '--address <host>',
    "address that callers use; default: this machine's address on the route to the cluster",
    parseHost,
  ),
  protocol: createOption(
    '--protocol <name>',
    'http, https, grpc, tcp, udp, …; default: http',
    parseProtocol,
  ),
  basePath: createOption(
    '--base-path <path>',
    'path prefix for all requests, such as /api',
    parseBasePath,
  ),
  weight: createOption('--weight <n>', 'relative load balancing weight; default: 100', parseCount),
  zone: new Option('--zone <name>', 'zone of the instance'),
  host: new Option(
    '--host <name>',
    'host on which the instance runs; default: ROLLCALL_HOST, else the host with its address',
  ),
  ports: createOption(
    '--named-port <name=port>',
    'an additional port, such as metrics=9100, repeatable',
    parseNamedPort,
  ),
  state: createOption('--state <state>', 'STARTING, UP, DRAINING or DOWN; default: UP', parseState),
};

function createOption<T>(
  flags: string,
  description: string,
  parse: (text: string, previous: T) => T,
): Option {
  return new Option(flags, description).argParser(parse);
}

export interface RegisterInvocation {
  readonly service: string;
  /**
   * The command to wrap. Empty if the server is already running and is not managed by this process.
   */
  readonly commandLine: readonly string[];
  readonly flags: RegisterFlags;
}

/** The arguments of the SDK's `register`. */
export interface RegisterArgs {
  readonly service: string;
  readonly target: api.InstanceTarget;
  readonly options: api.RegisterOptions;
}

export function validateFlagCombination({ service, commandLine, flags }: RegisterInvocation): void {
  const isWrapped = commandLine.length > 0;
  if (isWrapped && flags.static) {
    throw new UsageError(
      '--static cannot be combined with a COMMAND',
      `run ${inlineCommand`rollcall register ${service} --port N --static`}`,
    );
  }
  if (flags.state !== undefined && (isWrapped || flags.check !== undefined)) {
    const conflictingArgument = isWrapped ? 'COMMAND' : '--check';
    throw new UsageError(`--state cannot be combined with ${conflictingArgument}`, 'omit --state');
  }
}

export async function choosePort({
  commandLine,
  flags,
  service,
}: RegisterInvocation): Promise<number> {
  if (typeof flags.port === 'number') return flags.port;
  if (commandLine.length > 0) return findFreePort(flags.protocol);
  const message = flags.port === 'auto' ? '--port auto needs a COMMAND' : 'missing port';
  throw new UsageError(
    message,
    `add --port N, or a command: ${inlineCommand`rollcall register ${service} -- COMMAND`}`,
  );
}

export function toRegisterArgs(request: RegisterInvocation, port: number): RegisterArgs {
  const { id, advertise, takeover } = request.flags;
  const flagValues: Readonly<Record<string, unknown>> = { ...request.flags };
  const fields = mapRegistrationFields((name) => flagValues[FIELD_OPTIONS[name].attributeName()]);
  return {
    service: request.service,
    target: { port, ...(fields as Partial<RegistrationFields>) },
    options: {
      id,
      advertise,
      takeover,
      static: request.flags.static,
      state: initialState(request),
      sessionTimeoutMs: request.flags.sessionTimeout,
      graceMs: request.flags.grace,
    },
  };
}

/**
 * Returns the address on which the server itself listens. With --advertise, it can differ from the
 * registered address because of NAT or a proxy.
 */
export function resolveListenAddress(
  instance: api.Instance,
  { target, options }: RegisterArgs,
): Pick<api.Instance, 'address' | 'port' | 'protocol'> {
  if (options.advertise === undefined) return instance;
  const { address = '127.0.0.1', port } = target;
  return { address, port, protocol: instance.protocol };
}

/**
 * Returns the state to register with. A server that is neither wrapped nor health-checked is
 * assumed to be UP.
 */
function initialState({ commandLine, flags }: RegisterInvocation): api.InstanceState {
  if (flags.state !== undefined) return flags.state;
  return commandLine.length > 0 || flags.check !== undefined ? 'STARTING' : 'UP';
}

const POLL_INTERVAL_MS = 100;

/**
 * Returns a port that is currently free on all interfaces. It is not reserved, so COMMAND should
 * bind it soon.
 */
export async function findFreePort(protocol?: string): Promise<number> {
  let port = await findFreeTcpPort();
  while (protocol === 'udp' && (await listUdpAddresses(port))?.length)
    port = await findFreeTcpPort();
  return port;
}

function findFreeTcpPort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen({ port: 0, exclusive: true }, () => {
      const address = server.address();
      const port = typeof address === 'object' && address !== null ? address.port : 0;
      server.close(() => resolve(port));
    });
  });
}

/**
 * Polls until a server listens on the port of one of the hosts, and returns that host. Returns
 * undefined if `signal` aborts first.
 */
export async function waitForOpenPort(
  hosts: readonly string[],
  port: number,
  signal: AbortSignal,
  isListening = acceptsConnections,
): Promise<string | undefined> {
  while (!signal.aborted) {
    const isOpen = await Promise.all(hosts.map((host) => isListening(host, port)));
    if (signal.aborted) return undefined;
    const openHost = hosts.find((_, i) => isOpen[i]);
    if (openHost !== undefined) return openHost;
    await sleep(POLL_INTERVAL_MS, undefined, { signal }).catch(() => {});
  }
  return undefined;
}

/** Returns the function that tests whether a server of a protocol listens on an address. */
export function getListeningTest(protocol: string): typeof acceptsConnections {
  return protocol === 'udp' ? receivesDatagrams : acceptsConnections;
}

export async function acceptsConnections(host: string, port: number): Promise<boolean> {
  return (await probeConnection({ host, port })) === undefined;
}
