/**
 * Operator actions on a canary rollout (start, pause, resume, roll back), and the controller that
 * advances it. Each action is a single write to the service's settings, so any process can perform
 * it. An action that is not possible throws an `Exit` with the reason.
 */

import { DEFAULT_LIMITS } from '../../../catalog/canary-analysis.js';
import {
  computeNextState,
  isRolloutFinished,
  parseRollout,
  rollBack,
  rolloutLockPath,
  withRollout,
} from '../../../catalog/rollout.js';
import { initialBaseline } from '../../../catalog/rollout-baseline.js';
import {
  formatVersionTag,
  getStageKey,
  isNewVersion,
  parseSplit,
} from '../../../catalog/traffic-split.js';
import type { Client } from '../../../client/index.js';
import type { Time } from '../../../lib/environment.js';
import { sleep, withTimeout } from '../../../lib/time/timeout.js';
import { sumCallResults } from '../../../model/call-stats.js';
import { isRollcallError } from '../../../model/errors.js';
import { type Instance, isHealthy } from '../../../model/instance.js';
import type { Baseline, Rollout, RolloutLimits } from '../../../model/rollout.js';
import type { Split } from '../../../model/split.js';
import { Failure } from '../../errors.js';
import {
  changeSettings,
  checkVersionIsUp,
  generateSeed,
  readServiceSnapshot,
  readSettings,
  requireSettings,
  type ServiceSnapshot,
  type Settings,
  setVersionWeight,
} from '../../service-settings.js';
import { checkVerifyFlag, StepVerifier, type Verify } from './step-verification.js';

interface RolloutPlan {
  readonly version: string;
  readonly steps: readonly number[];
  readonly everyMs: number;
  readonly limits?: RolloutLimits;
  readonly requiresVerify?: boolean;
}

/**
 * Starts a rollout. If a rollout of the same version is already in progress, it continues
 * unchanged.
 */
export async function startRollout(
  client: Client,
  service: string,
  plan: RolloutPlan,
): Promise<void> {
  const snapshot = await readServiceSnapshot(client, service);
  const { version, steps, everyMs, limits = DEFAULT_LIMITS, requiresVerify = false } = plan;
  const baseline = await readBaseline(client, snapshot, version);
  const rolloutConfig = { steps, everyMs, baseline, limits, requiresVerify };
  const initialRollout = {
    ...rolloutConfig,
    state: 'running',
    since: Date.now(),
    reason: '',
  } as const;
  const change = (settings: Settings): Settings => {
    const currentRollout = parseRollout(settings);
    if (currentRollout !== undefined && !isRolloutFinished(currentRollout)) {
      checkSameVersion(service, currentRollout, version);
      checkVerifyFlag(service, currentRollout, requiresVerify);
      return settings;
    }
    const split = createInitialSplit(snapshot, parseSplit(settings), plan);
    return withRollout(settings, { ...initialRollout, split });
  };
  await changeSettings(client, snapshot, { change, reason: `rollout of ${version}` });
}

async function readBaseline(
  client: Client,
  snapshot: ServiceSnapshot,
  version: string,
): Promise<Baseline> {
  const { services, reports } = await client.calls(snapshot.service);
  const split = parseSplit(snapshot.settings);
  // If the existing traffic split is for an earlier version, count the calls to both of its
  // versions as the baseline for the new rollout.
  const isSameVersion = split !== undefined && formatVersionTag(split) === version;
  const oldVersionReports = reports.map((report) => ({
    identityHash: report.identityHash,
    old: isSameVersion ? report.old : sumCallResults(report.old.times, report.new.times),
  }));
  return initialBaseline(services[0], oldVersionReports);
}

function checkSameVersion(service: string, { split }: Rollout, version: string): void {
  if (formatVersionTag(split) === version) return;
  const message = `${service} already has a rollout of ${formatVersionTag(split)} in progress, at ${split.weight} %`;
  const hint = `wait for it to finish, or roll it back with \`rollcall rollout undo ${service}\``;
  throw new Failure(message, hint);
}

