/**
 * The context of the listeners on the `--listen` address. It has its own client, cache and load
 * balancers, and no way to use the agent's credentials, so no route can lend them to a container.
 */

import { join } from 'node:path';
import { Registry } from 'prom-client';
import { createCachedFileReader } from '../client/core/token.js';
import type { AgentContext } from './context.js';
import { createAllowlist } from './proxy/allowlist.js';

export interface NetworkOptions {
  /** An IPv4 address of this host. */
  readonly host: string;
  /** The source addresses that may connect, as comma-separated CIDR ranges. */
  readonly allowedNetworks: string;
  /** The file with the token that is used instead of the agent's. */
  readonly tokenFile: string;
}

/** Returns a function that reads the current token. Throws unless the file has one now. */
export function openTokenFile(path: string): () => string {
  const read = createCachedFileReader(path);
  try {
    if (read() === '') throw new Error('the file is empty');
  } catch (cause) {
    const text = `cannot read --listen-token-file ${path}: ${(cause as Error).message}; write the output of \`rollcall access token create\` to it`;
    throw new Error(text, { cause });
  }
  return read;
}

export function createNetworkContext(agent: AgentContext, options: NetworkOptions): AgentContext {
  const { settings, time, logger, inheritedSockets } = agent;
  const { allowedNetworks } = options;
  const token = openTokenFile(options.tokenFile);
  const connect: AgentContext['connect'] = (clientOptions) => {
    // The SDK would replace a blank token with that of the environment, which is the agent's.
    const own = clientOptions.token;
    const isBlank = own === undefined || (typeof own === 'string' && own.trim() === '');
    return agent.connect({ ...clientOptions, token: isBlank ? token : own });
  };
  return {
    settings,
    time,
    logger,
    inheritedSockets,
    metrics: new Registry(),
    client: connect({ cacheDir: join(settings.dataDir, 'listen-cache') }),
    connect,
    network: { allowedNetworks, admit: createAllowlist(agent, allowedNetworks) },
  };
}
