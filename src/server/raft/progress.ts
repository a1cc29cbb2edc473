/**
 * The leader's replication state for one follower, with all mode transitions:
 * - *Probe*: the match point is unknown, so the leader sends one append and waits for the response.
 * - *Replicate*: appends are pipelined within the in-flight window.
 * - *Snapshot*: the follower needs trimmed entries and is fetching a snapshot.
 *
 * Invariant: matchIndex < nextIndex.
 */
import { asIndex, type Index, NO_INDEX } from '../../common/model/id-types.js';

export type ProgressMode = 'probe' | 'replicate' | 'snapshot';

export class Progress {
  #mode: ProgressMode = 'probe';
  #matchIndex: Index = NO_INDEX;
  #nextIndex: Index;
  /** In probe mode: true while an append awaits its response. */
  #isProbeInFlight = false;
  readonly #inflights: Inflights;
  #ackedRound = 0;
  /** True if the follower has responded since the leader's last quorum check. */
  recentlyActive = false;
  /**
   * The highest commit index sent to the follower, capped at the last entry that was sent to it.
   */
  sentCommit: Index = NO_INDEX;
  /** The last index that the follower acknowledged beyond the end of the leader's log, or 0. */
  excessIndex: Index = NO_INDEX;
  /** True if clients read from this follower, so that it is notified of new commits immediately. */
  hasReaders = true;
  /**
   * True if the leader must send an append even if it has no new entries, to detect whether the
   * follower lost an earlier append.
   */
  needsEmptyAppend = false;
  /** In snapshot mode: the ticks since InstallSnapshot was last sent. */
  snapshotTicks = 0;

  constructor(nextIndex: Index, limits: InflightLimits) {
    this.#nextIndex = nextIndex;
    this.#inflights = new Inflights(limits);
  }

  get mode(): ProgressMode {
    return this.#mode;
  }

  get matchIndex(): Index {
    return this.#matchIndex;
  }

  get nextIndex(): Index {
    return this.#nextIndex;
  }

  get ackedRound(): number {
    return this.#ackedRound;
  }

  get canSend(): boolean {
    if (this.#mode === 'probe') return !this.#isProbeInFlight;
    return this.#mode === 'replicate' && !this.#inflights.isFull;
  }

  becomeProbe(): void {
    this.#setMode('probe');
    this.#nextIndex = asIndex(this.#matchIndex + 1);
  }

  #becomeReplicate(): void {
    this.#setMode('replicate');
    this.#nextIndex = asIndex(this.#matchIndex + 1);
  }

  becomeSnapshot(): void {
    this.#setMode('snapshot');
  }

  #setMode(mode: ProgressMode): void {
    this.#mode = mode;
    this.#isProbeInFlight = false;
    this.#inflights.clear();
    this.sentCommit = NO_INDEX;
    this.needsEmptyAppend = false;
    this.snapshotTicks = 0;
  }

  /** Records that an append up to `lastIndex` was sent, with or without entries. */
  onAppendSent(lastIndex: Index, bytes: number): void {
    this.needsEmptyAppend = false;
    if (this.#mode === 'probe') this.#isProbeInFlight = true;
    if (this.#mode !== 'replicate' || lastIndex < this.#nextIndex) return;
    this.#inflights.add(lastIndex, bytes);
    this.#nextIndex = asIndex(lastIndex + 1);
  }

  /**
   * Records that the follower has all entries up to `index`. Returns whether the match index
   * advanced.
   */
  accepted(index: Index, trimmedIndex: Index): boolean {
    const hasAdvanced = index > this.#matchIndex;
    if (hasAdvanced) this.#matchIndex = index;
    this.#nextIndex = asIndex(Math.max(this.#nextIndex, index + 1));
    this.#inflights.freeTo(index);
    this.#maybeResumeReplication(index, trimmedIndex);
    return hasAdvanced;
  }

  /** Returns to replicate mode once an accepted append confirms where the logs match. */
  #maybeResumeReplication(index: Index, trimmedIndex: Index): void {
    if (this.#mode === 'probe' && index >= this.#matchIndex) this.#becomeReplicate();
    if (this.#mode === 'snapshot' && this.#matchIndex >= trimmedIndex) this.#becomeReplicate();
  }

  /**
   * Handles a follower's rejection of the append whose previous entry was `rejectedIndex`, and
   * moves the next index back. `hintIndex` is where the logs may still match. It can be below the
   * match index if the follower lost entries to disk damage. A stale rejection costs at most one
   * extra probe.
   */
  rejected(rejected: Index, hintIndex: Index): void {
    if (this.#mode === 'replicate' && rejected >= this.#matchIndex) {
      this.becomeProbe();
      return;
    }
    if (this.#mode !== 'probe' || this.#nextIndex - 1 !== rejected) return;
    this.#nextIndex = asIndex(Math.max(1, Math.min(rejected, hintIndex + 1)));
    this.#matchIndex = asIndex(Math.min(this.#matchIndex, this.#nextIndex - 1));
    this.#isProbeInFlight = false;
  }

  /**
   * Handles a heartbeat response. If the follower may have lost an append, an empty append checks
   * this without resending entries that are merely slow.
   */
  onHeartbeatResponse(lastIndex: Index): void {
    if (this.#mode === 'snapshot') return;
    if (this.#mode === 'probe' || this.#matchIndex < lastIndex) this.needsEmptyAppend = true;
  }

  /**
   * Falls back to probing after a connection loss, because in-flight appends may have been lost.
   */
  onConnectionLost(): void {
    if (this.#mode === 'replicate') this.becomeProbe();
  }

  acknowledgeRound(round: number): void {
    this.#ackedRound = Math.max(this.#ackedRound, round);
  }
}

interface Inflight {
  readonly lastIndex: Index;
  readonly bytes: number;
}

interface InflightLimits {
  readonly inflightAppendsMax: number;
  readonly inflightBytesMax: number;
}

/**
 * The window of unacknowledged appends to one follower, bounded by count and bytes (build rule
 * R23). An acknowledgement of an index frees all appends up to it.
 */
export class Inflights {
  readonly #limits: InflightLimits;
  #appends: Inflight[] = [];
  #bytes = 0;

  constructor(limits: InflightLimits) {
    this.#limits = limits;
  }

  get count(): number {
    return this.#appends.length;
  }

  get isFull(): boolean {
    return (
      this.#appends.length >= this.#limits.inflightAppendsMax ||
      this.#bytes >= this.#limits.inflightBytesMax
    );
  }

  add(lastIndex: Index, bytes: number): void {
    this.#appends.push({ lastIndex, bytes });
    this.#bytes += bytes;
  }

  freeTo(index: Index): void {
    let freed = 0;
    for (const append of this.#appends) {
      if (append.lastIndex > index) break;
      this.#bytes -= append.bytes;
      freed += 1;
    }
    if (freed > 0) this.#appends.splice(0, freed);
  }

  clear(): void {
    this.#appends = [];
    this.#bytes = 0;
  }
}
