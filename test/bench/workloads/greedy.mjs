/**
 * Noisy-neighbor workload: measures the p99 latency of well-behaved clients while one token uses
 * all the resources it can get. Members and clients share one machine's CPUs here, so any attacker
 * slows them down, even one that targets a different cluster. The baseline is therefore the same
 * attack against a second cluster on this machine.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { startSystem } from '../systems/index.mjs';

const GREEDY = fileURLToPath(new URL('../generators/greedy.mjs', import.meta.url));
const MODEST = fileURLToPath(new URL('../generators/modest.mjs', import.meta.url));
const PARENT = '/bench-greedy';
const LIGHT_CLIENT_COUNT = 20;
const LARGE_VALUE = Buffer.alloc(1024 * 1024 - 1024, 'x');
const KINDS = [
  'everything',
  'large values',
  'small writes',
  'rejected writes',
  'unread responses',
  'connections',
  'watches',
  'sessions',
  'broken calls',
];
/**
 * Time for the attacker to reach full load after it starts, and for its requests to drain after it
 * stops.
 */
const SETTLE_MS = 2_000;

/** The tokens created for each system under test. */
const tokensBySystem = new WeakMap();

export const greedy = {
  name: 'greedy',
  systems: ['rollcall'],
  prepare: async (system) => {
    const { client } = system;
    await client.create(PARENT, '');
    for (const [name, value] of Object.entries({
      large: '',
      small: '',
      full: LARGE_VALUE,
      modest: '',
    }))
      await client.create(`${PARENT}/${name}`, value);
    const create = (name) => client.admin.access.createToken(name, { roles: ['service'] });
    const others = Array.from({ length: LIGHT_CLIENT_COUNT }, (_, i) => create(`modest-${i}`));
    tokensBySystem.set(system, {
      greedy: await create('greedy'),
      others: await Promise.all(others),
    });
  },
  cases: () =>
    KINDS.map((kind) => ({
      label: kind,
      unit: '× p99',
      better: 'lower',
      goal: '≤ 1.5',
      run: (context) => run({ ...context, kind }),
    })),
};

async function run({ system, settings, metered, kind, caseId }) {
  const { endpoints } = system;
  const { seconds, warmUpSeconds } = settings;
  const lightClients = startGenerator(MODEST);
  const measureLatency = () => lightClients.request({ seconds });
  try {
    const parent = `${PARENT}/modest/${caseId}`;
    await system.client.create(parent, '');
    await lightClients.request({
      step: 'open',
      endpoints,
      tokens: tokensBySystem.get(system).others,
      parent,
    });
    await lightClients.request({ seconds: warmUpSeconds });
    const alone = await measureLatency();
    const baseline = await withSecondCluster(settings, (secondCluster) =>
      duringAttack(secondCluster, kind, measureLatency),
    );
    const underAttack = await duringAttack(system, kind, () => metered(measureLatency));
    const { p50Ms, p99Ms, longestMs, failed, count } = underAttack;
    const notes = failed > 0 ? [`${failed} of ${count} requests of the other clients failed`] : [];
    const baselineDetails = { baselineP50Ms: baseline.p50Ms, baselineP99Ms: baseline.p99Ms };
    const details = {
      p50Ms,
      p99Ms,
      longestMs,
      ...baselineDetails,
      aloneP50Ms: alone.p50Ms,
      aloneP99Ms: alone.p99Ms,
    };
    return { ...underAttack, value: p99Ms / baseline.p99Ms, details, notes };
  } finally {
    await lightClients.end();
  }
}

/** Runs `work` while the attacker loads the given cluster. */
async function duringAttack(system, kind, work) {
  const attacker = startGenerator(GREEDY);
  try {
    const { endpoints } = system;
    const token = tokensBySystem.get(system).greedy;
    await attacker.request({ step: 'open', endpoints, token, parent: PARENT });
    await attacker.request({ step: 'begin', kind });
    await sleep(SETTLE_MS);
    return await work();
  } finally {
    await attacker.end();
    await sleep(SETTLE_MS);
  }
}

async function withSecondCluster({ dir }, work) {
  const secondCluster = await startSystem('rollcall', { dir });
  try {
    await greedy.prepare(secondCluster);
    return await work(secondCluster);
  } finally {
    await secondCluster.stop();
  }
}
