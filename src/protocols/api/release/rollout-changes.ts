/**
 * Decides an operator's action on a rollout. The leader does the rest. An action that is not possible
 * throws a RollcallError. Pure.
 */

import { DEFAULT_LIMITS } from '../../../common/catalog/canary-analysis.js';
import {
  DEFAULT_STEPS,
  PROGRESS_DEADLINE_MS_DEFAULT,
  STEP_MS_DEFAULT,
} from '../../../common/catalog/release-arguments.js';
import {
  canNameVersion,
  getFinishedSplit,
  isRollbackTarget,
  listRollbackValues,
  MANUAL_ROLLBACK_REASON,
  undo,
  withRollout,
  withState,
} from '../../../common/catalog/rollout.js';
import { initialBaseline } from '../../../common/catalog/rollout-baseline.js';
import { isCapacity, route } from '../../../common/catalog/routing.js';
import {
  formatVersionTag,
  getNamedSide,
  getTagValue,
  parseVersionTag,
} from '../../../common/catalog/traffic-split.js';
import { getVersionPolicy, withApproved } from '../../../common/catalog/version-policy.js';
import { summarizeVersions } from '../../../common/catalog/version-summary.js';
import { SPLIT_VERSIONS_BYTES_MAX } from '../../../common/codec/limits.js';
import {
  createUndoRefusal,
  describeForcedRollback,
  failedPrecondition,
  requireRollout,
} from '../../../common/format/release-errors.js';
import type { ServiceInstances } from '../../../common/format/traffic-split.js';
import { count } from '../../../common/format/units.js';
import { describeUnapproved, formatOpenApproval } from '../../../common/format/version-policy.js';
import type * as wire from '../../../common/gen/index.js';
import { unreachable } from '../../../common/lib/assert.js';
import { inlineCommand, shellQuote } from '../../../common/lib/shell-quote.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { Release, RolloutChange, RolloutPlan } from '../../../common/model/release.js';
import { type Baseline, isRolloutFinished, type Rollout } from '../../../common/model/rollout.js';
import type { Split, Version } from '../../../common/model/split.js';
import { fromSplitTrafficMessage } from '../../../common/rpc/proto-conversions.js';
import type { ChangeContext, ChangeResult, ServiceSnapshot } from './change-context.js';
import { checkNoOtherRollout, checkVersionIsUp, withVersionWeight } from './split-changes.js';

type ChangeOf<Action> = Extract<RolloutChange, { readonly action: Action }>;

/** The statistics of the recent calls to a service, from all members. */
export type RecentCalls = Pick<wire.TrafficResponse, 'services' | 'instances' | 'reports'>;

export function startRollout(
  snapshot: ServiceSnapshot,
  plan: RolloutPlan,
  calls: RecentCalls,
  context: ChangeContext,
): ChangeResult {
  const { release } = snapshot.settings;
  const current = release.rollout;
  if (current === undefined || isRolloutFinished(current))
    return { release: withRollout(release, createRollout(snapshot, plan, calls, context)) };
  checkNoOtherRollout(snapshot, plan.version);
  const requiresVerify = plan.requiresVerify || current.requiresVerify;
  return {
    release: withRollout(release, { ...current, requiresVerify }),
    warning: 'this rollout is already in progress, and keeps its steps and limits',
  };
}

function createRollout(
  snapshot: ServiceSnapshot,
  plan: RolloutPlan,
  calls: RecentCalls,
  context: ChangeContext,
): Rollout {
  const split = createInitialSplit(snapshot, plan, context);
  const oldInstances = listOldInstances(snapshot, split);
  return {
    split,
    state: 'running',
    steps: plan.steps ?? DEFAULT_STEPS,
    everyMs: plan.everyMs ?? STEP_MS_DEFAULT,
    progressDeadlineMs: plan.progressDeadlineMs ?? PROGRESS_DEADLINE_MS_DEFAULT,
    oldCount: oldInstances.length,
    since: context.now,
    baseline: toBaseline(calls, new Set(oldInstances.map(({ id }) => id))),
    limits: { ...DEFAULT_LIMITS, ...plan.limits },
    requiresVerify: plan.requiresVerify ?? false,
    reason: '',
  };
}

