/**
 * Benchmark of idle SDK sessions, each with its own connection. It then kills one member, whose
 * sessions must reconnect to another before they expire.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { idleCases, lostNotes } from './idle.mjs';

const IDLE_SESSIONS_SCRIPT = fileURLToPath(new URL('../generators/idlers.mjs', import.meta.url));
const TIMEOUT_MS = 10_000;
/**
 * How long to wait for the failover. A client that is disconnected for longer has lost its session.
 */
const FAILOVER_WAIT_MS = TIMEOUT_MS + 2_000;
const SESSIONS_PER_PROCESS = 2_500;
/** Time for the garbage from opening the sessions to be collected. */
const SETTLE_MS = 3_000;

export const sdkIdle = {
  name: 'sdk-idle',
  systems: ['rollcall'],
  cases: ({ sessions }) => [
    ...idleCases(sessions, measureIdle),
    {
      label: `${sessions} sessions, a member dies: time until all reconnect`,
      unit: 'ms',
      better: 'lower',
      run: measureFailover,
    },
  ],
};

async function measureIdle({ system, settings, metered }) {
  return withIdleSessions({ system, settings }, async ({ all: broadcast, opened }) => {
    await sleep(SETTLE_MS);
    const result = await metered(async () => {
      await sleep(settings.idleSeconds * 1_000);
      return { details: {} };
    });
    const lost = sumField(await broadcast({ step: 'look' }), 'lost');
    const openedMs = Math.max(...opened.map((response) => response.openedMs));
    return { ...result, openedMs, notes: lostNotes(lost, settings.sessions) };
  });
}

async function measureFailover({ system, settings, metered }) {
  return withIdleSessions({ system, settings }, async ({ all: broadcast }) => {
    await sleep(SETTLE_MS);
    const leader = await system.leader();
    const victim = system.members.find(({ name }) => name !== leader.name);
    const result = await metered(async () => {
      const pendingFailover = broadcast({ step: 'follow', forMs: FAILOVER_WAIT_MS });
      system.signal(victim, 'SIGKILL');
      const responses = await pendingFailover;
      const value = Math.max(...responses.map(({ tookMs }) => tookMs));
      return { value, details: {}, responses };
    });
    await system.restart(victim);
    const { responses, ...rest } = result;
    const notes = [`${sumField(responses, 'moved')} sessions had to reconnect`];
    if (sumField(responses, 'away') > 0)
      notes.push(`${sumField(responses, 'away')} never reconnected`);
    return {
      ...rest,
      notes: [...notes, ...lostNotes(sumField(responses, 'lost'), settings.sessions)],
    };
  });
}

async function withIdleSessions({ system, settings }, use) {
  const { namespaces } = settings;
  const count = Math.ceil(settings.sessions / SESSIONS_PER_PROCESS);
  const generators = Array.from({ length: count }, () =>
    startGenerator(IDLE_SESSIONS_SCRIPT, { namespaces }),
  );
  const broadcast = (request) =>
    Promise.all(generators.map((generator) => generator.request(request)));
  try {
    const sessions = Math.ceil(settings.sessions / count);
    const { endpoints } = system;
    const opened = await broadcast({ step: 'open', endpoints, sessions, timeoutMs: TIMEOUT_MS });
    return await use({ all: broadcast, opened });
  } finally {
    await Promise.all(generators.map((generator) => generator.end()));
  }
}

const sumField = (responses, name) => responses.reduce((sum, response) => sum + response[name], 0);
