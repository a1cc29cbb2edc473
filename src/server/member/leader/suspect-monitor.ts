/**
 * The leader's control loop for suspects. It applies `selectFallback` to each service that has any,
 * and proposes the log entries that list them in the catalog, unlist them or remove them. Its
 * timers are not replicated and, like session timers, exclude process pauses.
 *
 * Instances behind one network partition time out, and come back, one after another. So that the
 * instance list does not shrink to one in between, a suspect can be *held*: it stays listed for at
 * most one more session timeout, although `selectFallback` would not select it. Overload postpones
 * the end of a hold, because it also delays the timeouts and returns of the other instances.
 *
 * An evaluation reads all suspects of a service. To keep the event loop responsive in a mass
 * timeout, a large service is evaluated less often, and services are evaluated round-robin.
 */

import {
  type FallbackPolicy,
  isLocalHealthy,
  listServedSuspects,
  parseFallbackPolicy,
  type Suspect,
  type SuspectPolicy,
} from '../../../common/catalog/fallback.js';
import { isCapacity } from '../../../common/catalog/routing.js';
import { getPool, type VersionedInstance } from '../../../common/catalog/version-policy.js';
import { getFailoverPolicy, getSuspectTimeoutMs } from '../../../common/codec/balancing-fields.js';
import { decodeServiceNode } from '../../../common/codec/service-node.js';
import type { UpdateSuspect } from '../../../common/model/command.js';
import type { TreeEvent } from '../../../common/model/event.js';
import { NO_SESSION, type SessionId } from '../../../common/model/id-types.js';
import { hasReason, hasTimeout, parseReasons } from '../../../common/model/instance-status.js';
import { parentPath } from '../../../common/model/path.js';
import type { SessionInfo } from '../../../common/model/session.js';
import type {
  AddressClaim,
  ServiceMember,
  SuspectInfo,
} from '../../state/service-instance-reader.js';
import type { State } from '../../state/state-machine.js';
import { EXPIRIES_PER_TICK_MAX } from '../limits.js';
import { AddressClaimScanner } from './address-claim-scanner.js';
import type { CheckTimers } from './check-timers.js';
import type { SessionExpiryWheel } from './expiry-timers.js';
import type { Instant } from './timer-wheel.js';

/**
 * Interval at which a service's timed-out instances are re-evaluated even without a change event.
 * Polling is needed because draining or blocking an instance that is not listed in the catalog
 * produces no event.
 */
const EVALUATE_EVERY_MS = 1_000;
/**
 * Maximum number of instance records that the monitor reads per tick for evaluations, and again for
 * the expiries of sessions. Services that do not fit into this budget wait for the next tick.
 */
const READS_PER_TICK = 4_000;
/**
 * Maximum number of uncached records that the monitor decodes per tick, which takes about 40 ms. A
 * service that has more is read once they are all cached.
 */
const DECODES_PER_TICK = 4_000;
/** The fixed cost of evaluating a service, counted as this many instance reads. */
const READS_PER_SERVICE = 8;
/**
 * Throttles the evaluation of large services: for every this many instance reads that an evaluation
 * took, the next one is delayed by `PAUSE_MS`.
 */
const READS_PER_PAUSE = 2_000;
const PAUSE_MS = 100;
/**
 * Backoff multiplier for unchanged services: such a service is re-evaluated after
 * `EVALUATE_EVERY_MS` plus this many times its size-dependent throttling delay.
 */
const IDLE_PAUSES = 10;
/**
 * How long the monitor remembers a proposed session expiry. If the instance has not been recorded
 * as timed out by then, its session survived and the entry is dropped.
 */
const PROPOSAL_MS_MAX = 30_000;

