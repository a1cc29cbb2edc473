/**
 * Checks mutual exclusion of locks and elections from the outside. For each path, it records every
 * grant with its fencing token, and models a resource that rejects tokens older than the newest
 * that it has seen. No client may be granted a path while another still believes that it holds it,
 * unless that other process was paused (guarantee S13, I19).
 */
import type { GrantRecorder } from '../../checkers/recorder.js';
import type { ReportViolation } from '../../interfaces.js';
import type { Machine } from './machine.js';

export interface Grant {
  /** The cluster epoch that issued the grant. Tokens from different epochs are not comparable. */
  readonly history: string | undefined;
  readonly machine: Machine;
  readonly token: number;
  readonly signal: AbortSignal;
  /**
   * Records the grant for the history checkers. It is set only if the machine never pauses, because
   * those checkers make no exception for pauses.
   */
  readonly record: GrantRecorder | undefined;
}

interface RecordedGrant extends Grant {
  /** The machine's total pause time at the moment of the grant. */
  readonly pausedMsAtGrant: number;
}

export class Fence {
  readonly #reportViolation: ReportViolation;
  readonly #grants = new Map<string, RecordedGrant[]>();
  /** The highest fencing token used so far, by cluster epoch and path. */
  readonly #highestTokens = new Map<string, number>();
  grants = 0;
  /** Number of uses rejected because of a stale fencing token. */
  rejectedUses = 0;

  constructor(reportViolation: ReportViolation) {
    this.#reportViolation = reportViolation;
  }

  recordGrant(path: string, grant: Grant): void {
    const key = getResourceKey(path, grant);
    const earlierGrants = this.#grants.get(key) ?? [];
    for (const earlier of earlierGrants) this.#compare(path, earlier, grant);
    this.#grants.set(key, [
      ...earlierGrants,
      { ...grant, pausedMsAtGrant: grant.machine.pausedForMs },
    ]);
    this.grants++;
  }

  /** Uses the resource with a grant's token. Returns whether the resource accepted it. */
  use(path: string, grant: Grant): boolean {
    const { token, signal, machine, record } = grant;
    const key = getResourceKey(path, grant);
    const highest = this.#highestTokens.get(key) ?? 0;
    record?.used(token >= highest);
    if (token < highest) {
      this.rejectedUses++;
      return false;
    }
    if (signal.aborted)
      this.#reportViolation(`I19 ${machine.name} uses ${path} after its lock signal was aborted`);
    this.#highestTokens.set(key, token);
    return true;
  }

  #compare(path: string, earlier: RecordedGrant, { machine, token }: Grant): void {
    const description = `${machine.name} was granted ${path} with ${token}`;
    const wasPausedSince = (holder: RecordedGrant) =>
      holder.machine.pausedForMs > holder.pausedMsAtGrant;
    if (machine.pausedForMs > 0 && token < earlier.token) return;
    if (token <= earlier.token)
      this.#reportViolation(`I19 ${description}, after ${earlier.token} had been granted`);
    if (earlier.signal.aborted || earlier.machine.isDead || wasPausedSince(earlier)) return;
    this.#reportViolation(
      `S13 ${description} while ${earlier.machine.name} holds it with ${earlier.token}`,
    );
  }
}

function getResourceKey(path: string, { history }: Grant): string {
  return `${history} ${path}`;
}
