/**
 * Operator actions on a rollout (start, pause, resume, roll back), and the controller that drives
 * it. Each action is a single write and works regardless of which process drives the rollout. An
 * impossible action throws an `Exit` with the reason.
 */

import { isOver, nextOf, returned, rolloutFields, rolloutOf } from '../../catalog/rollout.js';
import { initialBaseline } from '../../catalog/rollout-baseline.js';
import { DEFAULT_LIMITS } from '../../catalog/rollout-verdict.js';
import { isOfNew, splitOf, stageOf } from '../../catalog/split.js';
import type { Client } from '../../client/index.js';
import type { Time } from '../../lib/environment.js';
import { pause, within } from '../../lib/time/timeout.js';
import { faredOf } from '../../model/call-stats.js';
import { isRollcallError } from '../../model/errors.js';
import { type Instance, isHealthy } from '../../model/instance.js';
import type { Baseline, Rollout, RolloutLimits } from '../../model/rollout.js';
import type { Split } from '../../model/split.js';
import { Failure } from '../errors.js';
import {
  changeSettings,
  checkServed,
  nameOf,
  newSeed,
  readServed,
  readSettings,
  requireSettings,
  type Served,
  type Settings,
  settingsWith,
  shareOf,
} from '../settings.js';
import { checkVerifyFlag, StepVerifier, type Verify } from './verify.js';

