/** The invariants of the `storm` scenario. Each checker is polled every `POLL_MS`. */
import { encodeBody } from '../../../src/common/codec/command.js';
import type { TreeEvent } from '../../../src/common/model/event.js';
import { listEras } from '../checkers/steps.js';
import { clientNetOf } from '../clients/net/client-net.js';
import { Machine } from '../clients/sdk/machine.js';
import type { SimCluster } from '../interfaces.js';
import { ignoreOperationalError, type StormClient, TIMEOUT_MS } from './clients.js';
import { findLeader } from './faults.js';

export const POLL_MS = 500;
/** The documented bound of S19. It is repeated here so that a change to the limit is noticed. */
const POSTPONEMENT_MS_MAX = 30_000;
/** The slack covers the last heartbeat, the quorum round and the commit on saturated members. */
export const REMOVED_WITHIN_MS = TIMEOUT_MS + POSTPONEMENT_MS_MAX + 3_000;
const WRITE_STALL_MS_MAX = 5_000;
/** The load is averaged over this time, which covers the period of heartbeats and bookmarks. */
export const LOAD_WINDOW_MS = 4_000;
/** The share of the members' CPU that the fleet uses without faults. */
const BASE_UTILIZATION = 1 / 3;
const NORMAL_UTILIZATION_MAX = { mean: 1.25 * BASE_UTILIZATION, member: 0.9 };

