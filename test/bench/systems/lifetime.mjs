/** Helpers that start a system under test: a whole cluster, or a member that joins it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { end } from '../processes.mjs';

const JOINING_MS = 1_000;

/**
 * Starts a system. If that fails, stops it so that nothing keeps running alongside the next one.
 */
export async function startOrCleanUp(system) {
  try {
    await system.startAll();
    return system;
  } catch (error) {
    await system.stop();
    throw error;
  }
}

/**
 * Starts a joining member, kills it during the join, and restarts it with the data it has so far.
 */
export async function startWithCrashDuringJoin(member, start) {
  start(member);
  await sleep(JOINING_MS);
  await end(member.child);
  start(member);
}
