/**
 * The record of a rollout in a service's settings, and the ways in which it ends. The leader, the CLI
 * and the web UI all change it with these functions, by compare-and-set. Invariant: a rollout in
 * progress describes the split that is in force. Pure.
 */

import { decodeRollout, ROLLOUT_FIELD } from '../codec/version-fields.js';
import { truncateText } from '../lib/truncate-text.js';
import type { Rollout, RolloutPhase, RolloutSummary } from '../model/rollout.js';
import { type ServiceSettings, withFields } from '../model/settings.js';
import type { Retirement, Split, Version } from '../model/split.js';
import { NO_BASELINE } from './rollout-baseline.js';
import {
  formatVersionTag,
  getNamedSide,
  getStageKey,
  hasVersion,
  isSameVersion,
  parseSplit,
  withoutSplit,
} from './traffic-split.js';
import {
  approve,
  getTier,
  hashId,
  parseVersionPolicy,
  reinstate,
  retire,
  type VersionedInstance,
  withSplit,
} from './version-policy.js';

/** The reason of a rollback for which the operator gave none. */
export const MANUAL_ROLLBACK_REASON = 'it was undone manually';
/** A promotion that replaces more instances than this retires their whole version. */
export const RETIRED_INSTANCES_MAX = 2_000;
/** Enough for every reason that the leader gives. */
export const SUMMARY_TEXT_BYTES_MAX = 256;

/** Returns the rollout that is in progress, or else the last one. */
export function parseRollout(settings: Pick<ServiceSettings, 'fields'>): Rollout | undefined {
  const rollout = decodeRollout(settings.fields[ROLLOUT_FIELD]);
  if (rollout === undefined) return undefined;
  const split = parseSplit(settings);
  if (split === undefined) return isRolloutFinished(rollout) ? rollout : undefined;
  return getStageKey(split) === getStageKey(rollout.split) ? rollout : undefined;
}

/** Returns the settings with this rollout and its split. */
export function withRollout(settings: ServiceSettings, rollout: Rollout): ServiceSettings {
  const record = { [ROLLOUT_FIELD]: JSON.stringify(rollout) };
  return withFields(withSplit(settings, rollout.split), record);
}

export function isRolloutFinished({ state }: Pick<Rollout, 'state'>): boolean {
  return state === 'done' || state === 'rolled_back';
}

export function getRolloutPhase({ state, wait }: Pick<Rollout, 'state' | 'wait'>): RolloutPhase {
  if (wait?.isHeld) return 'held';
  return state === 'running' && wait !== undefined ? 'waiting' : state;
}

/** Returns undefined if no rollout is in progress. */
export function summarizeRollout(rollout: Rollout | undefined): RolloutSummary | undefined {
  if (rollout === undefined || isRolloutFinished(rollout)) return undefined;
  // Any client with `operate` can write these texts, and they go into listings and metric labels.
  const limit = (text: string) => truncateText(text.toWellFormed(), SUMMARY_TEXT_BYTES_MAX);
  return {
    version: limit(formatVersionTag(rollout.split)),
    weight: rollout.split.weight,
    phase: getRolloutPhase(rollout),
    reason: limit(rollout.wait?.text ?? ''),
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
  return { ...rollout, baseline: NO_BASELINE, wait: undefined, pendingUndo: undefined, ...fields };
}

/**
 * Ends a rollout after its last step. At 100 %, this ends the split and retires those of `instances`
 * that have the old version. A lower last step leaves the split in force.
 */
export function promote(
  settings: ServiceSettings,
  rollout: Rollout,
  { instances, now }: { readonly instances: readonly VersionedInstance[]; readonly now: number },
): ServiceSettings {
  const { split } = rollout;
  const finished = withRollout(settings, toFinished(rollout, { state: 'done', since: now }));
  if (split.weight < 100) return finished;
  const replaced = instances.filter((instance) => getNamedSide(instance, split) === 'old');
  const retirements = listOldVersions(split).flatMap((version): Retirement[] => {
    const ids = replaced.filter((instance) => hasVersion(instance, version)).map(({ id }) => id);
    if (ids.length === 0) return [];
    const idHashes = [...new Set(ids.map(hashId))].sort();
    const isListed = replaced.length <= RETIRED_INSTANCES_MAX;
    return [{ ...version, cause: 'replaced', ...(isListed && { idHashes }) }];
  });
  return retire(approve(withoutSplit(finished), split), retirements);
}

/** Ends a rollout, or reverts its promotion, and retires the new version. */
export function rollBack(
  settings: ServiceSettings,
  rollout: Rollout,
  { reason, now }: { readonly reason: string; readonly now: number },
): ServiceSettings {
  const { split } = rollout;
  const oldVersions = listOldVersions(split);
  const reinstated = rollout.state === 'done' ? reinstate(settings, oldVersions) : settings;
  // An operator may have approved a later version since the promotion.
  const approved = parseVersionPolicy(settings)?.approved;
  const isApproved = approved !== undefined && isSameVersion(approved, split);
  const reverted = isApproved ? approve(reinstated, oldVersions[0]!) : reinstated;
  const outcome = { state: 'rolled_back', since: now, reason } as const;
  const finished = toFinished(rollout, { ...outcome, split: { ...split, weight: 0 } });
  return retire(withoutSplit(withRollout(reverted, finished)), [
    { tag: split.tag, value: split.value, cause: 'rolled_back' },
  ]);
}

/**
 * Applies an operator's rollback. If the old version has no traffic, its machines may have been
 * powered off unnoticed. Unless it is forced, the rollback then waits until the leader has received
 * a heartbeat of that version, and is dropped if its instances time out instead.
 */
export function undo(
  settings: ServiceSettings,
  rollout: Rollout,
  request: { readonly reason: string; readonly now: number; readonly isForced: boolean },
): ServiceSettings {
  if (request.isForced || rollout.split.weight < 100) return rollBack(settings, rollout, request);
  return withPendingUndo(settings, rollout, request.reason);
}

export function withPendingUndo(
  settings: ServiceSettings,
  rollout: Rollout,
  pendingUndo: string | undefined,
): ServiceSettings {
  return withFields(settings, { [ROLLOUT_FIELD]: JSON.stringify({ ...rollout, pendingUndo }) });
}

/**
 * Returns whether a rollback could move traffic to this instance: it has the old version, or has
 * joined it by an ordinary deploy during the rollout. A rollback needs one that is healthy.
 */
export function isRollbackTarget(
  instance: VersionedInstance,
  settings: ServiceSettings,
  { split, state }: Rollout,
): boolean {
  const side = getNamedSide(instance, split);
  if (side !== undefined || state === 'done') return side === 'old';
  return getTier(instance, parseVersionPolicy(settings)) === 'active';
}
