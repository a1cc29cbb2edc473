/**
 * Creates a client: resolves its endpoints, whether given or auto-detected, and wires up its
 * dependencies.
 */
import { join } from 'node:path';
import { systemRandom } from '../common/lib/system-random.js';
import { systemTime } from '../common/lib/time/system-clock.js';
import {
  invalidArgument,
  isRollcallError,
  messageWithoutCode,
  RollcallError,
} from '../common/model/errors.js';
import { normalizeNamespace } from '../common/model/namespace.js';
import type { Delegator } from '../common/model/session.js';
import type { InternalClient } from './api/internal.js';
import { RollcallClient } from './client.js';
import type { ChannelFactory } from './core/channel.js';
import { createSecurityProvider } from './core/channel-security.js';
import { Endpoints } from './core/endpoints.js';
import { systemEntropy } from './core/entropy.js';
import { createGrpcChannelFactory } from './core/grpc-channel.js';
import { createWarningEmitter } from './core/log.js';
import { createTokenSource, getTokenNamespace, TokenGuard } from './core/token.js';
import { normalizeEndpoint } from './core/validate-arguments.js';
import { findEndpoints, findTls } from './find-endpoints.js';
import { onShutdownSignal } from './lifecycle/signals.js';
import { type ClientConfig, resolveClientConfig } from './options.js';
import { systemHostNetwork } from './registration/address/host-network.js';
import type { Client, ClientOptions } from './types.js';

/**
 * Creates a client for a Rollcall cluster. The client connects lazily, on its first call.
 *
 * @param endpoints Member addresses as HOST:PORT, in an array or a comma-separated string. If
 *   omitted, they are detected from the environment.
 * @throws RollcallError with code INVALID_ARGUMENT if the endpoints or options are invalid.
 * @example
 * ```ts
 * await using client = connect('10.0.0.1:8655,10.0.0.2:8655');
 * await client.ready();
 * ```
 */
export function connect(endpoints?: string | readonly string[], options?: ClientOptions): Client;
/** Creates a client whose endpoints are detected from the environment. */
export function connect(options?: ClientOptions): Client;
export function connect(
  first?: string | readonly string[] | ClientOptions,
  options?: ClientOptions,
): Client {
  // The tag also matches objects from another realm, as in Jest, but not a URL or a Set.
  const isOptions = Object.prototype.toString.call(first) === '[object Object]';
  if (isOptions && options === undefined) return connectInternal(undefined, first as ClientOptions);
  return connectInternal(first as string | undefined, options);
}

/**
 * Like `connect`, with a return type that includes the agent's methods.
 * `isDelegated` means that the token is another program's, which must not gain this host's roles.
 * `dropsDeniedLists` means that the client serves other programs, which must lose what it may no
 * longer read.
 * `needsValidToken` means that it also loses all lists when its token is unknown or has expired.
 * `delegator` is the expired token whose revocation removes the client's instances.
 * `wrapChannels` lets a test cluster inject faults.
 * @internal
 */
export function connectInternal(
  endpoints?: string | readonly string[],
  options: ClientOptions = {},
  {
    isDelegated = false,
    dropsDeniedLists = false,
    needsValidToken = false,
    delegator = undefined as Delegator | undefined,
    wrapChannels = (open: ChannelFactory) => open,
  } = {},
): InternalClient {
  const config = resolveClientConfig(options);
  const { tls = findTls(), log, insecure } = config;
  const tokenProvider = createTokenSource(config.token, log);
  const token = new TokenGuard(tokenProvider, { isEncrypted: Boolean(tls), isTrusted: insecure });
  const parsedEndpoints = parseEndpoints(endpoints ?? findEndpoints(createWarningEmitter(log)));
  for (const endpoint of parsedEndpoints) token.check(endpoint);
  const random = systemRandom;
  const deps = {
    endpoints: new Endpoints(parsedEndpoints, random, config.backoff, (discoveredEndpoint) =>
      token.canSendTo(discoveredEndpoint),
    ),
    open: wrapChannels(createChannelFactory({ ...config, tls, isDelegated }, token)),
    isSafeForTokens: (endpoint: string) => token.isSafe(endpoint),
    time: systemTime,
    random,
    entropy: systemEntropy,
    machine: systemHostNetwork,
    onShutdownSignal,
    dropsDeniedLists,
    removeSavedLists: needsValidToken ? (): void => client.diskCache?.clear() : undefined,
    delegator,
    emitWarning: options.logger === undefined ? createWarningEmitter(log) : undefined,
  };
  const { cacheDir, namespace } = config;
  // Use a separate cache directory for each namespace, because service names are only unique within
  // one.
  const namespaceCacheDir =
    cacheDir && join(cacheDir, normalizeNamespace(namespace || getTokenNamespace(tokenProvider)));
  const client = new RollcallClient(deps, { ...config, cacheDir: namespaceCacheDir });
  return client;
}

function createChannelFactory(
  { tls, namespace, log, isDelegated }: ClientConfig & { readonly isDelegated: boolean },
  token: TokenGuard,
): ChannelFactory {
  try {
    return createGrpcChannelFactory(createSecurityProvider(tls || undefined, log), token, {
      namespace,
      isDelegated,
    });
  } catch (cause) {
    const detail = isRollcallError(cause) ? messageWithoutCode(cause) : (cause as Error).message;
    const text = `invalid TLS configuration (option tls, ROLLCALL_CA or related variables): ${detail}`;
    throw new RollcallError('INVALID_ARGUMENT', text, { cause, reason: 'INVALID_TLS_OPTIONS' });
  }
}

function parseEndpoints(input: string | readonly string[]): string[] {
  const texts = typeof input === 'string' ? [input] : input;
  if (!Array.isArray(texts) || texts.some((text) => typeof text !== 'string'))
    throw invalidArgument('endpoints must be HOST:PORT or an array of them');
  const addresses = texts.flatMap((text) => text.split(',')).filter((text) => text.trim() !== '');
  if (addresses.length === 0)
    throw invalidArgument(
      'no endpoint was given; pass the HOST:PORT of a member (default port 8655)',
    );
  return addresses.map(normalizeEndpoint);
}
