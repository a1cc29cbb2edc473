/**
 * Logs leader changes, overload, postponed expiry and mass expiry. Each is summarized and
 * rate-limited, because they flap when the member has the least time for logging.
 */
import type { Logger } from '../../common/lib/environment.js';
import type { MemberId } from '../../common/model/id-types.js';
import type { Raft } from '../raft/raft.js';
import type { LeaderDuties } from './leader/leader-duties.js';
import type { Peers } from './peers.js';

/** A condition is logged once it has held for this long. Startup saturates a member for less. */
const SUSTAINED_MS = 5_000;
/** A condition that returns within this time counts as uninterrupted. */
const INTERRUPTION_MS_MAX = 2_000;
/** A logged condition ends after this long without a recurrence, which limits the log rate. */
const RECOVERY_MS = 30_000;
const LEADER_WINDOW_MS = 60_000;
const LEADER_LINES_PER_WINDOW_MAX = 6;
const MASS_EXPIRY_WINDOW_MS = 10_000;
const MASS_EXPIRY_SESSIONS_MIN = 100;

/** The parts of the member core that the logger reads. */
interface StabilitySource {
  readonly raft: Pick<Raft, 'leader' | 'term'>;
  readonly peers: Pick<Peers, 'nameOf'>;
  readonly parts: {
    readonly overload: { readonly isOverloaded: boolean };
    readonly leaderDuties: Pick<LeaderDuties, 'isPostponingExpiry' | 'sessionExpiries'>;
    readonly clients: { readonly handshakes: { readonly shedCount: number } };
  };
}

export class StabilityLogger {
  readonly #logger: Logger;
  readonly #leaderChanges: LeaderChangeLogger;
  readonly #massExpiry: MassExpiryLogger;
  readonly #overload = new SustainedCondition();
  readonly #postponement = new SustainedCondition();
  #shedBeforeOverload = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
    this.#leaderChanges = new LeaderChangeLogger(logger);
    this.#massExpiry = new MassExpiryLogger(logger);
  }

  /** Duration of the current overload, or 0 if there is none or it is too short to be logged. */
  get overloadedMs(): number {
    return this.#overload.isOngoing ? this.#overload.durationMs : 0;
  }

  tick(source: StabilitySource, nowMs: number): void {
    const { overload, leaderDuties, clients } = source.parts;
    this.#leaderChanges.tick(source, nowMs);
    this.#logOverload(overload.isOverloaded, clients.handshakes.shedCount, nowMs);
    this.#logPostponement(leaderDuties.isPostponingExpiry, nowMs);
    this.#massExpiry.tick(leaderDuties.sessionExpiries, nowMs);
  }

  #logOverload(isOverloaded: boolean, shedCount: number, nowMs: number): void {
    const transition = this.#overload.update(isOverloaded, nowMs);
    if (transition === 'started')
      this.#logger.warn(
        { event: 'overload.started' },
        'this member is overloaded, so its clients wait: give it more CPU, or add learners',
      );
    if (transition === 'ended') {
      const shedHandshakes = shedCount - this.#shedBeforeOverload;
      this.#logger.warn(
        { event: 'overload.ended', overloadedMs: this.#overload.durationMs, shedHandshakes },
        'this member is no longer overloaded',
      );
    }
    // The count restarts at the end, because shedding can begin before the overload is detected.
    if (transition === 'ended' || transition === 'discarded') this.#shedBeforeOverload = shedCount;
  }

  #logPostponement(isPostponing: boolean, nowMs: number): void {
    const transition = this.#postponement.update(isPostponing, nowMs);
    if (transition === 'started')
      this.#logger.warn(
        { event: 'expiry.postponed' },
        'expiry is postponed because a member is overloaded, so failed instances stay listed longer',
      );
    if (transition === 'ended')
      this.#logger.warn(
        { event: 'expiry.resumed', postponedMs: this.#postponement.durationMs },
        'this member no longer postpones expiry',
      );
  }
}

/**
 * Detects a mass expiry with a sliding window, and logs it one window later, so that the line
 * includes the rest of the burst.
 */
