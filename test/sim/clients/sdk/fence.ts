/**
 * Checks mutual exclusion of locks and elections from the outside. For each path, it records every
 * grant with its fencing token, and models a resource that rejects tokens older than the newest
 * that it has seen. No client may be granted a path while another still believes that it holds it,
 * unless that other process was paused (contract S13, I19).
 */
import type { GrantRecorder } from '../../checkers/recorder.js';
import type { Problem } from '../../parts.js';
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

interface Known extends Grant {
  /** The machine's total pause time at the moment of the grant. */
  readonly stoodStillMs: number;
}

export class Fence {
  readonly #problem: Problem;
  readonly #grants = new Map<string, Known[]>();
  /** The highest fencing token used so far, by cluster epoch and path. */
  readonly #highest = new Map<string, number>();
  grants = 0;
  /** Number of uses rejected because of a stale fencing token. */
  refused = 0;

  constructor(problem: Problem) {
    this.#problem = problem;
  }

  granted(path: string, grant: Grant): void {
    const place = placeOf(path, grant);
    const known = this.#grants.get(place) ?? [];
    for (const earlier of known) this.#compare(path, earlier, grant);
    this.#grants.set(place, [...known, { ...grant, stoodStillMs: grant.machine.pausedForMs }]);
    this.grants++;
  }

  /** Uses the resource with a grant's token. Returns whether the resource accepted it. */
  use(path: string, grant: Grant): boolean {
    const { token, signal, machine, record } = grant;
    const place = placeOf(path, grant);
    const highest = this.#highest.get(place) ?? 0;
    record?.used(token >= highest);
    if (token < highest) {
      this.refused++;
      return false;
    }
    if (signal.aborted) this.#problem(`I19 ${machine.name} uses ${path} after its lock signal was aborted`);
    this.#highest.set(place, token);
    return true;
  }

  #compare(path: string, earlier: Known, { machine, token }: Grant): void {
    const who = `${machine.name} was granted ${path} with ${token}`;
    const stoodStill = (one: Known) => one.machine.pausedForMs > one.stoodStillMs;
    if (machine.pausedForMs > 0 && token < earlier.token) return;
    if (token <= earlier.token)
      this.#problem(`I19 ${who}, after ${earlier.token} had been granted`);
    if (earlier.signal.aborted || earlier.machine.isDead || stoodStill(earlier)) return;
    this.#problem(`S13 ${who} while ${earlier.machine.name} holds it with ${earlier.token}`);
  }
}

function placeOf(path: string, { history }: Grant): string {
  return `${history} ${path}`;
}