/** Counts only the calls to the old instances: others may belong to an earlier, failed version. */
function toBaseline(
  { services, instances, reports }: RecentCalls,
  oldIds: ReadonlySet<string>,
): Baseline {
  const known = instances.filter(({ name }) => oldIds.has(name));
  // The calls to very many instances are reported as one row without an ID.
  const rows = known.length > 0 ? known : instances.filter(({ name }) => name === '');
  const total = (read: (row: wire.TrafficRow) => number | undefined): number =>
    rows.reduce((sum, row) => sum + (read(row) ?? 0), 0);
  const medians = rows.flatMap(({ medianMs }) => medianMs ?? []).sort((a, b) => a - b);
  const recentCalls = {
    requests: total((row) => row.requests),
    failures: total((row) => row.failures),
    clientErrors: total((row) => row.times?.clientErrors),
    untimed: total((row) => row.times?.untimedCalls),
    medianMs: medians[medians.length >> 1],
    callers: services[0]?.requests ? services[0].callers : 0,
  };
  return initialBaseline(
    recentCalls,
    reports.map(fromSplitTrafficMessage).filter(({ old }) => old.requests > 0),
  );
}

/**
 * Returns the split from which the leader takes the first step: 0 %, unless a manual split already
 * has users on the version. Otherwise it has a new seed, so that a retry begins with other users.
 */
function createInitialSplit(
  snapshot: ServiceInstances,
  { version, steps = DEFAULT_STEPS }: RolloutPlan,
  context: ChangeContext,
): Split {
  const { release } = snapshot.settings;
  checkApproved(snapshot);
  const previous = getFinishedSplit(release) ? undefined : release.split;
  const split = withVersionWeight(snapshot, previous, { version, weight: steps[0]! }, context);
  checkVersionIsUp(snapshot, split);
  if (listOldInstances(snapshot, split).length === 0)
    throw failedPrecondition(
      `all users of ${snapshot.service} are already on ${version}: no instance of another version is UP and in use`,
      'start a rollout of the next version while instances of the old version are still running',
    );
  if (previous?.seed !== split.seed || previous.weight === 0)
    return { ...split, weight: 0, seed: context.seed };
  if (previous.weight <= steps[0]!) return { ...split, weight: previous.weight };
  const message = `${previous.weight} % of the users are already on ${version}`;
  throw failedPrecondition(message, `start with a step of at least ${previous.weight}`);
}

/** Throws while unapproved versions serve, because a rollback would have no version to return to. */
function checkApproved({ service, instances, settings }: ServiceInstances): void {
  const summary = summarizeVersions(instances, settings.release);
  if (summary.unapproved.length === 0) return;
  const approval = formatOpenApproval(service, settings.release.approved!.tag);
  throw failedPrecondition(
    `cannot start a rollout of ${service}: ${describeUnapproved(summary)}`,
    `first start an instance of the approved version, or approve one that you have verified with \`${approval}\``,
  );
}

function listOldInstances({ instances }: ServiceInstances, split: Split) {
  const healthy = instances.filter((it) => isCapacity(it) && getNamedSide(it, split) === 'old');
  return route(healthy).endpoints;
}

/** Pauses, resumes or verifies the rollout that is in progress. It depends on no instance. */
export function updateRollout(
  service: string,
  release: Release,
  change: ChangeOf<'pause' | 'resume' | 'verify'>,
): ChangeResult {
  const rollout = requireRollout(service, release);
  if (!isRolloutFinished(rollout))
    return { release: withRollout(release, applyUpdate(rollout, change)) };
  const outcome = rollout.state === 'done' ? 'all its steps are done' : 'it was rolled back';
  throw failedPrecondition(
    `the rollout of ${formatVersionTag(rollout.split)} has ended: ${outcome}`,
    'start a new one with `rollcall rollout start`',
  );
}