class MassExpiryLogger {
  readonly #logger: Logger;
  /** The ticks with expiries. They span at most two windows. */
  #samples: { readonly atMs: number; readonly totalBefore: number }[] = [];
  #total = 0;
  #detectedAtMs: number | undefined;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  tick(total: number, nowMs: number): void {
    if (total > this.#total) this.#samples.push({ atMs: nowMs, totalBefore: this.#total });
    this.#total = total;
    const windowStartMs = (this.#detectedAtMs ?? nowMs) - MASS_EXPIRY_WINDOW_MS;
    this.#samples = this.#samples.filter(({ atMs }) => atMs >= windowStartMs);
    const [first] = this.#samples;
    if (first === undefined) return;
    const sessions = total - first.totalBefore;
    if (sessions < MASS_EXPIRY_SESSIONS_MIN) return;
    this.#detectedAtMs ??= nowMs;
    if (nowMs - this.#detectedAtMs < MASS_EXPIRY_WINDOW_MS) return;
    this.#samples = [];
    this.#detectedAtMs = undefined;
    const withinMs = Math.round(nowMs - first.atMs);
    this.#logger.warn({ event: 'expiry.mass', sessions, withinMs }, 'many sessions expired');
  }
}

/** A condition with hysteresis: a brief occurrence is discarded, and recurrences are merged. */
class SustainedCondition {
  #state: 'idle' | 'pending' | 'sustained' = 'idle';
  #activeMs = 0;
  #lastActiveAtMs = 0;
  #updatedAtMs = 0;
  #wasActive = false;

  /** The time for which the condition held in its latest occurrence, without the interruptions. */
  get durationMs(): number {
    return Math.round(this.#activeMs);
  }

  get isOngoing(): boolean {
    const inactiveMs = this.#updatedAtMs - this.#lastActiveAtMs;
    return this.#state === 'sustained' && inactiveMs < INTERRUPTION_MS_MAX;
  }

  /** Takes a sample, and returns the transition that it causes, if any. */
  update(isActive: boolean, nowMs: number): 'started' | 'ended' | 'discarded' | undefined {
    if (this.#wasActive) this.#activeMs += nowMs - this.#updatedAtMs;
    if (this.#wasActive || isActive) this.#lastActiveAtMs = nowMs;
    this.#wasActive = isActive;
    this.#updatedAtMs = nowMs;
    if (this.#state === 'idle') {
      this.#activeMs = 0;
      if (isActive) this.#state = 'pending';
      return undefined;
    }
    const isPending = this.#state === 'pending';
    if (isPending && isActive && this.#activeMs >= SUSTAINED_MS) {
      this.#state = 'sustained';
      return 'started';
    }
    const inactiveMs = nowMs - this.#lastActiveAtMs;
    if (inactiveMs < (isPending ? INTERRUPTION_MS_MAX : RECOVERY_MS)) return undefined;
    this.#state = 'idle';
    return isPending ? 'discarded' : 'ended';
  }
}

/**
 * Logs each new leader and each loss of the leader, at level info because a healthy start or stop
 * causes them too. Changes beyond the rate limit are counted in the next line.
 */
class LeaderChangeLogger {
  readonly #logger: Logger;
  #leader: MemberId | undefined;
  #term = 0;
  #unloggedChanges = 0;
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #linesInWindow = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  tick({ raft: { leader, term }, peers }: StabilitySource, nowMs: number): void {
    const isNewTerm = leader !== undefined && term !== this.#term;
    if (leader !== this.#leader || isNewTerm) this.#unloggedChanges++;
    this.#leader = leader;
    this.#term = term;
    const changes = this.#unloggedChanges;
    if (changes === 0) return;
    if (nowMs - this.#windowStartMs >= LEADER_WINDOW_MS) {
      this.#windowStartMs = nowMs;
      this.#linesInWindow = 0;
    }
    if (this.#linesInWindow >= LEADER_LINES_PER_WINDOW_MAX) return;
    this.#linesInWindow++;
    this.#unloggedChanges = 0;
    if (leader === undefined) this.#logger.info({ term, changes }, 'leader lost');
    else this.#logger.info({ leader: peers.nameOf(leader), term, changes }, 'leader changed');
  }
}
