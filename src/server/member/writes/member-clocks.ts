/**
 * Deadline propagation between members, without synchronized clocks (guarantee C8). A timeout alone
 * would not count the time that a request spends in a socket, which a partition can make minutes.
 * The sender therefore states deadlines on the receiver's monotonic clock. It estimates that clock
 * from the receiver's last status; the delay of that status only makes a deadline earlier.
 */
import type { Clock } from '../../../common/lib/environment.js';
import type { MemberId } from '../../../common/model/id-types.js';
import type { MemberTime } from '../../../common/model/peer-messages.js';
import type { Peers } from '../peers.js';

interface MemberClocksDeps {
  readonly self: MemberId;
  readonly boot: number;
  readonly clock: Clock;
  readonly peers: Pick<Peers, 'statuses' | 'isConfigured'>;
}

/** A wall clock that is this far ahead of those of all peers is taken to be wrong. */
const WALL_CLOCK_LEAD_MS_MAX = 60_000;

export class MemberClocks {
  readonly #deps: MemberClocksDeps;

  constructor(deps: MemberClocksDeps) {
    this.#deps = deps;
  }

  now(): MemberTime {
    return { boot: this.#deps.boot, ms: Math.floor(this.#deps.clock.nowMs()) };
  }

  /** Returns a lower bound of a member's clock, or undefined until it has sent a status. */
  estimate(id: MemberId): MemberTime | undefined {
    const { self, peers, clock } = this.#deps;
    if (id === self) return this.now();
    const received = peers.statuses.get(id);
    if (received === undefined) return undefined;
    const { boot, ms } = received.status.time;
    const estimateMs = ms + Math.floor(clock.nowMs() - received.atMs);
    return { boot, ms: Math.min(estimateMs, Number.MAX_SAFE_INTEGER) };
  }

  /**
   * Returns the wall time for log entries: this member's, unless it is far ahead of that of every
   * peer. Timestamps never decrease, so a single one from the future would affect all later entries.
   */
  wallMs(): number {
    const { clock, peers } = this.#deps;
    const ownMs = clock.wallMs();
    let latestMs: number | undefined;
    for (const { status, atMs } of peers.statuses.values())
      if (peers.isConfigured(status.id))
        latestMs = Math.max(latestMs ?? 0, status.wallMs + clock.nowMs() - atMs);
    return latestMs !== undefined && ownMs > latestMs + WALL_CLOCK_LEAD_MS_MAX ? latestMs : ownMs;
  }

  /** Returns the time since a reading of this member's clock, or undefined for another boot. */
  elapsedSince({ boot, ms }: MemberTime): number | undefined {
    const now = this.now();
    return boot === now.boot ? now.ms - ms : undefined;
  }
}
