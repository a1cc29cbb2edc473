/**
 * Catch-up workload: measures how long a member takes to serve again after downtime, while writes
 * continue. After a short outage it catches up from the log; once that part of the log is trimmed,
 * from a snapshot.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { startGenerator } from '../generators/generator.mjs';
import { until } from '../processes.mjs';

const WRITER = fileURLToPath(new URL('../generators/sdk-writer.mjs', import.meta.url));
const WINDOW = 200;
const BYTES = 100;
/** Duration of the background writes, longer than any outage plus its recovery. */
const WRITE_SECONDS = 120;

const ABSENCES = [
  { label: 'after 1 s, from the log', isByState: false },
  { label: 'after the log was trimmed, from a snapshot', isByState: true },
];

export const catchUp = {
  name: 'catch-up',
  systems: ['rollcall'],
  cases: () =>
    ABSENCES.map((absence) => ({
      label: absence.label,
      unit: 'ms',
      better: 'lower',
      run: (context) => run({ ...context, absence }),
    })),
};

async function run({ system, settings, metered, caseId, absence }) {
  const leader = await system.leader();
  const victim = system.members.find(({ name }) => name !== leader.name);
  const writer = startGenerator(WRITER);
  try {
    const endpoints = [leader.address];
    await writer.request({ step: 'open', endpoints, id: `catch-up-${caseId}`, bytes: BYTES });
    // The writer runs until its process is stopped, and its results are not used.
    writer.request({ window: WINDOW, seconds: WRITE_SECONDS }).catch(() => {});
    await sleep(settings.warmUpSeconds * 1_000);
    const { appliedIndex } = await getStatus(system, victim);
    system.signal(victim, 'SIGKILL');
    if (absence.isByState) await untilLogTrimmed(system, leader, appliedIndex);
    else await sleep(1_000);
    return await metered(async () => {
      const value = await system.restart(victim);
      const [leaderStatus, victimStatus] = [
        await getStatus(system, leader),
        await getStatus(system, victim),
      ];
      const behind = leaderStatus.appliedIndex - victimStatus.appliedIndex;
      const missed = leaderStatus.appliedIndex - appliedIndex;
      const notes = [`${missed} entries missed, ${Math.max(0, behind)} behind when ready`];
      return { value, details: {}, notes };
    });
  } finally {
    await writer.end();
  }
}

const getStatus = ({ client }, { address }) => client.status({ endpoint: address });

/** Waits for two more checkpoints, after which the log before the first of them is trimmed. */
async function untilLogTrimmed(system, leader, index) {
  let checkpoints = 0;
  let latest = index;
  await until(
    async () => {
      const { checkpointIndex } = await getStatus(system, leader);
      if (checkpointIndex > latest) {
        checkpoints++;
        latest = checkpointIndex;
      }
      return checkpoints >= 2;
    },
    'the log entries that the member needs are trimmed',
    WRITE_SECONDS * 1_000,
  );
}
