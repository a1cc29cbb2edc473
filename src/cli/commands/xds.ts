/** `rollcall xds bootstrap`: prints the file that tells a gRPC client where its xDS server is. */
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { InvalidArgumentError } from 'commander';
import { findTls } from '../../client/find-endpoints.js';
import {
  extractHost,
  formatHostPort,
  isLoopback,
  parseEndpoint,
  parseHostPort,
} from '../../lib/net/address.js';
import { LISTENERS } from '../../protocols/listener-definitions.js';
import { type Command, resolveEndpoints } from '../command-helpers.js';
import { UsageError } from '../errors.js';
import { note, printObject } from '../output.js';

const XDS_PORT = LISTENERS.find(({ name }) => name === 'xds')!.port;
const PROBE_TIMEOUT_MS = 1_000;

interface BootstrapFlags {
  readonly server?: string;
  readonly agent?: true;
  readonly zone?: string;
  readonly nodeId?: string;
  readonly withCredentials?: true;
}

export function addXds(program: Command): void {
  const command: Command = program
    .child('xds', 'set up gRPC clients in any language to dial xds:///SERVICE')
    .examples([['bootstrap > xds.json', 'then set GRPC_XDS_BOOTSTRAP=xds.json']])
    .child('bootstrap', 'print the bootstrap file for gRPC clients')
    .option(
      '--server <host:port>',
      `xDS server, best a DNS name of all members (default: the first endpoint's host, port ${XDS_PORT})`,
      parseServer,
    )
    .option('--agent', "use the agent on the client's host, without TLS")
    .option('--zone <zone>', "the client's zone, whose instances it prefers")
    .option('--node-id <id>', 'name in `rollcall services callers` (default: this host name)')
    .option('--with-credentials', "include this command's token and client certificate")
    .action((flags: BootstrapFlags) => printBootstrap(command, flags))
    .examples([
      ['> xds.json', 'then set GRPC_XDS_BOOTSTRAP=xds.json'],
      ['--agent --zone a', 'through the local agent'],
      ['--server rollcall.example.com:18000', 'fail over between members'],
      ['--token-file checkout.token --with-credentials', 'with access control'],
    ]);
}

function parseServer(text: string): string {
  const server = parseEndpoint(text);
  if (server === undefined) throw new InvalidArgumentError('Expected HOST:PORT.');
  return server;
}

async function printBootstrap(command: Command, flags: BootstrapFlags): Promise<void> {
  const server = flags.server ?? chooseServer(command, flags);
  const channelCredentials = toChannelCredentials(flags);
  const token = await readToken(flags);
  if (flags.withCredentials && token === undefined && !channelCredentials.config?.certificate_file)
    throw new UsageError(
      '--with-credentials found no token or client certificate to include',
      'add --token-file, or --cert and --key; an agent accepts only a token',
    );
  const isExposed = channelCredentials.type === 'insecure' && !isLoopback(extractHost(server));
  if (token !== undefined && isExposed && process.env.ROLLCALL_INSECURE !== 'true')
    throw new UsageError(
      `clients would send the token to ${server} in plaintext`,
      'use TLS with --ca, use --agent, or allow it with --insecure',
    );
  const bootstrap = {
    // One entry only: clients do not reliably fail over to a second one.
    xds_servers: [
      {
        server_uri: `dns:///${server}`,
        channel_creds: [channelCredentials],
        server_features: ['xds_v3'],
      },
    ],
    // Node.js clients require both an ID and a locality.
    node: {
      id: flags.nodeId ?? hostname(),
      locality: { zone: flags.zone ?? '' },
      ...(token !== undefined && { metadata: { token } }),
    },
  };
  await printObject(bootstrap, 'json');
  // An administrator's certificate in the environment is easily included by accident.
  const certificate = channelCredentials.config?.certificate_file;
  if (token !== undefined && certificate)
    note(
      `note: clients get the roles of both the token and ${certificate}; for the token alone, run this command without a client certificate`,
    );
  if (!flags.withCredentials && (process.env.ROLLCALL_TOKEN || process.env.ROLLCALL_TOKEN_FILE))
    note("note: the file has no token; add --with-credentials to include this command's");
  if (process.env.ROLLCALL_NAMESPACE)
    note("note: the file names no namespace; clients use their token's, or the listener's");
  // Members do not advertise their xDS port, so the default is only an assumption.
  if (flags.server === undefined && !flags.agent) await warnIfUnreachable(server);
}

function chooseServer(command: Command, { agent }: BootstrapFlags): string {
  if (agent) return formatHostPort('127.0.0.1', XDS_PORT);
  const hosts = [...new Set(resolveEndpoints(command).map(extractHost))];
  if (hosts.length > 1)
    note(`note: clients will use only ${hosts[0]}; set --server to a DNS name of all members`);
  return formatHostPort(hosts[0]!, XDS_PORT);
}

async function warnIfUnreachable(server: string): Promise<void> {
  const { findConnectError } = await import('../../health/probes/probe.js');
  const error = await findConnectError(parseHostPort(server)!, PROBE_TIMEOUT_MS);
  if (error === undefined) return;
  note(
    `note: cannot connect to ${server} (${error}); set --server to the xds address that a member printed at startup, or start members with --xds`,
  );
}

/** Credentials are opt-in, because this command often runs with an administrator's. */
async function readToken({ withCredentials }: BootstrapFlags): Promise<string | undefined> {
  if (!withCredentials) return undefined;
  const { createTokenSource } = await import('../../client/core/token.js');
  return createTokenSource(undefined)?.()?.reveal();
}

function toChannelCredentials({ agent, withCredentials }: BootstrapFlags) {
  const tls = agent ? undefined : findTls();
  if (tls === undefined) return { type: 'insecure' };
  const config = {
    ...(tls.ca && { ca_certificate_file: toPath('ROLLCALL_CA', tls.ca) }),
    ...(withCredentials &&
      tls.certificate &&
      tls.key && {
        certificate_file: toPath('ROLLCALL_CERT', tls.certificate),
        private_key_file: toPath('ROLLCALL_KEY', tls.key),
      }),
  };
  return { type: 'tls', config };
}

function toPath(variable: string, value: string | Uint8Array): string {
  if (typeof value === 'string' && !value.includes('-----BEGIN')) return resolve(value);
  throw new UsageError(
    `${variable} contains PEM text, but a bootstrap file can only name files`,
    `write the text to a file, and set ${variable} to its path`,
  );
}
