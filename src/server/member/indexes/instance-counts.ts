/**
 * Per-service counts of instances by state, and the time of their last change. A service is counted
 * on first request, possibly in several steps, and then updated incrementally. Invariant: the counts
 * that are returned always match the current tree.
 */

import { isPinnedPrimary } from '../../../common/catalog/roles.js';
import { isRoutable } from '../../../common/catalog/routing.js';
import {
  type CallWindow,
  type HealthInput,
  START_TIMEOUT_MS,
} from '../../../common/catalog/service-health.js';
import { getStateSince } from '../../../common/catalog/state-since.js';
import { getExpectedCount } from '../../../common/codec/balancing-fields.js';
import { decodeInstance, isInstancePath, servicePath } from '../../../common/codec/instance.js';
import { decodeServiceNode } from '../../../common/codec/service-node.js';
import type { Departure } from '../../../common/model/audit-records.js';
import type { Cause, TreeEvent } from '../../../common/model/event.js';
import type { CheckStatus, InstanceHealth } from '../../../common/model/health-check.js';
import type { Revision } from '../../../common/model/id-types.js';
import {
  type DisplayState,
  getDisplayState,
  type Instance,
  isHealthy,
} from '../../../common/model/instance.js';
import { hasReason } from '../../../common/model/instance-status.js';
import { DEPARTURES_PER_SERVICE_MAX } from '../../../common/model/limits.js';
import type { TreeNode } from '../../../common/model/node.js';
import { lastPathSegment, parentPath } from '../../../common/model/path.js';
import type { HealthReason } from '../../../common/model/service-health.js';
import type { ServiceHistory } from '../../../common/model/service-history.js';
import type { State } from '../../state/state-machine.js';
import type { StateCounts } from '../read-query-types.js';
import { InstanceLosses } from './instance-losses.js';
import { OutageHistory, type UpCountChange } from './outage-history.js';
import type { AppliedEntry, ServiceIndex } from './service-index.js';
import { ServiceLoader } from './service-loader.js';

const EMPTY_BYTES = new Uint8Array();

/** Receives how one log entry has changed the UP count of a fully counted service. */
export type UpCountListener = (path: string, change: number, time: number) => void;

export class InstanceCounts implements ServiceIndex {
  readonly #state: State;
  readonly #onUpChange: UpCountListener | undefined;
  /** The counts of each tracked service, by service path. */
  readonly #countsByPath = new Map<string, HealthCounters>();
  /** The timestamp of the last applied entry. */
  #appliedTime = 0;

  constructor(state: State, onUpChange?: UpCountListener) {
    this.#state = state;
    this.#onUpChange = onUpChange;
  }

  onApplied(entry: AppliedEntry): void {
    const { events, time } = entry;
    this.#appliedTime = time;
    if (this.#countsByPath.size === 0) return;
    const upChanges = new Map<string, number>();
    for (const event of events) {
      if (isInstancePath(event.path)) {
        const path = parentPath(event.path)!;
        const counts = this.#countsByPath.get(path);
        const change = counts?.applyEvent(event, entry.getInstance(event), time);
        if (change) upChanges.set(path, (upChanges.get(path) ?? 0) + change);
      } else if (event.type === 'deleted') this.#countsByPath.delete(event.path);
      else this.#countsByPath.get(event.path)?.setSettings(event.data, time);
    }
    for (const [path, change] of upChanges) this.#onUpChange?.(path, change, time);
  }

  reset(): void {
    this.#countsByPath.clear();
  }

  /**
   * Returns the instance counts of a service, given its namespace-qualified name. With the reason
   * for its health, `since` is when that condition began, as far as it is known.
   */
  getCounts(service: string, reason?: HealthReason): StateCounts {
    const counts = this.#getOrCount(service);
    const { up, starting, draining, down, suspect } = counts;
    const since = counts.getConditionStart(reason) ?? counts.since;
    return { up, starting, draining, down, suspect, since };
  }

  getCheckCounts(service: string): Readonly<Record<CheckStatus, number>> {
    return this.#getOrCount(service).checks;
  }

  getUpCount(service: string): Pick<ServiceHistory, 'up' | 'upCountedSince'> {
    const { up, countedSince } = this.#getOrCount(service);
    return { up, upCountedSince: countedSince };
  }

  /**
   * Returns the inputs for a service's health evaluation. `service` is a namespace-qualified name,
   * and `now` is in Unix milliseconds.
   */
  getHealthInput(service: string, now: number, calls: CallWindow): Required<HealthInput> {
    const { tree } = this.#state;
    const counts = this.#getOrCount(service);
    const failover = tree.getFailover(service);
    const { up, starting, draining, down, suspect, expected, hasVersionShortage } = counts;
    // A node without an address, such as one of go-kit or Finagle, never counted as an instance.
    const losses = counts.getLosses(
      () => tree.departures(service).filter((it) => it.address !== ''),
      now,
    );
    const outages = counts.outages.at(now);
    const unready = counts.scanUnready(now);
    const primary = counts.primaryInput(tree.hasPrimaryRecord(service));
    // Copy the fields by name, because spreads would take most of the time of a list of services.
    return {
      up,
      starting,
      draining,
      down,
      suspect,
      expected,
      hasVersionShortage,
      lost: losses.lost,
      lastDeparture: losses.lastDeparture,
      isCrashLooping: outages.isCrashLooping,
      unreplaced: outages.unreplaced,
      inMaintenance: unready.inMaintenance,
      awaitingChecks: unready.awaitingChecks,
      isStartStuck: unready.isStartStuck,
      lacksPrimary: primary.lacksPrimary,
      hasSuspectPrimary: primary.hasSuspectPrimary === true,
      conflictingClaims: primary.conflictingClaims,
      failover: failover && (failover.rule === 'last_resort' ? 'suspect' : 'healthy'),
      calls,
    };
  }

  /**
   * Continues the initial count of a service, and returns the number of instances that it decoded,
   * at most `limit`. Fewer than `limit` means that the count is complete. Callers use it to spread
   * the cost of a large catalog over several event loop iterations.
   */
  advanceCount(service: string, limit: number): number {
    return this.#advance(this.#getOrCreate(service), limit);
  }

  #getOrCount(service: string): HealthCounters {
    const counts = this.#getOrCreate(service);
    this.#advance(counts);
    return counts;
  }

