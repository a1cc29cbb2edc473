/**
 * The versions of one service in the ground truth. It receives the progress of splits and rollouts,
 * as commands display it, and derives by itself which servers are retired or await a rollout.
 */
import type { Server } from './servers.js';
import { VERSIONS_SETTLE_MS } from './timing.js';

export type Tier = 'active' | 'replaced' | 'pending' | 'rolled_back';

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

export interface Retirement {
  /** After a promotion, the servers that it may cover, and whether that is certain. */
  readonly servers: Map<Server, boolean> | undefined;
  /** When it last certainly had an instance, and when it last may have had one. */
  usedAtMs: number;
  possiblyUsedAtMs: number;
  mayHaveExpired: boolean;
}

/** What has happened since a rollout started. */
export interface RolloutHistory {
  readonly startedAtMs: number;
  /** The least and the greatest number of old instances that the command can have counted. */
  readonly oldCount: { readonly min: number; readonly max: number };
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
  retired = new Map<number, Retirement>();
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

  /** Returns whether all callers must by now treat the server as being in one of these tiers. */
  isIn(server: Server, ...tiers: readonly Tier[]): boolean {
    return this.isSettled && this.#listPossibleTiers(server).every((tier) => tiers.includes(tier));
  }

  isIdle(server: Server): boolean {
    return this.isIn(server, 'replaced', 'pending', 'rolled_back');
  }

  /** `listReplaced` returns the servers that a promotion retires of one version. */
  advance(next: Progress, listReplaced: (version: number) => Map<Server, boolean>): void {
    const { split: previousSplit, rollout: previous } = this.progress;
    const { split, rollout } = next;
    this.progress = next;
    this.log.push(rollout);
    this.changedAtMs = this.#nowMs();
    if (split !== undefined) this.retired.delete(split.version);
    const entered = rollout?.state === previous?.state ? undefined : rollout?.state;
    if (entered === 'rolled_back') {
      this.#retire(rollout!.version, undefined);
      if (previous?.state !== 'done') return;
      for (const version of previous.oldVersions) this.retired.delete(version);
      this.approved &&= previous.oldVersions[0];
      return;
    }
    if (previousSplit?.weight === 100 && previousSplit.version !== split?.version)
      this.approved &&= previousSplit.version;
    if (entered === 'done')
      for (const version of rollout!.oldVersions) this.#retire(version, listReplaced(version));
  }

  /** Returns a function that returns to the versions of this moment, as a restore does. */
  backUp(): () => void {
    const { progress, approved, history } = this;
    const retired = copyAsUncertain(this.retired);
    return () => {
      Object.assign(this, { progress, approved, history, peak: 0, changedAtMs: this.#nowMs() });
      this.log.push(progress.rollout);
      this.retired = copyAsUncertain(retired);
    };
  }

  #retire(version: number, servers: Retirement['servers']): void {
    const nowMs = this.#nowMs();
    const times = { usedAtMs: nowMs, possiblyUsedAtMs: nowMs };
    this.retired.set(version, { servers, ...times, mayHaveExpired: false });
  }

  #listPossibleTiers(server: Server): Tier[] {
    const unretired = this.#getUnretiredTier(server.version);
    const retirement = this.retired.get(server.version);
    if (retirement === undefined || retirement.servers?.has(server) === false) return [unretired];
    const tier = retirement.servers ? 'replaced' : 'rolled_back';
    const isUncertain = retirement.mayHaveExpired || retirement.servers?.get(server) === false;
    return isUncertain ? [tier, unretired] : [tier];
  }

  #getUnretiredTier(version: number): Tier {
    const { split } = this.progress;
    if (split?.version === version) return split.weight > 0 ? 'active' : 'pending';
    if (split?.oldVersions.includes(version)) return split.weight < 100 ? 'active' : 'replaced';
    return (this.approved ?? version) === version ? 'active' : 'pending';
  }
}

export function hasThirdVersion({ version, hasLeft }: Server, split: Split): boolean {
  return !hasLeft && version !== split.version && !split.oldVersions.includes(version);
}

/** The servers may be stopped or deployed again between a backup and its restore. */
function copyAsUncertain(retired: Map<number, Retirement>): Map<number, Retirement> {
  const copy = ({ servers, ...fields }: Retirement): Retirement => ({
    ...fields,
    servers: servers && new Map([...servers.keys()].map((server) => [server, false])),
  });
  return new Map([...retired].map(([version, retirement]) => [version, copy(retirement)]));
}
