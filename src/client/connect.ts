/**
 * Creates a client: resolves its endpoints, whether given or auto-detected, and wires up its
 * dependencies.
 */
import { join } from 'node:path';
import { systemTime } from '../lib/time/system-clock.js';
import { isRollcallError, RollcallError } from '../model/errors.js';
import { asNamespace } from '../model/namespace.js';
import { plainText } from '../rpc/failure.js';
import { RollcallClient } from './client.js';
import type { ChannelFactory } from './core/channel.js';
import { Endpoints } from './core/endpoints.js';
import { grpcChannels } from './core/grpc-channel.js';
import { aloud } from './core/log.js';
import { processDials } from './core/member-connections.js';
import { systemEntropy, systemRandom } from './core/random.js';
import { securityOf } from './core/security.js';
import { namespaceOfToken, ShownToken, tokenSource } from './core/token.js';
import { checkedEndpoint, invalid } from './core/validate.js';
import { findEndpoints, findTls } from './find-endpoints.js';
import { type ClientTerms, clientTerms } from './options.js';
import { thisMachine } from './registration/address/interfaces.js';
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
export function connect(
  endpoints?: string | readonly string[],
  options: ClientOptions = {},
): Client {
  const terms = clientTerms(options);
  const { tls = findTls(), log, insecure } = terms;
  const source = tokenSource(terms.token, log);
  const token = new ShownToken(source, { isEncrypted: Boolean(tls), isTrusted: insecure });
  const parsed = parseEndpoints(endpoints ?? findEndpoints(aloud(log)));
  for (const endpoint of parsed) token.check(endpoint);
  const random = systemRandom;
  const parts = {
    endpoints: new Endpoints(parsed, random, terms.backoff, (learned) => token.mayGoTo(learned)),
    open: openWith({ ...terms, tls }, token),
    time: systemTime,
    random,
    entropy: systemEntropy,
    dials: processDials,
    machine: thisMachine,
  };
  const { cacheDir, namespace } = terms;
  // Use a separate cache directory for each namespace, because service names are only unique within
  // one.
  const folder = cacheDir && join(cacheDir, asNamespace(namespace || namespaceOfToken(source)));
  return new RollcallClient(parts, { ...terms, cacheDir: folder });
}

function openWith({ tls, namespace, log }: ClientTerms, token: ShownToken): ChannelFactory {
  try {
    return grpcChannels(securityOf(tls || undefined, log), token, namespace);
  } catch (cause) {
    const why = isRollcallError(cause) ? plainText(cause) : (cause as Error).message;
    const text = `invalid TLS configuration (option tls, ROLLCALL_CA or related variables): ${why}`;
    throw new RollcallError('INVALID_ARGUMENT', text, { cause, reason: 'INVALID_TLS_OPTIONS' });
  }
}

function parseEndpoints(given: string | readonly string[]): string[] {
  const texts = typeof given === 'string' ? [given] : given;
  if (!Array.isArray(texts) || texts.some((text) => typeof text !== 'string'))
    throw invalid(
      'endpoints must be HOST:PORT or an array of them; ' + 'to pass only options, use connect(undefined, options)',
    );
  const listed = texts.flatMap((text) => text.split(',')).filter((text) => text.trim() !== '');
  if (listed.length === 0)
    throw invalid('no endpoint was given; pass the HOST:PORT of a member (default port 8655)');
  return listed.map(checkedEndpoint);
}
