/**
 * Runs one row of the fault table (docs/internals/faults.md): clients work on a test cluster, a
 * fault is injected, and the recorded history must pass every checker. Several scenarios may share
 * a cluster in sequence, so each must leave it healthy.
 */
import { expect, onTestFinished } from 'vitest';
import type { History } from '../../sim/checkers/history.js';
import { FaultCluster, type RigOptions } from './cluster.js';
import { until } from './drill.js';
import { collectViolations, RigRun, type RunOptions } from './run.js';
import { readBase } from './truth.js';

/** Starts a fault injection cluster that stops when the test ends. Call it inside a test. */
export function startFaultCluster(options: Omit<RigOptions, 'onEnd'> = {}): Promise<FaultCluster> {
  return FaultCluster.start({ ...options, onEnd: onTestFinished });
}

/**
 * File descriptor limit for the leak check. An idle member has about forty; leaked clients and
 * watches would add dozens.
 */
const DESCRIPTORS_MAX = 60;

let runCount = 0;

/** Starts the client workload and resolves after its first calls. */
export async function startRun(rig: FaultCluster, options: RunOptions = {}): Promise<RigRun> {
  const client = rig.connectDirectly();
  const base = await readBase(client);
  await client.close();
  const run = await RigRun.start(rig, { name: `row-${++runCount}`, base, ...options });
  await run.untilOperations(50);
  return run;
}

/**
 * Heals all remaining faults, lets the clients continue briefly, and checks the recorded history.
 */
export async function healAndVerify(rig: FaultCluster, run: RigRun): Promise<History> {
  rig.heal();
  for (const name of rig.names) if (!rig.running.includes(name)) rig.startMember(name);
  await rig.untilReady();
  await run.untilOperations(60);
  const result = await run.finish();
  expect(collectViolations(result)).toEqual([]);
  const hasReleasedDescriptors = (name: string) => rig.usage(name).descriptors <= DESCRIPTORS_MAX;
  await until(
    () => rig.names.every(hasReleasedDescriptors),
    'every member has closed its unused file descriptors (I22)',
  );
  return result.history;
}

/** Starts the workload, injects a fault, and verifies the history. */
export async function runFaultScenario(
  rig: FaultCluster,
  injectFault: (run: RigRun) => Promise<unknown>,
  options: RunOptions = {},
): Promise<History> {
  const run = await startRun(rig, options);
  await injectFault(run);
  return healAndVerify(rig, run);
}

/** Returns the sessions that their clients saw as lost. */
export function lostSessions({ sessions }: History): string[] {
  const isLost = ({ endNotice, states }: (typeof sessions)[number]) =>
    endNotice !== undefined || states.some(({ state }) => state === 'LOST');
  return sessions.filter(isLost).map(({ client, session }) => `${client} ${session}`);
}
