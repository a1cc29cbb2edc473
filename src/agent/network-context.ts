/**
 * The context of the listeners on the `--listen` address. It has its own client, cache and load
 * balancers, and no way to use the agent's credentials, so no route can lend them to a container.
 */

import { join } from 'node:path';
import { Registry } from 'prom-client';
import { isAuthError } from '../client/core/log.js';
import type { AgentContext } from './context.js';
import { createAllowlist } from './proxy/allowlist.js';
import { openTokenFile } from './token-file.js';

export interface NetworkOptions {
  /** An IPv4 address of this host. */
  readonly host: string;
  /** The source addresses that may connect, as comma-separated CIDR ranges. */
  readonly allowedNetworks: string;
  /** The file with the token that is used instead of the agent's. */
  readonly tokenFile: string;
}

/**
 * Returns whether an error revokes what the listeners have cached. The token of `--listen` is the
 * only credential of its clients, so they keep nothing without it.
 */
export function isListenTokenRefused({ network }: AgentContext, error: unknown): boolean {
  return network !== undefined && isAuthError(error);
}

export function createNetworkContext(agent: AgentContext, options: NetworkOptions): AgentContext {
  const { settings, time, logger, inheritedSockets } = agent;
  const { allowedNetworks } = options;
  const token = openTokenFile('--listen-token-file', options.tokenFile);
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
    readConsulToken: token,
    metrics: new Registry(),
    client: connect({ cacheDir: join(settings.dataDir, 'listen-cache'), needsValidToken: true }),
    connect,
    network: {
      host: options.host,
      allowedNetworks,
      admit: createAllowlist(agent, allowedNetworks),
    },
  };
}
