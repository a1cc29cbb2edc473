/**
 * What a member has observed of a service that has a version policy: the condition of its instances,
 * their failures during the current rollout, and the recent size of its active versions. Every member
 * records this, so that a new leader knows it too. A member that loads a checkpoint during a rollout
 * inherits the earlier failures from the counts that the leader keeps in the rollout's record.
 */

import {
  getFinishedSplit,
  isRollbackTarget,
  withHotfixVersions,
} from '../../../common/catalog/rollout.js';
import type { VersionCounts } from '../../../common/catalog/rollout-step.js';
import { isStandby, omitsCanary, type Routable, route } from '../../../common/catalog/routing.js';
import { toRoutable } from '../../../common/catalog/service-counts.js';
import { DEPARTURE_WINDOW_MS } from '../../../common/catalog/service-health.js';
import {
  getNamedSide,
  getTagValue,
  hasVersion,
  type Side,
} from '../../../common/catalog/traffic-split.js';
import {
  getPool,
  getVersionPolicy,
  getWinningSide,
  type VersionedInstance,
} from '../../../common/catalog/version-policy.js';
import { summarizeVersions } from '../../../common/catalog/version-summary.js';
import { LEAVE_REASONS } from '../../../common/codec/leave-reason.js';
import { isLoss } from '../../../common/model/cluster-events.js';
import type { Cause } from '../../../common/model/event.js';
import type { Revision, SessionId } from '../../../common/model/id-types.js';
import type { Instance } from '../../../common/model/instance.js';
import { awaitsReclaim, type StatusReason } from '../../../common/model/instance-status.js';
import type { TreeNode } from '../../../common/model/node.js';
import { lastPathSegment } from '../../../common/model/path.js';
import type { Release } from '../../../common/model/release.js';
import { isRolloutFinished, type Rollout } from '../../../common/model/rollout.js';
import { getStageKey, type Split, type VersionSummary } from '../../../common/model/split.js';

const SIDES = ['old', 'new'] as const;
const NEVER = Number.NEGATIVE_INFINITY;
/** A replacement can register this long before the cluster detects the crash that caused it. */
const REPLACEMENT_LEAD_MS = 60_000;

interface ObservedInstance extends Routable {
  /** An `excused` instance is drained or in maintenance mode. */
  readonly condition: 'healthy' | 'starting' | 'failing' | 'excused';
  readonly owner: SessionId;
  readonly isStandby: boolean;
  /** Since when it has run its version, in Unix milliseconds. */
  readonly startedAt: number;
  /** When it last failed or recovered from a failure. A first start is not a recovery. */
  failedAtMs: number;
  /** When it joined its version, if that was during the rollout. */
  joinedAtMs: number;
}

/** The failures of one version that this member knows only from the rollout's record. */
interface InheritedFailures {
  /** The instances that have crashed and were not replaced. */
  lost: number;
  readonly unhealthy: number;
  readonly atMs: number;
}

const NO_FAILURES: Readonly<InheritedFailures> = { lost: 0, unhealthy: 0, atMs: NEVER };

interface Census {
  readonly summary: VersionSummary;
  /** The healthy instances that share the traffic. */
  readonly serving: number;
  /** True if healthy instances get no traffic, at least from clients without weights. */
  readonly hasIdle: boolean;
  /** The number of instances that the service evidently runs with. */
  readonly size: number;
  /** The sides of the split that have a registered instance. */
  readonly sides: ReadonlySet<Side | undefined>;
  /** True if the approved version is healthy, and is not the one that the split has chosen. */
  readonly isSplitOverruled: boolean;
}