/**
 * Returns the split for the first step of a rollout. A version that is retried after a rollback
 * gets a new seed, so that different users receive it first.
 */
function createInitialSplit(
  snapshot: ServiceSnapshot,
  previousSplit: Split | undefined,
  { version, steps }: RolloutPlan,
): Split {
  const split = setVersionWeight(version, steps[0]!)(snapshot, previousSplit)!;
  checkVersionIsUp(snapshot, split);
  checkOldVersionIsUp(snapshot, split);
  if (previousSplit?.seed !== split.seed || previousSplit.weight === 0)
    return { ...split, seed: generateSeed() };
  if (previousSplit.weight <= split.weight) return split;
  const message = `${previousSplit.weight} % of the users are already on ${version}`;
  throw new Failure(message, `start with a step of at least ${previousSplit.weight}`);
}

/**
 * Throws unless an instance of another version is healthy. Without one, all users get the new
 * version regardless of its weight, and old instances that register later would take most of the
 * traffic.
 */
function checkOldVersionIsUp({ service, instances }: ServiceSnapshot, split: Split): void {
  if (instances.some((instance) => isHealthy(instance) && !isNewVersion(instance, split))) return;
  const message = `all users of ${service} are already on ${formatVersionTag(split)}: no instance of another version is UP`;
  throw new Failure(
    message,
    'start a rollout of the next version while instances of the old version are still running',
  );
}

type RolloutUpdate = (rollout: Rollout) => Rollout;

/** Applies an update to the service's rollout and returns the updated rollout. */
export async function updateRollout(
  client: Client,
  service: string,
  change: RolloutUpdate,
  reason?: string,
): Promise<Rollout> {
  const currentService = { service, settings: await requireSettings(client, service) };
  let updatedRollout!: Rollout;
  const applyUpdate = (settings: Settings): Settings => {
    updatedRollout = change(requireRollout(service, settings));
    return withRollout(settings, updatedRollout);
  };
  await changeSettings(client, currentService, { change: applyUpdate, reason });
  return updatedRollout;
}

export function requireRollout(service: string, settings: Settings): Rollout {
  const rollout = parseRollout(settings);
  if (rollout !== undefined) return rollout;
  throw new Failure(
    `${service} has no rollout`,
    `run \`rollcall split ${service}\` to see whether traffic is split between two versions`,
  );
}

export const transitionTo =
  (state: 'running' | 'paused'): RolloutUpdate =>
  (rollout) => {
    if (!isRolloutFinished(rollout)) return { ...rollout, state };
    const { split } = rollout;
    const outcome = rollout.state === 'done' ? 'all its steps are done' : 'it was rolled back';
    throw new Failure(
      `the rollout of ${formatVersionTag(split)} has ended: ${outcome}`,
      'start a new one with `rollcall rollout start`',
    );
  };

export const rollBackWith =
  (reason: string): RolloutUpdate =>
  (rollout) =>
    rollout.state === 'returned' ? rollout : rollBack(rollout, reason, Date.now());

interface RolloutControllerDeps {
  readonly client: Client;
  readonly time: Time;
  readonly service: string;
  /** Called with the initial state of the rollout, and whenever its step or state changes. */
  onProgress(rollout: Rollout): void;
  /** The verification function. It must be set if and only if the rollout requires verification. */
  readonly verify?: Verify | undefined;
}

/**
 * The final state of a rollout. `rollout` is undefined if an operator set the split manually in the
 * meantime.
 */
type RolloutResult = { readonly rollout: Rollout | undefined };

const POLL_INTERVAL_MS = 1_000;
const LOCK_RELEASE_TIMEOUT_MS = 2_000;

