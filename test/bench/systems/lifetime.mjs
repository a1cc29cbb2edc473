/** How systems under test begin: a whole cluster, and a newcomer to it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { end } from '../processes.mjs';

const JOINING_MS = 1_000;

/** A system either starts, or leaves nothing of itself running beside the next one. */
export async function startedOrStopped(system) {
  try {
    await system.startAll();
    return system;
  } catch (error) {
    await system.stop();
    throw error;
  }
}

/** A newcomer that is killed while it joins, and goes on from what it has by then. */
export async function startKilledOnce(member, start) {
  start(member);
  await sleep(JOINING_MS);
  await end(member.child);
  start(member);
}
