/** `rollcall xds bootstrap`: prints the file that tells gRPC or Envoy where its xDS server is. */

import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { InvalidArgumentError, Option } from 'commander';
import { findTls } from '../../../client/find-endpoints.js';
import {
  extractHost,
  formatHostPort,
  isLoopback,
  parseEndpoint,
  parseHostPort,
  parseIp,
} from '../../../common/lib/net/address.js';
import { INSTANCE_CA_DEFAULT, INSTANCE_CA_KEY } from '../../../common/model/xds.js';
import { LISTENERS } from '../../../protocols/listener-definitions.js';
import { type Command, resolveEndpoints, withClient } from '../../command-helpers.js';
import { Failure, UsageError } from '../../errors.js';
import { note, printObject } from '../../output.js';
import { buildEnvoyBootstrap, buildGrpcBootstrap, type TlsFiles } from './bootstrap-files.js';
import { checkPemFile } from './pem-files.js';

const XDS_PORT = LISTENERS.find(({ name }) => name === 'xds')!.port;
const ENVOY_LISTEN_DEFAULT = '127.0.0.1:10000';
const PROBE_TIMEOUT_MS = 1_000;

interface BootstrapFlags {
  readonly server?: string;
  readonly envoy?: string;
  readonly instanceCa?: string;
  readonly agent?: true;
  readonly zone?: string;
  readonly nodeId?: string;
  readonly withCredentials?: true;
}