  #getOrCreate(service: string): HealthCounters {
    const path = servicePath(service);
    const cachedCounts = this.#countsByPath.get(path);
    if (cachedCounts !== undefined) return cachedCounts;
    const { tree } = this.#state;
    const counts = new HealthCounters(new ServiceLoader(tree, path));
    const serviceNode = tree.get(path);
    counts.setSettings(serviceNode?.data ?? EMPTY_BYTES, serviceNode?.stat.modifyTime ?? 0);
    counts.since = Math.max(counts.since, tree.departures(service).at(-1)?.time ?? 0);
    counts.upChangeTime = counts.since;
    // Cache the counts only if the service exists, because entries are evicted only by the event
    // that deletes the service.
    if (serviceNode !== undefined) this.#countsByPath.set(path, counts);
    return counts;
  }

  /** Events apply to a partial count too. An instance that is seen twice replaces its own entry. */
  #advance(counts: HealthCounters, limit?: number): number {
    if (counts.loader.isDone) return 0;
    const nodes = counts.loader.take(limit);
    for (const node of nodes) {
      if (!isInstancePath(node.path)) continue;
      const entry = toInstanceEntry(decodeInstance(node), node);
      counts.set(lastPathSegment(node.path), entry);
      counts.since = Math.max(counts.since, node.stat.modifyTime, entry?.since ?? 0);
      counts.upChangeTime = Math.max(counts.upChangeTime, entry?.since || node.stat.modifyTime);
    }
    counts.countedSince = this.#appliedTime;
    return nodes.length;
  }
}

