/**
 * The time of the last poll, from which the poll interval follows: for each client of one view, or
 * for each service of one connection.
 */
import { POLLER_IDLE_TIMEOUT_MS } from '../../../common/model/limits.js';
import { POLLERS_PER_SERVICE_MAX } from '../limits.js';

/** Approximate memory of one client's entry. */
const ENTRY_BYTES = 128;

export class PollTimes {
  /** By the client's identities or the service, oldest poll first. */
  readonly #polledAtMs = new Map<string, number>();

  get bytes(): number {
    return this.#polledAtMs.size * ENTRY_BYTES;
  }

  /** Records a poll and returns the time since the same client's previous one, or infinity. */
  record(client: string, nowMs: number): number {
    const polls = this.#polledAtMs;
    const sinceMs = nowMs - (polls.get(client) ?? Number.NEGATIVE_INFINITY);
    polls.delete(client);
    for (const [oldest, atMs] of polls) {
      if (nowMs - atMs <= POLLER_IDLE_TIMEOUT_MS) break;
      polls.delete(oldest);
    }
    // Evicting the oldest would drop each client just before its next poll.
    if (polls.size < POLLERS_PER_SERVICE_MAX) polls.set(client, nowMs);
    return sinceMs;
  }
}