export interface SuspectMonitorDeps {
  readonly state: State;
  readonly sessions: Pick<
    SessionExpiryWheel,
    'now' | 'clock' | 'isSilent' | 'isOverdue' | 'getLastTouchTime'
  >;
  /** The timers of managed instances, which have no session. They run on the same clock. */
  readonly checks: Pick<CheckTimers, 'isSilent' | 'isOverdue' | 'isUnresponsiveSince'>;
  /** Returns the leader's current log timestamp, in milliseconds since the Unix epoch. */
  stampMs(): number;
  propose(body: UpdateSuspect): void;
}

interface Hold {
  /**
   * Why the timed-out instance is temporarily kept in the instance list. `cut`: other instances
   * were also missing heartbeats when it timed out (a likely partition), or a former leader listed
   * it. `probe`: no other instance has responded to a health probe since it timed out. `recovery`:
   * another timed-out instance has just recovered.
   */
  readonly reason: 'cut' | 'probe' | 'recovery';
  readonly since: Instant;
  readonly timeoutMs: number;
}

interface TimeoutProposal {
  readonly proposedAt: number;
  /** Time since the session's last heartbeat. Overload or a mass expiry adds to its timeout. */
  readonly silentMs: number;
  /** True if the instance is to stay listed, because a partition is likely. */
  readonly isCutOff: boolean;
}

interface SuspectTimer {
  /**
   * Revision at which the instance's timeout was recorded. A later timeout of the same instance
   * gets a new timer.
   */
  readonly revision: number;
  readonly timedOutAt: number;
  /** Time from the last heartbeat to the timeout, as far as this leader knows. */
  readonly silentMs: number;
  hold: Hold | undefined;
  /** True if `selectFallback` chose the suspect at the last evaluation. */
  wasSelected: boolean;
  /** True while a proposal for this suspect has not been applied. */
  isPending: boolean;
  /** True if another instance has registered at the suspect's address and port. */
  isReplaced: boolean;
  /** Recent registrations at the suspect's address and port, once they have been searched for. */
  claims: readonly AddressClaim[] | undefined;
}

interface MonitoredService {
  timers: ReadonlyMap<string, SuspectTimer>;
  dueAt: number;
  /** The service is not evaluated before this time, even if it is due. */
  pausedUntil: number;
  /** Updates that the last evaluation decided on and that have not been proposed yet. */
  planned: { readonly timer: SuspectTimer; readonly body: UpdateSuspect }[];
}

/** The instances of a service that will be served once those missing heartbeats have timed out. */
interface Prediction {
  readonly served: ReadonlySet<string>;
  /** The prediction applies to the sessions whose timeout has elapsed by this time. */
  readonly until: number;
}

interface ServiceSnapshot extends SuspectPolicy {
  readonly path: string;
  readonly suspectTimeoutMs: number;
  readonly suspects: readonly SuspectInfo[];
}

type SuspectWithPath = Suspect & { readonly path: string };

export class SuspectMonitor {
  readonly #deps: SuspectMonitorDeps;
  /** Services with suspects, by path, least recently evaluated first. */
  readonly #services = new Map<string, MonitoredService>();
  /**
   * The state's revision when this member became leader. Timeouts recorded up to this revision were
   * inherited from a previous leader.
   */
  readonly #firstRevision: number;
  /** The instances whose session's expiry has been proposed, by path and oldest first. */
  readonly #proposals = new Map<string, TimeoutProposal>();
  /** Cached predictions by service path, which all sessions of a mass timeout share. */
  readonly #predictions = new Map<string, Prediction>();
  /** The value of `#reads` at this tick's first session timeout. Undefined if it has had none. */
  #readsAtFirstTimeout: number | undefined;
  readonly #claimScanner: AddressClaimScanner;
  /** Running total of instance records read, used to limit the work per tick. */
  #reads = 0;
  #remainingDecodes = DECODES_PER_TICK;