/** The inputs of one service's health, and since when they hold. */
class HealthCounters implements StateCounts {
  up = 0;
  starting = 0;
  draining = 0;
  down = 0;
  suspect = 0;
  since = 0;
  readonly checks: Record<CheckStatus, number> = { passing: 0, warning: 0, critical: 0 };
  /** When the UP count or the expected count last changed. */
  upChangeTime = 0;
  /** The timestamp of the last entry before the initial count was complete. */
  countedSince = 0;
  /** Reads the instances for the initial count. */
  readonly loader: ServiceLoader;
  readonly #entries = new Map<string, InstanceEntry>();
  expected = 0;
  hasVersionShortage = false;
  readonly #claims: Record<ClaimKind, number> = {
    served: 0,
    suspect: 0,
    unrouted: 0,
    conflicting: 0,
    unhealthyStandby: 0,
    superseded: 0,
    unhealthySuperseded: 0,
  };
  /** 1 if the primary has gained the tag. No standby can then succeed it, whatever their health. */
  #pinnedCount = 0;
  /**
   * When a claim to the primary role, and the region that gets the calls, last changed. Until one
   * does, they hold the value of `since` from before the first event.
   */
  #claimChangeTime: number | undefined;
  #failoverChangeTime: number | undefined;
  #losses: InstanceLosses | undefined;
  /** When the latest departed instances were created, by create revision. */
  readonly #departedCreateTimes = new Map<Revision, number>();
  readonly outages = new OutageHistory();

  constructor(loader: ServiceLoader) {
    this.loader = loader;
  }

  primaryInput(
    hasRecord: boolean,
  ): Pick<HealthInput, 'lacksPrimary' | 'hasSuspectPrimary' | 'conflictingClaims'> {
    const { served, suspect, unrouted, conflicting, unhealthyStandby } = this.#claims;
    const { superseded, unhealthySuperseded } = this.#claims;
    // Without a record, it may be a server whose check decides, and which could not take over.
    const blocked =
      (this.#pinnedCount > 0 ? unhealthyStandby : 0) + (hasRecord ? 0 : unhealthySuperseded);
    const wantsPrimary = hasRecord || unrouted + superseded + unhealthySuperseded > 0;
    return {
      lacksPrimary: wantsPrimary && served + suspect === 0,
      hasSuspectPrimary: suspect > 0,
      conflictingClaims: conflicting + superseded + blocked,
    };
  }

  getLosses(departures: () => readonly Departure[], now: number) {
    const withCreateTime = (departure: Departure) => {
      return { ...departure, createTime: this.#departedCreateTimes.get(departure.createRevision) };
    };
    this.#losses ??= new InstanceLosses(departures().map(withCreateTime), this.#entries, now);
    return this.#losses.at(now);
  }

  /** Examines the instances that are DOWN or STARTING. */
  scanUnready(now: number) {
    const result = { inMaintenance: 0, awaitingChecks: 0, isStartStuck: false };
    const mayBeStuck = this.up === 0 && now - this.upChangeTime >= START_TIMEOUT_MS;
    if (this.down === 0 && !mayBeStuck) return result;
    for (const { state, since, downKind } of this.#entries.values()) {
      const isOverdue = now - since >= START_TIMEOUT_MS;
      if (downKind === 'maintenance') result.inMaintenance++;
      if (downKind === 'new' && !isOverdue) result.awaitingChecks++;
      if (state === 'STARTING' && isOverdue && mayBeStuck) result.isStartStuck = true;
    }
    return result;
  }

  /**
   * Reads the settings from the data of the service's node. A new expected count also updates the
   * time of the last change (`since`), because it may put the service below that count.
   */
  setSettings(data: Uint8Array, time: number): void {
    const { fields, release } = decodeServiceNode(data);
    const expected = getExpectedCount(fields);
    this.hasVersionShortage = release.shortage !== undefined;
    if (expected !== this.expected) {
      this.since = time;
      this.upChangeTime = time;
    }
    this.expected = expected;
  }

  /** Returns when a condition began, so that a change of an unrelated instance does not move it. */
  getConditionStart(reason: HealthReason | undefined): number | undefined {
    if (reason === 'none_up' || reason === 'only_suspects' || reason === 'below_expected')
      return this.upChangeTime;
    if (reason === 'primary_conflict' || reason === 'no_primary') return this.#claimChangeTime;
    if (reason === 'failed_over') return this.#failoverChangeTime;
    if (reason === 'crash_loop') return this.outages.firstOutageTime;
    if (reason === 'instances_lost') return this.#losses?.lastLossTime;
    if (reason !== 'instances_down' && reason !== 'suspects') return undefined;
    const state = reason === 'suspects' ? 'SUSPECT' : 'DOWN';
    let start = this.since;
    for (const entry of this.#entries.values())
      if (entry.state === state) start = Math.min(start, entry.since);
    return start;
  }

  /** Returns the change in the UP count, or 0 during the initial count. */
  applyEvent(event: TreeEvent, instance: Instance | undefined, time: number): number {
    const { up } = this;
    const entry = toInstanceEntry(instance, event, time);
    const id = lastPathSegment(event.path);
    const previous = this.#entries.get(id);
    this.#recordChangeTimes(previous, entry, time);
    if (previous !== undefined && entry === undefined) this.#recordCreateTime(previous);
    if (this.set(id, entry)) this.since = time;
    if (this.up === up) return 0;
    this.upChangeTime = time;
    if (!this.loader.isDone) return 0;
    const kind = this.up > up ? 'started' : classifyUpLoss(entry, event.cause);
    this.outages.record({ up: this.up, expected: this.expected, kind, time });
    return this.up - up;
  }

  #recordCreateTime({ createRevision, createTime }: InstanceEntry): void {
    const times = this.#departedCreateTimes.set(createRevision, createTime);
    if (times.size > DEPARTURES_PER_SERVICE_MAX) times.delete(times.keys().next().value!);
  }

  #recordChangeTimes(
    before: InstanceEntry | undefined,
    after: InstanceEntry | undefined,
    time: number,
  ): void {
    if (!this.loader.isDone) return;
    this.#claimChangeTime ??= this.since;
    this.#failoverChangeTime ??= this.since;
    if (before?.claim !== after?.claim || !before?.isPinned !== !after?.isPinned)
      this.#claimChangeTime = time;
    // Every instance has the annotation, so one that joins is compared with another.
    const peer = before ?? this.#entries.values().next().value;
    if (after !== undefined && after.failover !== peer?.failover) this.#failoverChangeTime = time;
  }

  /** Sets or removes the state of one instance. Returns whether an input of the health changed. */
  set(id: string, entry: InstanceEntry | undefined): boolean {
    const previousEntry = this.#entries.get(id);
    this.#losses = undefined;
    if (previousEntry !== undefined) this[COUNTER_BY_STATE[previousEntry.state]]--;
    if (previousEntry?.claim) this.#claims[previousEntry.claim]--;
    if (entry?.claim) this.#claims[entry.claim]++;
    this.#pinnedCount += Number(entry?.isPinned ?? 0) - Number(previousEntry?.isPinned ?? 0);
    for (const { status } of previousEntry?.checks ?? []) this.checks[status]--;
    for (const { status } of entry?.checks ?? []) this.checks[status]++;
    if (entry === undefined) this.#entries.delete(id);
    else {
      this[COUNTER_BY_STATE[entry.state]]++;
      if (previousEntry?.state === entry.state)
        entry.since = Math.min(entry.since, previousEntry.since);
      this.#entries.set(id, entry);
    }
    return (['state', 'claim', 'isPinned', 'failover'] as const).some(
      (name) => previousEntry?.[name] !== entry?.[name],
    );
  }
}