function applyUpdate(rollout: Rollout, change: ChangeOf<'pause' | 'resume' | 'verify'>): Rollout {
  switch (change.action) {
    case 'pause':
      return withState(rollout, 'paused');
    case 'resume': {
      const requiresVerify = change.requiresVerify || rollout.requiresVerify;
      return { ...withState(rollout, 'running'), requiresVerify };
    }
    case 'verify':
      // If several processes verify a step, a failure outranks a success.
      if (typeof rollout.verification === 'object') return rollout;
      return { ...rollout, verification: change.result };
    default:
      return unreachable(change);
  }
}

/** Rolls back. It warns if no healthy instance can take the new version's traffic. */
export function undoRollout(snapshot: ServiceSnapshot, context: ChangeContext): ChangeResult {
  const { service, instances } = snapshot;
  const { release } = snapshot.settings;
  const rollout = requireRollout(service, release);
  const { split } = rollout;
  const targets = instances.filter(
    (instance) => isCapacity(instance) && isRollbackTarget(instance, release, rollout),
  );
  const warning = targets.length > 0 ? undefined : describeForcedRollback(split);
  if (rollout.state === 'rolled_back') {
    checkNotRedeployed(snapshot, split);
    return { release, warning };
  }
  if (targets.length === 0 && !context.isForced) throw createUndoRefusal(service, split);
  const request = {
    reason: context.reason || MANUAL_ROLLBACK_REASON,
    isForced: context.isForced,
    oldValues: listRollbackValues(split, targets),
    now: context.now,
  };
  return { release: undo(release, rollout, request), warning };
}

/** The record of a rollback outlives its split, and then says nothing about the traffic. */
function checkNotRedeployed(
  { service, instances, settings }: ServiceInstances,
  split: Split,
): void {
  const policy = getVersionPolicy(settings.release);
  const { endpoints } = route(instances, policy);
  const { length } = endpoints.filter((it) => getNamedSide(it, split) === 'new');
  const awaitsOldVersion = policy?.split !== undefined && length === endpoints.length;
  if (length === 0 || awaitsOldVersion) return;
  const version = formatVersionTag(split);
  throw failedPrecondition(
    `the rollout of ${version} was already rolled back, but its split no longer applies, and it receives traffic again`,
    `run ${inlineCommand`rollcall split ${service} ${version} --weight 0`} to move the traffic to another version`,
  );
}

/** Approves a version, or no longer requires rollouts. */
export function changeRequirement(
  snapshot: ServiceSnapshot,
  { version, off }: ChangeOf<'requireRollout'>,
): ChangeResult {
  const { release } = snapshot.settings;
  if (off) return { release: { ...release, approved: undefined } };
  const approved = version === undefined ? findCurrentVersion(snapshot) : parseVersionTag(version);
  return { release: withApproved(release, approved) };
}

/** Returns the one version that receives a service's traffic, and throws if there is not just one. */
function findCurrentVersion({ service, instances, settings }: ServiceInstances): Version {
  const policy = getVersionPolicy(settings.release);
  const { tag } = policy?.approved ?? policy?.split ?? { tag: 'version' };
  const { endpoints } = route(instances, policy);
  const values = [...new Set(endpoints.map((instance) => getTagValue(instance, tag)))];
  if (values.length !== 1)
    throw failedPrecondition(
      `cannot tell the current version of ${service}: ${count(values.length, 'version')} receive traffic`,
      `name it, as in --require-rollout ${shellQuote(`${tag}=VERSION`)}`,
    );
  if (canNameVersion(values[0]!)) return { tag, value: values[0]! };
  throw new RollcallError(
    'TOO_LARGE',
    `the tag ${tag} of ${service} is longer than the ${SPLIT_VERSIONS_BYTES_MAX} bytes that a version can have`,
    { hint: 'give the instances a shorter value, or name a version with another tag' },
  );
}
