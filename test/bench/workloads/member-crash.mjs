/**
 * Kills a member of a cluster with many registered light clients, a third of which must attach to
 * another member before their sessions expire. The leader and a follower are killed in turn. After
 * each kill, the member is restarted and its clients move back.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { SESSION_TIMEOUT_MS_DEFAULT } from '../../../dist/common/model/limits.js';
import { sharedCases } from '../shared-cases.mjs';
import { lostNotes } from './idle.mjs';
import { countInstances, withRegistrars } from './registrars.mjs';

/** A session that has not attached by then has expired, even if the leader postponed that. */
const OBSERVE_MS_MAX = 60_000;
/** A kill is over when all clients have been attached for this long. */
const STABLE_MS = SESSION_TIMEOUT_MS_DEFAULT + 2_000;
const POLL_MS = 100;
const SETTLE_MS = 2_000;

export const memberCrash = {
  name: 'member-crash',
  systems: ['rollcall'],
  listeners: [],
  cases: ({ registered }) =>
    sharedCases(measure, [
      {
        label: `${registered} clients, instances removed`,
        unit: 'instances',
        goal: '0',
        select: ({ kills, ...usage }) => ({ ...usage, values: kills.map((kill) => kill.removed) }),
      },
      {
        label: `${registered} clients, time until all are attached`,
        unit: 'ms',
        select: ({ kills, ...usage }) => ({ ...usage, values: kills.map((kill) => kill.tookMs) }),
      },
    ]),
};

function measure({ system, settings, metered, progress }) {
  const { registered } = settings;
  const options = { system, settings, clients: registered, isLight: true };
  return withRegistrars(options, async (clients) => {
    await clients.register({ perClient: 1 });
    return metered(async () => {
      const kills = [];
      for (let i = 0; i < settings.kills; i++) {
        const isLeader = i % 2 === 0;
        await clients.rebalance();
        await sleep(SETTLE_MS);
        const before = await clients.count();
        const { tookMs, listed, after } = await killOnce({ system, clients, isLeader });
        const removed = registered - listed + after.removed - before.removed;
        kills.push({ tookMs, removed });
        const role = isLeader ? 'leader' : 'follower';
        progress(`  ${role} killed: attached in ${tookMs.toFixed(0)} ms, ${removed} removed`);
      }
      return { kills, notes: lostNotes((await clients.count()).lost, registered) };
    });
  });
}

async function killOnce({ system, clients, isLeader }) {
  const leader = await system.leader();
  const victim = system.members.find(({ name }) => (name === leader.name) === isLeader);
  const startMs = performance.now();
  const elapsedMs = () => performance.now() - startMs;
  system.signal(victim, 'SIGKILL');
  await victim.child.ended;
  let tookMs;
  let wasDetached = true;
  do {
    await sleep(POLL_MS);
    if (wasDetached) tookMs = elapsedMs();
    wasDetached = (await clients.count()).detached > 0;
  } while (elapsedMs() < OBSERVE_MS_MAX && (wasDetached || elapsedMs() < tookMs + STABLE_MS));
  const listed = await countInstances(system);
  const after = await clients.count();
  await system.restart(victim);
  return { tookMs, listed, after };
}
