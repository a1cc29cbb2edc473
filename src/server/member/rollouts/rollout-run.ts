/**
 * The leader's volatile part of one rollout: its timers, and the reports of the members. Losing it
 * can delay a decision, but a new leader decides nothing on less evidence than the old one needed.
 */

import { ALL_REPORTED_MS } from '../../../common/catalog/canary-analysis.js';
import {
  getStepMs,
  isLessHealthy,
  type StepObservation,
} from '../../../common/catalog/rollout-step.js';
import { mergeSplitReports, sumCallResults } from '../../../common/model/call-stats.js';
import type { MemberId, Revision } from '../../../common/model/id-types.js';
import type { SplitReportsReply } from '../../../common/model/peer-messages.js';
import type { Rollout } from '../../../common/model/rollout.js';
import { getStageKey } from '../../../common/model/split.js';
import type { VersionedService } from '../indexes/versioned-service.js';

/** An instance counts as unhealthy for one step after a failure, and for at least this long. */
const FAILURE_WINDOW_MS_MIN = 30_000;
/** An older reply may lack failures that callers have since reported. */
const REPLY_AGE_MS_MAX = 3_000;

export class RolloutRun {
  #rollout: Rollout;
  /** When the current weight came into force, and when its call results were last discarded. */
  #stepSinceMs: number;
  #stageSinceMs: number;
  #pausedRevision: Revision | undefined;
  #resumedAtMs = Number.NEGATIVE_INFINITY;
  /** Since when the new version's instances have been less healthy than the old ones. */
  #unhealthySinceMs: number | undefined;
  /** When the callers of a member that has lost its reports will have reported again. */
  #completeAtMs: number;
  /** The latest reply of each member. */
  readonly #replies = new Map<MemberId, SplitReportsReply>();

  /** `inheritedMs` is the age of the step if it began under another leader. */
  constructor(service: VersionedService, nowMs: number, inheritedMs: number | undefined) {
    const rollout = service.rollout!;
    service.stopInheriting();
    this.#pausedRevision = service.pausedRevision;
    this.#rollout = rollout;
    this.#stepSinceMs = nowMs - (inheritedMs ?? 0);
    this.#stageSinceMs = rollout.split.round ? nowMs : this.#stepSinceMs;
    // A failure that the first observation finds has the same deadline as the step.
    this.#unhealthySinceMs = nowMs;
    this.#completeAtMs = nowMs + (inheritedMs === undefined ? 0 : ALL_REPORTED_MS);
  }

  get seed(): string {
    return this.#rollout.split.seed;
  }

  addReply(from: MemberId, reply: SplitReportsReply, nowMs: number): void {
    const { boot } = this.#replies.get(from) ?? reply;
    if (boot !== reply.boot) this.#completeAtMs = nowMs + ALL_REPORTED_MS;
    this.#replies.set(from, reply);
  }

  /** Returns whether all these members have replied to a request that was sent since `sinceMs`. */
  hasReplies(members: readonly MemberId[], sinceMs: number): boolean {
    return members.every((id) => (this.#replies.get(id)?.requestedAtMs ?? -Infinity) >= sinceMs);
  }

  /** Restarts the timers that a change of the rollout's record concerns. */
  update(rollout: Rollout, pausedRevision: Revision | undefined, nowMs: number): void {
    const previous = this.#rollout;
    this.#rollout = rollout;
    if (rollout.split.weight !== previous.split.weight) this.#stepSinceMs = nowMs;
    if (getStageKey(rollout.split) !== getStageKey(previous.split)) this.#stageSinceMs = nowMs;
    if (previous.state === 'paused' || pausedRevision !== this.#pausedRevision)
      this.#resumedAtMs = nowMs;
    this.#pausedRevision = pausedRevision;
  }

  /** `members` are the reachable ones. */
  observe(
    service: VersionedService,
    members: readonly MemberId[],
    nowMs: number,
  ): Omit<StepObservation, 'now'> {
    const rollout = this.#rollout;
    const { progressDeadlineMs, everyMs } = rollout;
    const windowStartMs = nowMs - Math.max(everyMs, FAILURE_WINDOW_MS_MIN);
    const old = service.count('old', windowStartMs);
    const instances = { old, new: service.count('new', windowStartMs) };
    this.#unhealthySinceMs = isLessHealthy(instances)
      ? (this.#unhealthySinceMs ?? nowMs)
      : undefined;
    const dueAtMs = Math.max(this.#stepSinceMs + getStepMs(rollout), this.#resumedAtMs);
    // A failure that begins late has a whole deadline too, and one that has ended by then is spared.
    const rollbackAtMs = Math.max(dueAtMs, this.#unhealthySinceMs ?? Infinity) + progressDeadlineMs;
    const isStillFailing = () => isLessHealthy({ old, new: service.count('new', rollbackAtMs) });
    return {
      ...this.#collectReports(members, nowMs),
      instances,
      hasRollbackTarget: service.listRollbackTargets(rollout).length > 0,
      elapsedMs: nowMs - this.#stageSinceMs,
      isOverdue: nowMs > dueAtMs + progressDeadlineMs,
      hasStayedUnhealthy: nowMs > rollbackAtMs && isStillFailing(),
    };
  }

  #collectReports(members: readonly MemberId[], nowMs: number) {
    for (const member of this.#replies.keys()) {
      if (members.includes(member)) continue;
      this.#replies.delete(member);
      this.#completeAtMs = nowMs + ALL_REPORTED_MS;
    }
    const stage = getStageKey(this.#rollout.split);
    const reports = [...this.#replies.values()]
      .flatMap((reply) => (reply.split === stage ? reply.reports : []))
      .map((it) => ({ ...it, old: sumCallResults(it.old), new: sumCallResults(it.new) }));
    const areCurrent = this.hasReplies(members, nowMs - REPLY_AGE_MS_MAX);
    return {
      reports: mergeSplitReports(reports),
      areReportsComplete: areCurrent && nowMs >= this.#completeAtMs,
    };
  }
}
