/** The flags that make the agent listen beyond loopback. */
import { isIPv4 } from 'node:net';
import { resolve } from 'node:path';
import { InvalidArgumentError } from 'commander';
import type { NetworkOptions } from '../../../agent/network-context.js';
import { isWildcard, parseHostPort } from '../../../common/lib/net/address.js';
import { IP_RANGES_VALIDATION } from '../../../protocols/listener-definitions.js';
import type { Command } from '../../command-helpers.js';
import { UsageError } from '../../errors.js';

export interface ListenFlags {
  readonly listen?: string;
  readonly allowedNetworks?: string;
  readonly listenTokenFile?: string;
  readonly metricsListen?: string;
}

export function addListenFlags(command: Command): void {
  command
    .option('--listen <ip>', "also open the ports on this address, such as a bridge's", parseListen)
    .option('--allowed-networks <cidr,…>', 'clients that may use --listen', parseNetworks)
    .option('--listen-token-file <file>', "token for those clients, instead of the agent's")
    .option('--metrics-listen <host:port>', 'also serve metrics and probes here', parseAddress);
}

export function toNetworkOptions(flags: ListenFlags): NetworkOptions | undefined {
  const { listen: host, allowedNetworks, listenTokenFile } = flags;
  if (host && allowedNetworks && listenTokenFile)
    return { host, allowedNetworks, tokenFile: resolve(listenTokenFile) };
  if (!host && !allowedNetworks && !listenTokenFile) return undefined;
  throw new UsageError(
    '--listen, --allowed-networks and --listen-token-file require each other',
    'for example: --listen 172.17.0.1 --allowed-networks 172.17.0.0/16 --listen-token-file containers.token',
  );
}

function parseListen(text: string): string {
  if (isIPv4(text) && !isWildcard(text) && text !== '127.0.0.1') return text;
  throw new InvalidArgumentError('Expected one IPv4 address of this host other than 127.0.0.1.');
}

function parseNetworks(text: string): string {
  if (IP_RANGES_VALIDATION.isValid(text)) return text;
  throw new InvalidArgumentError(`It ${IP_RANGES_VALIDATION.rule}.`);
}

function parseAddress(text: string): string {
  if (parseHostPort(text)?.port) return text;
  throw new InvalidArgumentError('Expected HOST:PORT, such as 0.0.0.0:8659.');
}
