/**
 * Measures how a cluster scales with the size of its catalog. For each size, 100 light clients
 * register the instances on a new cluster. Then a follower is killed and restarted.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { sharedCases } from '../shared-cases.mjs';
import { lostNotes } from './idle.mjs';
import { countInstances, withRegistrars } from './registrars.mjs';

const CLIENTS = 100;
const MILLION = 1_000_000;
/** Time for the garbage collector to free what the registrations left behind. */
const SETTLE_MS = 3_000;

export const million = {
  name: 'million',
  systems: ['rollcall'],
  isCold: true,
  listeners: [],
  cases: ({ instances }) =>
    instances.flatMap((count) => sharedCases((context) => measure(context, count), metrics(count))),
};

function metrics(count) {
  return [
    {
      label: `${count} instances, time to register`,
      unit: 's',
      select: ({ opening }) => ({ ...opening, value: opening.seconds }),
    },
    {
      label: `${count} instances, memory of the largest member`,
      unit: 'MB',
      goal: count === MILLION ? '≤ 1500 MB' : undefined,
      select: ({ settling }) => ({
        ...settling,
        value: Math.max(...settling.costs.map(({ residentMb }) => residentMb)),
      }),
    },
    {
      label: `${count} instances, restart of a member`,
      unit: 'ms',
      select: ({ restart }) => restart,
    },
    {
      label: `${count} instances, leader changes`,
      unit: 'terms',
      goal: '0',
      select: ({ restart, terms, notes }) => ({ ...restart, value: terms, notes }),
    },
  ];
}

async function measure({ system, settings, metered }, count) {
  if (count % CLIENTS !== 0) throw new Error(`--instances must be multiples of ${CLIENTS}`);
  const readTerm = async () => (await system.client.status()).term;
  const firstTerm = await readTerm();
  return withRegistrars({ system, settings, clients: CLIENTS, isLight: true }, async (clients) => {
    const perClient = count / CLIENTS;
    const opening = await metered(() => clients.register({ perClient, concurrency: CLIENTS }));
    const settling = await metered(() => sleep(SETTLE_MS));
    const leader = await system.leader();
    const follower = system.members.find(({ name }) => name !== leader.name);
    const restart = await metered(async () => ({ value: await system.restart(follower) }));
    const notes = lostNotes((await clients.count()).lost, CLIENTS);
    const missing = count - (await countInstances(system));
    if (missing > 0) notes.push(`${missing} instances were missing at the end`);
    return { opening, settling, restart, notes, terms: (await readTerm()) - firstTerm };
  });
}
