/**
 * Measures poll intervals by key. A catalog view uses the client's identities as the key. A
 * ZooKeeper connection uses the path of the service.
 */
import { POLLER_IDLE_TIMEOUT_MS } from '../../../common/model/limits.js';
import { POLLERS_PER_SERVICE_MAX } from '../limits.js';

/** Approximate memory of one client's entry. */
const ENTRY_BYTES = 128;

export class PollTimes {
  /** The time of each key's last poll, oldest first. */
  readonly #polledAtMs = new Map<string, number>();

  get bytes(): number {
    return this.#polledAtMs.size * ENTRY_BYTES;
  }

  /** Records a poll and returns the time since the key's previous one, or infinity. */
  record(key: string, nowMs: number): number {
    const polls = this.#polledAtMs;
    const sinceMs = nowMs - (polls.get(key) ?? Number.NEGATIVE_INFINITY);
    polls.delete(key);
    for (const [oldest, atMs] of polls) {
      if (nowMs - atMs <= POLLER_IDLE_TIMEOUT_MS) break;
      polls.delete(oldest);
    }
    // Evicting the oldest would drop each client just before its next poll.
    if (polls.size < POLLERS_PER_SERVICE_MAX) polls.set(key, nowMs);
    return sinceMs;
  }
}
