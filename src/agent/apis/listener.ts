/** The parts that the listeners of the agent's local APIs share. */
import type { IncomingMessage } from 'node:http';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { getMemoryBudgets } from '../../common/lib/memory/process-memory.js';
import { extractHost, isLoopback } from '../../common/lib/net/address.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { CONNECTIONS_MAX } from '../../common/model/limits.js';
import type { ListenerDeps } from '../../protocols/client-listener.js';
import { HostCheck } from '../../protocols/http-common/host-check.js';
import { ConnectionLimiter } from '../../server/member/connection-limiter.js';
import type { AgentContext } from '../context.js';

const BEARER_PATTERN = /^bearer +(\S+)$/i;
const HOST_ADVICE = 'by the agent: add it to --allowed-hosts, or use localhost or an IP address';

/** Returns the limiter that all listeners of an agent share. */
const getConnectionLimiter = memoizeWeak(
  (_client: object) => new ConnectionLimiter(CONNECTIONS_MAX, getMemoryBudgets()),
);

/** Throws INVALID_ARGUMENT unless `listen` is a loopback address or its clients are restricted. */
export function createListenerDeps(
  { client, logger, time, inheritedSockets, network }: AgentContext,
  listen: string,
): ListenerDeps {
  if (network === undefined && !isLoopback(extractHost(listen)))
    throw invalidArgument(`cannot listen on ${listen}: use a loopback address`);
  return {
    listen,
    admit: network?.admit,
    inheritedSockets,
    logger,
    time,
    service: { connections: getConnectionLimiter(client), access: { isOperator: () => false } },
    metrics: { plaintext: () => {} },
  };
}

/** Creates the check against DNS rebinding. A token is no exemption, since it is unverified. */
export function createHostCheck({ logger, time, settings }: AgentContext) {
  const { allowedHosts = [] } = settings;
  const hostCheck = new HostCheck(
    { service: { members: () => [] }, logger, time, allowedHosts },
    HOST_ADVICE,
  );
  return {
    validate: (request: Pick<IncomingMessage, 'headers' | 'socket'>): RollcallError | undefined =>
      hostCheck.validate(request, []),
  };
}

export function parseBearerToken(authorization: string): string {
  const token = BEARER_PATTERN.exec(authorization)?.[1];
  if (token !== undefined) return token;
  throw new RollcallError('UNAUTHENTICATED', 'authorization must be "Bearer TOKEN"');
}
