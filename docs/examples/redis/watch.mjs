/** Whether a Redis server answers: a connection that is kept, and a PING on it every now and then. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from './resp.mjs';

const PING_MS = 100;
const PING_TIMEOUT_MS = 500;
const RETRY_MS = 20;

/** A connection that has answered PING. */
async function connected(port) {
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

/** A server that is killed closes its connection: that is known at once. One that hangs misses a PING. */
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

/** Each connection that answers, and a signal that aborts when it does not any more. Never ends. */
export async function* healthy(port) {
  for (;;) {
    const redis = await connected(port);
    const over = new AbortController();
    const pinging = keepPinging(redis).then(() => over.abort());
    yield { redis, signal: over.signal };
    await pinging;
  }
}
