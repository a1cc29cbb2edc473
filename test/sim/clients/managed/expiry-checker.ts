/**
 * Checks the guarantees about managed health checks (HC1 to HC6) by comparing what the servers sent
 * with the committed log. It shares no code with the leader's timers.
 */
import { decodeInstance } from '../../../../src/common/codec/instance.js';
import type { TreeEvent } from '../../../../src/common/model/event.js';
import { SUSPECT_TIMEOUT_MS_DEFAULT } from '../../../../src/common/model/limits.js';
import type { AppliedEntry } from '../../checkers/history.js';
import { TRUTH_TAP } from '../../checkers/steps.js';
import { RATE_ERROR } from '../../clock.js';
import type { SimCluster, StepCheck } from '../../interfaces.js';
import { INTERNAL_CALLER } from '../ttl/server.js';
import type { ServerRecord } from './server.js';

/** Maximum time from a deadline until a stable leader has committed the expiry. */
const SLACK_MS = 1_000;

/** A log entry that changed an instance, and the instance's state after it. */
interface Change {
  readonly atMs: number;
  readonly entry: AppliedEntry;
  readonly type: TreeEvent['type'];
  /** Set if the entry is an expiry by the leader. */
  readonly action: 'timeout' | 'deregister' | undefined;
  readonly isCritical: boolean;
  readonly isTimedOut: boolean;
  readonly isServedAsSuspect: boolean;
}

export class CheckExpiryChecker implements StepCheck {
  readonly #cluster: SimCluster;
  readonly #records: readonly ServerRecord[];
  /** The time at which each term's leader was elected. */
  readonly #electedMs = new Map<number, number>();

  constructor(cluster: SimCluster, records: readonly ServerRecord[]) {
    this.#cluster = cluster;
    this.#records = records;
  }

  step(): void {
    for (const { member } of this.#cluster.members) {
      const raft = member?.core.raft;
      if (raft?.role === 'leader' && !this.#electedMs.has(raft.term))
        this.#electedMs.set(raft.term, this.#cluster.world.nowMs());
    }
  }

  final(healedAtMs: number): void {
    const { entries = [], batches } = TRUTH_TAP(this.#cluster)();
    const entriesByRevision = new Map(entries.map((entry) => [entry.revision, entry]));
    const events = batches.flatMap((batch) => batch.events);
    const stableFromMs = Math.max(healedAtMs, ...this.#electedMs.values());
    for (const record of this.#records) {
      const changes = events
        .filter(({ path }) => path === record.path)
        .map((event) => toChange(event, entriesByRevision.get(event.revision)!));
      for (const [index, change] of changes.entries()) {
        if (change.action === 'timeout') this.#checkTimeout(record, change, changes.slice(index));
        if (change.type === 'deleted') this.#checkRemoval(record, change, changes.slice(0, index));
      }
      this.#checkPresence(record, changes);
      this.#checkTimelyTimeout(record, changes, stableFromMs);
      this.#checkTimelyDeregistration(record, changes, stableFromMs);
    }
  }

  /** An acknowledged report is either a full TTL older than the expiry, or was written after it. */
  #checkTimeout({ path, ttlMs, acknowledged }: ServerRecord, expiry: Change, later: Change[]) {
    this.#cluster.world.count('checks: timeouts');
    this.#checkLeaderAge(path, expiry, ttlMs);
    const rewrite = later.find(({ entry }) => entry.body.kind === 'reportCheck');
    const report = acknowledged.find(
      ({ sentMs, ackedMs }) =>
        isShorter(expiry.atMs - sentMs, ttlMs) && ackedMs < (rewrite?.atMs ?? Infinity),
    );
    if (report === undefined) return;
    const afterMs = Math.round(expiry.atMs - report.sentMs);
    this.#cluster.problem(
      `HC1: ${path} timed out ${afterMs} ms after an acknowledged report, with a TTL of ${ttlMs} ms`,
    );
  }

  #checkRemoval(record: ServerRecord, removal: Change, earlier: readonly Change[]): void {
    const { path, leavingMs = Infinity } = record;
    const deregisterAfterMs = getDeregisterAfterMs(record, removal);
    const { problem, world } = this.#cluster;
    if (removal.action !== 'deregister') {
      if (leavingMs > removal.atMs)
        problem(`HC5: ${path} was removed by ${removal.entry.body.kind}`);
      return;
    }
    world.count('checks: deregistrations');
    this.#checkLeaderAge(path, removal, deregisterAfterMs);
    const criticalMs = removal.atMs - (findCriticalSince(earlier) ?? removal.atMs);
    if (deregisterAfterMs === 0 || isShorter(criticalMs, deregisterAfterMs))
      problem(
        `HC5: ${path} was deregistered after ${Math.round(criticalMs)} ms, not ${deregisterAfterMs} ms`,
      );
    if (earlier.at(-1)!.isServedAsSuspect)
      problem(`HC5: ${path} was deregistered while it was served as a suspect`);
  }