/**
 * Drives a rollout to completion. Once per second, it evaluates the call stats of the new version
 * and writes the next state. If several processes drive the same rollout, one holds the lock and
 * works, and the others wait to take over from the stored state. Rejects when the signal aborts.
 *
 * Invariant: each write is derived from the exact settings version that it replaces.
 */
export async function driveRollout(
  deps: RolloutControllerDeps,
  signal: AbortSignal,
): Promise<Rollout | undefined> {
  const { client, time, service } = deps;
  const stage = { name: '', sinceMs: 0 };
  for (;;) {
    const lock = await client
      .lock(rolloutLockPath(service))
      .acquire({ signal })
      .catch(ignoreTransientError);
    if (lock === undefined) {
      await sleep(time, POLL_INTERVAL_MS, signal);
      continue;
    }
    const leaderSignal = AbortSignal.any([signal, lock.signal]);
    const verifier = deps.verify && new StepVerifier(deps.verify, leaderSignal);
    let result: RolloutResult | undefined;
    try {
      while (!leaderSignal.aborted && result === undefined) {
        result = await reconcileRollout(deps, stage, verifier).catch(ignoreTransientError);
        if (result === undefined) await sleep(time, POLL_INTERVAL_MS, leaderSignal);
      }
    } finally {
      const lockRelease = withTimeout(time, LOCK_RELEASE_TIMEOUT_MS, lock.release()).catch(
        () => {},
      );
      await verifier?.stop();
      await lockRelease;
    }
    if (result !== undefined) return result.rollout;
  }
}

/**
 * Ignores errors that the next poll recovers from, such as an unreachable member or a concurrent
 * change to the settings. Rethrows all others.
 */
function ignoreTransientError(error: unknown): undefined {
  if (!isRollcallError(error) || !(error.retryable || error.code === 'BAD_VERSION')) throw error;
}

/** Returns the instances of the new version that are UP. */
export async function readNewVersionInstances(
  client: Client,
  service: string,
  { split }: Rollout,
): Promise<readonly Instance[]> {
  const { instances } = await client.instances(service);
  return instances.filter((instance) => isHealthy(instance) && isNewVersion(instance, split));
}

interface Stage {
  name: string;
  sinceMs: number;
}

async function reconcileRollout(
  deps: RolloutControllerDeps,
  stage: Stage,
  verifier: StepVerifier | undefined,
): Promise<RolloutResult | undefined> {
  const { client, time, service } = deps;
  const settings = await readSettings(client, service);
  const rollout = parseRollout(settings);
  if (rollout === undefined || isRolloutFinished(rollout)) return { rollout };
  checkVerifyFlag(service, rollout, verifier !== undefined);
  const name = `${getStageKey(rollout.split)} ${rollout.state}`;
  if (stage.name !== name) {
    // Another machine may have started this step, and its clock may be skewed. Clamp the elapsed
    // time to the duration of one step.
    const elapsedMs = Math.min(Math.max(0, time.wallMs() - rollout.since), rollout.everyMs);
    Object.assign(stage, { name, sinceMs: time.nowMs() - elapsedMs });
    deps.onProgress(rollout);
  }
  const instances = () => readNewVersionInstances(client, service, rollout);
  await verifier?.start(rollout.split, instances);
  const { split, reports } = await client.calls(service, { minutes: 1 });
  const nextRollout = computeNextState(rollout, {
    reports: split === getStageKey(rollout.split) ? reports : [],
    elapsedMs: time.nowMs() - stage.sinceMs,
    now: time.wallMs(),
    verification: verifier?.resultFor(rollout.split),
  });
  if (nextRollout === undefined) return undefined;
  // A version without instances must not advance, because the first instance to come back would
  // receive the version's entire share of the traffic.
  if (nextRollout.state !== 'returned' && (await instances()).length === 0) return undefined;
  await client.admin.setService(service, withRollout(settings, nextRollout), {
    version: settings.version,
    reason: nextRollout.reason || 'rollout',
  });
  return isRolloutFinished(nextRollout) ? { rollout: nextRollout } : undefined;
}
