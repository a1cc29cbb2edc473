/**
 * Benchmark of idle SDK sessions, each with its own connection. It then kills one member, whose
 * sessions must reconnect to another before they expire.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { idleCases, lostNotes } from './idle.mjs';

const IDLERS = fileURLToPath(new URL('../generators/idlers.mjs', import.meta.url));
const TIMEOUT_MS = 10_000;
/**
 * How long to wait for the failover. A client that is disconnected for longer has lost its session.
 */
const FOLLOW_MS = TIMEOUT_MS + 2_000;
const SESSIONS_PER_PROCESS = 2_500;
/** Time for the garbage from opening the sessions to be collected. */
const SETTLE_MS = 3_000;

export const sdkIdle = {
  name: 'sdk-idle',
  systems: ['rollcall'],
  cases: ({ sessions }) => [
    ...idleCases(sessions, hold),
    {
      label: `${sessions} sessions, a member dies: time until all reconnect`,
      unit: 'ms',
      better: 'lower',
      run: moveHouse,
    },
  ],
};

async function hold({ system, settings, metered }) {
  return withIdlers({ system, settings }, async ({ all, opened }) => {
    await sleep(SETTLE_MS);
    const found = await metered(async () => {
      await sleep(settings.idleSeconds * 1_000);
      return { details: {} };
    });
    const lost = sumOf(await all({ step: 'look' }), 'lost');
    const openedMs = Math.max(...opened.map((one) => one.openedMs));
    return { ...found, openedMs, notes: lostNotes(lost, settings.sessions) };
  });
}

async function moveHouse({ system, settings, metered }) {
  return withIdlers({ system, settings }, async ({ all }) => {
    await sleep(SETTLE_MS);
    const leader = await system.leader();
    const victim = system.members.find(({ name }) => name !== leader.name);
    const found = await metered(async () => {
      const followed = all({ step: 'follow', forMs: FOLLOW_MS });
      system.signal(victim, 'SIGKILL');
      const answers = await followed;
      const value = Math.max(...answers.map(({ tookMs }) => tookMs));
      return { value, details: {}, answers };
    });
    await system.restart(victim);
    const { answers, ...rest } = found;
    const notes = [`${sumOf(answers, 'moved')} sessions had to reconnect`];
    if (sumOf(answers, 'away') > 0) notes.push(`${sumOf(answers, 'away')} never reconnected`);
    return { ...rest, notes: [...notes, ...lostNotes(sumOf(answers, 'lost'), settings.sessions)] };
  });
}

async function withIdlers({ system, settings }, use) {
  const { namespaces } = settings;
  const count = Math.ceil(settings.sessions / SESSIONS_PER_PROCESS);
  const generators = Array.from({ length: count }, () => startGenerator(IDLERS, { namespaces }));
  const all = (request) => Promise.all(generators.map((one) => one.ask(request)));
  try {
    const sessions = Math.ceil(settings.sessions / count);
    const { endpoints } = system;
    const opened = await all({ step: 'open', endpoints, sessions, timeoutMs: TIMEOUT_MS });
    return await use({ all, opened });
  } finally {
    await Promise.all(generators.map((one) => one.end()));
  }
}

const sumOf = (answers, name) => answers.reduce((sum, answer) => sum + answer[name], 0);
