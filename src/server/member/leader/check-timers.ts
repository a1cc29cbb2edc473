/**
 * The leader's timers for managed health checks: the TTL, and the deregistration of an instance
 * whose check stays critical. They follow the rules of the session timers: they run on credited
 * time, a new leader restarts them, and an expiry is proposed only after a quorum round.
 *
 * Invariant: no check is due before its TTL has elapsed in credited time since its last heartbeat
 * or write.
 */

import { MultiMap } from '../../../common/lib/collections/multi-map.js';
import type { TreeEvent } from '../../../common/model/event.js';
import type { ExpireCheck } from '../../../common/model/health-commands.js';
import type { CheckHeartbeat } from '../../../common/model/peer-messages.js';
import type { TimedCheck } from '../../state/instance-extensions.js';
import { addressKey } from '../../state/suspect-instances.js';
import { type Instant, TimerWheel, type WheelTimer } from './timer-wheel.js';

export interface CheckTimersDeps {
  /** Returns the managed checks that the instance has in the applied state. */
  getChecks(path: string): readonly TimedCheck[];
  /** Returns whether the instance is a suspect that is listed, and so receives traffic. */
  isServedAsSuspect(path: string): boolean;
  /** Returns the data of an instance that has checks. */
  getData(path: string): Uint8Array;
}

/** The timer of one revision of a check. Every write of the check replaces it. */
interface CheckTimer extends WheelTimer {
  check: TimedCheck;
  /** Time of the last heartbeat or write, on the leader's timer clock. */
  reportedAt: Instant;
  /** Time since which the check is critical, on the leader's timer clock. */
  readonly criticalAt: Instant | undefined;
  /** The instance's `addressKey`, if the check has extra time. */
  endpoint?: string;
  /** True once another instance has registered at that endpoint, which ends the extra time. */
  isEndpointReused: boolean;
  /** True while the deregistration waits for the instance to stop being served as a suspect. */
  isDeferred: boolean;
  /** True while a proposed expiry has not been applied. Heartbeats are refused meanwhile. */
  isExpiring: boolean;
}

/** A timer that had run out at time `dueAt`. */
export interface DueCheck {
  readonly timer: CheckTimer;
  readonly dueAt: number;
}

export type CheckExpiry = Omit<ExpireCheck, 'kind' | 'term'>;

export class CheckTimers {
  readonly #deps: CheckTimersDeps;
  readonly #wheel: TimerWheel<CheckTimer>;
  /** The timers by instance path. An instance has at most CHECKS_PER_INSTANCE_MAX. */
  readonly #timers = new Map<string, readonly CheckTimer[]>();
  /** The timers of the checks that have extra time. */
  readonly #timersByEndpoint = new MultiMap<string, CheckTimer>();

  constructor(deps: CheckTimersDeps, tickMs: number) {
    this.#deps = deps;
    this.#wheel = new TimerWheel(tickMs, (timer) => this.#getDeadline(timer));
  }

