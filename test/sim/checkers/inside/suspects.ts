/**
 * Checks the guarantees about suspect instances (M1 to M5) against the committed log. It shares no
 * code with the production rule or the leader's monitor.
 * Deadlines are enforced only while the leader is stable: after the faults have ended, in the last
 * term.
 */
import { decodeHostPort, isInstancePath } from '../../../../src/common/codec/instance.js';
import type { Tree } from '../../../../src/server/state/state-machine.js';
import { RATE_ERROR } from '../../clock.js';
import type { ReportViolation } from '../../interfaces.js';
import {
  type Commit,
  type ObservedSuspect,
  type Snapshot,
  SuspectHistory,
} from './suspect-history.js';

/** Maximum time from the leader's decision until its entry is committed. */
const COMMIT_MS = 400;
/**
 * Maximum time until a stable leader has evaluated a change: two of the longest session ticks, plus
 * a margin.
 */
const NOTICE_MS = 600;
const SLACK_MS = NOTICE_MS + COMMIT_MS;
/**
 * Tolerance for the checks that the leader runs only once per second: empty placeholder sessions,
 * and overrides of suspects.
 */
const SLOW_SLACK_MS = 1_500 + SLACK_MS;

export interface StablePeriod {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** A condition that may hold for a suspect only for a limited time. */
interface TimeLimit {
  readonly rule: string;
  readonly text: string;
  holds(suspect: ObservedSuspect, snapshot: Snapshot): boolean;
  allowedMs(suspect: ObservedSuspect, snapshot: Snapshot): number;
}

export class SuspectChecker {
  readonly #tree: Tree;
  readonly #reportViolation: ReportViolation;
  readonly #count: (counterName: string) => void;
  readonly #history: SuspectHistory;
  /** All instance paths that have ever been registered at each address and port. */
  readonly #pathsByAddress = new Map<string | undefined, Set<string>>();
  /** For each placeholder session that owns no node, the time since when it has been empty. */
  #emptySinceMs = new Map<number, number>();
  #termStart: Commit | undefined;

  /** `count` receives the situations that occurred, for the simulator's summary. */
  constructor(tree: Tree, reportViolation: ReportViolation, count: (counterName: string) => void) {
    this.#tree = tree;
    this.#reportViolation = reportViolation;
    this.#count = count;
    this.#history = new SuspectHistory(tree);
  }

