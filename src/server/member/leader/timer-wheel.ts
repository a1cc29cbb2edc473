/**
 * The clock and the timer wheel behind the leader's timers for sessions and health checks. Neither
 * is replicated: a new leader creates them anew.
 */
import { EXPIRY_POSTPONEMENT_MS_MAX } from '../../../common/model/limits.js';

/** A reading of a `CreditedClock`, from which a timeout is counted. */
export interface Instant {
  readonly now: number;
  /** The part of `now` during which a member was overloaded. */
  readonly overloadedMs: number;
}

/**
 * A clock that runs on *credited* time: each step adds at most two tick lengths, so a pause of the
 * leader expires nothing (guarantee S6). It also decides for every kind of timer how overload
 * postpones it (guarantee S19).
 */
export class CreditedClock {
  readonly #tickMs: number;
  #instant: Instant = { now: 0, overloadedMs: 0 };

  constructor(tickMs: number) {
    this.#tickMs = tickMs;
  }

  /** Milliseconds since the clock was created, excluding process pauses. */
  get now(): number {
    return this.#instant.now;
  }

  get instant(): Instant {
    return this.#instant;
  }

  /** `isOverloaded` is true if any member was overloaded during the elapsed time. */
  advance(elapsedMs: number, isOverloaded = false): void {
    const creditedMs = Math.min(Math.max(elapsedMs, 0), 2 * this.#tickMs);
    const { now, overloadedMs } = this.#instant;
    this.#instant = {
      now: now + creditedMs,
      overloadedMs: overloadedMs + (isOverloaded ? creditedMs : 0),
    };
  }

  /**
   * Returns when a timeout ends if there is no further overload. Time during which a member was
   * overloaded does not count, because the client may have been waiting for that member.
   */
  getDeadline(start: Instant, timeoutMs: number): number {
    const overloadedMs = this.#instant.overloadedMs - start.overloadedMs;
    return start.now + timeoutMs + Math.min(overloadedMs, EXPIRY_POSTPONEMENT_MS_MAX);
  }
}

export interface WheelTimer {
  /** The slot in which the timer is checked next. Only the wheel writes it. */
  slot: number;
}

/**
 * Number of ticks after which a due timer that was not cancelled is reported again, because the
 * leadership confirmation that must precede an expiry may fail.
 */
const RECHECK_TICKS = 10;

/**
 * A timer wheel with one slot per tick. A tick visits only the timers of its own slot. A deadline
 * may be postponed without notifying the wheel, so a heartbeat costs one assignment: the timer is
 * moved when its slot comes up.
 */
export class TimerWheel<Timer extends WheelTimer> extends CreditedClock {
  readonly #tickMs: number;
  readonly #getDeadline: (timer: Timer) => number;
  readonly #slots = new Map<number, Set<Timer>>();
  #nextSlot = 0;

  /** `getDeadline` returns a time on this clock, or Infinity if the timer is not running. */
  constructor(tickMs: number, getDeadline: (timer: Timer) => number) {
    super(tickMs);
    this.#tickMs = tickMs;
    this.#getDeadline = getDeadline;
  }

  /** Adds or moves a timer. Must be called whenever its deadline becomes earlier. */
  schedule(timer: Timer): void {
    this.cancel(timer);
    const deadline = this.#getDeadline(timer);
    if (deadline === Infinity) return;
    this.#insert(timer, Math.max(Math.ceil(deadline / this.#tickMs), this.#nextSlot));
  }

  cancel(timer: Timer): void {
    const slot = this.#slots.get(timer.slot);
    if (slot?.delete(timer) && slot.size === 0) this.#slots.delete(timer.slot);
  }

  /**
   * Returns up to `limit` timers whose deadline has passed. They remain due until they are
   * cancelled or postponed. If `admit` rejects a timer, the next call starts with that one.
   */
  findDue(limit: number, admit: (timer: Timer) => boolean = () => true): Timer[] {
    const due: Timer[] = [];
    const canTake = (timer: Timer) => due.length < limit && admit(timer);
    const currentSlot = Math.floor(this.now / this.#tickMs);
    for (; this.#nextSlot <= currentSlot; this.#nextSlot++) {
      const slot = this.#slots.get(this.#nextSlot);
      if (slot !== undefined && !this.#drainSlot(slot, canTake, due)) break;
      this.#slots.delete(this.#nextSlot);
    }
    for (const timer of due) this.#insert(timer, this.#nextSlot + RECHECK_TICKS);
    return due;
  }

  /**
   * Collects the due timers of a slot and reschedules the others. Returns false at the first due
   * timer that cannot be taken.
   */
  #drainSlot(slot: Set<Timer>, canTake: (timer: Timer) => boolean, due: Timer[]): boolean {
    for (const timer of slot) {
      const isDue = this.#getDeadline(timer) <= this.now;
      if (isDue && !canTake(timer)) return false;
      slot.delete(timer);
      if (isDue) due.push(timer);
      else this.schedule(timer);
    }
    return true;
  }

  #insert(timer: Timer, slotNumber: number): void {
    timer.slot = slotNumber;
    this.#slots.getOrInsertComputed(slotNumber, () => new Set()).add(timer);
  }
}