  /** Starts full timers for all checks on a new leader. */
  startAll(checks: Iterable<TimedCheck>): void {
    for (const { path } of checks) if (!this.#timers.has(path)) this.update(path);
  }

  /**
   * Brings an instance's timers in line with the applied state. A check that was written since the
   * last call gets a full TTL.
   */
  update(path: string): void {
    const previousTimers = this.#timers.get(path) ?? [];
    for (const timer of previousTimers) {
      this.#wheel.cancel(timer);
      if (timer.endpoint !== undefined) this.#timersByEndpoint.delete(timer.endpoint, timer);
    }
    const timers = this.#deps.getChecks(path).map((check) => {
      const previous = previousTimers.find((timer) => timer.check.checkId === check.checkId);
      // A limit that begins, as when a service stops failing open, counts from now.
      if (previous?.check.deregisterAfterMs === 0 && check.deregisterAfterMs > 0)
        return this.#start(check, undefined);
      if (previous?.check.revision !== check.revision) return this.#start(check, previous);
      previous.check = check;
      return previous;
    });
    for (const timer of timers) {
      timer.isDeferred = false;
      this.#wheel.schedule(timer);
      if (!timer.check.timedOut || timer.check.deregisterAfterMs === 0) continue;
      timer.endpoint = addressKey({ path, data: this.#deps.getData(path) });
      this.#timersByEndpoint.add(timer.endpoint, timer);
    }
    if (timers.length > 0) this.#timers.set(path, timers);
    else this.#timers.delete(path);
  }

  /**
   * If the event is a registration, ends the extra time of the other instances at its endpoint, in
   * any namespace. Returns the timers that are due as a result. They must not wait for the next
   * tick, because a probe would pass on the new server.
   */
  endExtraTime(event: TreeEvent): DueCheck[] {
    if (this.#timersByEndpoint.size === 0 || !isRegistration(event)) return [];
    const timers = [...this.#timersByEndpoint.get(addressKey(event))].filter(
      ({ check, isEndpointReused }) => check.path !== event.path && !isEndpointReused,
    );
    for (const timer of timers) {
      timer.isEndpointReused = true;
      timer.isDeferred = false;
      this.#wheel.schedule(timer);
    }
    const dueAt = this.#wheel.now;
    return timers
      .filter((timer) => this.#getDeadline(timer) <= dueAt)
      .map((timer) => ({ timer, dueAt }));
  }

  /**
   * Restarts a check's TTL. Returns false if the check is unknown, has another result or is already
   * expiring; the heartbeat must not be acknowledged in that case.
   */
  heartbeat({ path, checkId, status, timedOut }: CheckHeartbeat): boolean {
    const timer = this.#find(path, checkId);
    if (timer === undefined || timer.isExpiring) return false;
    if (timer.check.status !== status || timer.check.timedOut !== timedOut) return false;
    timer.reportedAt = this.#wheel.instant;
    return true;
  }

  /** Returns whether a check of the instance has had no report for half its TTL. */
  isSilent(path: string): boolean {
    return this.#someRunning(path, (timer) => this.#hasMissedHalfTtl(timer));
  }

  /** Returns whether a TTL of the instance has run out, even if overload postpones its expiry. */
  isOverdue(path: string): boolean {
    return this.#someRunning(
      path,
      ({ check, reportedAt }) => reportedAt.now + check.ttlMs <= this.#wheel.now,
    );
  }

  /**
   * Returns whether the instance may be about to time out like one that did at `time`: a probe has
   * had no result since then, or heartbeats are missing.
   */
  isUnresponsiveSince(path: string, time: number): boolean {
    return this.#someRunning(path, (timer) =>
      timer.check.isProbed ? timer.reportedAt.now < time : this.#hasMissedHalfTtl(timer),
    );
  }

  /** Returns whether every timed check of the instance has had a report after `time`. */
  hasReportedAfter(path: string, time: number): boolean {
    return !this.#someRunning(path, ({ reportedAt }) => reportedAt.now <= time);
  }

  advance(elapsedMs: number, isOverloaded = false): void {
    this.#wheel.advance(elapsedMs, isOverloaded);
  }

  findDue(limit: number): DueCheck[] {
    const dueAt = this.#wheel.now;
    return this.#wheel.findDue(limit).map((timer) => ({ timer, dueAt }));
  }

  /**
   * Returns the expiry to propose, or undefined if the check was reported in the meantime. Called
   * after a quorum has confirmed that this member is still the leader.
   */
  confirmExpiry({ timer, dueAt }: DueCheck): CheckExpiry | undefined {
    const { path, checkId, revision } = timer.check;
    if (this.#find(path, checkId) !== timer) return undefined;
    // The suspect timeout is part of the deregistration timeout, and may have been raised.
    const isSameWrite = (check: TimedCheck) =>
      check.checkId === checkId && check.revision === revision;
    timer.check = this.#deps.getChecks(path).find(isSameWrite) ?? timer.check;
    if (this.#getDeregistrationDeadline(timer) <= dueAt)
      timer.isDeferred = this.#deps.isServedAsSuspect(path);
    const isDue = this.#getDeadline(timer) <= dueAt;
    timer.isExpiring ||= isDue;
    this.#wheel.schedule(timer);
    if (!isDue) return undefined;
    const action = this.#getDeregistrationDeadline(timer) <= dueAt ? 'deregister' : 'timeout';
    return { path, checkId, revision, action };
  }

  /** Called when an expiry was applied. If it had no effect, the timer becomes due again. */
  expiryApplied({ path, checkId, revision }: CheckExpiry): void {
    const timer = this.#find(path, checkId);
    if (timer?.check.revision !== revision) return;
    timer.isExpiring = false;
    this.update(path);
  }

  #find(path: string, checkId: string): CheckTimer | undefined {
    return this.#timers.get(path)?.find(({ check }) => check.checkId === checkId);
  }

  #someRunning(path: string, predicate: (timer: CheckTimer) => boolean): boolean {
    const timers = this.#timers.get(path) ?? [];
    return timers.some((timer) => this.#getTtlDeadline(timer) !== Infinity && predicate(timer));
  }

  #hasMissedHalfTtl({ check, reportedAt }: CheckTimer): boolean {
    return this.#wheel.now - reportedAt.now >= check.ttlMs / 2;
  }

  #start(check: TimedCheck, previous: CheckTimer | undefined): CheckTimer {
    const now = this.#wheel.instant;
    // A further critical result does not restart the count, but a new registration does.
    const isSameRegistration = previous?.check.incarnation === check.incarnation;
    const earliestAt = isSameRegistration ? (previous.criticalAt ?? now) : now;
    const criticalAt = check.status === 'critical' ? earliestAt : undefined;
    const isEndpointReused =
      isSameRegistration && criticalAt !== undefined && previous.isEndpointReused;
    return {
      check,
      reportedAt: now,
      criticalAt,
      isEndpointReused,
      isDeferred: false,
      isExpiring: false,
      slot: 0,
    };
  }

  #getDeadline(timer: CheckTimer): number {
    if (timer.isExpiring) return Infinity;
    return Math.min(this.#getTtlDeadline(timer), this.#getDeregistrationDeadline(timer));
  }

  /** A check that has timed out has no running TTL, because its expiry would change nothing. */
  #getTtlDeadline({ check, reportedAt }: CheckTimer): number {
    if (check.ttlMs === 0 || check.timedOut) return Infinity;
    return this.#wheel.getDeadline(reportedAt, check.ttlMs);
  }

  #getDeregistrationDeadline(timer: CheckTimer): number {
    const { check, criticalAt, isDeferred, isEndpointReused } = timer;
    const { deregisterAfterMs, extraMs } = check;
    if (criticalAt === undefined || deregisterAfterMs === 0 || isDeferred) return Infinity;
    return this.#wheel.getDeadline(
      criticalAt,
      deregisterAfterMs + (isEndpointReused ? 0 : extraMs),
    );
  }
}

/**
 * Returns whether an event of an instance is a registration. An update is not: when a server with two
 * names recovers, the first passing check must not deregister the other name.
 */
function isRegistration({ type, cause }: TreeEvent): boolean {
  if (type === 'created') return cause !== 'loss';
  return type === 'changed' && (cause === 'takeover' || cause === 'reclaim');
}