export function addXds(program: Command): void {
  const command: Command = program
    .child('xds', 'set up Envoy, or gRPC clients that dial xds:///SERVICE')
    .examples([['bootstrap > xds.json', 'then set GRPC_XDS_BOOTSTRAP=xds.json']])
    .child('bootstrap', 'print the bootstrap file for gRPC clients or Envoy')
    .option(
      '--server <host:port>',
      'xDS server, best a DNS name of all members (default: that of the member that responds)',
      parseServer,
    )
    .addOption(
      new Option('--envoy [ip:port]', 'print a file for Envoy, which listens at this address')
        .preset(ENVOY_LISTEN_DEFAULT)
        .argParser(parseListenAddress),
    )
    .option(
      '--instance-ca <file>',
      `with --envoy: CAs of https instances (default: $NODE_EXTRA_CA_CERTS, or ${INSTANCE_CA_DEFAULT})`,
    )
    .option('--agent', "use the agent on the client's host, without TLS")
    .option('--zone <zone>', "the client's zone, whose instances it prefers")
    .option('--node-id <id>', 'name in `rollcall services subscribers` (default: this host name)')
    .option('--with-credentials', "include this command's token and client certificate")
    .action((flags: BootstrapFlags) => printBootstrap(command, flags))
    .examples([
      ['> xds.json', 'then set GRPC_XDS_BOOTSTRAP=xds.json'],
      ['--envoy > envoy.json', 'then run envoy -c envoy.json'],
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

function parseListenAddress(text: string): string {
  const address = parseEndpoint(text);
  if (address !== undefined && parseIp(extractHost(address)) !== undefined) return address;
  throw new InvalidArgumentError(`Expected IP:PORT, such as ${ENVOY_LISTEN_DEFAULT}.`);
}

async function printBootstrap(command: Command, flags: BootstrapFlags): Promise<void> {
  if (flags.instanceCa !== undefined && flags.envoy === undefined)
    throw new UsageError(
      '--instance-ca requires --envoy',
      'a gRPC client verifies instances with the credentials of its channel',
    );
  const server = flags.server ?? (await findServer(command, flags));
  const tls = findTlsFiles(flags);
  const token = await readToken(flags);
  if (flags.withCredentials && token === undefined && !tls?.certificate_file)
    throw new UsageError(
      '--with-credentials found no token or client certificate to include',
      'add --token-file, or --cert and --key; an agent accepts only a token',
    );
  const isExposed = tls === undefined && !isLoopback(extractHost(server));
  if (token !== undefined && isExposed && process.env.ROLLCALL_INSECURE !== 'true')
    throw new UsageError(
      `clients would send the token to ${server} in plaintext`,
      'use TLS with --ca, use --agent, or allow it with --insecure',
    );
  // The agent's proxy takes a private CA from the same variable.
  const instanceCa = flags.envoy && (flags.instanceCa ?? process.env.NODE_EXTRA_CA_CERTS);
  const metadata = {
    ...(token !== undefined && { token }),
    ...(instanceCa && { [INSTANCE_CA_KEY]: resolve(instanceCa) }),
  };
  // Node.js clients require both an ID and a locality.
  const node = {
    id: flags.nodeId ?? hostname(),
    locality: { zone: flags.zone ?? '' },
    ...(Object.keys(metadata).length > 0 && { metadata }),
  };
  const config = { server, tls, node };
  const bootstrap =
    flags.envoy === undefined
      ? buildGrpcBootstrap(config)
      : buildEnvoyBootstrap(config, flags.envoy);
  for (const path of new Set([...Object.values(tls ?? {}), instanceCa]))
    if (path) checkPemFile(path);
  await printObject(bootstrap, 'json');
  // An administrator's certificate in the environment is easily included by accident.
  const certificate = tls?.certificate_file;
  if (token !== undefined && certificate)
    note(
      `note: clients get the roles of both the token and ${certificate}; for the token alone, run this command without a client certificate`,
    );
  if (!flags.withCredentials && (process.env.ROLLCALL_TOKEN || process.env.ROLLCALL_TOKEN_FILE))
    note("note: the file has no token; add --with-credentials to include this command's");
  if (process.env.ROLLCALL_NAMESPACE)
    note("note: the file names no namespace; clients use their token's, or the listener's");
  // Behind a load balancer or a port mapping, the member's own port may be unreachable.
  if (flags.server === undefined && !flags.agent) await warnIfUnreachable(server);
}

async function findServer(command: Command, { agent }: BootstrapFlags): Promise<string> {
  if (agent) return formatHostPort('127.0.0.1', XDS_PORT);
  const { name, endpoint, xdsPort } = await withClient(command, (client) => client.status());
  if (xdsPort === 0)
    throw new Failure(
      `the member ${name} does not serve xDS`,
      'start members with --xds, or use --agent or --server',
    );
  const hosts = [...new Set(resolveEndpoints(command).map(extractHost))];
  // A single name may stand for all members, so it is preferred to the address of one.
  const isOneName = hosts.length === 1 && parseIp(hosts[0]!) === undefined;
  const host = isOneName ? hosts[0]! : extractHost(endpoint);
  if (hosts.length > 1)
    note(`note: clients will use only ${host}; set --server to a DNS name of all members`);
  return formatHostPort(host, xdsPort);
}

async function warnIfUnreachable(server: string): Promise<void> {
  const { findConnectError } = await import('../../../common/health/probes/probe.js');
  const error = await findConnectError(parseHostPort(server)!, PROBE_TIMEOUT_MS);
  if (error === undefined) return;
  note(
    `note: cannot connect to ${server} (${error}); set --server to the address at which clients reach the xDS port`,
  );
}

/** Credentials are opt-in, because this command often runs with an administrator's. */
async function readToken({ withCredentials }: BootstrapFlags): Promise<string | undefined> {
  if (!withCredentials) return undefined;
  const { createTokenSource } = await import('../../../client/core/token.js');
  return createTokenSource(undefined)?.()?.reveal();
}

function findTlsFiles({ agent, withCredentials }: BootstrapFlags): TlsFiles | undefined {
  const tls = agent ? undefined : findTls();
  if (tls === undefined) return undefined;
  return {
    ...(tls.ca && { ca_certificate_file: toPath('ROLLCALL_CA', tls.ca) }),
    ...(withCredentials &&
      tls.certificate &&
      tls.key && {
        certificate_file: toPath('ROLLCALL_CERT', tls.certificate),
        private_key_file: toPath('ROLLCALL_KEY', tls.key),
      }),
  };
}

function toPath(variable: string, value: string | Uint8Array): string {
  if (typeof value === 'string' && !value.includes('-----BEGIN')) return resolve(value);
  throw new UsageError(
    `${variable} contains PEM text, but a bootstrap file can only name files`,
    `write the text to a file, and set ${variable} to its path`,
  );
}