  #checkLeaderAge(path: string, { atMs, entry }: Change, durationMs: number): void {
    const ageMs = atMs - this.#electedMs.get(entry.term)!;
    if (isShorter(ageMs, durationMs))
      this.#cluster.problem(
        `HC2: a timer of ${durationMs} ms for ${path} ran out ${Math.round(ageMs)} ms after an election`,
      );
  }

  #checkPresence({ path, acknowledged, leftMs }: ServerRecord, changes: readonly Change[]): void {
    const { problem } = this.#cluster;
    const last = changes.at(-1);
    if (acknowledged.length > 0 && changes.length === 0)
      problem(`C1: the acknowledged registration of ${path} is not in the log`);
    if (leftMs !== undefined && (last?.type !== 'deleted' || last.atMs > leftMs))
      problem(`HC6: ${path} is still registered after its deregistration was acknowledged`);
    if (changes.some((change) => change.type === 'deleted' && change !== last))
      problem(`HC6: ${path} came back after it was deregistered`);
  }

  /** Checks the time from the server's last report until its check timed out. */
  #checkTimelyTimeout(record: ServerRecord, changes: readonly Change[], stableFromMs: number) {
    const { path, ttlMs, lastActiveMs } = record;
    const lastWrite = changes.findLastIndex(({ entry, isTimedOut }) => {
      return (
        !isTimedOut && entry.body.kind !== 'expireCheck' && entry.body.kind !== 'updateSuspect'
      );
    });
    if (lastWrite < 0 || changes[lastWrite]!.type === 'deleted') return;
    const expiry = changes.slice(lastWrite).find(({ action }) => action !== undefined);
    // A member resends a heartbeat until the request's deadline.
    const lastHeartbeatMs = lastActiveMs + INTERNAL_CALLER.timeoutMs;
    const fromMs = Math.max(stableFromMs, lastHeartbeatMs, changes[lastWrite]!.atMs);
    const waitedMs = (expiry?.atMs ?? this.#cluster.world.nowMs()) - fromMs;
    if (waitedMs > withClockDrift(ttlMs) + SLACK_MS)
      this.#cluster.problem(
        `HC4: ${path} had not timed out ${Math.round(waitedMs)} ms after its last report, with a TTL of ${ttlMs} ms`,
      );
  }

  #checkTimelyDeregistration(record: ServerRecord, changes: readonly Change[], stableMs: number) {
    const { path } = record;
    const last = changes.at(-1);
    if (last === undefined || last.type === 'deleted') return;
    const deregisterAfterMs = getDeregisterAfterMs(record, last);
    if (deregisterAfterMs === 0 || !last.isCritical || last.isServedAsSuspect) return;
    const criticalSinceMs = Math.max(stableMs, findCriticalSince(changes)!);
    const dueMs = Math.max(criticalSinceMs + withClockDrift(deregisterAfterMs), last.atMs);
    if (this.#cluster.world.nowMs() > dueMs + SLACK_MS)
      this.#cluster.problem(`HC4: ${path} stays critical for longer than ${deregisterAfterMs} ms`);
  }
}

function getDeregisterAfterMs({ deregisterAfterMs }: ServerRecord, { isTimedOut }: Change): number {
  return deregisterAfterMs + (deregisterAfterMs > 0 && isTimedOut ? SUSPECT_TIMEOUT_MS_DEFAULT : 0);
}

function toChange(event: TreeEvent, entry: AppliedEntry): Change {
  const check = event.extension!.health.checks[0]!;
  return {
    atMs: entry.appliedMs,
    entry,
    type: event.type,
    action: entry.body.kind === 'expireCheck' ? entry.body.action : undefined,
    isCritical: check.status === 'critical',
    isTimedOut: check.timedOut === true,
    isServedAsSuspect: decodeInstance(event)?.suspect === true,
  };
}

/** Returns since when the check has been critical after these changes, or undefined if it is not. */
function findCriticalSince(changes: readonly Change[]): number | undefined {
  const wasAbsentOrPassing = ({ type, isCritical }: Change) => type === 'deleted' || !isCritical;
  return changes[changes.findLastIndex(wasAbsentOrPassing) + 1]?.atMs;
}

/** Returns whether `elapsedMs` is less than `durationMs` even on the fastest clock. */
function isShorter(elapsedMs: number, durationMs: number): boolean {
  return withClockDrift(elapsedMs) < durationMs;
}

function withClockDrift(ms: number): number {
  return ms * (1 + RATE_ERROR);
}
