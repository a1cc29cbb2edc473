/**
 * Lab contenders built into undici, over a static address list: BalancedPool and RoundRobinPool.
 * RoundRobinPool balances over the connections of one origin, so each connection is opened to the
 * next server, as with a DNS name that has many addresses. Both use undici's retry interceptor.
 */
import { BalancedPool, buildConnector, interceptors, RoundRobinPool } from 'undici';
import { countAttempts, countSent, readServerIndex } from './http.mjs';
import { ATTEMPT_MS, ATTEMPTS_MAX } from './names.mjs';

const RETRY = {
  maxRetries: ATTEMPTS_MAX - 1,
  minTimeout: 1,
  maxTimeout: 1,
  errorCodes: ['ECONNRESET', 'ECONNREFUSED', 'UND_ERR_SOCKET', 'UND_ERR_HEADERS_TIMEOUT'],
};
const TIMEOUTS = { headersTimeout: ATTEMPT_MS };
/** Connections per server for RoundRobinPool. It matches the concurrency of a busy server. */
const CONNECTIONS_PER_SERVER = 10;

export async function openBalanced({ fixed }, reporter) {
  countAttempts(fixed, reporter.attempt);
  const origins = fixed.map(({ port }) => `http://127.0.0.1:${port}`);
  return toContender(new BalancedPool(origins, TIMEOUTS), origins[0]);
}

export async function openRoundRobin({ fixed }, reporter) {
  countSent(fixed, reporter.attempt);
  const connect = buildConnector({});
  let nextIndex = 0;
  const next = (options, done) => {
    const { port } = fixed[nextIndex++ % fixed.length];
    connect({ ...options, hostname: '127.0.0.1', port: String(port) }, done);
  };
  const connections = fixed.length * CONNECTIONS_PER_SERVER;
  const origin = 'http://lab.internal';
  return toContender(
    new RoundRobinPool(origin, { ...TIMEOUTS, connections, connect: next }),
    origin,
  );
}

function toContender(pool, origin) {
  const retrying = pool.compose(interceptors.retry(RETRY));
  const request = { origin, path: '/', method: 'GET' };
  return { request: async () => readServerIndex(await retrying.request(request)) };
}
