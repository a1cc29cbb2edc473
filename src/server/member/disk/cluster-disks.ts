/**
 * The log disks of all voters, as they report them in their status. Rules about a slow disk compare
 * it with the others, because disks on shared storage become slow together (guarantee P4).
 */
import type { Clock } from '../../../common/lib/environment.js';
import type { MemberId } from '../../../common/model/id-types.js';
import { quorumSize } from '../../../common/model/membership.js';
import type { DiskStatus } from '../../../common/model/peer-messages.js';
import { DISK_HUNG_MS } from '../limits.js';
import type { Peers } from '../peers.js';
import type { Tuning } from '../tuning-parameters.js';

interface ClusterDisksDeps {
  readonly self: MemberId;
  readonly clock: Clock;
  readonly peers: Pick<Peers, 'voters' | 'statuses' | 'isReachable'>;
}

/** An election timeout has room for this many writes that are not reported as slow. */
const WRITES_PER_ELECTION = 8;

export class ClusterDisks {
  readonly #deps: ClusterDisksDeps;
  readonly #slowMs: number;
  own: DiskStatus = { disk: 'ok', diskWaitMs: 0, diskLatencyMs: 0 };

  constructor(deps: ClusterDisksDeps, { electionTicksMin, raftTickMs }: Tuning) {
    this.#deps = deps;
    this.#slowMs = (electionTicksMin * raftTickMs) / WRITES_PER_ELECTION;
  }

  /**
   * Records this member's disk status. Returns true if the peers must be notified at once, so that
   * their figures for a slow disk are right to within a factor of two.
   */
  update(status: DiskStatus): boolean {
    const previous = this.own;
    this.own = status;
    return (
      status.disk !== previous.disk ||
      this.#toBucket(status.diskWaitMs) !== this.#toBucket(previous.diskWaitMs) ||
      this.#toBucket(status.diskLatencyMs) !== this.#toBucket(previous.diskLatencyMs)
    );
  }

  /** The write latency of the fastest quorum without this member. Infinity if there is none. */
  get peerQuorumLatencyMs(): number {
    const latenciesMs = this.#reachableVoters
      .filter((status) => status !== this.own && status.disk === 'ok')
      .map(({ diskLatencyMs }) => diskLatencyMs)
      .sort((a, b) => a - b);
    return latenciesMs[this.#quorum - 1] ?? Number.POSITIVE_INFINITY;
  }

  /** True while this member's own vote, or those of every quorum, may be waiting for a disk. */
  get areVotesDelayed(): boolean {
    return this.own.diskWaitMs >= this.#slowMs || this.#isEveryQuorumWaiting(this.#slowMs);
  }

  /** True if nothing can be committed, on any member, because too many disks hang. */
  get isQuorumHung(): boolean {
    return this.#isEveryQuorumWaiting(DISK_HUNG_MS);
  }

  #isEveryQuorumWaiting(waitMs: number): boolean {
    if (!this.#isAnyWaiting(waitMs)) return false;
    const voters = this.#reachableVoters;
    const readyCount = voters.filter(({ diskWaitMs }) => diskWaitMs < waitMs).length;
    return readyCount < this.#quorum && voters.length >= this.#quorum;
  }

  #isAnyWaiting(waitMs: number): boolean {
    for (const { status } of this.#deps.peers.statuses.values())
      if (status.diskWaitMs >= waitMs) return true;
    return this.own.diskWaitMs >= waitMs;
  }

  get #quorum(): number {
    return quorumSize(this.#deps.peers.voters.length);
  }

  get #reachableVoters(): DiskStatus[] {
    const { self, peers, clock } = this.#deps;
    const nowMs = clock.nowMs();
    const voters: DiskStatus[] = [];
    for (const id of peers.voters) {
      const status = peers.isReachable(id, nowMs) ? peers.statuses.get(id)!.status : undefined;
      if (id === self) voters.push(this.own);
      else if (status !== undefined && status.role !== 'quarantined') voters.push(status);
    }
    return voters;
  }

  #toBucket(ms: number): number {
    return ms < this.#slowMs ? -1 : Math.floor(Math.log2(ms / this.#slowMs));
  }
}