interface Plan {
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
export async function begin(client: Client, service: string, plan: Plan): Promise<void> {
  const served = await readServed(client, service);
  const { version, steps, everyMs, limits = DEFAULT_LIMITS, requiresVerify = false } = plan;
  const baseline = await readBaseline(client, served, version);
  const stored = { steps, everyMs, baseline, limits, requiresVerify };
  const first = { ...stored, state: 'running', since: Date.now(), reason: '' } as const;
  const change = (settings: Settings): Settings => {
    const present = rolloutOf(settings);
    if (present !== undefined && !isOver(present)) {
      checkSame(service, present, version);
      checkVerifyFlag(service, present, requiresVerify);
      return settings;
    }
    const split = firstOf(served, splitOf(settings), plan);
    const { fields, ...others } = settingsWith(served, settings, () => split);
    return { ...others, fields: { ...fields, ...rolloutFields({ ...first, split }) } };
  };
  await changeSettings(client, served, { change, reason: `rollout of ${version}` });
}

async function readBaseline(client: Client, served: Served, version: string): Promise<Baseline> {
  const { services, reports } = await client.calls(served.service);
  const split = splitOf(served.settings);
  // If the current split is for an earlier version, both of its sides count as old versions now.
  const isSame = split !== undefined && nameOf(split) === version;
  const before = reports.map((report) => ({
    identityHash: report.identityHash,
    old: isSame ? report.old : faredOf(report.old.times, report.new.times),
  }));
  return initialBaseline(services[0], before);
}

function checkSame(service: string, { split }: Rollout, version: string): void {
  if (nameOf(split) === version) return;
  const message = `${service} already has a rollout of ${nameOf(split)} in progress, at ${split.weight} %`;
  const hint = `wait for it to finish, or roll it back with \`rollcall rollout undo ${service}\``;
  throw new Failure(message, hint);
}

/**
 * Returns the split for the first step of a rollout. A version that is retried after a rollback
 * gets a new seed, so that different users receive it first.
 */
function firstOf(served: Served, before: Split | undefined, { version, steps }: Plan): Split {
  const split = shareOf(version, steps[0]!)(served, before)!;
  checkServed(served, split);
  checkOthers(served, split);
  if (before?.seed !== split.seed || before.weight === 0) return { ...split, seed: newSeed() };
  if (before.weight <= split.weight) return split;
  const message = `${before.weight} % of the users are already on ${version}`;
  throw new Failure(message, `start with a step of at least ${before.weight}`);
}

/**
 * Throws unless an instance of another version is healthy. Without one, all users get the new
 * version regardless of its weight, and old instances that register later would take most of the
 * traffic.
 */
function checkOthers({ service, instances }: Served, split: Split): void {
  if (instances.some((each) => isHealthy(each) && !isOfNew(each, split))) return;
  const message = `all users of ${service} are already on ${nameOf(split)}: no instance of another version is UP`;
  throw new Failure(
    message,
    'start a rollout of the next version while instances of the old version are still running',
  );
}

type Change = (rollout: Rollout) => Rollout;

/** Applies an update to the service's rollout and returns the updated rollout. */
export async function alter(
  client: Client,
  service: string,
  change: Change,
  reason?: string,
): Promise<Rollout> {
  const first = { service, settings: await requireSettings(client, service) };
  let changed!: Rollout;
  const write = (settings: Settings): Settings => {
    changed = change(known(service, settings));
    return { ...settings, fields: { ...settings.fields, ...rolloutFields(changed) } };
  };
  await changeSettings(client, first, { change: write, reason });
  return changed;
}

export function known(service: string, settings: Settings): Rollout {
  const rollout = rolloutOf(settings);
  if (rollout !== undefined) return rollout;
  throw new Failure(
    `${service} has no rollout`,
    `run \`rollcall split ${service}\` to see whether traffic is split between two versions`,
  );
}

export const to =
  (state: 'running' | 'paused'): Change =>
  (rollout) => {
    if (!isOver(rollout)) return { ...rollout, state };
    const { split } = rollout;
    const end = rollout.state === 'done' ? 'all its steps are done' : 'it was rolled back';
    throw new Failure(
      `the rollout of ${nameOf(split)} has ended: ${end}`,
      'start a new one with `rollcall rollout start`',
    );
  };

export const back =
  (why: string): Change =>
  (rollout) =>
    rollout.state === 'returned' ? rollout : returned(rollout, why, Date.now());

interface Conductor {
  readonly client: Client;
  readonly time: Time;
  readonly service: string;
  /** Called with the initial state of the rollout, and whenever its step or state changes. */
  say(rollout: Rollout): void;
  /** The verification function. It must be set if and only if the rollout requires verification. */
  readonly verify?: Verify | undefined;
}

/**
 * The final state of a rollout. `rollout` is undefined if an operator set the split manually in the
 * meantime.
 */
type End = { readonly rollout: Rollout | undefined };

const LOOK_MS = 1_000;
const RELEASE_MS_MAX = 2_000;

export const rolloutLock = (service: string): string => `/locks/rollout-${service}`;

/**
 * Drives a rollout to completion. Once per second, it evaluates the call stats of the new version
 * and writes the next state. If several processes drive the same rollout, one holds the lock and
 * works, and the others wait to take over from the stored state. Rejects when the signal aborts.
 *
 * Invariant: each write is derived from the exact settings version that it replaces.
 */
export async function conduct(host: Conductor, signal: AbortSignal): Promise<Rollout | undefined> {
  const { client, time, service } = host;
  const stage = { name: '', sinceMs: 0 };
  for (;;) {
    const held = await client.lock(rolloutLock(service)).acquire({ signal }).catch(passOver);
    if (held === undefined) {
      await pause(time, LOOK_MS, signal);
      continue;
    }
    const over = AbortSignal.any([signal, held.signal]);
    const verifier = host.verify && new StepVerifier(host.verify, over);
    let end: End | undefined;
    try {
      while (!over.aborted && end === undefined) {
        end = await look(host, stage, verifier).catch(passOver);
        if (end === undefined) await pause(time, LOOK_MS, over);
      }
    } finally {
      const released = within(time, RELEASE_MS_MAX, held.release()).catch(() => {});
      await verifier?.stop();
      await released;
    }
    if (end !== undefined) return end.rollout;
  }
}

/**
 * Ignores errors that the next poll recovers from, such as an unreachable member or a concurrent
 * change to the settings. Rethrows all others.
 */
function passOver(error: unknown): undefined {
  if (!isRollcallError(error) || !(error.retryable || error.code === 'BAD_VERSION')) throw error;
}

/** Returns the instances of the new version that are UP. */
export async function newInstances(
  client: Client,
  service: string,
  { split }: Rollout,
): Promise<readonly Instance[]> {
  const { instances } = await client.instances(service);
  return instances.filter((each) => isHealthy(each) && isOfNew(each, split));
}

interface Stage {
  name: string;
  sinceMs: number;
}

async function look(
  host: Conductor,
  stage: Stage,
  verifier: StepVerifier | undefined,
): Promise<End | undefined> {
  const { client, time, service } = host;
  const settings = await readSettings(client, service);
  const rollout = rolloutOf(settings);
  if (rollout === undefined || isOver(rollout)) return { rollout };
  checkVerifyFlag(service, rollout, verifier !== undefined);
  const name = `${stageOf(rollout.split)} ${rollout.state}`;
  if (stage.name !== name) {
    // Another machine may have started this step, and its clock may be skewed. Clamp the elapsed
    // time to the duration of one step.
    const agoMs = Math.min(Math.max(0, time.wallMs() - rollout.since), rollout.everyMs);
    Object.assign(stage, { name, sinceMs: time.nowMs() - agoMs });
    host.say(rollout);
  }
  const instances = () => newInstances(client, service, rollout);
  await verifier?.start(rollout.split, instances);
  const { split, reports } = await client.calls(service, { minutes: 1 });
  const next = nextOf(rollout, {
    reports: split === stageOf(rollout.split) ? reports : [],
    forMs: time.nowMs() - stage.sinceMs,
    now: time.wallMs(),
    verification: verifier?.resultFor(rollout.split),
  });
  if (next === undefined) return undefined;
  // A version without instances must not advance, because the first instance to come back would
  // receive the version's entire share of the traffic.
  if (next.state !== 'returned' && (await instances()).length === 0) return undefined;
  const { policy, minimumHealthy, fields, version } = settings;
  const after = { policy, minimumHealthy, fields: { ...fields, ...rolloutFields(next) } };
  await client.admin.setService(service, after, { version, reason: next.reason || 'rollout' });
  return isOver(next) ? { rollout: next } : undefined;
}