  constructor(deps: SuspectMonitorDeps) {
    this.#deps = deps;
    this.#firstRevision = deps.state.tree.revision;
    this.#claimScanner = new AddressClaimScanner(deps.state, (suspect, claims) => {
      const timer = this.#findTimer(suspect.path);
      if (timer?.revision !== suspect.row.revision) return;
      timer.claims = claims;
      if (timer.wasSelected || timer.hold !== undefined) this.#listUnlessReplaced(suspect);
    });
  }

  /**
   * Returns the instances of a timed-out session that should stay in the catalog as suspects, or
   * undefined if this tick's read budget is used up. A call on the next tick continues the work.
   */
  selectServed({ id, timeoutMs }: SessionInfo): ReadonlySet<string> | undefined {
    const { state, sessions } = this.#deps;
    const timedOutAt = Math.min(sessions.getLastTouchTime(id)! + timeoutMs, sessions.now);
    this.#readsAtFirstTimeout ??= this.#reads;
    const servedPaths = new Set<string>();
    for (const path of state.tree.members.pathsOwnedBy(id)) {
      const service = parentPath(path)!;
      let prediction = this.#predictions.get(service);
      if (prediction === undefined || prediction.until < timedOutAt) {
        if (this.#reads - this.#readsAtFirstTimeout >= READS_PER_TICK) return undefined;
        prediction = this.#predict(service);
        if (prediction === undefined) return undefined;
        this.#predictions.set(service, prediction);
      }
      if (prediction.served.has(path)) servedPaths.add(path);
    }
    return servedPaths;
  }

  /** Called when a session's expiry is proposed, with the result of `selectServed`. */
  timeoutProposed(session: SessionId, servedPaths: ReadonlySet<string>): void {
    const { state, sessions } = this.#deps;
    const proposedAt = sessions.now;
    const silentMs = proposedAt - sessions.getLastTouchTime(session)!;
    for (const path of state.tree.members.pathsOwnedBy(session)) {
      this.#proposals.delete(path);
      this.#proposals.set(path, { proposedAt, silentMs, isCutOff: servedPaths.has(path) });
    }
  }

  /** Marks the services affected by the applied events for re-evaluation on the next tick. */
  applied(events: readonly TreeEvent[]): void {
    if (this.#services.size === 0) return;
    for (const { path } of events) {
      const monitored = this.#services.get(parentPath(path) ?? '') ?? this.#services.get(path);
      if (monitored !== undefined) monitored.dueAt = 0;
    }
  }

  updateApplied({ path }: UpdateSuspect): void {
    const timer = this.#findTimer(path);
    if (timer !== undefined) timer.isPending = false;
  }

  /** Called once per session tick. */
  tick(): void {
    this.#evictCaches();
    this.#updateServices();
    for (const suspect of this.#evaluateDue()) this.#listUnlessReplaced(suspect);
    this.#claimScanner.tick();
    this.#proposePlanned();
    this.#remainingDecodes = DECODES_PER_TICK;
  }

  #updateServices(): void {
    const { members } = this.#deps.state.tree;
    if (!members.hasSuspects && this.#services.size === 0) return;
    const paths = new Set(members.servicesWithSuspects());
    for (const path of this.#services.keys()) if (!paths.has(path)) this.#services.delete(path);
    for (const path of paths)
      if (!this.#services.has(path))
        this.#services.set(path, { timers: new Map(), dueAt: 0, pausedUntil: 0, planned: [] });
  }

  #evictCaches(): void {
    const { now } = this.#deps.sessions;
    for (const [path, { proposedAt }] of this.#proposals) {
      if (proposedAt >= now - PROPOSAL_MS_MAX) break;
      this.#proposals.delete(path);
    }
    const mayHaveBacklog = this.#readsAtFirstTimeout !== undefined;
    this.#readsAtFirstTimeout = undefined;
    if (mayHaveBacklog) return;
    for (const [path, { until }] of this.#predictions)
      if (until <= now) this.#predictions.delete(path);
  }

  #predict(path: string): Prediction | undefined {
    const readsBefore = this.#reads;
    const service = this.#readService(path);
    if (service === undefined) return undefined;
    const served =
      service.suspectTimeoutMs === 0
        ? new Set<string>()
        : this.#predictServed(service, this.#isSilent).servedForAnySide;
    return { served, until: this.#deps.sessions.now + this.#pauseSince(readsBefore) };
  }

  #pauseSince(readsBefore: number): number {
    return Math.floor((this.#reads - readsBefore) / READS_PER_PAUSE) * PAUSE_MS;
  }

  /**
   * Evaluates the services that are due, within this tick's read budget. Returns the suspects that
   * should now receive traffic.
   */
  #evaluateDue(): SuspectInfo[] {
    const { now } = this.#deps.sessions;
    const readsMax = this.#reads + READS_PER_TICK;
    const toList: SuspectInfo[][] = [];
    for (const [path, monitored] of [...this.#services]) {
      if (this.#reads >= readsMax || this.#remainingDecodes < 0) break;
      if (monitored.dueAt > now || monitored.pausedUntil > now) continue;
      this.#services.delete(path);
      this.#services.set(path, monitored);
      toList.push(this.#evaluate(path, monitored));
    }
    return toList.flat();
  }

  /**
   * Evaluates one service's suspects. Queues updates for those to unlist or remove, and returns
   * those that should start receiving traffic.
   */
  #evaluate(path: string, monitored: MonitoredService): SuspectInfo[] {
    const { now } = this.#deps.sessions;
    const readsBefore = this.#reads;
    const service = this.#readService(path, { hasChanged: monitored.dueAt === 0 });
    if (service === undefined) return [];
    const previousTimers = monitored.timers;
    monitored.timers = this.#updateTimers(service, previousTimers);
    const selected = toPathSet(
      listServedSuspects(this.#instances(path), service.suspects, service),
    );
    this.#releaseHolds(service, monitored.timers, selected);
    const pauseMs = this.#pauseSince(readsBefore);
    monitored.pausedUntil = now + pauseMs;
    monitored.dueAt = now + EVALUATE_EVERY_MS + IDLE_PAUSES * pauseMs;
    monitored.planned = [];
    return service.suspects.filter((suspect) => {
      const timer = monitored.timers.get(suspect.path)!;
      const isNew = previousTimers.get(suspect.path) !== timer;
      const expiresAt = timer.timedOutAt + service.suspectTimeoutMs;
      timer.wasSelected = selected.has(suspect.path);
      const isServed = timer.wasSelected || timer.hold !== undefined;
      monitored.dueAt = Math.min(
        monitored.dueAt,
        expiresAt,
        this.#getNextHoldCheckTime(timer.hold, service),
      );
      if (expiresAt <= now || timer.isReplaced) this.#plan(suspect, 'end');
      else if (isServed) return (!suspect.isListed || isNew) && !timer.isPending;
      else if (suspect.isListed) this.#plan(suspect, 'unlist');
      return false;
    });
  }

  #updateTimers(
    service: ServiceSnapshot,
    previousTimers: MonitoredService['timers'],
  ): MonitoredService['timers'] {
    const { suspects, suspectTimeoutMs } = service;
    const { now, clock } = this.#deps.sessions;
    const timers = new Map<string, SuspectTimer>();
    for (const suspect of suspects) {
      const timer = previousTimers.get(suspect.path);
      const isSame = timer?.revision === suspect.row.revision;
      timers.set(suspect.path, isSame ? timer : this.#startTimer(suspect));
    }
    const hasRecovered = [...previousTimers].some(
      ([path, { timedOutAt }]) => !timers.has(path) && timedOutAt + suspectTimeoutMs > now,
    );
    if (!hasRecovered) return timers;
    for (const { path, row, isListed } of suspects) {
      const timer = timers.get(path)!;
      if (isListed && timer.wasSelected)
        timer.hold = { reason: 'recovery', since: clock.instant, timeoutMs: row.timeoutMs };
    }
    return timers;
  }

  #startTimer({ path, row, isListed }: SuspectInfo): SuspectTimer {
    const { now, clock } = this.#deps.sessions;
    const { revision, source, timeoutMs } = row;
    const isInherited = revision <= this.#firstRevision;
    const { isCutOff = false, silentMs = timeoutMs } = this.#proposals.get(path) ?? {};
    this.#proposals.delete(path);
    const timedOutAt = isInherited ? now - Math.max(0, this.#deps.stampMs() - row.time) : now;
    const reason = source === 'probe' && !isInherited ? 'probe' : 'cut';
    const isHeld = isListed && (isInherited || isCutOff || source === 'probe');
    const hold = isHeld ? ({ reason, since: clock.instant, timeoutMs } as const) : undefined;
    // An instance whose check timed out was still registered, so no other one has replaced it.
    const claims = source === 'session' ? undefined : [];
    return {
      revision,
      timedOutAt,
      silentMs,
      hold,
      claims,
      wasSelected: false,
      isPending: false,
      isReplaced: false,
    };
  }

  /**
   * Releases holds, which keep a timed-out instance listed while other instances may be about to
   * time out too. A hold is released when it expires or is no longer needed.
   */
  #releaseHolds(
    service: ServiceSnapshot,
    timers: MonitoredService['timers'],
    selected: ReadonlySet<string>,
  ): void {
    const { sessions } = this.#deps;
    const heldTimers: [string, SuspectTimer][] = [];
    let servedOnceExpired: ReadonlySet<string> | undefined;
    let isTimingOut: boolean | undefined;
    for (const [path, timer] of timers) {
      if (timer.hold === undefined) continue;
      const { reason, since, timeoutMs } = timer.hold;
      let shouldRelease = reason !== 'recovery' && selected.has(path);
      // While other instances are still timing out, the selection can be withdrawn: the end of an
      // older suspect may lift the service above its protection threshold.
      if (shouldRelease && reason === 'cut') {
        isTimingOut ??= this.#hasInstance(service, this.#isSilent);
        shouldRelease = !isTimingOut;
      }
      if (!shouldRelease && sessions.clock.getDeadline(since, timeoutMs) <= sessions.now) {
        // The other sessions may have timed out too, with only their expiry still to be committed.
        if (reason === 'cut')
          servedOnceExpired ??= this.#hasInstance(service, this.#isOverdue)
            ? this.#predictServed(service, this.#isOverdue).servedForAnySide
            : selected;
        shouldRelease = reason !== 'cut' || !servedOnceExpired!.has(path);
      }
      if (shouldRelease) timer.hold = undefined;
      else heldTimers.push([path, timer]);
    }
    const heldTimersByReason = Map.groupBy(heldTimers, ([, { hold }]) => hold!.reason);
    const partitionHolds = heldTimersByReason.get('cut') ?? [];
    if (partitionHolds.length > 0 && service.versions !== undefined) {
      const { servedForService } = this.#predictServed(service, this.#isSilent);
      const servedForEmptySide = this.#predictServed(
        { ...service, minimumHealthy: 0 },
        () => false,
      ).servedForAnySide;
      for (const [path, timer] of partitionHolds)
        if (servedForEmptySide.has(path) && !servedForService.has(path)) timer.hold = undefined;
    }
    const probeHolds = heldTimersByReason.get('probe') ?? [];
    if (probeHolds.length > 0) this.#releaseProbeHolds(service, probeHolds);
  }

  /**
   * Returns when to recheck a hold, which temporarily keeps a timed-out instance listed. Holds that
   * depend on heartbeats are checked on every tick, because heartbeats produce no events.
   */
  #getNextHoldCheckTime(hold: Hold | undefined, { versions }: ServiceSnapshot): number {
    if (hold === undefined) return Number.POSITIVE_INFINITY;
    const followsHeartbeats =
      hold.reason === 'probe' || (hold.reason === 'cut' && versions !== undefined);
    return followsHeartbeats
      ? 0
      : this.#deps.sessions.clock.getDeadline(hold.since, hold.timeoutMs);
  }

  /** Releases the holds of timed-out checks once other instances are known to be responsive. */
  #releaseProbeHolds(service: ServiceSnapshot, holds: readonly [string, SuspectTimer][]): void {
    const { checks } = this.#deps;
    const latestTimeoutAt = holds.reduce(
      (latestTime, [, timer]) => Math.max(latestTime, timer.timedOutAt),
      0,
    );
    // The leader does not see the steady results of checks that sessions run.
    const isSilent = ({ path }: ServiceMember) => checks.isUnresponsiveSince(path, latestTimeoutAt);
    const { servedForAnySide } = this.#predictServed(service, isSilent);
    for (const [path, timer] of holds) if (!servedForAnySide.has(path)) timer.hold = undefined;
  }

  /** Returns whether an instance that can still time out matches. */
  #hasInstance({ path }: ServiceSnapshot, matches: (instance: ServiceMember) => boolean): boolean {
    for (const instance of this.#instances(path))
      if (canTimeOut(instance) && matches(instance)) return true;
    return false;
  }

  readonly #isSilent = ({ owner, path }: ServiceMember): boolean =>
    this.#deps.sessions.isSilent(owner) || this.#deps.checks.isSilent(path);

  readonly #isOverdue = ({ owner, path }: ServiceMember): boolean =>
    this.#deps.sessions.isOverdue(owner) || this.#deps.checks.isOverdue(path);

  /**
   * Runs `selectFallback` as if the instances that are missing heartbeats had already timed out.
   * `servedForService` is the result for the whole service. `servedForAnySide` adds the result for
   * each side of a traffic split, because a side must not shrink to one instance either.
   */
  #predictServed(service: ServiceSnapshot, isSilent: (instance: ServiceMember) => boolean) {
    const { versions } = service;
    const timedOutAt = this.#deps.stampMs();
    const responsive: ServiceMember[] = [];
    const suspects: SuspectWithPath[] = [...service.suspects];
    for (const instance of this.#instances(service.path)) {
      const { id, path, tags, reasons: known = [] } = instance;
      if (canTimeOut(instance) && isSilent(instance))
        suspects.push({
          id,
          path,
          tags,
          timedOutAt,
          reasons: parseReasons([...known, 'session_timeout']),
        });
      else responsive.push(instance);
      if (needsOnlyOneHealthy(service) && responsive.at(-1) === instance && isCapacity(instance))
        break;
    }
    const servedForService = toPathSet(listServedSuspects(responsive, suspects, service));
    if (versions === undefined) return { servedForService, servedForAnySide: servedForService };
    const pools = new Set(suspects.map((suspect) => getPool(suspect, versions)));
    const hasSubstitute = service.hasSubstitute || responsive.some(isLocalHealthy);
    const bySide = [...pools].flatMap((pool) => {
      const isOnSide = (candidate: VersionedInstance) => getPool(candidate, versions) === pool;
      const policy = { ...service, versions: undefined, hasSubstitute };
      return listServedSuspects(responsive.filter(isOnSide), suspects.filter(isOnSide), policy);
    });
    return {
      servedForService,
      servedForAnySide: new Set([...servedForService, ...toPathSet(bySide)]),
    };
  }

  /**
   * Plans to list a suspect, or to remove it if another instance has taken over its address and
   * port. The first time, the decision waits for a scan of all instances.
   */
  #listUnlessReplaced(suspect: SuspectInfo): void {
    const { sessions } = this.#deps;
    const { path, row } = suspect;
    const timer = this.#findTimer(path)!;
    // Search back one more session timeout, because a leader change restarts the session timers.
    if (timer.claims === undefined)
      return this.#claimScanner.add(suspect, row.time - timer.silentMs - row.timeoutMs);
    const silentFrom = timer.timedOutAt - row.timeoutMs / 2;
    // A newer registration at the same address replaces the timed-out instance only if it kept
    // sending heartbeats. Otherwise it is just another service of the same unreachable server.
    const isSuccessor = ({ owner, claimRevision }: AddressClaim): boolean =>
      claimRevision > row.claimRevision &&
      (owner === NO_SESSION || (sessions.getLastTouchTime(owner) ?? 0) > silentFrom);
    timer.isReplaced = timer.claims.some(isSuccessor);
    if (timer.isReplaced) this.#plan(suspect, 'end');
    else if (!suspect.isListed) this.#plan(suspect, 'list');
  }

  #plan(suspect: SuspectInfo, action: UpdateSuspect['action']): void {
    const { path, row } = suspect;
    const monitored = this.#services.get(parentPath(path)!)!;
    const timer = monitored.timers.get(path)!;
    monitored.dueAt = 0;
    if (timer.isPending) return;
    const body = { kind: 'updateSuspect', path, revision: row.revision, action } as const;
    monitored.planned.push({ timer, body });
  }

  #proposePlanned(): void {
    let budget = EXPIRIES_PER_TICK_MAX;
    for (const { planned } of this.#services.values()) {
      if (planned.length === 0) continue;
      for (const { timer, body } of planned.splice(0, budget)) {
        timer.isPending = true;
        this.#deps.propose(body);
        if (--budget === 0) return;
      }
    }
  }

  #findTimer(path: string): SuspectTimer | undefined {
    return this.#services.get(parentPath(path)!)?.timers.get(path);
  }

  *#instances(service: string): Iterable<ServiceMember> {
    for (const instance of this.#deps.state.tree.members.instances(service)) {
      this.#reads++;
      yield instance;
    }
  }

  /** Returns undefined if the service has more uncached records than this tick can decode. */
  #readService(path: string, { hasChanged = true } = {}): ServiceSnapshot | undefined {
    const node = this.#deps.state.tree.get(path);
    const settings = decodeServiceNode(node?.data);
    const policy = parseFallbackPolicy(settings);
    if (hasChanged && !this.#prefetch(path, policy)) return undefined;
    const { members } = this.#deps.state.tree;
    const suspects = members.suspects(path);
    const regions = getFailoverPolicy(settings.fields)?.regions ?? [];
    this.#reads += READS_PER_SERVICE + suspects.length;
    return {
      path,
      ...policy,
      // A current copy outranks suspects in any case (`selectRegion`).
      hasSubstitute: regions.some((region) => members.hasStaleCopy(path, region)),
      suspectTimeoutMs: getSuspectTimeoutMs(settings.fields),
      suspects,
    };
  }

  #prefetch(path: string, policy: FallbackPolicy): boolean {
    const { members } = this.#deps.state.tree;
    const countMax = members.decodeCount + this.#remainingDecodes;
    const isLast = (instance: ServiceMember) =>
      needsOnlyOneHealthy(policy) && isCapacity(instance) && !this.#isSilent(instance);
    const isComplete = members.prefetch(path, countMax, isLast);
    this.#remainingDecodes = countMax - members.decodeCount;
    return isComplete;
  }
}

/** Returns whether one healthy instance rules out all suspects, so that the rest need not be read. */
function needsOnlyOneHealthy({ versions, minimumHealthy }: FallbackPolicy): boolean {
  return versions === undefined && minimumHealthy === 0;
}

/** A restored instance without a session is DOWN once its check times out, and never a suspect. */
function canTimeOut(instance: ServiceMember): boolean {
  if (hasTimeout(instance)) return false;
  return instance.owner !== NO_SESSION || !hasReason(instance, 'restored');
}

function toPathSet(suspects: readonly SuspectWithPath[]): ReadonlySet<string> {
  return new Set(suspects.map(({ path }) => path));
}