/** The claims to the primary role that affect a service's health. */
type ClaimKind =
  | 'served'
  | 'suspect'
  | 'unrouted'
  | 'conflicting'
  | 'unhealthyStandby'
  | 'superseded'
  | 'unhealthySuperseded';

interface InstanceEntry {
  readonly claim: ClaimKind | undefined;
  readonly isPinned: boolean;
  readonly state: DisplayState;
  readonly checks: InstanceHealth['checks'] | undefined;
  /** When the instance entered its state, or 0 if that is unknown. */
  since: number;
  readonly failover: string | undefined;
  readonly createRevision: Revision;
  readonly createTime: number;
  /** Set if the instance is DOWN without having failed. A `new` one has never passed its checks. */
  readonly downKind: 'maintenance' | 'new' | undefined;
}

export const COUNTER_BY_STATE = {
  UP: 'up',
  STARTING: 'starting',
  DRAINING: 'draining',
  DOWN: 'down',
  SUSPECT: 'suspect',
} as const satisfies Record<DisplayState, Exclude<keyof StateCounts, 'since'>>;

/**
 * Returns the state and create revision of an instance node, or undefined if the node is not an
 * instance.
 */
function toInstanceEntry(
  instance: Instance | undefined,
  node: TreeNode,
  eventTime?: number,
): InstanceEntry | undefined {
  if (instance === undefined) return undefined;
  const { createRevision } = instance;
  return {
    state: getDisplayState(instance),
    since: eventTime ?? getStateSince(instance, node.stat.modifyTime),
    createRevision,
    createTime: node.stat.createTime,
    downKind: getDownKind(instance),
    checks: node.extension?.health.checks,
    claim: getClaimKind(instance),
    isPinned: isPinnedPrimary(instance),
    failover: instance.annotations?.failover,
  };
}

function getDownKind(instance: Instance): InstanceEntry['downKind'] {
  if (instance.state !== 'DOWN') return undefined;
  // A server is usually stopped during its maintenance, so its checks do not matter then.
  if (hasReason(instance, 'maintenance')) return 'maintenance';
  return instance.annotations?.neverPassed ? 'new' : undefined;
}

/** Classifies the event by which an instance ceased to be UP. */
function classifyUpLoss(entry: InstanceEntry | undefined, cause: Cause): UpCountChange['kind'] {
  if (entry === undefined) return cause === 'expiry' || cause === 'grace' ? 'failed' : 'stopped';
  return entry.state === 'DRAINING' || entry.downKind === 'maintenance' ? 'stopped' : 'failed';
}

function getClaimKind(instance: Instance): ClaimKind | undefined {
  const status = instance.annotations?.primary;
  if (status === undefined) return undefined;
  if (status === 'standby') return isHealthy(instance) ? 'conflicting' : 'unhealthyStandby';
  if (status === 'superseded') return isHealthy(instance) ? 'superseded' : 'unhealthySuperseded';
  if (!isRoutable(instance)) return 'unrouted';
  return instance.suspect ? 'suspect' : 'served';
}
