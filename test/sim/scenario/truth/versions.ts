/**
 * The versions of one service in the ground truth. It receives the progress of splits and rollouts,
 * as commands display it, and derives by itself which versions are approved and active.
 */
import type { Server } from './servers.js';
import { VERSIONS_SETTLE_MS } from './timing.js';

export interface Split {
  readonly version: number;
  readonly oldVersions: readonly number[];
  readonly weight: number;
}

export interface Rollout extends Split {
  readonly id: string;
  readonly state: 'running' | 'paused' | 'done' | 'rolled_back';
  readonly isHeld: boolean;
  /** Why it waits, or was rolled back. */
  readonly reason: string;
  readonly requiresVerify: boolean;
}

export interface Progress {
  readonly split?: Split | undefined;
  /** The rollout in progress, or else the last one. */
  readonly rollout?: Rollout | undefined;
}

/** When a side of a finished split last certainly had an instance, and when it last may have had one. */
export interface SideUse {
  usedAtMs: number;
  possiblyUsedAtMs: number;
}

/** What has happened since a rollout started. */
export interface RolloutHistory {
  readonly startedAtMs: number;
  /** The least and the greatest number of old instances that the command can have counted. */
  readonly oldCount: { readonly min: number; readonly max: number };
  /** The old servers that it has certainly counted, and that the cluster cannot have seen scaled in. */
  readonly remainingOld: Set<Server>;
  /** When the progress deadline can last have started. */
  waitingSinceMs: number;
  /** True if anything has happened that could delay or fail a good version, except an outage. */
  isDisturbed: boolean;
  /** True if a report of a caller may have been late or lost. */
  mayLackReports: boolean;
  /** True if the old version has failed calls, or has had no server to compare with. */
  hasFaultyBaseline: boolean;
  /** The number of times that a dependency has failed the calls of all versions. */
  outages: number;
  /** When each new server last crashed, if the cluster must have noticed it. */
  readonly crashes: Map<Server, number>;
}

export class Versions {
  readonly #nowMs: () => number;
  progress: Progress = {};
  /** Every state that the service's rollouts have had, oldest first. */
  readonly log: (Rollout | undefined)[] = [];
  /** The only version that needs no rollout, if the service requires them. */
  approved: number | undefined;
  /** Empty unless a finished rollout has left its split. */
  readonly uses = new Map<'old' | 'new', SideUse>();
  /** Of the latest rollout. */
  history: RolloutHistory | undefined;
  changedAtMs = Number.NEGATIVE_INFINITY;
  /** The greatest number of active servers that every member has seen. */
  peak = 0;
  /** When a call to each version last failed, other than in an outage. */
  readonly failedAtMs = new Map<number, number>();
  /** When a call last went to another region, and so gave no evidence about a version. */
  failedOverAtMs = Number.NEGATIVE_INFINITY;
  /** When the outage of a dependency, which fails all calls, ends or has ended. */
  outageEndsAtMs = Number.NEGATIVE_INFINITY;
  /** The callers that put the service under load during its rollouts. */
  readonly loads = new Set<'sdk' | 'proxy'>();
  /** The number of running commands that verify steps. */
  verifierCount = 0;
  /** True once a `--verify` command has passed without testing anything. */
  hasBlindVerifier = false;
  /** The `rollout undo --force` commands that may still take effect. */
  forcedUndoCount = 0;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  get rolloutInProgress(): Rollout | undefined {
    const { rollout } = this.progress;
    return rollout?.state === 'running' || rollout?.state === 'paused' ? rollout : undefined;
  }

  get isSettled(): boolean {
    return this.#nowMs() >= this.changedAtMs + VERSIONS_SETTLE_MS;
  }

  /** The split that a finished rollout has left at 0 or 100 %. */
  get finishedSplit(): Split | undefined {
    const { rollout, split } = this.progress;
    return rollout && !this.rolloutInProgress ? split : undefined;
  }

  /** Returns whether all callers must by now give the server's version traffic. */
  isActive({ version }: Server): boolean {
    return this.isSettled && this.#isActive(version);
  }

  /** Returns whether all callers must know that the server's version has 0 %, or lacks approval. */
  isInactive({ version }: Server): boolean {
    return this.isSettled && !this.#isActive(version);
  }

  /** Returns whether an available instance of this version makes the inactive ones idle. */
  idlesOthers(version: number): boolean {
    const { split } = this.progress;
    const isNamed = split?.version === version || split?.oldVersions.includes(version) === true;
    return this.#isActive(version) && (isNamed || this.approved !== undefined);
  }

  advance(next: Progress): void {
    const { split: previousSplit, rollout: previous } = this.progress;
    const { split, rollout } = next;
    this.progress = next;
    this.log.push(rollout);
    this.changedAtMs = this.#nowMs();
    this.uses.clear();
    const entered = rollout?.state === previous?.state ? undefined : rollout?.state;
    if (entered === 'done') this.approved &&= rollout!.version;
    if (entered === 'rolled_back' && this.approved === rollout!.version)
      this.approved = rollout!.oldVersions[0];
    if (!previous && previousSplit?.weight === 100 && previousSplit.version !== split?.version)
      this.approved &&= previousSplit.version;
  }

  /** Returns a function that returns to the versions of this moment, as a restore does. */
  backUp(): () => void {
    const { progress, approved, history } = this;
    return () => {
      Object.assign(this, { progress, approved, history, peak: 0, changedAtMs: this.#nowMs() });
      this.log.push(progress.rollout);
      this.uses.clear();
    };
  }

  #isActive(version: number): boolean {
    const { split } = this.progress;
    if (split?.version === version) return split.weight > 0;
    if (split?.oldVersions.includes(version)) return split.weight < 100;
    return (this.approved ?? version) === version;
  }
}

export function hasThirdVersion({ version, hasLeft }: Server, split: Split): boolean {
  return !hasLeft && version !== split.version && !split.oldVersions.includes(version);
}
