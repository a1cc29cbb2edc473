/**
 * Load generator of idle SDK clients. Each has a connection and a session, which it keeps alive.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';
import { ownCpu, serveSteps, yieldToMembers } from './generator.mjs';

/** Number of connections opened concurrently, limited to avoid a connection storm at startup. */
const CONNECT_CONCURRENCY = 50;
const TIMEOUT_MS = 60_000;

yieldToMembers();

const sessions = [];
/**
 * Counts of disconnected and failed-over clients. They are tracked through the logger, because
 * polling every client would cost CPU time.
 */
let away = 0;
let moved = 0;
let lastReconnectMs = 0;

const logger = {
  debug: () => {},
  error: () => {},
  warn: ({ event }) => {
    if (event !== 'connection.failed') return;
    away++;
    moved++;
  },
  info: ({ event, isReconnect }) => {
    if (event !== 'connection.ready' || !isReconnect) return;
    away--;
    lastReconnectMs = performance.now();
  },
};

/** Opens the sessions. The SDK spreads the clients across the members. */
async function open({ endpoints, sessions: sessionCount, timeoutMs }) {
  const cpu = ownCpu();
  const startMs = performance.now();
  const options = { learnMembers: false, timeoutMs: TIMEOUT_MS, logger };
  let remaining = sessionCount;
  const openSessions = async () => {
    while (remaining > 0) {
      remaining--;
      sessions.push(await connect(endpoints, options).session({ timeoutMs }));
    }
  };
  await Promise.all(Array.from({ length: CONNECT_CONCURRENCY }, openSessions));
  return { openedMs: performance.now() - startMs, generatorCpu: cpu() };
}

function countLost() {
  return { lost: sessions.filter(({ state }) => state === 'LOST').length };
}

/**
 * Observes the clients for `forMs`. Returns how many failed over, when the last one reconnected,
 * and how many are still disconnected.
 */
async function observeFailover({ forMs }) {
  const startMs = performance.now();
  moved = 0;
  await sleep(forMs);
  return { moved, away, tookMs: Math.max(0, lastReconnectMs - startMs), ...countLost() };
}

serveSteps({ open, look: countLost, follow: observeFailover });