  /** Checks an entry that the tree has just applied. */
  observe(commit: Commit): void {
    if (commit.term !== this.#termStart?.term) this.#termStart = commit;
    for (const { suspects } of this.#history.record(commit))
      for (const suspect of suspects)
        if (suspect.timeoutCommit === commit) this.#checkCause(suspect);
    for (const { type, path, cause, data } of commit.events)
      if ((type === 'created' || type === 'changed') && cause !== 'loss' && isInstancePath(path))
        this.#checkRegistration(path, decodeAddress(data), commit);
    const empty = [...this.#tree.placeholderSessions()].filter(
      ({ instanceCount }) => instanceCount === 0,
    );
    this.#emptySinceMs = new Map(
      empty.map(({ session }) => [session, this.#emptySinceMs.get(session) ?? commit.atMs]),
    );
  }

  /**
   * Runs the final checks. `faultFreePeriod` lasts from the end of the faults to the end of the
   * run.
   */
  final(faultFreePeriod: StablePeriod): void {
    const stable = {
      ...faultFreePeriod,
      fromMs: Math.max(faultFreePeriod.fromMs, this.#termStart?.atMs ?? 0),
    };
    for (const snapshots of this.#history.services.values()) {
      for (const limit of [BESIDE_HEALTHY, LAST_RESORT, BELOW_THRESHOLD, this.#lifetime])
        this.#checkLimit(limit, snapshots, stable);
      for (let i = 1; i < snapshots.length; i++) {
        this.#checkEarlyEnd(snapshots[i - 1]!, snapshots[i]!);
        this.#checkWholeServiceOutage(snapshots, i, stable);
        this.#checkRecovery(snapshots, i, stable);
      }
    }
    for (const [session, sinceMs] of this.#emptySinceMs)
      if (stable.untilMs - Math.max(sinceMs, stable.fromMs) > SLOW_SLACK_MS)
        this.#reportViolation(
          `M5: placeholder session ${session} has no suspect, and has not ended`,
        );
  }

  #checkCause({ path, source, timeoutCommit: { body, revision } }: ObservedSuspect): void {
    this.#count(`suspects: ${source} timeout`);
    const cause = body?.kind === 'expireSession' ? body.cause : body?.kind;
    const isProbeTimeout = body?.kind === 'reportCheck' && body.result.timedOut === true;
    if (cause !== 'expiry' && cause !== 'expireCheck' && !isProbeTimeout)
      this.#reportViolation(
        `M1: ${path} became a suspect at ${revision} by ${cause}, not by a timeout`,
      );
  }

  #checkRegistration(path: string, address: string | undefined, { revision }: Commit): void {
    const node = this.#tree.get(path);
    if (address === undefined || (node && this.#tree.session(node.stat.owner)?.isPlaceholder))
      return;
    this.#pathsByAddress.set(address, (this.#pathsByAddress.get(address) ?? new Set()).add(path));
    for (const snapshots of this.#history.services.values())
      for (const suspect of snapshots.at(-1)!.suspects)
        if (decodeAddress(suspect.data) === address)
          this.#reportViolation(
            `M1: ${suspect.path} is still a suspect after ${path} registered at ${address} at ${revision}`,
          );
  }

  /**
   * Limit on a suspect's lifetime. A new leader resumes the suspect timeout, based on the
   * timestamps of the log entries.
   */
  readonly #lifetime: TimeLimit = {
    rule: 'M5',
    text: 'outlived its suspect timeout',
    holds: () => true,
    allowedMs: ({ timeoutCommit }, { suspectTimeoutMs }) => {
      const ageMs = Math.max(0, this.#termStart!.time - timeoutCommit.time);
      return withClockDrift(Math.max(0, suspectTimeoutMs - ageMs)) + SLACK_MS;
    },
  };

  #checkLimit(limit: TimeLimit, snapshots: readonly Snapshot[], stable: StablePeriod): void {
    let sinceMsByKey = new Map<string, number>();
    for (const [i, snapshot] of snapshots.entries()) {
      const fromMs = Math.max(snapshot.commit.atMs, stable.fromMs);
      const untilMs = snapshots[i + 1]?.commit.atMs ?? stable.untilMs;
      const hasTimeoutChanged = snapshot.suspectTimeoutMs !== snapshots[i - 1]?.suspectTimeoutMs;
      const before = hasTimeoutChanged ? undefined : sinceMsByKey;
      sinceMsByKey = new Map();
      for (const suspect of snapshot.suspects.filter((entry) => limit.holds(entry, snapshot))) {
        const sinceMs = before?.get(describeSuspect(suspect)) ?? fromMs;
        sinceMsByKey.set(describeSuspect(suspect), sinceMs);
        if (untilMs - sinceMs <= limit.allowedMs(suspect, snapshot)) continue;
        const time = `${Math.round(untilMs - sinceMs)} ms under a stable leader`;
        this.#reportViolation(`${limit.rule}: ${describeSuspect(suspect)} ${limit.text}: ${time}`);
        return;
      }
    }
  }

  /**
   * Checks that the leader does not end a suspect before its timeout, unless another instance has
   * taken its address.
   */
  #checkEarlyEnd({ suspects, suspectTimeoutMs }: Snapshot, { commit, ...after }: Snapshot): void {
    const { body, term, atMs } = commit;
    if (body?.kind !== 'updateSuspect' || body.action !== 'end') return;
    const suspect = suspects.find(({ path }) => path === body.path);
    if (suspect === undefined || findSuspect(after, suspect) !== undefined) return;
    this.#count('suspects: ended by the leader');
    if (
      suspect.timeoutCommit.term !== term ||
      this.#pathsByAddress.get(decodeAddress(suspect.data))!.size > 1
    )
      return;
    const livedMs = atMs - suspect.timeoutCommit.atMs;
    if (withClockDrift(livedMs) < suspectTimeoutMs)
      this.#reportViolation(
        `M5: ${describeSuspect(suspect)} ended after ${Math.round(livedMs)} ms, too early`,
      );
  }

  /**
   * Checks that no instance is unlisted when its whole service times out together. An instance
   * has missed a heartbeat half of its own timeout before it expires, so the group consists of
   * those that expired after all had missed one.
   */
  #checkWholeServiceOutage(
    snapshots: readonly Snapshot[],
    index: number,
    stable: StablePeriod,
  ): void {
    const { commit, healthy, suspects } = snapshots[index]!;
    if (healthy.length > 0 || !suspects.some(({ timeoutCommit }) => timeoutCommit === commit))
      return;
    const silentFromMs = suspects.map((entry) => entry.timeoutCommit.atMs - entry.timeoutMs / 2);
    const fromMs = Math.max(...silentFromMs, stable.fromMs) + COMMIT_MS;
    const group = suspects.filter(
      ({ source, side, isUp, timeoutCommit }) =>
        source === 'session' && side === undefined && isUp && timeoutCommit.atMs >= fromMs,
    );
    if (group.length === 0) return;
    const first = Math.min(...group.map(({ timeoutCommit }) => timeoutCommit.revision));
    const snapshotsInOutage = snapshots
      .slice(0, index + 1)
      .filter((entry) => entry.commit.revision >= first);
    const isWholeService = snapshotsInOutage[0]!.healthy.every(({ path }) =>
      group.some((entry) => entry.path === path),
    );
    if (!isWholeService) return;
    this.#count('suspects: whole service cut off');
    const missing = group.find((entry) =>
      snapshotsInOutage.some((snapshot) => findSuspect(snapshot, entry)?.isListed === false),
    );
    if (missing !== undefined)
      this.#reportViolation(
        `M4: ${describeSuspect(missing)} left the list while its whole service timed out`,
      );
  }

