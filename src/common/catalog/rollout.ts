/**
 * The record of a rollout in a service's release state, and the ways in which it ends. The leader and
 * the API change it with these functions, by compare-and-set. Invariant: a rollout in progress
 * describes the split that is in force. Pure.
 */

import { SPLIT_VERSIONS_BYTES_MAX } from '../codec/limits.js';
import { truncateText } from '../lib/truncate-text.js';
import type { Release, ReleaseStatus } from '../model/release.js';
import {
  isRolloutFinished,
  type Rollout,
  type RolloutPhase,
  type RolloutStatus,
  type RolloutSummary,
} from '../model/rollout.js';
import type { Split, Version } from '../model/split.js';
import { NO_BASELINE } from './rollout-baseline.js';
import {
  formatVersionTag,
  getNamedSide,
  getTagValue,
  isSameVersion,
  type Side,
} from './traffic-split.js';
import {
  approve,
  hasActiveVersion,
  isShared,
  type VersionedInstance,
  withSplit,
} from './version-policy.js';

/** The reason of a rollback for which the operator gave none. */
export const MANUAL_ROLLBACK_REASON = 'it was undone manually';
/** Enough for every reason that the leader gives. */
export const SUMMARY_TEXT_BYTES_MAX = 256;
const UTF8_ENCODER = new TextEncoder();

/** Returns the release state with this rollout and its split. */
export function withRollout(release: Release, rollout: Rollout): Release {
  return { ...withSplit(release, rollout.split), rollout };
}

/** Returns the split at 0 or 100 % that a finished rollout has left, until it ends. */
export function getFinishedSplit({ rollout, split }: ReleaseStatus): Split | undefined {
  return rollout && isRolloutFinished(rollout) && !isShared(split) ? split : undefined;
}

export function getRolloutPhase({ state, wait }: Pick<Rollout, 'state' | 'wait'>): RolloutPhase {
  if (wait?.isHeld) return 'held';
  return state === 'running' && wait !== undefined ? 'waiting' : state;
}

/** Limits a text that clients can write, for listings and metric labels. */
export function toSummaryText(text: string): string {
  return truncateText(text.toWellFormed(), SUMMARY_TEXT_BYTES_MAX);
}

/** Returns undefined if no rollout is in progress. */
export function summarizeRollout(rollout: RolloutStatus | undefined): RolloutSummary | undefined {
  if (rollout === undefined || isRolloutFinished(rollout)) return undefined;
  return {
    version: toSummaryText(formatVersionTag(rollout.split)),
    weight: rollout.split.weight,
    phase: getRolloutPhase(rollout),
    reason: toSummaryText(rollout.wait?.text ?? ''),
  };
}

/** Pauses or resumes a rollout in progress. This restarts its progress deadline. */
export function withState(rollout: Rollout, state: 'running' | 'paused'): Rollout {
  if (rollout.state === state) return rollout;
  const wait = rollout.wait?.cause === 'no_fallback' ? rollout.wait : undefined;
  return { ...rollout, state, wait };
}

export function listOldVersions({ tag, oldValues }: Split): Version[] {
  return oldValues.map((value) => ({ tag, value }));
}

function toFinished(rollout: Rollout, fields: Partial<Rollout>): Rollout {
  const cleared = { counts: undefined, wait: undefined, pendingUndo: undefined };
  return { ...rollout, baseline: NO_BASELINE, ...cleared, ...fields };
}

/** Ends a rollout after its last step, and leaves its split. At 100 %, it approves the version. */
export function promote(release: Release, rollout: Rollout, now: number): Release {
  const finished = withRollout(release, toFinished(rollout, { state: 'done', since: now }));
  return rollout.split.weight === 100 ? approve(finished, rollout.split) : finished;
}

interface Rollback {
  readonly reason: string;
  readonly now: number;
  /** The result of `listRollbackValues`. Default: the old version of the rollout. */
  readonly oldValues?: readonly string[];
}

/** Ends a rollout, or reverts its promotion, and leaves its split at 0 %. */
export function rollBack(
  release: Release,
  rollout: Rollout,
  { reason, now, oldValues = rollout.split.oldValues }: Rollback,
): Release {
  const split = { ...rollout.split, weight: 0, oldValues };
  // An operator may have approved a later version since the promotion.
  const { approved } = release;
  const isApproved = approved !== undefined && isSameVersion(approved, split);
  const reverted = isApproved ? approve(release, listOldVersions(split)[0]!) : release;
  const finished = toFinished(rollout, { state: 'rolled_back', since: now, reason, split });
  const isSuperseded = rollout.state === 'done' && approved?.tag === split.tag && !isApproved;
  const rolledBack = withRollout(reverted, finished);
  return isSuperseded ? { ...rolledBack, split: undefined } : rolledBack;
}