export class VersionedService {
  /** The namespace-qualified name. */
  readonly name: string;
  release!: Release;
  /** The revision at which the release state last changed. */
  revision!: Revision;
  /** The rollout that is in progress. */
  rollout: Rollout | undefined;
  /** The rollout whose `pendingUndo` is set. It may be finished. */
  undoneRollout: Rollout | undefined;
  /** The last revision at which the rollout was paused, however briefly. */
  pausedRevision: Revision | undefined;
  readonly #instances = new Map<string, ObservedInstance>();
  /** The instances that crashed during the rollout. Each new one of their version replaces one. */
  readonly #lost: Record<Side, Map<string, ObservedInstance>> = { old: new Map(), new: new Map() };
  readonly #inherited = { old: { ...NO_FAILURES }, new: { ...NO_FAILURES } };
  /** True if this member has missed the beginning of the rollout, and has not led it since. */
  #isInheriting = false;
  /** The split that a finished rollout has left. */
  #finishedSplit: Split | undefined;
  /** When each of its versions last had an instance, or else when the rollout finished. */
  readonly #usedAtMs = new Map<Side, number>();
  #census: Census | undefined;
  #peak = { size: 0, atMs: NEVER };

  constructor(name: string) {
    this.name = name;
  }

  setRelease(release: Release, revision: Revision): void {
    const recorded = release.rollout;
    const rollout = recorded && !isRolloutFinished(recorded) ? recorded : undefined;
    if (rollout?.split.seed !== this.rollout?.split.seed) {
      for (const side of SIDES) {
        this.#lost[side].clear();
        this.#inherited[side] = { ...NO_FAILURES };
      }
      this.#isInheriting = rollout?.counts !== undefined;
      for (const instance of this.#instances.values())
        Object.assign(instance, { failedAtMs: NEVER, joinedAtMs: NEVER });
    }
    this.release = release;
    this.revision = revision;
    this.rollout = rollout;
    this.undoneRollout = recorded?.pendingUndo === undefined ? undefined : recorded;
    if (rollout?.state === 'paused') this.pausedRevision = revision;
    this.#census = undefined;
    const [previous, split] = [this.#finishedSplit, getFinishedSplit(release)];
    if (!previous || !split || toSplitKey(previous) !== toSplitKey(split)) this.#usedAtMs.clear();
    this.#finishedSplit = split;
  }

  /**
   * Counts an instance as crashed if the leader's count includes it and this member's does not. Call
   * it after each change of the release state, because the leader lowers its count after a scale-in.
   */
  inheritFailures(nowMs: number): void {
    const counts = this.rollout?.counts;
    if (!this.#isInheriting || counts === undefined) return;
    for (const side of SIDES) {
      const { total, unhealthy } = counts[side];
      const lost = Math.max(0, total - this.#listCounted(side).length);
      this.#inherited[side] = { lost, unhealthy, atMs: nowMs };
    }
  }

  /** Called when this member leads the rollout. From then on, the recorded counts are its own. */
  stopInheriting(): void {
    this.#isInheriting = false;
  }

  setInstance(decoded: Instance | undefined, node: TreeNode, nowMs: number): void {
    if (decoded === undefined) return this.removeInstance(node.path, 'client', nowMs);
    const { id } = decoded;
    const instance = {
      ...toRoutable(decoded),
      condition: classify(decoded),
      owner: node.stat.owner,
      isStandby: isStandby(decoded),
      startedAt: this.#getStartTime(decoded, node),
      failedAtMs: NEVER,
      joinedAtMs: nowMs,
    };
    const side = this.#getSide(instance);
    const previous = this.#instances.get(id);
    if (previous !== undefined && this.#getSide(previous) === side) {
      instance.joinedAtMs = previous.joinedAtMs;
      instance.failedAtMs = isFailureOrRecovery(previous, instance) ? nowMs : previous.failedAtMs;
    } else if (side !== undefined && this.#replaceLost(side, id)) instance.failedAtMs = nowMs;
    // An old instance that returns with another version was upgraded, and excuses no failure.
    this.#lost.old.delete(id);
    this.#instances.set(id, instance);
    this.#census = undefined;
  }

  removeInstance(path: string, cause: Cause, nowMs: number): void {
    const id = lastPathSegment(path);
    const instance = this.#instances.get(id);
    if (instance === undefined) return;
    this.#instances.delete(id);
    this.#census = undefined;
    const reason = LEAVE_REASONS[cause];
    const side = this.#getSide(instance);
    if (side === undefined || instance.condition === 'excused' || cause === 'operator') return;
    if (!isLoss({ reason }) && instance.condition !== 'failing') return;
    const replacement = side === 'new' && this.#findEarlyReplacement(instance, nowMs);
    if (replacement) replacement.failedAtMs = nowMs;
    else this.#lost[side].set(id, { ...instance, condition: 'failing', failedAtMs: nowMs });
  }

  /** Returns the healthy instances that would take the traffic after a rollback. */
  listRollbackTargets(rollout: Rollout): readonly ObservedInstance[] {
    return [...this.#instances.values()].filter(
      (it) => it.condition === 'healthy' && isRollbackTarget(it, this.release, rollout),
    );
  }

  /** Returns the split that should be in force, if it has not ended. */
  getSplit(): Split | undefined {
    if (this.release.rollout?.state !== 'rolled_back') return this.release.split;
    const instances = [...this.#instances.values()].map(({ id, tags, startedAt, condition }) => {
      return { id, tags, startedAt, isHealthy: condition === 'healthy' };
    });
    return withHotfixVersions(this.release, instances);
  }

  /** Counts one version of the rollout. A failure since `sinceMs` makes an instance unhealthy. */
  count(side: Side, sinceMs: number): VersionCounts {
    const [instances, inherited] = [this.#listCounted(side), this.#inherited[side]];
    const healthy = instances.filter(({ condition }) => condition === 'healthy');
    const total = instances.length + inherited.lost;
    return {
      total,
      isWeightless: !healthy.some(({ weight }) => weight > 0),
      isStandby: healthy.some((it) => it.isStandby),
      serving: countServing(healthy),
      unhealthy: Math.max(
        total - healthy.filter((it) => it.failedAtMs < sinceMs).length,
        inherited.atMs < sinceMs ? 0 : Math.min(total, inherited.unhealthy),
      ),
    };
  }

  /** Updates the recent size and the use of a finished split. Called about once per second. */
  sample(nowMs: number): void {
    const { size, hasIdle, sides } = this.#getCensus();
    // The size cannot fall while instances are idle, because they may be meant to replace the rest.
    if (size >= this.#peak.size || (!hasIdle && nowMs > this.#peak.atMs + DEPARTURE_WINDOW_MS))
      this.#peak = { size, atMs: nowMs };
    else if (hasIdle) this.#peak.atMs = nowMs;
    if (this.#finishedSplit === undefined) return;
    for (const side of SIDES)
      if (sides.has(side) || !this.#usedAtMs.has(side)) this.#usedAtMs.set(side, nowMs);
  }

  /**
   * Returns the earlier number of serving instances, if fewer than half remain beside idle ones, or
   * if only unapproved versions serve.
   */
  findShortage(): number | undefined {
    const { serving, hasIdle, summary } = this.#getCensus();
    const earlier = Math.max(1, this.#peak.size, this.release.shortage ?? 0);
    return summary.unapproved.length > 0 || (hasIdle && 2 * serving < earlier)
      ? earlier
      : undefined;
  }

  /**
   * Returns whether the split of a finished rollout is to be removed: one of its versions has had no
   * instance since `sinceMs`, or an operator has approved another version, which is healthy.
   */
  hasSplitEnded(sinceMs: number): boolean {
    if (this.#finishedSplit === undefined) return false;
    return Math.min(...this.#usedAtMs.values()) < sinceMs || this.#getCensus().isSplitOverruled;
  }

  /** Returns undefined if there is no split, and no instance is idle or serves without approval. */
  summarize(): VersionSummary | undefined {
    const { summary } = this.#getCensus();
    return summary.split || summary.idle > 0 || summary.unapproved.length > 0 ? summary : undefined;
  }

  /** A process keeps its registration time when it returns from a timeout or a restore. */
  #getStartTime(instance: Instance, { stat }: TreeNode): number {
    const [previous, tag] = [this.#instances.get(instance.id), this.release.split?.tag];
    if (previous && tag !== undefined && getTagValue(previous, tag) !== getTagValue(instance, tag))
      return stat.modifyTime;
    return Math.max(previous?.startedAt ?? 0, instance.registeredAt || stat.createTime);
  }

  #listCounted(side: Side): ObservedInstance[] {
    return [...this.#instances.values(), ...this.#lost[side].values()].filter(
      (instance) => instance.condition !== 'excused' && this.#getSide(instance) === side,
    );
  }

  #getSide(instance: VersionedInstance): Side | undefined {
    return this.rollout && getNamedSide(instance, this.rollout.split);
  }

  /**
   * Finds the instance that joined in place of a new one before that was removed. Instances that
   * started at about the same time do not replace each other.
   */
  #findEarlyReplacement(lost: ObservedInstance, nowMs: number): ObservedInstance | undefined {
    const sinceMs = (lost.condition === 'healthy' ? nowMs : lost.failedAtMs) - REPLACEMENT_LEAD_MS;
    if (lost.joinedAtMs >= sinceMs) return undefined;
    for (const it of this.#instances.values())
      if (it.joinedAtMs >= sinceMs && it.failedAtMs === NEVER && this.#getSide(it) === 'new')
        return it;
    return undefined;
  }

  #replaceLost(side: Side, id: string): boolean {
    const lost = this.#lost[side];
    const [oldest = ''] = lost.keys();
    if (lost.delete(id) || lost.delete(oldest)) return true;
    const inherited = this.#inherited[side];
    if (inherited.lost === 0) return false;
    inherited.lost--;
    return true;
  }

  #getCensus(): Census {
    this.#census ??= takeCensus([...this.#instances.values()], this.release);
    return this.#census;
  }
}

function takeCensus(instances: readonly ObservedInstance[], release: Release): Census {
  const policy = getVersionPolicy(release) ?? {};
  const { split, approved } = policy;
  const getSide = (instance: VersionedInstance) => split && getNamedSide(instance, split);
  const { isIdle, sides } = route(instances, policy);
  const healthy = instances.filter(({ condition }) => condition === 'healthy');
  const running = [...healthy, ...instances.filter(awaitsReclaim)];
  // A canary is additional capacity, and the old version at 100 % had all traffic before.
  const regular = running.filter((it) => !isIdle(it) && getPool(it, policy) !== 'canary');
  const replaced = split?.weight === 100 ? running.filter((it) => getSide(it) === 'old') : [];
  const summary = summarizeVersions(instances, release);
  const active = healthy.filter((it) => !isIdle(it));
  const omitted = new Set(sides && omitsCanary(sides, split!) ? sides.new : []);
  const listed = active.filter((it) => !omitted.has(it));
  // A canary that is the smaller part replaces nothing, and may run for days beside an autoscaler.
  const isMostlyOmitted = omitted.size > countServing(listed);
  return {
    serving: countServing(isMostlyOmitted ? listed : active),
    hasIdle: summary.idle > 0 || isMostlyOmitted,
    summary,
    size: Math.max(countServing(regular), countServing(replaced)),
    sides: new Set(instances.map(getSide)),
    isSplitOverruled:
      split !== undefined &&
      approved?.tag === split.tag &&
      healthy.some((it) => hasVersion(it, approved) && getSide(it) !== getWinningSide(split)),
  };
}

function toSplitKey(split: Split): string {
  return JSON.stringify([getStageKey(split), split.oldValues]);
}

/** An instance with weight 0 receives traffic only if all have weight 0. */
function countServing(instances: readonly ObservedInstance[]): number {
  return instances.filter(({ weight }) => weight > 0).length || instances.length;
}

function classify({ reasons = [], annotations }: Instance): ObservedInstance['condition'] {
  const hasAny = (...names: StatusReason[]) => names.some((name) => reasons.includes(name));
  if (reasons.length === 0) return 'healthy';
  if (hasAny('drained', 'host_drained', 'reported_draining', 'maintenance', 'no_port'))
    return 'excused';
  // An instance that awaits its first result after a drain has not failed.
  if (annotations?.recheckRevision && reasons.every((it) => it === 'no_result')) return 'excused';
  return hasAny('reported_starting') || awaitsReclaim({ reasons }) ? 'starting' : 'failing';
}

function isFailureOrRecovery(previous: ObservedInstance, next: ObservedInstance): boolean {
  if (previous.condition === 'excused' || next.condition === 'excused') return false;
  if (previous.condition !== 'healthy') return previous.failedAtMs !== NEVER;
  // A process that restarts before its session has ended takes over its own registration.
  return next.condition !== 'healthy' || next.owner !== previous.owner;
}
