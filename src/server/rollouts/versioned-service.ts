/**
 * What a member has observed of a service that has a version policy: the condition of its instances,
 * their failures during the current rollout, and the recent size of its active tier. Every member
 * records this, so that a new leader knows it too.
 */
import { isRollbackTarget, isRolloutFinished, parseRollout } from '../../catalog/rollout.js';
import type { VersionCounts } from '../../catalog/rollout-step.js';
import { isCapacity } from '../../catalog/routing.js';
import { DEPARTURE_WINDOW_MS } from '../../catalog/service-health.js';
import { getNamedSide, hasVersion, type Side } from '../../catalog/traffic-split.js';
import {
  findRetirement,
  getPool,
  hashId,
  listRetired,
  listsId,
  parseVersionPolicy,
  type VersionedInstance,
} from '../../catalog/version-policy.js';
import { decodeInstance, decodeSpec } from '../../codec/instance.js';
import { LEAVE_REASONS } from '../../codec/leave-reason.js';
import { SHORTAGE_FIELD } from '../../codec/version-fields.js';
import { isLoss } from '../../model/cluster-events.js';
import type { Cause } from '../../model/event.js';
import type { Revision, SessionId } from '../../model/id-types.js';
import { hasPort, type Instance } from '../../model/instance.js';
import type { TreeNode } from '../../model/node.js';
import { lastPathSegment, parentPath } from '../../model/path.js';
import type { Rollout } from '../../model/rollout.js';
import type { ServiceSettings } from '../../model/settings.js';
import type { Retirement } from '../../model/split.js';

const NEVER = Number.NEGATIVE_INFINITY;
/** A replacement can register this long before the cluster detects the crash that caused it. */
const REPLACEMENT_LEAD_MS = 60_000;

interface ObservedInstance extends VersionedInstance {
  /** An `excused` instance is drained or in maintenance mode. */
  readonly condition: 'healthy' | 'starting' | 'failing' | 'excused';
  readonly isRestored: boolean;
  readonly isShuttingDown: boolean;
  readonly hasWeight: boolean;
  readonly owner: SessionId;
  /** When it last failed or recovered from a failure. A first start is not a recovery. */
  failedAtMs: number;
  /** When it joined its version, if that was during the rollout. */
  joinedAtMs: number;
}

interface Census {
  /** The serving instances of the active tier, and the healthy ones of all other tiers. */
  readonly active: number;
  readonly idle: number;
  /** The number of instances that the service evidently runs with. */
  readonly size: number;
  /** The retirements that cover a registered instance. */
  readonly inUse: ReadonlySet<Retirement>;
}

export class VersionedService {
  /** The namespace-qualified name. */
  readonly name: string;
  settings!: ServiceSettings;
  /** The revision at which the settings last changed. */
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
  /** The ID hashes that each retired version lists, and whose process has since ended. */
  readonly #stopped = new Map<string, Set<string>>();
  /** When each retired version last had an instance. */
  readonly #usedAtMs = new Map<string, number>();
  #census: Census | undefined;
  #peak = { size: 0, atMs: NEVER };

  constructor(name: string) {
    this.name = name;
  }