/** Returns whether a tag's value is short enough for the release state. */
export function canNameVersion(value: string): boolean {
  return UTF8_ENCODER.encode(JSON.stringify(value)).length <= SPLIT_VERSIONS_BYTES_MAX;
}

/**
 * Returns the `oldValues` after a rollback to these healthy `targets`. They include the version that
 * an ordinary deploy is replacing the old one with, or the split would not apply after that deploy.
 * A value that no split can name is left out, because the rollback must fit into the release state.
 */
export function listRollbackValues(
  split: Split,
  targets: readonly VersionedInstance[],
): readonly string[] {
  const deployed = targets.findLast(
    (it) => getNamedSide(it, split) === undefined && canNameVersion(getTagValue(it, split.tag)),
  );
  return deployed ? [...split.oldValues, getTagValue(deployed, split.tag)] : split.oldValues;
}

interface RunningInstance extends VersionedInstance {
  readonly isHealthy: boolean;
  /** Since when it has run its version, in Unix milliseconds. */
  readonly startedAt: number;
}

/**
 * Returns the split of the release state. After a rollback, it also names the versions that have
 * been deployed since as old ones, or a hotfix would end the split and release the servers that have
 * just failed. That lasts only while one of those is registered, because their version may have been
 * repaired and deployed again. A service that requires rollouts gives later versions no traffic.
 */
export function withHotfixVersions(
  { split, rollout, approved }: ReleaseStatus,
  instances: readonly RunningInstance[],
): Split | undefined {
  if (split === undefined || rollout?.state !== 'rolled_back') return split;
  const onSide = (side: Side | undefined) =>
    instances.filter((it) => getNamedSide(it, split) === side);
  const toValues = (list: readonly RunningInstance[]) =>
    list.map((it) => getTagValue(it, split.tag));
  const isRolledBack = ({ startedAt }: RunningInstance) => startedAt <= rollout.since;
  const [oldInstances, newInstances] = [onSide('old'), onSide('new')];
  const original = rollout.split.oldValues;
  if (approved !== undefined || !newInstances.some(isRolledBack))
    return { ...split, oldValues: original };
  const hotfixes = onSide(undefined).filter(({ isHealthy }) => isHealthy);
  // The first server of a later version must not take all traffic from redeployed ones.
  const isRedeployed =
    !newInstances.every(isRolledBack) && !oldInstances.some((it) => it.isHealthy);
  if (hotfixes.length === 0 || isRedeployed) return split;
  const oldValues = [...new Set([...original, ...toValues(oldInstances), ...toValues(hotfixes)])];
  const bytes = UTF8_ENCODER.encode(JSON.stringify([split.tag, split.value, oldValues])).length;
  return bytes <= SPLIT_VERSIONS_BYTES_MAX ? { ...split, oldValues } : split;
}

/**
 * Applies an operator's rollback. If the old version has no traffic, its machines may have been
 * powered off unnoticed. Unless it is forced, the rollback then waits until the leader has received
 * a heartbeat of that version, and is dropped if its instances time out instead.
 */
export function undo(
  release: Release,
  rollout: Rollout,
  request: Rollback & { readonly isForced: boolean },
): Release {
  if (request.isForced || rollout.split.weight < 100) return rollBack(release, rollout, request);
  return withPendingUndo(release, rollout, request.reason);
}

export function withPendingUndo(
  release: Release,
  rollout: Rollout,
  pendingUndo: string | undefined,
): Release {
  return { ...release, rollout: { ...rollout, pendingUndo } };
}

/**
 * Returns whether a rollback could move traffic to this instance: it has the old version, or has
 * joined it by an ordinary deploy during the rollout. A rollback needs one that is healthy.
 */
export function isRollbackTarget(
  instance: VersionedInstance,
  release: ReleaseStatus,
  { split, state }: RolloutStatus,
): boolean {
  const side = getNamedSide(instance, split);
  if (side !== undefined || state === 'done') return side === 'old';
  return hasActiveVersion(instance, release);
}
