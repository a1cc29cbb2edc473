/** Health check for a Redis server: keeps a connection open and sends PING on it periodically. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from './resp.mjs';

const PING_MS = 100;
const PING_TIMEOUT_MS = 500;
const RETRY_MS = 20;

/** Retries until a new connection gets a reply to PING, and returns that connection. */
async function connectWhenReady(port) {
  for (;;) {
    try {
      const redis = await Redis.connect(port);
      await redis.call(['PING'], PING_TIMEOUT_MS);
      return redis;
    } catch {
      await sleep(RETRY_MS);
    }
  }
}

/**
 * Pings until the server fails. A killed server is detected immediately by its closed connection,
 * and a hung server by a PING timeout.
 */
async function keepPinging(redis) {
  try {
    for (;;) {
      await redis.call(['PING'], PING_TIMEOUT_MS);
      await Promise.race([sleep(PING_MS), redis.closed]);
    }
  } catch {
    redis.close();
  }
}

/**
 * Yields each healthy connection, with a signal that aborts when the server stops responding.
 * Reconnects forever.
 */
export async function* watchHealthyConnections(port) {
  for (;;) {
    const redis = await connectWhenReady(port);
    const abortController = new AbortController();
    const pingLoop = keepPinging(redis).then(() => abortController.abort());
    yield { redis, signal: abortController.signal };
    await pingLoop;
  }
}