/** Checks that the nodes of live clients stay, and that those of dead clients go in time (S19). */
export class RemovalChecker {
  readonly #cluster: SimCluster;
  readonly #diedAtMs = new Map<string, number>();
  /** The paths of dead clients whose sessions have not ended yet. */
  readonly #awaited = new Set<string>();
  #term = 0;
  /** The last time at which the timers may have been restarted, as a new leader does (S3). */
  #restartedAtMs = 0;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  get isWaiting(): boolean {
    return this.#awaited.size > 0;
  }

  died({ path }: StormClient): void {
    this.#diedAtMs.set(path, this.#cluster.world.nowMs());
    this.#awaited.add(path);
  }

  /** While `isRecovering` is false, only load can cause an election, so it is no excuse. */
  poll(isRecovering: boolean): void {
    const { world, problem } = this.#cluster;
    const core = findLeader(this.#cluster)?.member?.core;
    if (isRecovering && core?.raft.term !== this.#term) this.#restartedAtMs = world.nowMs();
    if (core === undefined) return;
    this.#term = core.raft.term;
    for (const path of this.#awaited) {
      const node = core.tree.get(path);
      const isEnded = node === undefined || core.tree.session(node.stat.owner)!.isPlaceholder;
      const waitedMs = world.nowMs() - Math.max(this.#diedAtMs.get(path)!, this.#restartedAtMs);
      if (!isEnded && waitedMs <= REMOVED_WITHIN_MS) continue;
      this.#awaited.delete(path);
      if (!isEnded)
        problem(`S19: ${path} is dead, but still registered after ${waitedMs.toFixed(0)} ms`);
    }
  }

  /** Searches the committed log for nodes that were deleted, or became suspects, while alive. */
  final(clients: readonly StormClient[]): void {
    const clientsByPath = new Map(clients.map((client) => [client.path, { ...client }]));
    // A client rolls back a failed registration by deregistering it, or by closing its session.
    const takeRollback = ({ path, cause }: TreeEvent, revision: number): boolean => {
      const client = clientsByPath.get(path);
      if (!client?.failedRegistrations || (cause !== 'client' && cause !== 'close')) return false;
      client.failedRegistrations--;
      return revision < (client.confirmedIncarnation ?? Infinity);
    };
    const { batches, entries } = listEras(this.#cluster)[0]!.truth;
    const appliedAtMs = new Map(entries!.map(({ revision, appliedMs }) => [revision, appliedMs]));
    const removals = batches.flatMap(({ revision, events }) => {
      const atMs = appliedAtMs.get(revision)!;
      return events
        .filter(({ type, cause }) => (type === 'deleted' && cause !== 'reap') || cause === 'loss')
        .filter(({ path }) => atMs < (this.#diedAtMs.get(path) ?? Infinity))
        .filter((event) => !takeRollback(event, revision))
        .map(({ path, cause }) => `${path} at ${atMs.toFixed(0)} ms (${cause})`);
    });
    if (removals.length === 0) return;
    this.#cluster.problem(`S19: ${removals.length} removals of live nodes, first ${removals[0]}`);
  }
}

/** Measures the members' CPU utilization over a sliding window. */
export class LoadMonitor {
  readonly #cluster: SimCluster;
  /** The CPU counters of all members at the recent polls, oldest first. */
  readonly #samples: (readonly number[])[] = [];

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  poll(): void {
    this.#samples.push(this.#cluster.members.map(({ cpu }) => cpu.usedUnits));
    if (this.#samples.length > LOAD_WINDOW_MS / POLL_MS + 1) this.#samples.shift();
  }

  /** Limits the members' CPU so that the current load uses `BASE_UTILIZATION` of it. */
  calibrate(): void {
    const unitMs = BASE_UTILIZATION / mean(this.#unitsPerMs);
    for (const { cpu } of this.#cluster.members) cpu.unitMs = unitMs;
  }

  /** The time in which spare CPU discards the longest accept queue. No member can skip that work. */
  get discardMs(): number {
    const listeners = clientNetOf(this.#cluster).listeners.flat();
    return Math.max(0, ...listeners.map(({ discardMs }) => discardMs)) / (1 - BASE_UTILIZATION);
  }

  /** Returns a description of the load, or undefined if it is normal. */
  describeExcess(): string | undefined {
    const shares = this.#unitsPerMs.map((rate, i) => rate * this.#cluster.members[i]!.cpu.unitMs);
    const limits = NORMAL_UTILIZATION_MAX;
    if (mean(shares) <= limits.mean && Math.max(...shares) <= limits.member) return undefined;
    return `the members use ${shares.map((share) => Math.round(100 * share)).join(', ')} % of their CPU`;
  }

  get #unitsPerMs(): readonly number[] {
    return this.#samples
      .at(-1)!
      .map((units, i) => (units - this.#samples[0]![i]!) / LOAD_WINDOW_MS);
  }
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

/**
 * Checks that writes make progress under load (I24). A write that has reached a member must do so
 * whenever all members are running. An SDK client may also need the recovery time to reconnect.
 */
export class WriteChecker {
  readonly #cluster: SimCluster;
  readonly #machine: Machine;
  /** The time since each writer last succeeded, without the time in which it was excused. */
  readonly #stalledMs = { local: 0, sdk: 0 };
  #isSdkWriting = false;

  constructor(cluster: SimCluster) {
    const random = cluster.world.stream('writer');
    this.#cluster = cluster;
    this.#machine = new Machine({ cluster, name: 'writer', random, timeoutMs: 2_000 });
  }

  /** True if the SDK client's last write succeeded. */
  isSdkHealthy = false;

  poll(phase: { readonly hasMemberFault: boolean; readonly isRecovering: boolean }): void {
    if (!phase.hasMemberFault) this.#addStall('local');
    if (!phase.isRecovering) this.#addStall('sdk');
    this.#writeLocally();
    if (!this.#isSdkWriting) void this.#writeWithSdk();
  }

  #addStall(writer: 'local' | 'sdk'): void {
    if (this.#stalledMs[writer] === WRITE_STALL_MS_MAX)
      this.#cluster.problem(`I24: no ${writer} write has succeeded for ${WRITE_STALL_MS_MAX} ms`);
    this.#stalledMs[writer] += POLL_MS;
  }

  async #writeWithSdk(): Promise<void> {
    this.#isSdkWriting = true;
    const write = this.#machine.client.create('/write-', '', { sequential: true });
    this.isSdkHealthy = (await write.catch(ignoreOperationalError)) !== undefined;
    this.#isSdkWriting = false;
    if (this.isSdkHealthy) this.#stalledMs.sdk = 0;
  }

  #writeLocally(): void {
    const connection = this.#machine.random.pick(this.#cluster.members).connect({
      deliver: (deliveries) => {
        const response = deliveries.find(({ type }) => type === 'outcome' || type === 'failure');
        if (response?.type === 'outcome') this.#stalledMs.local = 0;
        if (response !== undefined) connection.use((attachment) => attachment.close('local'));
      },
      unsentBytes: () => 0,
    });
    const node = { path: '/write', data: new Uint8Array(0), ttlMs: 0, acl: [], sequential: false };
    const body = encodeBody({ kind: 'create', nodeKind: 'persistent', ...node });
    const write = { type: 'write', id: 1, kind: 'create', seq: 0, body } as const;
    connection.use((attachment) =>
      attachment.submit([{ ...write, timeoutMs: WRITE_STALL_MS_MAX }]),
    );
  }
}