  setSettings(settings: ServiceSettings, revision: Revision): void {
    const recorded = parseRollout(settings);
    const rollout = recorded && !isRolloutFinished(recorded) ? recorded : undefined;
    if (rollout?.split.seed !== this.rollout?.split.seed) {
      for (const lost of Object.values(this.#lost)) lost.clear();
      for (const instance of this.#instances.values())
        Object.assign(instance, { failedAtMs: NEVER, joinedAtMs: NEVER });
    }
    this.settings = settings;
    this.revision = revision;
    this.rollout = rollout;
    this.undoneRollout = recorded?.pendingUndo === undefined ? undefined : recorded;
    if (rollout?.state === 'paused') this.pausedRevision = revision;
    this.#census = undefined;
    const retired = new Map(listRetired(settings).map((it) => [getKey(it), it]));
    for (const key of this.#usedAtMs.keys()) if (!retired.has(key)) this.#usedAtMs.delete(key);
    for (const [key, hashes] of this.#stopped) {
      const listed = retired.get(key)?.idHashes?.filter((hash) => hashes.has(hash)) ?? [];
      if (listed.length === 0) this.#stopped.delete(key);
      else this.#stopped.set(key, new Set(listed));
    }
  }

  setInstance(node: TreeNode, nowMs: number): void {
    const decoded = decodeInstance(node);
    if (decoded === undefined) return this.removeInstance(node.path, 'client', nowMs);
    const { id, tags, weight, restored } = decoded;
    const instance = {
      id,
      tags,
      condition: getCondition(decoded),
      isRestored: restored === true,
      isShuttingDown: decoded.state === 'DRAINING' && isShuttingDown(node),
      hasWeight: weight > 0,
      owner: node.stat.owner,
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
    this.#recordStop(id, (retirement) => !hasVersion(instance, retirement));
  }

  removeInstance(path: string, cause: Cause, nowMs: number): void {
    const id = lastPathSegment(path);
    const instance = this.#instances.get(id);
    if (instance === undefined) return;
    this.#instances.delete(id);
    this.#census = undefined;
    const reason = LEAVE_REASONS[cause];
    // After a timeout, a restore or a revocation, the same process may register again.
    const hasEnded = reason === 'closed' || reason === 'deregistered' || reason === 'disconnected';
    // A takeover deletes only a suspect, which has timed out too.
    if ((hasEnded && cause !== 'takeover') || instance.isShuttingDown)
      this.#recordStop(id, () => true);
    const side = this.#getSide(instance);
    if (side === undefined || instance.condition === 'excused' || cause === 'operator') return;
    if (!isLoss({ reason }) && instance.condition !== 'failing') return;
    const replacement = side === 'new' && this.#findEarlyReplacement(instance, nowMs);
    if (replacement) replacement.failedAtMs = nowMs;
    else this.#lost[side].set(id, { ...instance, condition: 'failing', failedAtMs: nowMs });
  }

  /** Returns the registered instances, and those that were lost during the rollout. */
  listInstances(): readonly ObservedInstance[] {
    return [...this.#instances.values(), ...this.#lost.old.values(), ...this.#lost.new.values()];
  }

  /** Returns the healthy instances that would take the traffic after a rollback. */
  listRollbackTargets(rollout: Rollout): readonly ObservedInstance[] {
    return [...this.#instances.values()].filter(
      (it) => it.condition === 'healthy' && isRollbackTarget(it, this.settings, rollout),
    );
  }

  /** Counts one version of the rollout. A failure since `sinceMs` makes an instance unhealthy. */
  count(side: Side, sinceMs: number): VersionCounts {
    const instances = this.listInstances().filter(
      (instance) => instance.condition !== 'excused' && this.#getSide(instance) === side,
    );
    const healthy = instances.filter(({ condition }) => condition === 'healthy');
    return {
      total: instances.length,
      isWeightless: !healthy.some(({ hasWeight }) => hasWeight),
      serving: countServing(healthy),
      unhealthy: instances.length - healthy.filter((it) => it.failedAtMs < sinceMs).length,
    };
  }

  /** Updates the recent size and the use of retirements. Called about once per second. */
  sample(nowMs: number): void {
    const { size, idle, inUse } = this.#getCensus();
    // The size cannot fall while instances are idle, because they may be meant to replace the rest.
    if (size >= this.#peak.size || (idle === 0 && nowMs > this.#peak.atMs + DEPARTURE_WINDOW_MS))
      this.#peak = { size, atMs: nowMs };
    else if (idle > 0) this.#peak.atMs = nowMs;
    for (const retirement of listRetired(this.settings))
      if (inUse.has(retirement) || !this.#usedAtMs.has(getKey(retirement)))
        this.#usedAtMs.set(getKey(retirement), nowMs);
  }

  /** Returns the earlier number of active instances, if fewer than half remain beside idle ones. */
  findShortage(): number | undefined {
    const { active, idle } = this.#getCensus();
    const earlier = Math.max(1, this.#peak.size, Number(this.settings.fields[SHORTAGE_FIELD]) || 0);
    return idle > 0 && 2 * active < earlier ? earlier : undefined;
  }

  /** Returns the retirements without stopped instances, and without those unused since `sinceMs`. */
  pruneRetired(sinceMs: number): Retirement[] {
    return listRetired(this.settings).flatMap((retirement) => {
      const key = getKey(retirement);
      const idHashes = retirement.idHashes?.filter((hash) => !this.#stopped.get(key)?.has(hash));
      if (idHashes?.length === 0 || (this.#usedAtMs.get(key) ?? sinceMs) < sinceMs) return [];
      return { ...retirement, ...(idHashes && { idHashes }) };
    });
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
    return lost.delete(id) || lost.delete(oldest);
  }

  #recordStop(id: string, applies: (retirement: Retirement) => boolean): void {
    for (const retirement of listRetired(this.settings)) {
      if (!listsId(retirement, id) || !applies(retirement)) continue;
      const key = getKey(retirement);
      this.#stopped.set(key, (this.#stopped.get(key) ?? new Set<string>()).add(hashId(id)));
    }
  }

  #getCensus(): Census {
    if (this.#census !== undefined) return this.#census;
    const policy = parseVersionPolicy(this.settings);
    const inUse = new Set<Retirement>();
    const active: ObservedInstance[] = [];
    const regular: ObservedInstance[] = [];
    const replacedBySplit: ObservedInstance[] = [];
    let idle = 0;
    for (const instance of this.#instances.values()) {
      const retirement = findRetirement(instance, policy);
      if (retirement !== undefined) inUse.add(retirement);
      const pool = getPool(instance, policy);
      if (instance.condition !== 'healthy' && !instance.isRestored) continue;
      // A canary is additional capacity, and the old version at 100 % had all traffic before.
      if (pool === 'active') regular.push(instance);
      if (pool === 'replaced' && retirement === undefined) replacedBySplit.push(instance);
      if (instance.condition !== 'healthy') continue;
      if (pool === 'active' || pool === 'canary') active.push(instance);
      else idle++;
    }
    const size = Math.max(countServing(regular), countServing(replacedBySplit));
    this.#census = { active: countServing(active), idle, size, inUse };
    return this.#census;
  }
}

/**
 * Returns whether the instance's own process has begun to drain it. If it then times out, as all do
 * in a mass disconnect, it has stopped.
 */
export function isShuttingDown({ path, data }: Pick<TreeNode, 'path' | 'data'>): boolean {
  return (
    decodeSpec(lastPathSegment(parentPath(path)!), lastPathSegment(path), data)?.state ===
    'DRAINING'
  );
}

/** An instance with weight 0 receives traffic only if all have weight 0. */
function countServing(instances: readonly ObservedInstance[]): number {
  return instances.filter(({ hasWeight }) => hasWeight).length || instances.length;
}

function getKey({ tag, value, cause }: Retirement): string {
  return `${cause} ${tag}=${value}`;
}

function getCondition(instance: Instance): ObservedInstance['condition'] {
  if (isCapacity(instance)) return 'healthy';
  if (!hasPort(instance)) return 'excused';
  if (instance.state === 'DRAINING' || instance.maintenance?.length) return 'excused';
  return instance.state === 'STARTING' || instance.restored ? 'starting' : 'failing';
}

function isFailureOrRecovery(previous: ObservedInstance, next: ObservedInstance): boolean {
  if (previous.condition === 'excused' || next.condition === 'excused') return false;
  if (previous.condition !== 'healthy') return previous.failedAtMs !== NEVER;
  // A process that restarts before its session has ended takes over its own registration.
  return next.condition !== 'healthy' || next.owner !== previous.owner;
}