  /**
   * Checks that when one of the suspects served as a last resort registers again, the other
   * suspects stay listed.
   */
  #checkRecovery(snapshots: readonly Snapshot[], index: number, stable: StablePeriod): void {
    const [before, { commit, healthy }] = [snapshots[index - 1]!, snapshots[index]!];
    if (commit.appendedAtMs - Math.max(before.commit.atMs, stable.fromMs) < NOTICE_MS) return;
    const served = before.suspects.filter((entry) => entry.isListed && isLastResort(entry, before));
    const recovered = served.find(({ path }) => healthy.some((entry) => entry.path === path));
    // The leader cannot tell a recovery from the end of the suspect timeout, if they coincide.
    if (recovered === undefined || this.#mayHaveExpired(recovered, snapshots[index]!)) return;
    this.#count('suspects: recovery');
    for (const later of snapshots.slice(index)) {
      const afterMs = later.commit.atMs - commit.atMs;
      const unlistedEarly = served.find(
        (entry) =>
          findSuspect(later, entry)?.isListed === false &&
          withClockDrift(afterMs) < entry.timeoutMs,
      );
      if (unlistedEarly === undefined) continue;
      const time = `${Math.round(afterMs)} ms after ${recovered.path} registered again`;
      this.#reportViolation(`M4: ${describeSuspect(unlistedEarly)} left the list ${time}`);
      return;
    }
  }

  #mayHaveExpired(
    { timeoutCommit }: ObservedSuspect,
    { commit, suspectTimeoutMs }: Snapshot,
  ): boolean {
    const ageMs = Math.max(
      commit.time - timeoutCommit.time,
      withClockDrift(commit.atMs - timeoutCommit.atMs),
    );
    return ageMs + SLACK_MS >= suspectTimeoutMs;
  }
}

const maxHoldMs = ({ timeoutMs }: ObservedSuspect): number => withClockDrift(timeoutMs) + SLACK_MS;

const maxListingDelayMs = (_: ObservedSuspect, { commit: { body } }: Snapshot): number =>
  body?.kind === 'setOverride' || body?.kind === 'expireOverride' ? SLOW_SLACK_MS : SLACK_MS;

/** Under a split, only the healthy instances of the suspect's own side count against it. */
const BESIDE_HEALTHY: TimeLimit = {
  rule: 'M2',
  text: 'was listed beside a healthy instance',
  holds: (suspect, snapshot) => {
    const ownSide = filterBySide(snapshot, suspect.side);
    const isProtected = isBelowThreshold(snapshot) || isBelowThreshold(ownSide);
    return suspect.isListed && ownSide.healthy.length > 0 && !isProtected;
  },
  allowedMs: maxHoldMs,
};

const LAST_RESORT: TimeLimit = {
  rule: 'M3',
  text: 'was not listed as a last resort',
  holds: (suspect, snapshot) => !suspect.isListed && isLastResort(suspect, snapshot),
  allowedMs: maxListingDelayMs,
};

const BELOW_THRESHOLD: TimeLimit = {
  rule: 'M3',
  text: 'was not listed below the protection threshold',
  holds: ({ isListed, isUp, side }, snapshot) =>
    !isListed && isUp && side === undefined && isBelowThreshold(snapshot),
  allowedMs: maxListingDelayMs,
};

function isLastResort(suspect: ObservedSuspect, snapshot: Snapshot): boolean {
  const isCandidate = suspect.isUp && suspect.side === undefined;
  return isCandidate && snapshot.healthy.length === 0;
}

function isBelowThreshold({ healthy, suspects, minimumHealthy }: Snapshot): boolean {
  const total = healthy.length + suspects.filter(({ isUp }) => isUp).length;
  return 100 * healthy.length < minimumHealthy * total;
}

function filterBySide(snapshot: Snapshot, side: string | undefined): Snapshot {
  const healthy = snapshot.healthy.filter((entry) => entry.side === side);
  return {
    ...snapshot,
    healthy,
    suspects: snapshot.suspects.filter((entry) => entry.side === side),
  };
}

function findSuspect({ suspects }: Pick<Snapshot, 'suspects'>, suspect: ObservedSuspect) {
  return suspects.find((entry) => describeSuspect(entry) === describeSuspect(suspect));
}

function describeSuspect({ path, timeoutCommit }: ObservedSuspect): string {
  return `${path} (timed out at ${timeoutCommit.revision})`;
}

function decodeAddress(data: Uint8Array): string | undefined {
  const decoded = decodeHostPort(data);
  return decoded && `${decoded.address}:${decoded.port}`;
}

/** Returns the longest that a duration can be when measured on another, drifting clock. */
function withClockDrift(ms: number): number {
  return ms * (1 + RATE_ERROR);
}
