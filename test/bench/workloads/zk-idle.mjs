/**
 * Benchmark of idle sessions over the ZooKeeper protocol, each with its own connection and pings.
 * It then kills one member, whose sessions must reconnect to another before they expire.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { startNative } from '../native.mjs';
import { zooKeeperPorts } from '../zookeeper.mjs';
import { idleCases, lostNotes } from './idle.mjs';

const TIMEOUT_MS = 10_000;
/** Sessions per generator process, well below the open file limit of most machines. */
const SESSIONS_PER_PROCESS = 15_000;
/** How long to wait for the failover. A session that has not reconnected by then has expired. */
const FAILOVER_WAIT_SECONDS = 20;

export const zkIdle = {
  name: 'zk-idle',
  systems: ['rollcall', 'zookeeper'],
  cases: ({ sessions }) => [
    ...idleCases(sessions, measure),
    {
      label: `${sessions} sessions, a member dies: longest disconnect`,
      unit: 'ms',
      better: 'lower',
      run: measureFailover,
    },
  ],
};

/**
 * Measures the cost of idle sessions. The warm-up is a shorter run of the same workload, because
 * writes would leave behind memory that sessions do not need.
 */
async function measure({ system, settings, metered }) {
  const { sessions, idleSeconds, warmUpSeconds } = settings;
  const ports = await zooKeeperPorts(system);
  await withIdleSessions({ ports, settings }, () => sleep(warmUpSeconds * 1000));
  const result = await withIdleSessions(
    { ports, settings },
    () => sleep(idleSeconds * 1000),
    metered,
  );
  return { ...result, notes: lostNotes(result.lost, sessions) };
}

async function measureFailover({ system, settings, metered }) {
  const { sessions, warmUpSeconds } = settings;
  const leader = await system.leader();
  const victim = system.members.find(({ name }) => name !== leader.name);
  const killMember = async () => {
    await sleep(warmUpSeconds * 1000);
    system.signal(victim, 'SIGKILL');
    await sleep(FAILOVER_WAIT_SECONDS * 1000);
  };
  const result = await withIdleSessions(
    { ports: await zooKeeperPorts(system), settings },
    killMember,
    metered,
  );
  await system.restart(victim);
  const notes = [`${result.moved} sessions had to reconnect`, ...lostNotes(result.lost, sessions)];
  if (result.away > 0) notes.push(`${result.away} never reconnected`);
  return { ...result, value: result.longestAwayMs, notes };
}

/**
 * Opens the sessions, runs `work` under measurement, and returns the merged results of all
 * generator processes.
 */
async function withIdleSessions({ ports, settings }, work, metered = (measured) => measured()) {
  const { sessions, namespaces } = settings;
  const count = Math.ceil(sessions / SESSIONS_PER_PROCESS);
  const sessionsPerProcess = Array.from({ length: count }, (_, i) =>
    Math.floor((sessions + i) / count),
  );
  const starting = sessionsPerProcess.map((sessionCount) =>
    startNative('zookeeper-idle', [ports, sessionCount, TIMEOUT_MS], { namespaces }),
  );
  try {
    const natives = await Promise.all(starting);
    const result = await metered(async () => {
      await work();
      return mergeResults(await Promise.all(natives.map((native) => native.found())));
    });
    await Promise.all(natives.map((native) => native.ended()));
    return { ...result, openedMs: Math.max(...natives.map(({ opened }) => opened.openedMs)) };
  } finally {
    await Promise.allSettled(starting.map(async (native) => (await native).end()));
  }
}

function mergeResults(responses) {
  const valuesOf = (name) => responses.map((response) => response[name]);
  const sum = (name) => valuesOf(name).reduce((total, value) => total + value, 0);
  return {
    moved: sum('moved'),
    away: sum('away'),
    lost: sum('lost'),
    longestAwayMs: Math.max(...valuesOf('longestAwayMs')),
    generatorCpu: Math.max(...valuesOf('generatorCpu')),
  };
}
